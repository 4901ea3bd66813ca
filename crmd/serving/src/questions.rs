//! Which services are asked whether they serve, and have answered.

use std::collections::BTreeMap;

use crm_core::agents;
use crm_core::checks::{self, Answer, Check};
use crm_core::scheduler::model::{NodeIx, RscIx, View as _};

use crate::Facts;

/// How long a node may take to publish an answer, from the beginning of a start. It publishes none if it cannot ask.
pub const PUBLICATION_S: u64 = 10;

pub struct Questions<'a> {
    facts: &'a Facts<'a>,
    /// By top-level resource.
    checks: BTreeMap<RscIx, Vec<Check>>,
}

impl<'a> Questions<'a> {
    pub fn new(facts: &'a Facts<'a>) -> Questions<'a> {
        let mut by_service: BTreeMap<RscIx, Vec<Check>> = BTreeMap::new();
        if checks::are_configured(facts.cib) {
            for check in checks::all(facts.cib, facts.cluster) {
                by_service.entry(check.service(facts.cluster)).or_default().push(check);
            }
        }
        Questions { facts, checks: by_service }
    }

    pub fn has_check(&self, top: RscIx) -> bool {
        self.checks.contains_key(&top)
    }

    /// Whether a service has answered all its checks or, if it has none, a monitor asks it.
    pub fn is_answered(&self, top: RscIx) -> bool {
        let cluster = self.facts.cluster;
        let Some(checks) = self.checks.get(&top) else {
            let mut leaves = cluster.leaves(top).into_iter();
            return leaves.any(|leaf| agents::Facts::monitor_asks(&cluster[leaf].agent));
        };

        checks.iter().all(|check| {
            check.hosts(cluster).any(|node| check.answer_on(cluster, node) == Some(Answer::Good))
        })
    }

    /// Whether a primitive owes an answer on a node, such as the first one after its start.
    pub fn is_awaited(&self, primitive: &str, node: NodeIx) -> bool {
        let Facts { cluster, recorded, now, .. } = *self.facts;
        let is_new = |check: &Check| {
            let start = check.start_on(cluster, node);
            start.is_some_and(|start| now.abs_diff(start.at_s) <= PUBLICATION_S)
        };
        let was_down =
            |check: &Check| recorded.down.contains_key(&*cluster[check.service(cluster)].xml_id);

        let mut own = self.checks.values().flatten().filter(|check| check.subject == primitive);
        own.any(|check| match check.answer_on(cluster, node) {
            Some(answer) => answer != Answer::Good,
            // A start alone does not end an outage.
            None => is_new(check) && was_down(check),
        })
    }
}
