//! Which configured devices can fence a node, from which members, and in which order.
//!
//! The *target* is the node to be fenced, and an *executor* is a member that may run a device. Fencing makes one
//! *attempt* after another until one succeeds. An attempt consists of *steps*, each of which runs one device.
//! *Unfencing* is the action `on` of a device that restores the access of a node, for example to a shared disk.
//!
//! A *job* is the whole fencing of one target. A *level* of the fencing [`topology`] lists devices that all have to
//! succeed, and becomes one attempt. In a *fence race*, the two sides of a split cluster try to fence each other;
//! [`delay`] lets one side win.
//!
//! [`attempts`] is the entry point. It prepares each enabled device for the job, groups the devices into attempts, and
//! expands those into steps. Nothing here runs a device.

mod levels;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::Score;
use crm_core::cib::Element;
use crm_core::devices::{self, Devices, is_self_fencing};
use crm_core::model::status::history::{self, ResourceHistory};
use crm_core::rules::Moment;
use crm_core::scalar::milliseconds;
use crm_lrm::stonith::{HostCheck, allows_status_query, host_check, is_static_host, word};
use crm_messaging::group::NodeId;

pub use levels::topology;

/// Parameters of a device.
pub type Params = BTreeMap<String, String>;

/// A configured fencing device.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// The resource's id.
    pub id: String,
    /// The agent without its class, such as `external/ssh` or `fence_ipmilan`.
    pub kind: String,
    /// Its parameters on its preferred executor, including those that the cluster interprets (`pcmk_...`).
    pub params: Params,
    /// Its parameters on the executors for which rules give other values.
    elsewhere: BTreeMap<NodeId, Params>,
    /// It is used for unfencing (meta attribute `provides`).
    pub unfences: bool,
    /// Members that may run it, best first.
    pub executors: Vec<NodeId>,
    /// The delay before it is run.
    pub delay: Duration,
}

impl Device {
    /// A pseudo device with which `executor` waits until the target's own watchdog must have reset the target.
    fn watchdog(wait: Duration, executor: NodeId) -> Device {
        let time = format!("{}ms", wait.as_millis());
        // `WAIT_PARAM` is the wait itself. The coordinator derives its timeout for the step from the two timeouts.
        let timeout_params = [WAIT_PARAM, "pcmk_off_timeout", "pcmk_reboot_timeout"];
        Device {
            id: WATCHDOG.to_string(),
            kind: WATCHDOG.to_string(),
            params: timeout_params.map(|name| (name.to_string(), time.clone())).into(),
            elsewhere: BTreeMap::new(),
            unfences: false,
            executors: vec![executor],
            delay: Duration::ZERO,
        }
    }

    /// A placeholder for a device that has already been ordered to run, of which only the ID and the executor are
    /// known. It lacks the agent and the parameters, so it cannot be run again.
    pub fn running_on(id: &str, executor: NodeId) -> Device {
        Device { id: id.to_string(), executors: vec![executor], ..Device::default() }
    }

    /// Whether the device only waits until the target must have reset itself.
    pub fn is_self_fencing(&self) -> bool {
        is_self_fencing(&self.kind)
    }

    /// Whether the device may be asked if `target` has power. Only `fence_*` agents report the status of a host.
    pub fn reports_power_of(&self, target: &str) -> bool {
        self.kind.starts_with("fence_")
            && !self.unfences
            && !self.is_self_fencing()
            && allows_status_query(&self.params)
            && !is_for_other_nodes(&self.params, target)
    }

    /// Extends the wait for the target's watchdog. Returns false, and changes nothing, for any other device.
    pub fn wait_longer(&mut self, time: Duration) -> bool {
        let Some(wait) = wait_of(&self.kind, &self.params) else { return false };
        let Some(&executor) = self.executors.first() else { return false };

        *self = Device::watchdog(wait + time, executor);
        true
    }

    /// The device with the parameters that it has on one of its executors.
    pub fn on(mut self, executor: NodeId) -> Device {
        if let Some(params) = self.elsewhere.remove(&executor) {
            self.params = params;
        }
        self
    }
}

/// One run of a device within an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The device that runs.
    pub device: Device,
    /// `off`, `on` or `reboot`.
    pub action: String,
}

/// What the target of a job is to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetKind {
    /// A node that other members fence.
    Node,
    /// The only member. No other one can fence it, so it runs the devices against itself.
    OnlyMember,
    /// A host that is not a node. Only a device that lists it is used: one that accepts any name would fence a node
    /// for a mistyped name.
    OtherHost,
}

