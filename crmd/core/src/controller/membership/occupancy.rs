//! Whether resources may be running on a node, according to the status section.
//!
//! The answer follows from three things in the status:
//!
//! - The node's [`Standing`]: whether it is a member, has left, is lost, and so on.
//! - Its [lease](crate::controller::leases): without fencing, the time within which a node that has lost quorum stops
//!   its resources.
//! - Its [holds](status::holds): the resources that it may run even after it has left or its lease has expired, because
//!   they are unmanaged or a stop has failed. If the node has not left cleanly, they are *in force* only in a cluster
//!   that relies on leases.

use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;
use crm_rules::leases::holds_in_force;

use crate::controller::context::Context;

/// What the status shows about the resources of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occupancy {
    /// It is a member, or nothing has stopped its resources since it was one.
    MayRun,
    /// It has left cleanly, has been fenced, or its lease has expired, and it has no holds.
    Idle,
    /// No member has seen it. Whether that requires fencing depends on `startup-fencing`.
    Unknown,
}

/// The occupancy of a node. All members get the same answer.
pub fn occupancy(cx: &Context, node: NodeId) -> Occupancy {
    let cib = cx.document();
    match cx.standing(node) {
        Some(Standing::Member | Standing::Pending | Standing::Leased | Standing::Away) => {
            Occupancy::MayRun
        }
        Some(Standing::Left | Standing::Fenced) => {
            // All recorded holds count here: no lease is left to wait for, and no fencing is still to come.
            let has_holds = status::holds::on_member(cib, node).next().is_some();
            if has_holds { Occupancy::MayRun } else { Occupancy::Idle }
        }
        Some(Standing::Lost) => occupancy_if_lost(cx, node),
        None => {
            // Holds are kept on disk, so they can be known of a node that no running daemon has seen.
            let has_holds = !holds_in_force(cib, node).is_empty();
            if has_holds { Occupancy::MayRun } else { Occupancy::Unknown }
        }
    }
}

fn occupancy_if_lost(cx: &Context, node: NodeId) -> Occupancy {
    // With fencing, it may run anything until it is fenced.
    if cx.is_fencing_enabled() {
        return Occupancy::MayRun;
    }
    // Without fencing, it may run anything until its lease has expired.
    if !has_outlived_lease(cx, node) {
        return Occupancy::MayRun;
    }

    // After that, it runs only the resources in its holds.
    let has_holds = !holds_in_force(cx.document(), node).is_empty();
    if has_holds { Occupancy::MayRun } else { Occupancy::Idle }
}

/// Whether the lease of a lost node has expired.
///
/// The status records an expiry by erasing the node's operation history, so a missing history means an expired
/// lease. A node that is lost before its first probe has no history either. To tell the two apart,
/// [`write_node_states`](super::write_node_states) gives that node an empty history when it is lost.
pub fn has_outlived_lease(cx: &Context, node: NodeId) -> bool {
    let has_history = status::has_operation_history(cx.document(), node);
    !has_history
}
