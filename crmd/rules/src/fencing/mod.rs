//! Which configured devices can fence a node, from which members, and in which order.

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
    /// Its parameters, those for the cluster (`pcmk_...`) included, for its best executor.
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
    /// The target's own watchdog, waited for by this member.
    fn watchdog(wait: Duration, keeper: NodeId) -> Device {
        let time = format!("{}ms", wait.as_millis());
        // The coordinator derives its timeout from these.
        let names = [WAIT, "pcmk_off_timeout", "pcmk_reboot_timeout"];
        Device {
            id: WATCHDOG.to_string(),
            kind: WATCHDOG.to_string(),
            params: names.map(|name| (name.to_string(), time.clone())).into(),
            elsewhere: BTreeMap::new(),
            unfences: false,
            executors: vec![keeper],
            delay: Duration::ZERO,
        }
    }

    /// A device of which only an order is known. It cannot be ordered again.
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

    /// Adds to the wait for the target's watchdog. Returns false for a device that is a resource.
    pub fn wait_longer(&mut self, time: Duration) -> bool {
        let wait = wait_of(&self.kind, &self.params).zip(self.executors.first().copied());
        wait.map(|(wait, keeper)| *self = Device::watchdog(wait + time, keeper)).is_some()
    }

    /// The device as it is on one of its executors.
    pub fn on(mut self, executor: NodeId) -> Device {
        if let Some(params) = self.elsewhere.remove(&executor) {
            self.params = params;
        }
        self
    }
}

/// One thing that a device has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The device that runs.
    pub device: Device,
    /// `off`, `on` or `reboot`.
    pub action: String,
    /// The target is already off, so a failure of this step does not fail the attempt.
    pub optional: bool,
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
    /// These count as devices that provide unfencing.
    pub automatic: Vec<String>,
    /// These run only on the target.
    pub on_target: Vec<String>,
}

/// The target of a fencing job, and the members that could run a device.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The node.
    pub target: &'a str,
    /// What it is to the cluster.
    pub kind: TargetKind,
    /// `off`, `on` or `reboot`.
    pub action: &'a str,
    /// Empty unless the action is `on`.
    pub unfencing: &'a Unfencing,
    /// All members that may run a device.
    pub members: &'a BTreeMap<NodeId, String>,
    /// This node.
    pub local: NodeId,
    /// This side wins a fence race: the target is not on another side with a lower node number than all members.
    pub is_first: bool,
    /// For rules with dates.
    pub now: Moment,
    /// After this time the target has been reset by its own watchdog; none if that cannot be relied on.
    pub watchdog: Option<Duration>,
}

/// The name of the device that is not a resource: the target's own watchdog.
pub const WATCHDOG: &str = "watchdog";
/// Its parameter: how long it has to be waited for.
const WAIT: &str = "wait";

/// The attempts that may fence a node, in order. Each is a list of steps that must all succeed, except for the optional
/// ones at its end.
///
/// They are the target's levels if it has a topology, and otherwise each device by itself. Unfencing uses every device
/// that unfences, whatever the levels, because one that is omitted would keep the node cut off. The executing node asks
/// the device whether it knows the target.
pub fn attempts(cib: &Element, wanted: &Wanted<'_>) -> Vec<Vec<Step>> {
    let mut attempts = attempted_devices(cib, wanted);
    // A device is faster than the target's watchdog, and confirms the result.
    let watchdog = wanted.watchdog.filter(|_| wanted.action != "on");
    attempts
        .extend(watchdog.zip(keeper(wanted)).map(|(wait, at)| vec![Device::watchdog(wait, at)]));
    attempts.into_iter().map(|devices| steps(devices, wanted.action)).collect()
}

/// Whether two lists of attempts use the same configured devices in the same way.
pub fn use_same_devices(one: &[Vec<Step>], other: &[Vec<Step>]) -> bool {
    fn configured(attempts: &[Vec<Step>]) -> Vec<(usize, &str, &str, &Params)> {
        let steps = attempts.iter().enumerate();
        let steps = steps.flat_map(|(at, steps)| steps.iter().map(move |step| (at, &step.device)));
        let devices = steps.filter(|(_, device)| device.kind != WATCHDOG);
        devices.map(|(at, it)| (at, it.id.as_str(), it.kind.as_str(), &it.params)).collect()
    }
    configured(one) == configured(other)
}