/// What the agents of devices declare about their `on` action. The client reads that; the coordinator has no metadata.
#[derive(Clone, Debug, Default)]
pub struct Unfencing {
    /// The IDs of the devices that count as providing unfencing.
    pub automatic: Vec<String>,
    /// The IDs of the devices whose `on` action runs only on the target.
    pub on_target: Vec<String>,
}

/// The target of a fencing job, and the members that could run a device.
#[derive(Clone, Copy, Debug)]
pub struct FenceRequest<'a> {
    /// The name of the node to be fenced.
    pub target: &'a str,
    /// What the target is to the cluster.
    pub kind: TargetKind,
    /// `off`, `on` or `reboot`.
    pub action: &'a str,
    /// Empty unless the action is `on`.
    pub unfencing: &'a Unfencing,
    /// All members that may run a device.
    pub members: &'a BTreeMap<NodeId, String>,
    /// This node, which is the coordinator. It is preferred among otherwise equal executors.
    pub local: NodeId,
    /// This side wins a fence race, and so gets the shorter [`delay`]. It loses if the target is on another side of a
    /// split cluster, and has a lower node number than all members.
    pub is_first: bool,
    /// The time for which rules with dates are evaluated.
    pub now: Moment,
    /// After this time the target has been reset by its own watchdog; none if that cannot be relied on.
    pub watchdog: Option<Duration>,
}

impl FenceRequest<'_> {
    fn is_target(&self, node: &str) -> bool {
        node.eq_ignore_ascii_case(self.target)
    }
}

/// The name of the device that is not a resource: the target's own watchdog.
pub const WATCHDOG: &str = "watchdog";
/// The parameter of that device: how long to wait for the watchdog.
const WAIT_PARAM: &str = "wait";

/// The attempts that may fence a node, in order. Each is a list of steps that must all succeed.
///
/// They are those of [`attempted_devices`], followed by the wait for the target's watchdog. A device that does not
/// cover the target is not filtered out here: its executor checks that before it runs the device.
pub fn attempts(cib: &Element, request: &FenceRequest<'_>) -> Vec<Vec<Step>> {
    let mut attempts = attempted_devices(cib, request);

    // The watchdog comes last, because a device is faster and confirms the result.
    if request.action != "on"
        && let Some(wait) = request.watchdog
        && let Some(executor) = watchdog_executor(request)
    {
        attempts.push(vec![Device::watchdog(wait, executor)]);
    }

    attempts.into_iter().map(|devices| steps(devices, request.action)).collect()
}

/// Whether two lists of attempts use the same configured devices in the same way.
pub fn use_same_devices(left: &[Vec<Step>], right: &[Vec<Step>]) -> bool {
    device_uses(left) == device_uses(right)
}

/// The use of a configured device in one step.
#[derive(PartialEq, Eq)]
struct DeviceUse<'a> {
    attempt: usize,
    id: &'a str,
    kind: &'a str,
    params: &'a Params,
}

fn device_uses(attempts: &[Vec<Step>]) -> Vec<DeviceUse<'_>> {
    let mut uses = Vec::new();
    for (attempt, steps) in attempts.iter().enumerate() {
        for step in steps {
            let Device { id, kind, params, .. } = &step.device;
            if kind != WATCHDOG {
                uses.push(DeviceUse { attempt, id, kind, params });
            }
        }
    }
    uses
}

/// The member that waits for the target's watchdog: the coordinator, or the lowest other node if that is the target.
fn watchdog_executor(request: &FenceRequest<'_>) -> Option<NodeId> {
    let others = request.members.iter().filter(|(_, name)| !request.is_target(name));
    others.map(|(node, _)| *node).min_by_key(|node| (*node != request.local, *node))
}

/// How long a device waits for the target's own watchdog; `None` for a device that is a resource.
pub fn wait_of(kind: &str, params: &Params) -> Option<Duration> {
    if kind != WATCHDOG {
        return None;
    }
    milliseconds(params.get(WAIT_PARAM)?).map(Duration::from_millis)
}

/// The steps with which the devices of one attempt carry out an action.
///
/// In a reboot by several devices, each of them switches off, because two outlets that feed one host must be off at the
/// same time. The members that have run them power the target on again, after the fencing.
fn steps(devices: Vec<Device>, action: &str) -> Vec<Step> {
    let action = if action == "reboot" && devices.len() > 1 { "off" } else { action };
    devices.into_iter().map(|device| Step { device, action: action.to_string() }).collect()
}

/// Whether a device that has switched its target off for a reboot powers it on again.
///
/// Unfencing is a separate job, for when the node is back. With `pcmk_reboot_action=off`, the target has to stay off.
pub fn powers_on_in_reboot(params: &Params, unfences: bool) -> bool {
    !unfences && word(params, "reboot") != "off"
}

