//! Marks a resource whose start or probe fails before it has ever run.
//!
//! Such a failure usually comes from a mistake in the configuration, which makes the following stop fail too, on every
//! node. The plan rule `untried-resources` then blocks the resource instead of fencing one node after the other. The mark
//! is sent before that stop is ordered.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::model::marks::{Kind, Mark};
use crm_core::model::status::{self, NodeState, history::base};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Forget, Result as OpResult};

use super::remedies::Edit;
use super::{may_act, send_edit};
use crate::controller::Observations;
use crate::controller::cib::calls::{self, Host, is_probe};
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The exit codes with which a probe finds its resource running, promoted or stopped.
const PROBE_FINDINGS: [i32; 3] = [0, 7, 8];
/// The exit codes with which it finds that resource active.
const PROBE_ACTIVE: [i32; 2] = [0, 8];
/// A working observer has recorded a run in the ledger after this time.
const LEDGER_DELAY: Duration = Duration::from_secs(60);

/// The primitives that have run so recently that the ledger may lack them.
#[derive(Clone, Debug, Default)]
pub struct RecentRuns {
    primitives: BTreeSet<String>,
    /// When the ledger has the last of them.
    until: Duration,
}

impl RecentRuns {
    /// Records a successful start, and a probe that has found its resource active.
    pub fn on_result(&mut self, result: &OpResult, now: Duration) {
        let has_started = result.operation == "start" && !calls::is_failure(result);
        let is_found = is_probe(result) && PROBE_ACTIVE.contains(&result.rc);
        if !has_started && !is_found {
            return;
        }

        if now > self.until {
            self.primitives.clear();
        }
        self.primitives.insert(base(&result.resource).into());
        self.until = now + LEDGER_DELAY;
    }

    fn contains(&self, primitive: &str, now: Duration) -> bool {
        now <= self.until && self.primitives.contains(primitive)
    }
}

/// The result of an operation has been delivered. Returns whether a mark was sent.
pub fn on_result(
    cx: &Context,
    observations: &Observations,
    recent_runs: &RecentRuns,
    from: NodeId,
    result: &OpResult,
    out: &mut Outbox,
) -> bool {
    let is_attempt =
        result.operation == "start" || (is_probe(result) && !PROBE_FINDINGS.contains(&result.rc));
    if !is_attempt || !calls::is_failure(result) || !may_act(cx) {
        return false;
    }

    let resource = base(&result.resource);
    let has_just_run = recent_runs.contains(resource, cx.now.mono);
    if !is_service(cx, resource) || has_just_run || !observations.has_never_run(resource) {
        return false;
    }

    let mark = Mark {
        kind: Kind::Untried,
        resource: resource.into(),
        node: cx.name_of_host(&Host::of(from, &result.remote)),
        fault: result.operation.clone(),
    };
    send_edit(&Edit { removed: Vec::new(), added: vec![mark] }, out);
    true
}

/// Whether the resource of a mark has been deleted, and its node still has its operations on record.
pub fn is_left_over(cx: &Context, mark: &Mark) -> bool {
    let resources = cx.document().at(&["configuration", "resources"]);
    if resources.is_some_and(|all| all.find_id(&mark.resource).is_some()) {
        return false;
    }

    let node = status::node_named(cx.document(), &mark.node);
    node.into_iter()
        .flat_map(NodeState::resources)
        .any(|history| base(history.id()) == mark.resource)
}

/// Erases the history of a marked resource that has been deleted. Its failed stop would otherwise count again.
pub fn forget(mark: &Mark, out: &mut Outbox) {
    let (resource, node) = (mark.resource.clone(), mark.node.clone());
    out.send(Body::Forget(Forget { resource, node, ..Forget::default() }));
}

/// The ledger has no runs of fence devices and of connections to remote nodes.
fn is_service(cx: &Context, id: &str) -> bool {
    let resources = cx.document().at(&["configuration", "resources"]);
    let primitive = resources.and_then(|resources| resources.find_id(id));
    primitive.is_some_and(|it| it.attr("class") != Some("stonith")) && !cx.is_remote_node(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_remembered_until_the_ledger_has_it() {
        let mut runs = RecentRuns::default();
        let now = Duration::from_secs(100);
        let results = [
            ("started:1", "start", 0),
            ("found", "monitor", 0),
            ("failed", "start", 1),
            ("absent", "monitor", 7),
        ];

        for (resource, operation, rc) in results {
            let result = OpResult {
                resource: resource.into(),
                operation: operation.into(),
                rc,
                ..OpResult::default()
            };
            runs.on_result(&result, now);
        }

        let known = ["started", "found", "failed", "absent"].map(|id| runs.contains(id, now));
        assert_eq!(known, [true, true, false, false]);
        assert!(!runs.contains("started", now + LEDGER_DELAY * 2));
    }
}
