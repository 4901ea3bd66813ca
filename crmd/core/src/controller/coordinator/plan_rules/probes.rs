//! What has to wait for the probes of nodes that have just joined.

use std::collections::BTreeSet;

use crm_core::transition::ActionKind;
use crm_rules::actions::is_on_connection;
use crm_rules::plan::{Selection, Verdict};

use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::coordinator::input::pending;

/// The daemons of nodes that have just joined may only have restarted. A plan that takes those nodes for empty would move
/// resources to them.
pub(super) fn omit_stops(
    cx: &Context,
    unprobed: Option<&BTreeSet<Host>>,
    selection: &mut Selection,
) -> Verdict {
    let Some(unprobed) = unprobed.filter(|_| cx.has_quorum()) else { return Verdict::Complete };
    let is_planned = selection.graph.included().any(|(_, action)| {
        let node = || action.node.as_ref().and_then(|node| cx.host_named(&node.name));
        action.is_probe()
            && action.kind == ActionKind::RscOp
            && node().is_some_and(|node| unprobed.contains(&node))
    });
    let is_running =
        pending(cx).any(|(node, _, op)| unprobed.contains(&node) && op.name() == "monitor");
    if !(is_planned || is_running) {
        return Verdict::Complete;
    }
    let verdict = selection.omit(|action| {
        matches!(action.operation.as_str(), "stop" | "demote" | "migrate_to")
            && action.kind == ActionKind::RscOp
            // The probes may be waiting for a connection to move.
            && !is_on_connection(action)
    });
    verdict.until_probed()
}