/// A simplified [`attempts`], which needs no [`FenceRequest`] and returns only the devices of each
/// attempt. It assumes that the lowest member coordinates, and that the target has no watchdog. For `is_first`, see
/// [`FenceRequest::is_first`].
pub fn fence_levels(
    cib: &Element,
    target: &str,
    action: &str,
    members: &BTreeMap<NodeId, String>,
    is_first: bool,
    now: Moment,
) -> Vec<Vec<Device>> {
    let request = FenceRequest {
        target,
        kind: TargetKind::Node,
        action,
        unfencing: &Unfencing::default(),
        members,
        local: members.keys().next().copied().unwrap_or(NodeId(0)),
        is_first,
        now,
        watchdog: None,
    };
    attempted_devices(cib, &request)
}

/// The configured devices of each attempt, without the target's own watchdog.
///
/// | case | attempts |
/// | --- | --- |
/// | the target has a topology | one for each level |
/// | unfencing without a topology | a single one |
/// | otherwise | one for each device |
///
/// An attempt to unfence has every device that unfences, because one that is omitted would keep the node cut off.
pub fn attempted_devices(cib: &Element, request: &FenceRequest<'_>) -> Vec<Vec<Device>> {
    let mut devices = enabled_devices(cib, request);
    let levels = topology(cib, request.target);
    let unfencing = unfencing_devices(&devices, request);

    if !levels.is_empty() {
        return levels
            .values()
            .filter_map(|ids| level_devices(ids, &devices, &unfencing))
            .collect();
    }
    if !unfencing.is_empty() {
        return vec![unfencing];
    }

    // A device that lists the target is tried first, then one that has to be asked, and last one that lists only
    // others. `false` sorts first.
    devices.sort_by_key(|device| {
        let excludes_target = is_for_other_nodes(&device.params, request.target);
        let must_be_asked = !lists_hosts(&device.params);
        (excludes_target, must_be_asked)
    });
    devices.into_iter().map(|device| vec![device]).collect()
}

/// For the action `on`, all devices that unfence, provided that one of them may know the target. Otherwise none.
fn unfencing_devices(devices: &[Device], request: &FenceRequest<'_>) -> Vec<Device> {
    if request.action != "on" {
        return Vec::new();
    }

    let unfencing: Vec<Device> = devices.iter().filter(|device| device.unfences).cloned().collect();
    if unfencing.iter().all(|device| is_for_other_nodes(&device.params, request.target)) {
        return Vec::new();
    }
    unfencing
}

/// The devices of a level, followed by the `unfencing` devices that it lacks. `None` if one of its devices is not among
/// the `enabled` ones.
fn level_devices(ids: &[String], enabled: &[Device], unfencing: &[Device]) -> Option<Vec<Device>> {
    let mut level = Vec::new();
    for id in ids {
        level.push(enabled.iter().find(|device| device.id == *id)?.clone());
    }

    let missing: Vec<Device> =
        unfencing.iter().filter(|device| !level.contains(device)).cloned().collect();
    level.extend(missing);
    Some(level)
}

fn lists_hosts(params: &Params) -> bool {
    params.contains_key("pcmk_host_list") || params.contains_key("pcmk_host_map")
}

/// Every device that is not disabled, in the order of the document.
fn enabled_devices(cib: &Element, request: &FenceRequest<'_>) -> Vec<Device> {
    let configured = Devices::new(cib, request.now);
    configured.iter().map(|device| prepare(cib, &device, request)).collect()
}

/// Determines the executors, parameters and delay that a configured device has for this job.
fn prepare(cib: &Element, device: &devices::Device<'_>, request: &FenceRequest<'_>) -> Device {
    let unfences = provides_unfencing(device, request);
    let executors = ranked_executors(cib, device, request);

    let preferred = executors.first().map(|executor| executor.name);
    let params = params_on(device, preferred, request);
    let mut elsewhere = BTreeMap::new();
    for executor in &executors {
        let own_params = params_on(device, Some(executor.name), request);
        if own_params != params {
            elsewhere.insert(executor.node, own_params);
        }
    }

    let delay = match request.action {
        // Unfencing is not a race, so it needs no delay.
        "on" => Duration::ZERO,
        // The device will decline, which needs no delay.
        _ if is_for_other_nodes(&params, request.target) => Duration::ZERO,
        _ => delay(&params, request.target, request.is_first),
    };

    Device {
        id: device.id().to_string(),
        kind: device.kind().to_string(),
        params,
        elsewhere,
        unfences,
        executors: executors.iter().map(|executor| executor.node).collect(),
        delay,
    }
}

fn provides_unfencing(device: &devices::Device<'_>, request: &FenceRequest<'_>) -> bool {
    device.unfences() || request.unfencing.automatic.iter().any(|id| id == device.id())
}

