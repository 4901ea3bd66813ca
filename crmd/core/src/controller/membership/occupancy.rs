//! Whether resources may be running on a node, according to the status section.

use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;
use crm_rules::leases::holds_in_force;

use super::Capability;
use crate::controller::context::Context;

/// What the status shows about the resources of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occupancy {
    /// It is a member, or nothing has stopped its resources since it was one.
    MayRun,
    /// It has left cleanly, has been fenced, or its lease has expired.
    Idle,
    /// No member has seen it. Whether that requires fencing depends on `startup-fencing`.
    Unknown,
}

/// The occupancy of a node. All members get the same answer.
pub fn occupancy(cx: &Context, node: NodeId) -> Occupancy {
    let cib = cx.document();
    match agreed_standing(cx, node, Capability::Release04) {
        Some(Standing::Member | Standing::Pending | Standing::Leased | Standing::Away) => {
            Occupancy::MayRun
        }
        Some(Standing::Left | Standing::Fenced) => {
            let has_holds = status::holds::on_member(cib, node).next().is_some();
            if has_holds { Occupancy::MayRun } else { Occupancy::Idle }
        }
        Some(Standing::Lost) => {
            let may_run = !holds_in_force(cib, node).is_empty()
                || cx.is_fencing_enabled()
                || !has_outlived_lease(cx, node);
            if may_run { Occupancy::MayRun } else { Occupancy::Idle }
        }
        None => {
            let has_holds = !holds_in_force(cib, node).is_empty();
            if has_holds { Occupancy::MayRun } else { Occupancy::Unknown }
        }
    }
}

/// Whether the lease of a lost node has expired.
///
/// The status records an expiry by erasing the node's operation history. A node that is lost before it has a history
/// therefore gets an empty one.
pub fn has_outlived_lease(cx: &Context, node: NodeId) -> bool {
    !status::is_known_to_run(cx.document(), node)
}

/// The standing of a node, for a decision that all members have to make alike.
///
/// An unseen node can have a `node_state` without a standing. Releases before `since` treat it as having left, so all
/// members do that while one of them runs such a release.
pub fn agreed_standing(cx: &Context, node: NodeId, since: Capability) -> Option<Standing> {
    let standing = status::node_state(cx.document(), node)?.standing();
    if standing.is_none() && !cx.all_support(since) {
        return Some(Standing::Left);
    }
    standing
}
