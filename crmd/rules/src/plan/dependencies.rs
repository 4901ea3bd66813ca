//! Follows the dependencies between the actions of a graph.
//!
//! The *inputs* of an action are the actions that it waits for directly. Rules use this to avoid closing a cycle when
//! they add an order, and to find the probes that a start waits for.

use std::collections::BTreeSet;

use crm_core::transition::{ActionIx, Graph};

/// All actions that have to complete before `action` starts, directly or through others.
pub(super) fn awaited_by(graph: &Graph, action: ActionIx) -> BTreeSet<ActionIx> {
    let mut awaited = BTreeSet::new();
    let mut to_visit = vec![action];
    while let Some(ix) = to_visit.pop() {
        for input in graph.inputs(ix) {
            if awaited.insert(input) {
                to_visit.push(input);
            }
        }
    }
    awaited
}
