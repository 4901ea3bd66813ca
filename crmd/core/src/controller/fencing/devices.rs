//! The fence devices that this node may run or ask. [`crm_rules::fencing`] decides which devices can fence a node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::devices::{self, Devices};
use crm_lrm::FenceDevice;
use crm_lrm::operation::AgentName;
use crm_messaging::group::NodeId;
use crm_rules::fencing::{
    Device, Params, TargetKind, Unfencing, Wanted, attempted_devices, delay, topology, wait_of,
};

use crate::controller::FenceTask;
use crate::controller::context::Context;

/// How long a task waits for the target's own watchdog; none if it runs a device.
pub fn watchdog_wait(task: &FenceTask) -> Option<Duration> {
    wait_of(&task.kind, &task.params)
}

/// The fencing levels whose devices this node asks whether `target` is off. Of the members that are `heard`, one asks them
/// all, so that it learns if any says "on". It is the one that would fence with the first, because many devices accept only
/// one session.
pub fn status_levels(
    cx: &Context,
    target: &str,
    heard: &BTreeSet<NodeId>,
) -> Vec<Vec<FenceDevice>> {
    let mut levels = levels_for_off(cx, target, heard);
    levels.retain(|level| level.iter().all(|device| device.reports_power_of(target)));
    levels.retain(|level| level.iter().all(|device| !device.executors.is_empty()));

    let runs_all =
        |node: &&NodeId| levels.iter().flatten().all(|device| device.executors.contains(node));
    let first = levels.iter().flatten().next();
    if first.and_then(|device| device.executors.iter().find(runs_all)) != Some(&cx.local()) {
        return Vec::new();
    }

    let on_this_node =
        |level: Vec<Device>| level.into_iter().map(|device| as_run_here(cx, device)).collect();
    levels.into_iter().map(on_this_node).collect()
}

/// The devices that this node could ask whether `target` has power.
pub fn power_devices(cx: &Context, target: &str) -> Vec<FenceDevice> {
    let all = levels_for_off(cx, target, &[cx.local()].into()).into_iter().flatten();
    let usable =
        all.filter(|device| !device.executors.is_empty() && device.reports_power_of(target));
    usable.map(|device| as_run_here(cx, device)).collect()
}

/// The levels by which these members would power `target` off.
fn levels_for_off(cx: &Context, target: &str, members: &BTreeSet<NodeId>) -> Vec<Vec<Device>> {
    let coordinator = cx.membership.coordinator().filter(|node| members.contains(node));
    let Some(local) = coordinator.or(members.first().copied()) else { return Vec::new() };
    let wanted = Wanted {
        target,
        kind: TargetKind::Node,
        action: "off",
        unfencing: &Unfencing::default(),
        members: &members.iter().map(|node| (*node, cx.name_of(*node))).collect(),
        local,
        is_first: true,
        now: cx.moment(),
        watchdog: None,
    };
    attempted_devices(cx.document(), &wanted)
}

fn as_run_here(cx: &Context, device: Device) -> FenceDevice {
    let Device { id, kind, params, .. } = device.on(cx.local());
    for_executor(id, kind, params)
}

fn for_executor(id: String, kind: String, params: Params) -> FenceDevice {
    FenceDevice { id, agent: AgentName { class: "stonith".into(), provider: None, kind }, params }
}

/// The devices that this node may run.
pub fn local_devices(cx: &Context) -> Vec<FenceDevice> {
    let node = cx.local_name();
    let devices = Devices::new(cx.document(), cx.moment());
    let allowed = devices.iter().filter(|device| !device.preference(&node).is_forbidden());
    let device = |device: devices::Device<'_>| {
        for_executor(device.id().into(), device.kind().into(), device.params(Some(&node)))
    };
    allowed.map(device).collect()
}

/// The fencing levels of every node, in the order in which they are tried.
pub fn levels(cx: &Context) -> BTreeMap<String, Vec<Vec<String>>> {
    let levels = |name: &String| topology(cx.document(), name).into_values().collect();
    cx.nodes().values().map(|name| (name.clone(), levels(name))).collect()
}

/// The longest time that either side of a partition may wait before it runs a device.
pub fn longest_delay(cx: &Context) -> Duration {
    let devices = Devices::new(cx.document(), cx.moment());
    let longest = |device: devices::Device<'_>| {
        let params = device.params(None);
        cx.nodes().values().map(|target| delay(&params, target, false)).max()
    };
    devices.iter().filter_map(longest).max().unwrap_or_default()
        + cx.properties().priority_fencing_delay()
}
