//! Events for alert agents, with the variables of Pacemaker's interface.
//!
//! Each member reports what it sees itself: membership changes, fencing, and the operations that it ran. Attribute
//! changes are reported by the coordinator only, like Pacemaker's attribute writer.

use crm_core::alerts;
use crm_core::model::status::history::TransitionKey;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Fenced, Result as OpResult};

use super::cib::calls::is_probe;
use super::context::Context;
use super::outbox::Outbox;
use super::{AlertNews, Effect};

/// A node has joined (`member`) or departed (`lost`).
pub fn node(cx: &Context, node: NodeId, desc: &str, out: &mut Outbox) {
    alert(cx, "node", &cx.name_of(node), &[("nodeid", &node.to_string()), ("desc", desc)], out);
}

/// The same for a remote or guest node, which has no number.
pub fn remote_node(cx: &Context, name: &str, desc: &str, out: &mut Outbox) {
    alert(cx, "node", name, &[("nodeid", "0"), ("desc", desc)], out);
}

/// A fencing job has ended.
pub fn fencing(cx: &Context, fenced: &Fenced, out: &mut Outbox) {
    let outcome = match fenced.success {
        true => "OK".to_owned(),
        false => format!("Error ({})", fenced.message),
    };
    let by = if fenced.executor.is_empty() { "the cluster" } else { &*fenced.executor };
    // Planned fencing originates from the coordinator, anything else from the node that is named.
    let origin = match &*fenced.client {
        "scheduler" => {
            let node = cx.membership.coordinator().map(|dc| cx.name_of(dc)).unwrap_or_default();
            format!("crmd@{node}")
        }
        node => format!("client@{node}"),
    };
    let desc = format!(
        "Operation {} of {} by {by} for {origin}: {outcome} (ref={})",
        fenced.action, fenced.target, fenced.job
    );
    let rc = if fenced.success { "0" } else { "1" };
    // The action is in the description, as in Pacemaker.
    let variables = [("task", "st_notify_fence"), ("desc", &*desc), ("rc", rc)];
    alert(cx, "fencing", &fenced.target, &variables, out);
}

/// An operation on this node, or on a remote node that it holds, has ended. Probes with the expected result are not
/// reported.
pub fn resource(cx: &Context, node: &str, result: &OpResult, out: &mut Outbox) {
    let target = TransitionKey::parse(&result.key).map_or(0, |k| k.target_rc);
    if (is_probe(result) && result.rc == target)
        || matches!(&*result.operation, "cancel" | "delete")
    {
        return;
    }
    let variables = [
        ("rsc", result.resource.clone()),
        ("task", result.operation.clone()),
        ("interval", result.interval_ms.to_string()),
        ("desc", describe(result).to_owned()),
        ("status", result.status.to_string()),
        ("rc", result.rc.to_string()),
        ("target_rc", target.to_string()),
        ("exec_time", result.exec_ms.to_string()),
    ];
    let variables: Vec<_> = variables.iter().map(|(name, value)| (*name, &**value)).collect();
    alert(cx, "resource", node, &variables, out);
}

/// A transient attribute of a node has a new value.
pub fn attribute(cx: &Context, node: &str, name: &str, value: &str, out: &mut Outbox) {
    if !cx.is_coordinator() {
        return;
    }
    let id = cx.node_named(node).map(|n| n.to_string()).unwrap_or_default();
    let variables = [("nodeid", &*id), ("attribute_name", name), ("attribute_value", value)];
    alert(cx, "attribute", node, &variables, out);
}

fn alert(
    cx: &Context,
    kind: &str,
    node: &str,
    variables: &[(&'static str, &str)],
    out: &mut Outbox,
) {
    if !alerts::any(cx.document()) {
        return;
    }
    let mut all: AlertNews =
        variables.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
    all.insert("kind", kind.to_owned());
    all.insert("node", node.to_owned());
    out.push(Effect::Alert(all));
}

/// The description of a result that Pacemaker gives alert agents.
fn describe(result: &OpResult) -> &'static str {
    match (result.status, result.rc) {
        (1, _) => "Cancelled",
        (2, _) => "Timed Out",
        (3, _) => "NOT SUPPORTED",
        (4, _) => "Error",
        (7, _) => "Not installed",
        (0, 0) => "ok",
        (0, 1) => "error",
        (0, 2) => "invalid parameter",
        (0, 3) => "unimplemented feature",
        (0, 4) => "insufficient privileges",
        (0, 5) => "not installed",
        (0, 6) => "not configured",
        (0, 7) => "not running",
        (0, 8) => "promoted",
        (0, 9) => "promoted (failed)",
        (0, 190) => "OCF_DEGRADED",
        (0, 191) => "OCF_DEGRADED_PROMOTED",
        _ => "unknown",
    }
}
