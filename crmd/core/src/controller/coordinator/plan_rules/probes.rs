//! The rule `probe-before-stopping`: nothing is stopped while nodes that have just joined are probed.

use std::collections::BTreeSet;

use crm_core::transition::{Action, ActionKind};
use crm_rules::actions::is_on_connection;
use crm_rules::plan::{Selection, Verdict};

use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::coordinator::input::pending;

/// Omits stops, demotions and migrations while the `unprobed` nodes have planned or running probes.
///
/// The daemon of a node that has just joined may only have restarted, and its resources may still run. A plan that
/// assumes that the node is empty would move resources to it.
///
/// `unprobed` is none once the coordinator has stopped waiting for those nodes.
pub(super) fn omit_stops(
    cx: &Context,
    unprobed: Option<&BTreeSet<Host>>,
    selection: &mut Selection,
) -> Verdict {
    let Some(unprobed) = unprobed else { return Verdict::Complete };
    // A partition without quorum may have to stop its resources, which must not wait.
    if !cx.has_quorum() {
        return Verdict::Complete;
    }

    let has_planned_probe =
        selection.graph.included().any(|(_, action)| is_probe_on(cx, action, unprobed));
    // `pending` leaves out recurring operations, so a monitor among them is a probe.
    let has_running_probe = pending(cx)
        .any(|(host, _, operation)| unprobed.contains(&host) && operation.name() == "monitor");
    if !has_planned_probe && !has_running_probe {
        return Verdict::Complete;
    }

    // The connection to a remote node may still be stopped or moved, because the probes may be waiting for that.
    let verdict = selection.omit(|action| is_deactivation(action) && !is_on_connection(action));
    // A probe with the expected result triggers no plan, so this verdict asks the coordinator for another one.
    verdict.until_probed()
}

/// Whether an action stops or demotes a resource, or migrates it away.
fn is_deactivation(action: &Action) -> bool {
    matches!(action.operation.as_str(), "stop" | "demote" | "migrate_to")
        && action.kind == ActionKind::RscOp
}

/// Whether an action probes a resource on one of the `hosts`.
fn is_probe_on(cx: &Context, action: &Action, hosts: &BTreeSet<Host>) -> bool {
    let Some(node) = &action.node else { return false };
    action.is_probe()
        && action.kind == ActionKind::RscOp
        && cx.host_named(&node.name).is_some_and(|host| hosts.contains(&host))
}
