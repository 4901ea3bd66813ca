//! When the resources of an absent node are left alone, in a cluster that waits for leases instead of fencing.
//!
//! A node's *lease* is the time that it has to stop its resources after it has lost contact with the cluster. A *hold*
//! records that a resource was left running on an offline node.
//!
//! The status records the [`Standing`] of each node. `Leased` means that it is unreachable and its lease has not
//! expired, `Away` that its daemon has announced a restart, and `Left` that it has left cleanly or has been fenced.

use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status::holds::{self, Hold};
use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;

/// Added to a lease, because the two sides detect a partition at different times.
pub const MARGIN: Duration = Duration::from_millis(500);

/// The holds that are in force: those of a node that is offline, with no lease or restart left to wait for.
pub fn holds_in_force(cib: &Element, node: NodeId) -> Vec<Hold<'_>> {
    let recorded: Vec<Hold<'_>> = holds::on_member(cib, node).collect();
    if recorded.is_empty() {
        return recorded;
    }

    let are_in_force = match status::standing(cib, node) {
        // The node's operation history still shows what it runs.
        Some(Standing::Member | Standing::Leased | Standing::Away) => false,
        Some(Standing::Left) => true,
        // With fencing, a node that did not leave cleanly is fenced instead.
        _ => Properties::in_force(cib).relies_on_leases(),
    };
    if are_in_force { recorded } else { Vec::new() }
}

/// Whether a node cannot take orders, and its resources must not be recovered yet: its lease runs, its daemon restarts,
/// or resources are held on it.
pub fn is_left_alone(cib: &Element, node: NodeId) -> bool {
    matches!(status::standing(cib, node), Some(Standing::Leased | Standing::Away))
        || !holds_in_force(cib, node).is_empty()
}
