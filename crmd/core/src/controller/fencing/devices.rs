//! The fence devices that this node may run, or query for the power status of a node.
//!
//! A *level* is a list of devices that must all succeed. [`crm_rules::fencing`] decides which devices can fence a node.
//!
//! The *executors* of a device are the members that may run it, in order of preference. A power status query asks a
//! device whether a silent node is off, so that the ring need not wait for its failure timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::agents::{Facts, Fencing};
use crm_core::devices::{self, Devices};
use crm_lrm::FenceDevice;
use crm_lrm::operation::AgentName;
use crm_messaging::group::NodeId;
use crm_rules::fencing::{
    Device, FenceRequest, Params, TargetKind, Unfencing, attempted_devices, delay, topology,
    wait_of,
};

use crate::controller::FenceTask;
use crate::controller::context::Context;

/// How long a task waits for the target's own watchdog; none if it runs a device.
pub fn watchdog_wait(task: &FenceTask) -> Option<Duration> {
    wait_of(&task.kind, &task.params)
}

/// The fencing levels whose devices this node queries to learn whether `target` is off; empty if another member does.
///
/// `responsive` has the members that are not silent. A single one of them queries all devices, so that it learns if
/// any device reports "on". It is the member that would fence with the first device, because many devices accept only
/// one session.
pub fn status_levels(
    cx: &Context,
    target: &str,
    responsive: &BTreeSet<NodeId>,
) -> Vec<Vec<FenceDevice>> {
    let mut levels = levels_for_off(cx, target, responsive);
    // A level proves that the target is off only if every one of its devices can be asked.
    levels.retain(|level| level.iter().all(|device| device.reports_power_of(target)));
    levels.retain(|level| level.iter().all(|device| !device.executors.is_empty()));

    if querying_member(&levels) != Some(cx.local()) {
        return Vec::new();
    }

    levels
        .into_iter()
        .map(|level| level.into_iter().map(|device| as_run_here(cx, device)).collect())
        .collect()
}

/// Among the executors of the first device, the first member that can run every device.
fn querying_member(levels: &[Vec<Device>]) -> Option<NodeId> {
    let first_device = levels.iter().flatten().next()?;
    let runs_all =
        |node: &NodeId| levels.iter().flatten().all(|device| device.executors.contains(node));
    first_device.executors.iter().copied().find(runs_all)
}

/// The devices that this node could ask whether `target` has power.
pub fn power_devices(cx: &Context, target: &str) -> Vec<FenceDevice> {
    let this_node = BTreeSet::from([cx.local()]);
    levels_for_off(cx, target, &this_node)
        .into_iter()
        .flatten()
        .filter(|device| !device.executors.is_empty() && device.reports_power_of(target))
        .map(|device| as_run_here(cx, device))
        .collect()
}

/// The levels by which these members would power `target` off.
fn levels_for_off(cx: &Context, target: &str, members: &BTreeSet<NodeId>) -> Vec<Vec<Device>> {
    // The request is made as the coordinator of these members would make it, so that all of them get the same result.
    let coordinator = cx.membership.coordinator().filter(|node| members.contains(node));
    let Some(local) = coordinator.or(members.first().copied()) else { return Vec::new() };

    let request = FenceRequest {
        target,
        kind: TargetKind::Node,
        action: "off",
        unfencing: &Unfencing::default(),
        members: &members.iter().map(|node| (*node, cx.name_of(*node))).collect(),
        local,
        // This only selects the delay before a fencing, which a query does not use.
        is_first: true,
        now: cx.moment(),
        watchdog: None,
    };
    attempted_devices(cx.document(), &request)
}

/// A device with the parameters that apply on this node.
fn as_run_here(cx: &Context, device: Device) -> FenceDevice {
    let Device { id, kind, params, .. } = device.on(cx.local());
    fence_device(id, kind, params)
}

fn fence_device(id: String, kind: String, params: Params) -> FenceDevice {
    FenceDevice { id, agent: AgentName { class: "stonith".into(), provider: None, kind }, params }
}

/// The devices that this node may run.
pub fn local_devices(cx: &Context) -> Vec<FenceDevice> {
    let node = cx.local_name();
    let devices = Devices::new(cx.document(), cx.moment());
    devices
        .iter()
        .filter(|device| !device.preference(&node).is_forbidden())
        .map(|device| {
            fence_device(device.id().into(), device.kind().into(), device.params(Some(&node)))
        })
        .collect()
}

/// How a device is configured for this node; none if this node may not run it.
pub(super) fn local_device(cx: &Context, id: &str) -> Option<FenceDevice> {
    local_devices(cx).into_iter().find(|device| device.id == id)
}

/// Whether a device is configured to provide unfencing.
pub(super) fn unfences(cx: &Context, id: &str) -> bool {
    Devices::new(cx.document(), cx.moment()).find(id).is_some_and(|device| device.unfences())
}

/// Whether a device may fence by cutting the power itself. The metadata of its agent has to confirm that.
pub(super) fn may_cut_power(cx: &Context, id: &str) -> bool {
    let devices = Devices::new(cx.document(), cx.moment());
    let Some(device) = devices.find(id).filter(|device| !device.unfences()) else { return false };

    matches!(
        Facts::of_fence_agent(device.kind()).fencing(),
        None | Some(Fencing::Controller | Fencing::PowerSwitch | Fencing::ByNodeName)
    )
}

/// Whether a real test can show that a device resets a node.
pub(super) fn can_be_proved(device: &devices::Device<'_>) -> bool {
    let fencing = Facts::of_fence_agent(device.kind()).fencing();
    !device.unfences() && !matches!(fencing, Some(Fencing::Manual | Fencing::Simulated))
}

/// The fencing levels of every node, in the order in which they are tried.
pub fn levels(cx: &Context) -> BTreeMap<String, Vec<Vec<String>>> {
    let levels_of = |name: &String| topology(cx.document(), name).into_values().collect();
    cx.nodes().values().map(|name| (name.clone(), levels_of(name))).collect()
}

/// The longest time that either side of a partition may wait before it runs a device.
pub fn longest_delay(cx: &Context) -> Duration {
    let devices = Devices::new(cx.document(), cx.moment());
    let mut longest = Duration::ZERO;
    for device in devices.iter() {
        let params = device.params(None);
        for target in cx.nodes().values() {
            // The side that is not first in a fence race waits longest.
            let is_first = false;
            longest = longest.max(delay(&params, target, is_first));
        }
    }

    longest + cx.properties().priority_fencing_delay()
}
