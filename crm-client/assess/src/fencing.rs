//! Whether a partition can fence a node, and how long that takes. The daemon's own rules choose the devices.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use crm_core::agents::{self, Facts};
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::rules::Moment;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, Role};
use crm_lrm::stonith::{HostCheck, host_check, is_static_host, listed, word};
use crm_messaging::group::NodeId;
use crm_rules::fencing::{Device, fence_levels};

use crate::defects::{FailedTest, Obstacle};
use crate::devices::{failures, fences_nothing, machine, shortcoming};
use crate::quorum::Voting;
use crate::report::Cause;
use crate::rules::Settings;
use crate::words::list;
use crate::{Ms, Name, Nodes, ms};

/// What a fence device is assumed to take. The cluster records when fencing ended, but not when it began.
pub const DEVICE_TIME: Ms = 5_000;
/// Twice the default watchdog timeout: sbd's `msgwait`, and the shortest wait for a watchdog.
const RESET_TIME: Ms = 10_000;

/// How long the target of sbd takes to find the message in its slot.
const SLOT_TIME: Ms = 1_000;

/// The devices of each attempt, in order.
type Levels = Vec<Vec<Device>>;

type Params = BTreeMap<String, String>;

/// The fencing configuration of a cluster.
pub struct Fencing {
    cib: Element,
    now: Moment,
    action: Name,
    members: BTreeMap<NodeId, String>,
    /// By target, for the side that loses a fence race and for the side that wins it.
    levels: BTreeMap<Name, [OnceLock<Levels>; 2]>,
    device_time: Option<Ms>,
    /// How long a lost node takes to be reset by its watchdog, if the cluster relies on that.
    watchdog: Option<Ms>,
    has_idle_watchdog: bool,
    /// By device, the nodes on which it has already failed.
    pub failed: BTreeMap<String, Nodes>,
    failed_tests: Vec<FailedTest>,
    /// The reasons for the bans that the prediction has added to the configuration.
    pub obstacles: Vec<Obstacle>,
    /// The agent and the parameters of each device that has target-role=Stopped.
    disabled: BTreeMap<Name, (String, Params)>,
    /// A node without quorum is reset by its watchdog. One that can read an sbd disk is not.
    pub resets_without_quorum: bool,
}

/// A partition that wants to fence a node.
pub struct Request<'a> {
    pub target: &'a str,
    pub members: &'a Nodes,
    pub has_quorum: bool,
    pub broken: &'a [&'a str],
    /// When it asks for that.
    pub time: Ms,
    /// `priority-fencing-delay`, if it applies.
    pub delay: Ms,
}

/// Fencing that is reported as successful.
#[derive(Clone)]
pub struct Success {
    /// When the working device is started.
    pub begins: Ms,
    /// Until when the target can still start a fence device of its own.
    pub strikes: Ms,
    pub ends: Ms,
    /// The target boots again.
    pub reboots: bool,
    /// Why the target is still alive, if it is.
    pub pretense: Option<Cause>,
}

fn is_sbd(kind: &str) -> bool {
    Facts::of_fence_agent(kind).fencing() == Some(agents::Fencing::Sbd)
}

/// Whether a device fences a host; none if only the device can answer that.
fn covers(device: &Device, host: &str) -> Option<bool> {
    agent_covers(&device.kind, &device.params, host)
}

/// Whether the parameters of a device name a host.
fn lists(device: &Device, host: &str) -> bool {
    host_check(&device.params, None) != HostCheck::None && covers(device, host) == Some(true)
}

fn agent_covers(kind: &str, params: &Params, host: &str) -> Option<bool> {
    match host_check(params, None) {
        HostCheck::StaticList => Some(is_static_host(params, host)),
        HostCheck::None => Some(true),
        _ if is_sbd(kind) => Some(true),
        // The plug-ins of cluster-glue answer with one of their parameters.
        HostCheck::DynamicList | HostCheck::Status => {
            let name = if kind == "external/ipmi" { "hostname" } else { "hostlist" };
            let hosts = listed(params.get(name)?);
            Some(hosts.iter().any(|name| name.eq_ignore_ascii_case(host)))
        }
    }
}

impl Fencing {
    pub fn new(
        cib: &Element,
        cluster: &Cluster,
        voting: &Voting,
        online: &Nodes,
        settings: &Settings,
    ) -> Fencing {
        let configured =
            Properties::in_force(cib).watchdog_timeout().map(|time| ms(time).max(RESET_TIME));
        let watchdog =
            configured.filter(|_| !voting.is_two_node() && cluster.options.have_watchdog);
        let has_sbd = cluster.resources.iter().any(|r| r.is_fence_device && is_sbd(&r.agent.kind));
        let member = |name: &Name| Some((voting.id(name)?, name.to_string()));
        let mut disabled = BTreeMap::new();
        for rsc in cluster.all_resources() {
            let device = &cluster[rsc];
            if device.is_fence_device && !device.orphan && device.goal == Some(Role::Stopped) {
                let params = cluster.params(rsc, None);
                let params = params.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
                disabled.insert(device.xml_id.clone(), (device.agent.kind.to_string(), params));
            }
        }
        Fencing {
            failed: failures(cluster),
            disabled,
            cib: cib.clone(),
            now: cluster.now,
            action: cluster.options.fence_action.clone(),
            members: online.iter().filter_map(member).collect(),
            levels: cluster.nodes.iter().map(|n| (n.name.clone(), Default::default())).collect(),
            device_time: settings.fence_time.map(ms),
            failed_tests: settings.failed_tests.clone(),
            obstacles: Vec::new(),
            watchdog,
            has_idle_watchdog: configured.is_some() && voting.is_two_node(),
            resets_without_quorum: watchdog.is_some() && !has_sbd,
        }
    }

