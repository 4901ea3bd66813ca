//! Whether resources may be running on a node, by the status.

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
    let has_holds = || status::holds::on_member(cib, node).next().is_some();
    match agreed_standing(cx, node, Capability::Release04) {
        Some(Standing::Member | Standing::Pending | Standing::Leased | Standing::Away) => {
            Occupancy::MayRun
        }
        Some(Standing::Left | Standing::Fenced) if has_holds() => Occupancy::MayRun,
        Some(Standing::Left | Standing::Fenced) => Occupancy::Idle,
        _ if !holds_in_force(cib, node).is_empty() => Occupancy::MayRun,
        Some(Standing::Lost) if cx.is_fencing_enabled() || !has_outlived_lease(cx, node) => {
            Occupancy::MayRun
        }
        Some(Standing::Lost) => Occupancy::Idle,
        None => Occupancy::Unknown,
    }
}

/// Whether the lease of a lost node has expired. The status records that by erasing the node's history, so a node that is
/// lost before it has one gets an empty history.
pub fn has_outlived_lease(cx: &Context, node: NodeId) -> bool {
    !status::is_known_to_run(cx.document(), node)
}

/// The standing of a node for a decision that all members have to make alike. Releases before `since` take an unseen node
/// for one that has left, if it has a state.
pub fn agreed_standing(cx: &Context, node: NodeId, since: Capability) -> Option<Standing> {
    let standing = status::node_state(cx.document(), node)?.standing();
    standing.or_else(|| (!cx.all_support(since)).then_some(Standing::Left))
}
