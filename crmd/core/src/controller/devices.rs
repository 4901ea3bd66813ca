//! Which configured device could fence a node, from where, and in which order.

mod levels;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::Score;
use crm_core::cib::Element;
use crm_core::devices::{self, Devices};
use crm_core::rules::Moment;
use crm_core::scalar::milliseconds;
use crm_lrm::operation::AgentName;
use crm_lrm::stonith::word;
use crm_messaging::group::NodeId;

use super::{Controller, FenceTask, history};
use levels::topology;

/// Parameters of a device.
type Params = BTreeMap<String, String>;

/// A configured fencing device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Device {
    /// The resource's id.
    pub id: String,
    /// The agent without its class, such as `external/ssh` or `fence_ipmilan`.
    pub kind: String,
    /// Its parameters, those for the cluster (`pcmk_...`) included, for its best executor.
    pub params: Params,
    /// Those for executors where rules make them other ones.
    elsewhere: BTreeMap<NodeId, Params>,
    /// It takes part in unfencing (meta attribute `provides`).
    pub unfences: bool,
    /// Members that may run it, best first.
    pub executors: Vec<NodeId>,
    /// To wait before it acts.
    pub delay: Duration,
}

impl Device {
    /// The target's own watchdog, waited for by this member.
    fn watchdog(wait: Duration, keeper: NodeId) -> Device {
        let time = format!("{}ms", wait.as_millis());
        // By these the coordinator knows how long it takes.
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

    /// The device as it is on one of its executors.
    pub(super) fn on(mut self, executor: NodeId) -> Device {
        if let Some(params) = self.elsewhere.remove(&executor) {
            self.params = params;
        }
        self
    }
}

/// One thing that a device has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub device: Device,
    /// `off`, `on` or `reboot`.
    pub action: String,
    /// The target is off before this, whatever comes of it.
    pub spare: bool,
}

/// Whom a device is wanted for, and who could run it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted<'a> {
    /// The node.
    pub target: &'a str,
    /// `off`, `on` or `reboot`.
    pub action: &'a str,
    /// Everybody in the ring who may run a device.
    pub members: &'a BTreeMap<NodeId, String>,
    /// This node.
    pub local: NodeId,
    /// This side wins a fence race: the target is not on another side with a lower node number than all members.
    pub is_first: bool,
    /// For rules with dates.
    pub now: Moment,
    /// After this time the target has been reset by its own watchdog; none: nobody can count on that.
    pub watchdog: Option<Duration>,
}

/// The name of the device that is no resource: the target's own watchdog.
pub(super) const WATCHDOG: &str = "watchdog";
/// Its parameter: how long it has to be waited for.
const WAIT: &str = "wait";

/// The attempts that may fence a node, in order: each a list of steps that must all succeed, but
/// for the spare ones at its end.
///
/// With a topology for the target, its levels; without, every device by itself. To switch a node on
/// takes every device that unfences, whatever the levels say: one that is left out would keep the
/// node cut off. The executing node asks the device whether it knows the target.
pub(super) fn attempts(cib: &Element, wanted: &Wanted<'_>) -> Vec<Vec<Step>> {
    let mut attempts = attempted_devices(cib, wanted);
    // A device is faster than the target's watchdog, and says more.
    let watchdog = wanted.watchdog.filter(|_| wanted.action != "on");
    attempts
        .extend(watchdog.zip(keeper(wanted)).map(|(wait, at)| vec![Device::watchdog(wait, at)]));
    attempts.into_iter().map(|devices| steps(devices, wanted.action)).collect()
}

/// Who waits for the target's watchdog: the coordinator, unless it is the target itself.
fn keeper(wanted: &Wanted<'_>) -> Option<NodeId> {
    let is_other = |name: &String| !name.eq_ignore_ascii_case(wanted.target);
    let others = wanted.members.iter().filter(|(_, name)| is_other(name)).map(|(node, _)| *node);
    others.min_by_key(|node| (*node != wanted.local, *node))
}

/// How long a task waits for the target's own watchdog; none: it asks a device.
pub fn watchdog_wait(task: &FenceTask) -> Option<Duration> {
    let wait = (task.kind == WATCHDOG).then(|| task.params.get(WAIT))??;
    milliseconds(wait).map(Duration::from_millis)
}