/// A member that may run a device.
struct Executor<'a> {
    node: NodeId,
    name: &'a str,
    /// The device's location score on this member.
    score: Score,
}

/// The members that may run a device, best first.
fn ranked_executors<'a>(
    cib: &Element,
    device: &devices::Device<'_>,
    request: &FenceRequest<'a>,
) -> Vec<Executor<'a>> {
    let mut executors: Vec<Executor<'a>> = request
        .members
        .iter()
        .filter(|(_, name)| may_run(device, name, request))
        .map(|(&node, name)| Executor { node, name, score: device.preference(name) })
        .filter(|executor| !executor.score.is_forbidden())
        .collect();

    // The criteria in order of importance; `false` sorts first. The target is a candidate only where `may_run` allows
    // that, as for unfencing, and is then preferred.
    executors.sort_by_key(|executor| {
        let is_target = request.is_target(executor.name);
        let is_avoided = executor.score < Score::ZERO;
        let runs_device = runs_on(cib, executor.node, device.id());
        let is_local = executor.node == request.local;
        (!is_target, is_avoided, !runs_device, !is_local, executor.node)
    });
    executors
}

/// Whether the member with this name may run a device for the job, apart from location constraints.
fn may_run(device: &devices::Device<'_>, member: &str, request: &FenceRequest<'_>) -> bool {
    let is_target = request.is_target(member);
    match request.action {
        // The agent declares that only the target can run its `on`.
        "on" if request.unfencing.on_target.iter().any(|id| id == device.id()) => is_target,
        // Unfencing may run anywhere, and must often run on the target, for example to register it on a shared disk.
        "on" if provides_unfencing(device, request) => true,
        // The device powers on a target that may be off.
        "on" => !is_target,
        // No other member could fence the target.
        _ if request.kind == TargetKind::OnlyMember => true,
        _ => !is_target,
    }
}

/// The parameters of a device on a member.
fn params_on(
    device: &devices::Device<'_>,
    member: Option<&str>,
    request: &FenceRequest<'_>,
) -> Params {
    let mut params = device.params(member);

    // A host that is not a node is fenced only by a device that lists it. A device without a static list is therefore
    // made to ask its agent for the list, instead of accepting any name.
    if request.kind == TargetKind::OtherHost && host_check(&params, None) != HostCheck::StaticList {
        params.insert("pcmk_host_check".into(), "dynamic-list".into());
    }
    params
}

/// Whether a device has a static list of nodes that lacks `target`.
pub fn is_for_other_nodes(params: &Params, target: &str) -> bool {
    host_check(params, None) == HostCheck::StaticList && !is_static_host(params, target)
}

/// Whether the history of a node has a successful start or monitor of a device.
fn runs_on(cib: &Element, node: NodeId, device: &str) -> bool {
    history::resources(cib, node)
        .filter(|recorded| history::base(recorded.id()) == device)
        .flat_map(ResourceHistory::operations)
        .any(|op| matches!(op.name(), "start" | "monitor") && op.exit_code() == Some(0))
}

/// The delay before a device runs, which keeps two sides of a split cluster from fencing each other at the same moment.
///
/// The side with the lowest node number (`is_first`) waits for `pcmk_delay_base`, but no longer than `pcmk_delay_max`.
/// Every other side waits for `pcmk_delay_max`. If that is not set, all sides wait for `pcmk_delay_base`.
pub fn delay(params: &Params, target: &str, is_first: bool) -> Duration {
    let base_ms =
        params.get("pcmk_delay_base").and_then(|text| base_delay(text, target)).unwrap_or(0);
    let max_ms = params.get("pcmk_delay_max").and_then(|text| milliseconds(text)).unwrap_or(0);

    let delay_ms = if max_ms == 0 {
        base_ms
    } else if is_first {
        base_ms.min(max_ms)
    } else {
        max_ms
    };
    Duration::from_millis(delay_ms)
}

/// The milliseconds that a value of `pcmk_delay_base` specifies for a target. The value is either one duration, or a
/// list of `node:duration` pairs with an optional plain duration for all other nodes.
fn base_delay(text: &str, target: &str) -> Option<u64> {
    if !text.contains(':') {
        return milliseconds(text);
    }

    let words = || text.split([';', ' ', '\t', ',']).filter(|word| !word.is_empty());
    for word in words() {
        if let Some((node, duration)) = word.split_once(':')
            && node.eq_ignore_ascii_case(target)
            && let Some(delay) = milliseconds(duration)
        {
            return Some(delay);
        }
    }

    words().find(|word| !word.contains(':')).and_then(milliseconds)
}

#[cfg(test)]
mod tests;