    fn levels(&self, target: &str, is_first: bool) -> &[Vec<Device>] {
        let read =
            || fence_levels(&self.cib, target, &self.action, &self.members, is_first, self.now);
        self.levels.get(target).map_or(&[], |both| both[usize::from(is_first)].get_or_init(read))
    }

    /// The devices that are only assumed to fence this node.
    pub fn unverified(&self, target: &str) -> Vec<&str> {
        let devices = self.levels(target, true).iter().flatten();
        devices.filter(|d| covers(d, target).is_none()).map(|d| d.id.as_str()).collect()
    }

    /// Whether a device waits even on the side that should win a fence race.
    pub fn has_base_delay(&self) -> bool {
        let mut devices = self.members.values().flat_map(|node| self.levels(node, true)).flatten();
        devices.any(|device| !device.delay.is_zero())
    }

    /// Why a device that some of these members may run is of no use against the target, and the remedy.
    fn defect(
        &self,
        device: &Device,
        ids: &[NodeId],
        request: &Request<'_>,
    ) -> Option<(String, Step)> {
        let (Device { id, kind, .. }, target) = (device, request.target);
        if let Some(text) = shortcoming(kind, request.members.contains(target)) {
            return Some((
                format!("{target} cannot be fenced: {id} ({kind}) {text}"),
                Step::manual(format!(
                    "add a device that can power {target} off (IPMI, a power switch), or sbd"
                )),
            ));
        }
        if let Some((node, other)) = self.confused_with(device, target) {
            let mistake = match other.id == *id {
                true => format!("{id} has one address for {target} and {node}"),
                false => format!("{id} has the same address as {}, the device of {node}", other.id),
            };
            return Some((
                format!("{target} cannot be fenced reliably: {mistake}"),
                Step::manual(
                    "give each node a device with the address of its own management controller",
                ),
            ));
        }
        let executors = device.executors.iter().filter(|node| ids.contains(node));
        let names: Vec<&String> = executors.filter_map(|node| self.members.get(node)).collect();
        let failed_test = |node: &&String| {
            let mut own =
                self.failed_tests.iter().filter(|it| it.device == *id && it.from == **node);
            own.find(|it| it.target.as_ref().is_none_or(|it| it == target))
        };
        if let Some([test, ..]) =
            names.iter().map(failed_test).collect::<Option<Vec<_>>>().as_deref()
        {
            return Some((
                format!(
                    "{target} cannot be fenced: {id} has failed its last test on {}: {}",
                    list(&names),
                    test.reason
                ),
                Step::repair("crm cluster fence-test").after(format!("repair {id}")),
            ));
        }
        let failed = self.failed.get(id)?;
        names.iter().all(|name| failed.contains(name.as_str())).then(|| {
            (
                format!("{target} cannot be fenced: {id} has failed on {}", list(&names)),
                Step::manual(format!("repair {id}; the cluster then starts it again by itself")),
            )
        })
    }

    /// Why none of the `others` may run a device against the target, and the remedy.
    fn why_stranded(&self, id: &str, target: &str, others: &[&Name]) -> (String, Step) {
        let keeps_it_away = |obstacle: &&Obstacle| {
            obstacle.resource == id && others.iter().any(|node| ***node == *obstacle.node)
        };
        if let Some(obstacle) = self.obstacles.iter().find(keeps_it_away) {
            return (obstacle.reason.clone(), obstacle.remedy.clone());
        }

        let reason = format!("{id} may not run on {}", list(others));
        let remedy = format!(
            "change the location constraints of {id}, so that a node other than {target} may run it"
        );
        (reason, Step::manual(remedy))
    }

    /// Another node whose device controls the same machine as this one.
    fn confused_with(&self, device: &Device, target: &str) -> Option<(&String, &Device)> {
        let own = machine(device).filter(|_| lists(device, target))?;
        self.members.values().filter(|node| *node != target).find_map(|node| {
            let mut devices = self.levels(node, true).iter().flatten();
            Some((node, devices.find(|other| machine(other) == Some(own) && lists(other, node))?))
        })
    }