/// The member that waits for the target's watchdog: the coordinator, unless it is the target.
fn keeper(wanted: &Wanted<'_>) -> Option<NodeId> {
    let is_other = |name: &String| !name.eq_ignore_ascii_case(wanted.target);
    let others = wanted.members.iter().filter(|(_, name)| is_other(name)).map(|(node, _)| *node);
    others.min_by_key(|node| (*node != wanted.local, *node))
}

/// How long a device waits for the target's own watchdog; none for a device that is a resource.
pub fn wait_of(kind: &str, params: &Params) -> Option<Duration> {
    let wait = (kind == WATCHDOG).then(|| params.get(WAIT))??;
    milliseconds(wait).map(Duration::from_millis)
}

/// A reboot by several devices is `off` by all of them, then `on`, because two outlets that feed one host must be off
/// at the same time. The fencing has then succeeded, so a failed `on` does not fail it (as in Pacemaker 2.1). Devices
/// that are configured to only power off get no `on`, and those that unfence do so when the node is back.
fn steps(devices: Vec<Device>, action: &str) -> Vec<Step> {
    if action != "reboot" || devices.len() < 2 {
        let step = |device| Step { device, action: action.to_string(), optional: false };
        return devices.into_iter().map(step).collect();
    }
    let on: Vec<Device> = devices
        .iter()
        .filter(|d| !d.unfences && word(&d.params, "reboot") != "off")
        .map(|d| Device { delay: Duration::ZERO, ..d.clone() })
        .collect();
    let step =
        |device, action: &str, optional| Step { device, action: action.to_string(), optional };
    let off = devices.into_iter().map(|device| step(device, "off", false));
    off.chain(on.into_iter().map(|device| step(device, "on", true))).collect()
}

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

/// The configured devices of each attempt, without the target's own watchdog.
pub fn attempted_devices(cib: &Element, wanted: &Wanted<'_>) -> Vec<Vec<Device>> {
    let mut devices = devices(cib, wanted);
    let levels = topology(cib, wanted.target);
    let mut unfencing: Vec<Device> =
        devices.iter().filter(|d| wanted.action == "on" && d.unfences).cloned().collect();
    if unfencing.iter().all(|d| is_for_other_nodes(&d.params, wanted.target)) {
        unfencing.clear();
    }
    if levels.is_empty() && !unfencing.is_empty() {
        return vec![unfencing];
    }
    if levels.is_empty() {
        // A device that names its hosts is tried before one that has to be asked.
        let names = |d: &Device| {
            ["pcmk_host_list", "pcmk_host_map"].iter().any(|name| d.params.contains_key(*name))
        };
        devices.sort_by_key(|d| (is_for_other_nodes(&d.params, wanted.target), !names(d)));
        return devices.into_iter().map(|d| vec![d]).collect();
    }
    let find = |id: &String| devices.iter().find(|d| d.id == *id).cloned();
    let complete = |mut level: Vec<Device>| {
        level.extend(unfencing.iter().filter(|d| !level.contains(d)).cloned().collect::<Vec<_>>());
        level
    };
    let level = |ids: &Vec<String>| ids.iter().map(find).collect::<Option<Vec<_>>>().map(complete);
    levels.values().filter_map(level).collect()
}

/// Every device that is not disabled, in the order of the document.
fn devices(cib: &Element, wanted: &Wanted<'_>) -> Vec<Device> {
    let configured = Devices::new(cib, wanted.now);
    configured.iter().map(|device| executable(cib, device, wanted)).collect()
}

