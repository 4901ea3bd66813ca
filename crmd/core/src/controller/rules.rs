//! The controller's rules that need only a CIB, for tools that predict its decisions.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_messaging::group::NodeId;

pub use super::coordinator::limits::limits;
pub use super::coordinator::plan_rules::{Busy, Rule, Situation, Verdict};
pub use super::fencing::devices::Device;
use super::fencing::devices::{Step, TargetKind, Unfencing, Wanted, attempts};
pub use super::leases::MARGIN as LEASE_MARGIN;

/// The attempts to fence a node, in order, each with the devices that all have to succeed. The target's own watchdog is
/// not among them. `is_first`: the members are the side that wins a fence race.
pub fn fence_levels(
    cib: &Element,
    target: &str,
    action: &str,
    members: &BTreeMap<NodeId, String>,
    is_first: bool,
    now: Moment,
) -> Vec<Vec<Device>> {
    let local = members.keys().next().copied().unwrap_or(NodeId(0));
    let (kind, unfencing) = (TargetKind::Node, &Unfencing::default());
    let wanted =
        Wanted { target, kind, action, unfencing, members, local, is_first, now, watchdog: None };
    let required = |steps: Vec<Step>| {
        steps.into_iter().filter(|step| !step.optional).map(|step| step.device).collect()
    };
    attempts(cib, &wanted).into_iter().map(required).collect()
}