    /// The result of a level that works, and whose first delay begins at `start`.
    fn success(&self, level: &[Device], target: &str, start: Ms, time: Ms) -> Success {
        let begins = start.saturating_add(level.first().map_or(0, |device| ms(device.delay)));
        let ends = start.saturating_add(time);
        let is_poison = level.iter().all(|device| is_sbd(&device.kind));
        let powers_on =
            |device: &Device| !device.unfences && word(&device.params, "reboot") != "off";
        let idle =
            level.first().filter(|_| level.iter().all(|device| fences_nothing(&device.kind)));
        let pretense = idle.map(|Device { id, kind, .. }| {
            Cause::new(
                format!("{target} cannot be fenced: {id} ({kind}) reports success without fencing"),
                format!("replace {id} with a device that can power {target} off, or put both into one fencing level"),
            )
        });
        Success {
            begins,
            strikes: if is_poison { begins.saturating_add(SLOT_TIME).min(ends) } else { ends },
            ends,
            reboots: &*self.action == "reboot" && level.iter().all(powers_on),
            pretense,
        }
    }

    fn time_of(&self, device: &Device) -> Ms {
        self.device_time.unwrap_or(if is_sbd(&device.kind) { RESET_TIME } else { DEVICE_TIME })
    }

    /// Whether some device can unfence a node.
    pub fn unfence(&self, target: &str) -> Result<(), Cause> {
        let levels = fence_levels(&self.cib, target, "on", &self.members, true, self.now);
        let works = |it: &Device| covers(it, target) != Some(false) && !it.executors.is_empty();
        match levels.iter().flatten().any(works) {
            true => Ok(()),
            false => Err(Cause::new(
                format!(
                    "{target} has to be unfenced before it runs anything, and no device can do that"
                ),
                format!(
                    "add {target} to the hosts of a fence device, or remove provides=unfencing"
                ),
            )),
        }
    }

    /// Tries the levels in order, and then the target's watchdog.
    pub fn fence(&self, voting: &Voting, request: &Request<'_>) -> Result<Success, Cause> {
        let Request { target, members, delay, .. } = *request;
        let ids: Vec<NodeId> = members.iter().filter_map(|node| voting.id(node)).collect();
        let has_lowest = voting.id(target).is_none_or(|target| ids.iter().any(|id| *id <= target));
        let mut cause = Cause::default();
        let mut elapsed = request.time.saturating_add(delay);
        let others: Vec<&Name> = members.iter().filter(|node| ***node != *target).collect();
        if others.is_empty() {
            let reason = format!("{target} has to be fenced, and no other node is left to do that");
            return Err(Cause::new(reason, "add a node, or bring one online"));
        }
        for level in self.levels(target, has_lowest && delay == 0) {
            if level.iter().any(|device| covers(device, target) == Some(false)) {
                continue;
            }
            let is_stranded =
                |device: &&Device| !device.executors.iter().any(|id| ids.contains(id));
            let is_broken = |device: &&Device| request.broken.contains(&device.id.as_str());
            let time = level.iter().fold(0, |sum: Ms, device| {
                sum.saturating_add(ms(device.delay)).saturating_add(self.time_of(device))
            });
            if let Some(Device { id, .. }) = level.iter().find(is_stranded) {
                let (reason, remedy) = self.why_stranded(id, target, &others);
                cause.reasons.push(format!("{target} cannot be fenced: {reason}"));
                cause.remedies.push(remedy);
            } else if let Some((reason, remedy)) =
                level.iter().find_map(|device| self.defect(device, &ids, request))
            {
                elapsed = elapsed.saturating_add(time);
                cause.reasons.push(reason);
                cause.remedies.push(remedy);
            } else if let Some(Device { id, .. }) = level.iter().find(is_broken) {
                elapsed = elapsed.saturating_add(time);
                cause.reasons.push(format!("{target} cannot be fenced without {id}"));
                cause.remedies.push(Step::manual(
                    "add a second fence device or sbd as a fallback (fencing_topology)",
                ));
            } else {
                return Ok(self.success(level, target, elapsed, time));
            }
        }
        if let Some(wait) =
            self.watchdog.filter(|_| request.has_quorum && voting.id(target).is_some())
        {
            let ends = elapsed.saturating_add(wait);
            return Ok(Success {
                begins: elapsed,
                strikes: ends,
                ends,
                reboots: true,
                pretense: None,
            });
        }
        for (id, (kind, params)) in &self.disabled {
            if agent_covers(kind, params, target) != Some(false)
                && shortcoming(kind, false).is_none()
                && !fences_nothing(kind)
            {
                cause
                    .reasons
                    .push(format!("{target} cannot be fenced: {id} is stopped (target-role)"));
                cause.remedies.push(Step::repair(format!("crm resource start {id}")));
            }
        }
        cause.remedies.dedup();
        Err(match cause.reasons.is_empty() {
            false => cause,
            true if self.has_idle_watchdog => Cause::new(
                format!(
                    "{target} cannot be fenced: with two_node, watchdogs do not count as fencing"
                ),
                "add a witness (quorum device), an sbd disk or a fence device",
            ),
            true => Cause::new(
                format!(
                    "{target} cannot be fenced: no enabled fence device or fencing level covers it"
                ),
                format!("add a fence device for {target}, or add {target} to the host list of one"),
            ),
        })
    }
}
