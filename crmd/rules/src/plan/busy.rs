//! What a plan has to omit because of operations that are still running, or that have ended since its input was taken.
//!
//! The coordinator plans again without waiting for slow operations. If the start of a database is still running, for
//! example, the new plan must not act on the database or on anything [`Related`] to it by a group, clone or constraint.
//! Other resources proceed. The result of the start triggers another plan, which has the omitted actions.

use std::collections::BTreeSet;

use crm_core::model::status::history::base;
use crm_core::transition::{Action, ActionKind};

use super::{Selection, Situation, Verdict};
use crate::actions::{is_on_connection, remote_node_of};
use crate::related::Related;

/// The resources and nodes whose state may differ from the plan's input.
#[derive(Debug, Default)]
pub struct Busy {
    /// The resources with a running operation or a newer result, without instance numbers.
    pub resources: BTreeSet<String>,
    /// The nodes with a running operation.
    pub nodes: BTreeSet<String>,
    /// The nodes that have been fenced since the plan's input was taken.
    pub fenced: BTreeSet<String>,
}

impl Busy {
    /// Adds a running operation.
    pub fn add(&mut self, resource: &str, node: &str) {
        self.resources.insert(base(resource).into());
        self.nodes.insert(node.into());
    }
}

/// The rule `related-operation`: omits the actions that may depend on an outcome that the plan does not know.
pub(super) fn omit_related(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    let busy = &situation.busy;
    if busy.resources.is_empty() && busy.fenced.is_empty() {
        return Verdict::Complete;
    }

    let related = Related::new(situation.cib, &busy.resources);
    selection.omit(|action| {
        let node = action.node.as_ref().map(|node| &node.name);
        match action.operation.as_str() {
            // The plan does not know that this node has just been fenced, and would fence it again.
            "stonith" => node.is_some_and(|node| busy.fenced.contains(node)),
            // The node would leave with an operation whose outcome is unknown.
            "do_shutdown" => node.is_some_and(|node| busy.nodes.contains(node)),
            _ if conflicts_on_connection(situation, action) => true,
            _ => action.resource.as_ref().is_some_and(|resource| related.has(base(&resource.id))),
        }
    });
    Verdict::Reduced
}

/// Whether an operation would end the connection of a busy remote node, or go through a connection that is busy.
fn conflicts_on_connection(situation: &Situation<'_>, action: &Action) -> bool {
    if action.kind != ActionKind::RscOp {
        return false;
    }

    // A remote node and its connection resource have the same name.
    let busy = &situation.busy;
    let disconnects_busy_node = matches!(action.operation.as_str(), "stop" | "migrate_to")
        && is_on_connection(action)
        && action.resource.as_ref().is_some_and(|resource| busy.nodes.contains(&resource.id));
    let uses_busy_connection =
        remote_node_of(situation.nodes, action).is_some_and(|node| busy.resources.contains(node));

    disconnects_busy_node || uses_busy_connection
}