impl Controller {
    /// The devices that this node may run.
    pub fn devices_here(&self) -> Vec<crm_lrm::FenceDevice> {
        let node = self.name_of(self.settings.local);
        let devices = Devices::new(self.replica.cib(), self.moment());
        let allowed = devices.iter().filter(|device| !device.preference(&node).is_forbidden());
        let device = |device: devices::Device<'_>| crm_lrm::FenceDevice {
            id: device.id().to_string(),
            agent: AgentName {
                class: "stonith".into(),
                provider: None,
                kind: device.kind().into(),
            },
            params: device.params(Some(&node)),
        };
        allowed.map(device).collect()
    }

    /// Every node of the node list, with its fencing levels, best first.
    pub fn fencing_levels(&self) -> BTreeMap<String, Vec<Vec<String>>> {
        let cib = self.replica.cib();
        let levels = |name: &String| topology(cib, name).into_values().collect();
        self.settings.nodes.values().map(|name| (name.clone(), levels(name))).collect()
    }

    /// The wall clock, for rules.
    pub(super) fn moment(&self) -> Moment {
        let epoch = i64::try_from(self.now.wall_ms / 1000).unwrap_or(i64::MAX);
        Moment { epoch, offset: self.settings.utc_offset_s }
    }
}

/// A reboot by several devices is `off` by all of them, then `on`: two sockets that feed one host must
/// be dark at the same time. Once it is off the fencing has succeeded, so what cannot switch it on
/// again fails nothing (Pacemaker 2.1). Devices that the configuration lets only switch off
/// stay off, and those that unfence do so when the node is back.
fn steps(devices: Vec<Device>, action: &str) -> Vec<Step> {
    if action != "reboot" || devices.len() < 2 {
        let step = |device| Step { device, action: action.to_string(), spare: false };
        return devices.into_iter().map(step).collect();
    }
    let on: Vec<Device> = devices
        .iter()
        .filter(|d| !d.unfences && word(&d.params, "reboot") != "off")
        .map(|d| Device { delay: Duration::ZERO, ..d.clone() })
        .collect();
    let step = |device, action: &str, spare| Step { device, action: action.to_string(), spare };
    let off = devices.into_iter().map(|device| step(device, "off", false));
    off.chain(on.into_iter().map(|device| step(device, "on", true))).collect()
}

fn attempted_devices(cib: &Element, wanted: &Wanted<'_>) -> Vec<Vec<Device>> {
    let mut devices = devices(cib, wanted);
    let levels = topology(cib, wanted.target);
    let unfencing: Vec<Device> =
        devices.iter().filter(|d| wanted.action == "on" && d.unfences).cloned().collect();
    if levels.is_empty() && !unfencing.is_empty() {
        return vec![unfencing];
    }
    if levels.is_empty() {
        // A device that names its hosts is tried before one that has to be asked.
        let names = |d: &Device| {
            ["pcmk_host_list", "pcmk_host_map"].iter().any(|name| d.params.contains_key(*name))
        };
        devices.sort_by_key(|d| !names(d));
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

/// Every device that is not switched off, in the order of the document.
fn devices(cib: &Element, wanted: &Wanted<'_>) -> Vec<Device> {
    let configured = Devices::new(cib, wanted.now);
    configured.iter().map(|device| executable(cib, device, wanted)).collect()
}

/// A device with those who may run it.
fn executable(cib: &Element, device: devices::Device<'_>, wanted: &Wanted<'_>) -> Device {
    let unfences = device.unfences();
    // What unfences must often run on the very node (a registration on a shared disk, say).
    let own = unfences && wanted.action == "on";
    let is_target = |name: &str| name.eq_ignore_ascii_case(wanted.target);
    let mut executors: Vec<(&NodeId, &String, Score)> = wanted
        .members
        .iter()
        .filter(|(_, name)| own || !is_target(name))
        .map(|(node, name)| (node, name, device.preference(name)))
        .filter(|(_, _, score)| !score.is_forbidden())
        .collect();
    executors.sort_by_key(|&(&node, name, score)| {
        let runs = runs_on(cib, node, device.id());
        (!is_target(name), score < Score::ZERO, !runs, node != wanted.local, node)
    });
    let params = device.params(executors.first().map(|(_, name, _)| name.as_str()));
    let others = executors.iter().map(|(node, name, _)| (**node, device.params(Some(name))));
    let elsewhere = others.filter(|(_, others)| *others != params).collect();
    let executors: Vec<NodeId> = executors.into_iter().map(|(&node, ..)| node).collect();
    // Nobody is cut off by being switched on: there is nobody to be slower than.
    let delay = match wanted.action {
        "on" => Duration::ZERO,
        _ => delay(&params, wanted.target, wanted.is_first),
    };
    let (id, kind) = (device.id().to_string(), device.kind().to_string());
    Device { id, kind, params, elsewhere, unfences, executors, delay }
}

fn runs_on(cib: &Element, node: NodeId, id: &str) -> bool {
    history::resources(cib, node)
        .filter(|r| r.id().is_some_and(|r| r.split(':').next() == Some(id)))
        .flat_map(Element::children)
        .any(|op| {
            matches!(op.attr("operation"), Some("start" | "monitor"))
                && op.attr("rc-code") == Some("0")
        })
}

/// `pcmk_delay_base` for the one with the lowest node and `pcmk_delay_max` for every other side, so that
/// two halves do not fence each other at the same moment. The longer one is the limit of both.
fn delay(params: &Params, target: &str, is_first: bool) -> Duration {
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
