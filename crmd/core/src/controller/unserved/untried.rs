//! Marks a resource whose start or probe fails before it has ever run.
//!
//! Such a failure usually comes from a mistake in the configuration, which makes the following stop fail too, on every
//! node. The plan rule `untried-resources` then blocks the resource instead of fencing one node after the other. The mark
//! is sent before that stop is ordered.

use crm_core::model::marks::{Kind, Mark};
use crm_core::model::status::{self, NodeState, history::base};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Forget, Result as OpResult};

use super::remedies::Edit;
use super::{may_act, send_edit};
use crate::controller::Observations;
use crate::controller::cib::calls::{self, Host};
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The exit codes with which a probe finds its resource running, promoted or stopped.
const PROBE_FINDINGS: [i32; 3] = [0, 7, 8];

/// The result of an operation has been delivered. Returns whether a mark was sent.
pub fn on_result(
    cx: &Context,
    observations: &Observations,
    from: NodeId,
    result: &OpResult,
    out: &mut Outbox,
) -> bool {
    let is_probe = result.operation == "monitor" && result.interval_ms == 0;
    let is_attempt =
        result.operation == "start" || (is_probe && !PROBE_FINDINGS.contains(&result.rc));
    if !is_attempt || !calls::is_failure(result) || !may_act(cx) {
        return false;
    }

    let resource = base(&result.resource);
    if !is_service(cx, resource) || !observations.has_never_run(resource) {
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