/// A device with the members that may run it.
fn executable(cib: &Element, device: devices::Device<'_>, wanted: &Wanted<'_>) -> Device {
    let is_in = |ids: &[String]| ids.iter().any(|id| id == device.id());
    let unfences = device.unfences() || is_in(&wanted.unfencing.automatic);
    let is_target = |name: &str| name.eq_ignore_ascii_case(wanted.target);
    let may_run = |name: &str| match wanted.action {
        "on" if is_in(&wanted.unfencing.on_target) => is_target(name),
        // Unfencing must often run on the target itself, for example to register it on a shared disk. Any other
        // device powers on a target that may be off.
        "on" => unfences || !is_target(name),
        _ => wanted.kind == TargetKind::OnlyMember || !is_target(name),
    };
    let params_on = |name: Option<&str>| {
        let mut params = device.params(name);
        if wanted.kind == TargetKind::OtherHost
            && host_check(&params, None) != HostCheck::StaticList
        {
            params.insert("pcmk_host_check".into(), "dynamic-list".into());
        }
        params
    };
    let mut executors: Vec<(&NodeId, &String, Score)> = wanted
        .members
        .iter()
        .filter(|(_, name)| may_run(name))
        .map(|(node, name)| (node, name, device.preference(name)))
        .filter(|(_, _, score)| !score.is_forbidden())
        .collect();
    executors.sort_by_key(|&(&node, name, score)| {
        let runs = runs_on(cib, node, device.id());
        (!is_target(name), score < Score::ZERO, !runs, node != wanted.local, node)
    });
    let params = params_on(executors.first().map(|(_, name, _)| name.as_str()));
    let others = executors.iter().map(|(node, name, _)| (**node, params_on(Some(name))));
    let elsewhere = others.filter(|(_, others)| *others != params).collect();
    let executors: Vec<NodeId> = executors.into_iter().map(|(&node, ..)| node).collect();
    // Unfencing is not a race, so it needs no delay.
    let delay = match wanted.action {
        "on" => Duration::ZERO,
        // The device will decline, and an earlier release would wait for its delay first.
        _ if is_for_other_nodes(&params, wanted.target) => Duration::ZERO,
        _ => delay(&params, wanted.target, wanted.is_first),
    };
    let (id, kind) = (device.id().to_string(), device.kind().to_string());
    Device { id, kind, params, elsewhere, unfences, executors, delay }
}

/// Whether a device has a static list of nodes that lacks `target`.
pub fn is_for_other_nodes(params: &Params, target: &str) -> bool {
    host_check(params, None) == HostCheck::StaticList && !is_static_host(params, target)
}

fn runs_on(cib: &Element, node: NodeId, id: &str) -> bool {
    history::resources(cib, node)
        .filter(|recorded| history::base(recorded.id()) == id)
        .flat_map(ResourceHistory::operations)
        .any(|op| matches!(op.name(), "start" | "monitor") && op.exit_code() == Some(0))
}

/// `pcmk_delay_base` for the one with the lowest node and `pcmk_delay_max` for every other side, so that
/// two halves do not fence each other at the same moment. The longer one is the limit of both.
pub fn delay(params: &Params, target: &str, is_first: bool) -> Duration {
    let base = params.get("pcmk_delay_base").and_then(|text| base_delay(text, target)).unwrap_or(0);
    let most = params.get("pcmk_delay_max").and_then(|text| milliseconds(text)).unwrap_or(0);
    let delay = match (most, is_first) {
        (0, _) => base,
        (_, true) => base.min(most),
        (_, false) => most,
    };
    Duration::from_millis(delay)
}

/// One time, or `node:time` pairs, and beside these perhaps a time for all others.
fn base_delay(text: &str, target: &str) -> Option<u64> {
    let words = || text.split([';', ' ', '\t', ',']).filter(|word| !word.is_empty());
    let of_target = words().filter_map(|word| word.split_once(':')).find_map(|(node, time)| {
        node.eq_ignore_ascii_case(target).then(|| milliseconds(time)).flatten()
    });
    let of_all = || match text.contains(':') {
        true => words().find(|word| !word.contains(':')).and_then(milliseconds),
        false => milliseconds(text),
    };
    of_target.or_else(of_all)
}

#[cfg(test)]
mod tests;
