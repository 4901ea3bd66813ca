//! Starts the fencing of lost nodes before the full plan is ready, which shortens a failover in a large cluster.
//!
//! All resources of a lost node wait for its fencing, and the need for that does not depend on them. So, once after
//! each change of the membership, the scheduler runs on the nodes and fence devices alone, which is fast. The full plan
//! finds the fencing in progress.
//!
//! A node is *lost* if it has left the membership unexpectedly.

use crm_core::scheduler::{Input, schedule};
use crm_core::transition::Action;

use super::Coordinator;
use crate::controller::context::Context;
use crate::controller::coordinator::input::{self, has_lost_node, is_member_entry_missing};
use crate::controller::coordinator::plan_rules::Live;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;

impl Coordinator {
    /// Requests the fencing of the lost nodes, except those whose fencing is already `ordered`.
    ///
    /// This applies only if the number of nodes times that of top-level resources is at least `large_cluster`.
    pub fn fence_ahead_of_plan<'a>(
        &mut self,
        cx: &Context,
        large_cluster: usize,
        ordered: impl Iterator<Item = &'a str>,
        out: &mut Outbox,
    ) {
        if self.has_tried_fencing_ahead {
            return;
        }
        self.has_tried_fencing_ahead = true;
        if !should_fence_ahead(cx, large_cluster) {
            return;
        }

        let full_input = Live::new(cx).situation().scheduler_input();
        let Some(document) = input::with_only_fence_devices(full_input) else { return };
        let graph = schedule(&Input::new(&document, cx.moment())).graph;

        // Members are left to the full plan. So are the `ordered` targets: a device may have powered one off already,
        // and the message that records this may still be on its way.
        let members = cx.members().iter().map(|&member| cx.name_of(member));
        let spared: Vec<String> = members.chain(ordered.map(str::to_string)).collect();

        // The search for overdue operations is slow, and must not delay the orders to fence.
        self.overdue.postpone(cx.now.mono);
        for (index, action) in graph.included() {
            // A fencing action that waits for another action is left to the full plan, which keeps that order.
            if fences_node_except(action, &spared) && graph.inputs(index).is_empty() {
                out.raise(Event::FencingNeeded(Box::new(action.clone())));
            }
        }
    }
}

fn should_fence_ahead(cx: &Context, large_cluster: usize) -> bool {
    let resources = cx.document().at(&["configuration", "resources"]);
    let resource_count = resources.map_or(0, |resources| resources.nodes().len());
    let is_large = resource_count * cx.nodes().len() >= large_cluster;

    // `priority-fencing-delay` depends on which resources run where, so it needs the full plan.
    let has_priority_delay = !cx.properties().priority_fencing_delay().is_zero();
    if !is_large || has_priority_delay {
        return false;
    }

    // Like the full plan, this one needs the `node` entries of all members in the configuration.
    has_lost_node(cx) && !is_member_entry_missing(cx)
}

/// Whether an action fences a node that is not `spared`. Unfencing does not count.
fn fences_node_except(action: &Action, spared: &[String]) -> bool {
    action.operation == "stonith"
        && action.meta("stonith_action") != Some("on")
        && action.node.as_ref().is_some_and(|node| !spared.contains(&node.name))
}
