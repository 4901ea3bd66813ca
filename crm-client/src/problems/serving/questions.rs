//! Which services are asked whether they serve, and have answered.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crm_core::agents::Facts;
use crm_core::checks::{self, Answer, Check};
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, NodeIx, RscIx, View as _};
use crm_lvs::probe::url::usual_scheme;

use crate::service::Observed;
use crate::service::asking::PUBLICATION_S;

pub(super) struct Questions<'a> {
    cluster: &'a Cluster,
    observed: Option<&'a Observed>,
    now: i64,
    /// By top-level resource.
    checks: BTreeMap<RscIx, Vec<Check>>,
}

impl<'a> Questions<'a> {
    pub fn new(
        cib: &Element,
        cluster: &'a Cluster,
        observed: Option<&'a Observed>,
        now: i64,
    ) -> Questions<'a> {
        let mut by_service: BTreeMap<RscIx, Vec<Check>> = BTreeMap::new();
        if checks::are_configured(cib) {
            for check in checks::all(cib, cluster) {
                by_service.entry(check.service(cluster)).or_default().push(check);
            }
        }
        Questions { cluster, observed, now, checks: by_service }
    }

    /// Whether a service has answered all its checks or, if it has none, a monitor asks it.
    pub fn is_answered(&self, top: RscIx) -> bool {
        let cluster = self.cluster;
        let Some(checks) = self.checks.get(&top) else {
            return cluster
                .leaves(top)
                .into_iter()
                .any(|leaf| Facts::monitor_asks(&cluster[leaf].agent));
        };

        checks.iter().all(|check| {
            check.hosts(cluster).any(|node| check.answer_on(cluster, node) == Some(Answer::Good))
        })
    }

    /// Whether a primitive owes an answer on a node, such as the first one after its start.
    pub fn is_awaited(&self, primitive: &str, node: NodeIx) -> bool {
        let is_new = |check: &Check| {
            let start = check.start_on(self.cluster, node);
            start.is_some_and(|start| self.now.abs_diff(start.at_s) <= PUBLICATION_S)
        };

        let was_down = |check: &Check| {
            let service = &*self.cluster[check.service(self.cluster)].xml_id;
            self.observed.is_some_and(|observed| observed.bulletin.down_since.contains_key(service))
        };

        let mut own = self.checks.values().flatten().filter(|check| check.subject == primitive);
        own.any(|check| match check.answer_on(self.cluster, node) {
            Some(answer) => answer != Answer::Good,
            // A start alone does not end an outage.
            None => is_new(check) && was_down(check),
        })
    }

    /// The command that adds a check to a service which has an address and a program, and which nothing asks. It has
    /// the port of the last member that listens, or a placeholder if none is known.
    pub fn missing_check(&self, top: RscIx) -> Option<String> {
        let cluster = self.cluster;
        let leaves = cluster.leaves(top);
        let has_program = leaves.iter().any(|&leaf| checks::may_answer(&cluster[leaf]));
        if !has_program || self.checks.contains_key(&top) || self.is_answered(top) {
            return None;
        }

        let host = match leaves.iter().find_map(|&leaf| checks::address_of(cluster, leaf))? {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("[{address}]"),
        };

        let url = match leaves.iter().rev().find_map(|&leaf| self.port(leaf)) {
            Some(port) => format!("{}://{host}:{port}/", usual_scheme(port)),
            None => format!("http://{host}:PORT/"),
        };
        Some(format!("crm resource meta {} set check {url}", cluster[top].xml_id))
    }

    /// The port on which an instance listens, as its node has reported it.
    fn port(&self, leaf: RscIx) -> Option<u16> {
        let instance = &self.cluster[leaf];
        let node = &self.cluster[*instance.active_on.first()?].name;
        self.observed?.reports.get(&**node)?.ports.get(&*instance.xml_id).copied()
    }
}
