//! Checks the fence devices by querying them about the other members, which are known to be running.
//!
//! A device that is configured with the wrong outlet or virtual machine answers "off" for a running node. "Off" is
//! therefore believed only from a device that has answered "on" for that node. If the node is heard after an "off", or
//! joins from another machine, the device is [refused](super::refusals): it is not used to fence that node.
//!
//! An *outlet* is one device as it applies to one node. A *sighting* is its last answer, as reported to users.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_lrm::{FenceDevice, PowerStatus};
use crm_messaging::group::{NodeId, RingId, View};

use super::devices::DeviceUse;
use crate::controller::cib::replica::Chain;
use crate::controller::context::Context;
use crate::controller::fencing::devices::power_devices;
use crate::controller::fencing::stored::{Reason, Refusals};
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, PowerQuery};

/// The round ID of these queries. The rounds of searches count from 1.
pub(super) const ROUND: u64 = 0;
/// The wait after a change of the members or the configuration, in which a new device is started.
const SETTLING: Duration = Duration::from_secs(1);
/// The time between the queries of different members, because a device may allow only one session.
const STAGGER: Duration = Duration::from_millis(300);
/// The wait after an "on". Management controllers are slow, and lock an account after too many failed logins.
const INTERVAL: Duration = Duration::from_secs(3600);
/// The waits after consecutive failures. The last one is repeated.
const RETRIES: [Duration; 3] =
    [Duration::from_secs(5), Duration::from_secs(60), Duration::from_secs(600)];

/// The last answer of a device about a running member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// The resource that configures the device.
    pub device: String,
    /// The member.
    pub target: String,
    /// Why the device cannot be relied on to fence it; none if it has answered "on".
    pub defect: Option<String>,
    /// The time of the answer.
    pub at: Duration,
}

/// The state of the checks of one device for one node.
#[derive(Clone, Debug)]
struct Outlet {
    device: FenceDevice,
    /// The device has answered "on", and not "off" since while the node was running.
    has_seen_on: bool,
    /// When the device began to answer "off" although the node is a member.
    off_since: Option<Duration>,
    /// The device has answered with its present parameters and secrets, so a failure may be a passing one.
    has_answered: bool,
    /// A fencing waits for the next answer.
    is_urgent: bool,
    /// The number of failed checks since the last "on", up to the length of [`RETRIES`].
    failures: usize,
    /// When the next query is due. None while a query is running, and if the agent has no status action.
    due: Option<Duration>,
    last: Option<Sighting>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sightings {
    /// By node and device.
    outlets: BTreeMap<(NodeId, String), Outlet>,
    /// The node about which each device is being asked.
    running: BTreeMap<String, NodeId>,
    /// The configuration and the ring that were last seen. A change of either schedules a rebuild of `outlets`.
    basis: Option<(Chain, RingId)>,
    rebuild_at: Option<Duration>,
    wake_at: Option<Duration>,
    /// For how long a node without power can remain a member.
    failure_timeout: Duration,
    pub(super) refusals: Refusals,
}

impl Sightings {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.wake_at
    }

    /// Whether a device, with its current parameters, has answered "on" for a node, and not "off" since while it ran.
    pub(super) fn has_seen_on(&self, node: NodeId, device: &FenceDevice) -> bool {
        let outlet = self.outlets.get(&(node, device.id.clone()));
        outlet.is_some_and(|outlet| outlet.has_seen_on && outlet.device == *device)
    }

    /// The devices with which this member does not fence a node.
    pub(super) fn refused(&self, cx: &Context, node: NodeId) -> Vec<(FenceDevice, Reason)> {
        let with_reason = |device| {
            let reason = self.refusals.reason(cx, node, &device)?;
            Some((device, reason))
        };
        power_devices(cx, &cx.name_of(node)).into_iter().filter_map(with_reason).collect()
    }

    /// Why a device must not fence `node`. If there is a reason, it is queried again at once, because a virtual machine
    /// may have migrated to the device's hypervisor since.
    pub(super) fn refusal(&mut self, cx: &Context, node: NodeId, device: &str) -> Option<Reason> {
        let refused = self.refused(cx, node);
        let (device, reason) = refused.into_iter().find(|(refused, _)| refused.id == device)?;

        let key = (node, device.id.clone());
        let outlet = Outlet::reuse_or_new(self.outlets.remove(&key), device, cx.now.mono);
        let outlet = self.outlets.entry(key).or_insert(outlet);

        outlet.is_urgent = true;
        if outlet.due.is_some() {
            outlet.due = Some(cx.now.mono);
        }
        Some(reason)
    }

    /// What the devices have answered about the earlier machine of `node` no longer counts.
    pub(super) fn on_new_machine(&mut self, cx: &Context, node: NodeId) {
        self.outlets.retain(|(target, _), _| *target != node);
        for device in power_devices(cx, &cx.name_of(node)) {
            self.refusals.add(cx, node, &device, Reason::NewMachine);
        }
    }

    /// A member has become silent. A device that had called it off before it was last heard is wrong.
    pub(super) fn on_silence(&mut self, cx: &Context, node: NodeId, heard_at: Duration) {
        for ((target, _), outlet) in &self.outlets {
            // The margin is for a report of the ring that has waited for the main loop.
            let was_heard_since = outlet.off_since.is_some_and(|off| heard_at > off + SETTLING);
            if *target == node && was_heard_since {
                self.refusals.add(cx, node, &outlet.device, Reason::CalledOff);
            }
        }
    }

    /// The sightings of the current members.
    pub(super) fn report(&self, cx: &Context) -> Vec<Sighting> {
        let of_members = self.outlets.iter().filter(|((node, _), _)| cx.is_member(*node));
        of_members.filter_map(|((node, _), outlet)| self.sighting(cx, *node, outlet)).collect()
    }

    /// The last answer of a device or, until there is one, the reason for which it is refused.
    fn sighting(&self, cx: &Context, node: NodeId, outlet: &Outlet) -> Option<Sighting> {
        outlet.last.clone().or_else(|| {
            let reason = self.refusals.reason(cx, node, &outlet.device)?;
            let target = cx.name_of(node);
            let defect = Some(reason.explain(&target));
            Some(Sighting { device: outlet.device.id.clone(), target, defect, at: cx.now.mono })
        })
    }

    /// Schedules a query of a device whose secret has changed, for when that secret is on the disk.
    pub(super) fn check_again(&mut self, cx: &Context, device: &str) {
        for outlet in self.outlets.values_mut().filter(|outlet| outlet.device.id == device) {
            outlet.has_answered = false;
            outlet.failures = 0;
            // This also discards the answer to a running query, which may have used the old secret.
            outlet.due = Some(cx.now.mono + SETTLING + offset(cx));
        }
    }

    /// Schedules an early query of all devices.
    pub(super) fn repeat(&mut self, cx: &Context) {
        let soon = cx.now.mono + offset(cx);
        for due in self.outlets.values_mut().filter_map(|outlet| outlet.due.as_mut()) {
            *due = soon.min(*due);
        }
    }

    /// A device that has failed to fence `node` is defective until it answers "on". It is asked when the node is back.
    pub(super) fn on_failed_fencing(
        &mut self,
        cx: &Context,
        node: NodeId,
        device: &str,
        reason: &str,
    ) {
        let Some(outlet) = self.outlets.get_mut(&(node, device.to_string())) else { return };
        // An urgent or running query has its own reason, and its answer follows.
        let is_queried = self.running.get(device) == Some(&node);
        if outlet.is_urgent || is_queried {
            return;
        }

        let has_status_action = outlet.due.is_some();
        if !has_status_action {
            return;
        }

        let target = cx.name_of(node);
        let defect = Some(format!("it could not fence {target}: {reason}"));
        outlet.last = Some(Sighting { device: device.into(), target, defect, at: cx.now.mono });
        outlet.due = Some(cx.now.mono);
    }

    /// Forgets each "off" that may have been correct, because its node is absent from `view` or may have rebooted.
    ///
    /// A node that joins is asked about soon, because it may have been restored or moved to another machine.
    pub(super) fn begin_view(&mut self, cx: &Context, view: &View) {
        let soon = cx.now.mono + SETTLING + offset(cx);
        for ((node, _), outlet) in &mut self.outlets {
            if view.joined.contains(node) {
                outlet.due = outlet.due.map(|due| due.min(soon));
            }

            let may_have_been_off = !view.members.contains(node) || view.joined.contains(node);
            if may_have_been_off && outlet.off_since.take().is_some() {
                outlet.last = None;
            }
        }
    }

    /// Starts the queries that are due. Unless the cluster `is_calm`, only those for which a fencing waits are started.
    pub(super) fn check(
        &mut self,
        cx: &Context,
        is_calm: bool,
        failure_timeout: Duration,
        devices: &mut DeviceUse,
        out: &mut Outbox,
    ) {
        self.wake_at = None;
        self.failure_timeout = failure_timeout;
        if !cx.is_in_sync() {
            return;
        }

        let now = cx.now.mono;
        if is_calm {
            self.follow_changes(cx);
        }

        for ((node, id), outlet) in &mut self.outlets {
            let is_wanted = outlet.is_urgent || (is_calm && cx.is_member(*node));
            let is_due = outlet.due.is_some_and(|due| now >= due);
            if !is_wanted || !is_due || self.running.contains_key(id) {
                continue;
            }
            if devices.answers_at(cx, id).is_none() {
                outlet.due = Some(now + RETRIES[0]);
                continue;
            }

            outlet.due = None;
            outlet.is_urgent = false;
            self.running.insert(id.clone(), *node);
            devices.begin(id, now);
            out.push(Effect::QueryPower(Box::new(PowerQuery {
                round: ROUND,
                device: outlet.device.clone(),
                target: cx.name_of(*node),
                timeout: cx.properties().fencing_timeout(),
            })));
        }

        self.wake_at = self.next_due(is_calm, now);
    }

    /// The next time after `now` at which [`Sightings::check`] has something to do.
    fn next_due(&self, is_calm: bool, now: Duration) -> Option<Duration> {
        let wanted = self.outlets.values().filter(|outlet| is_calm || outlet.is_urgent);
        let query_times = wanted.filter_map(|outlet| outlet.due);
        let rebuild_at = if is_calm { self.rebuild_at } else { None };

        query_times.chain(rebuild_at).filter(|at| *at > now).min()
    }

    /// Rebuilds the outlets shortly after the configuration or the ring has changed.
    fn follow_changes(&mut self, cx: &Context) {
        let basis = Some((cx.replica().chain(), cx.ring()));
        if self.basis != basis {
            self.basis = basis;
            self.rebuild_at.get_or_insert(cx.now.mono + SETTLING + offset(cx));
        }

        if self.rebuild_at.is_some_and(|at| cx.now.mono >= at) {
            self.rebuild_at = None;
            self.rebuild_outlets(cx);
        }
    }

    /// Lists the devices of all other nodes. Absent nodes are included, because proof can end their fencing delay.
    fn rebuild_outlets(&mut self, cx: &Context) {
        let mut previous = std::mem::take(&mut self.outlets);
        if !cx.is_fencing_enabled() {
            return;
        }

        let other_nodes = cx.nodes().iter().filter(|(node, _)| **node != cx.local());
        for (&node, name) in other_nodes {
            for device in power_devices(cx, name) {
                let key = (node, device.id.clone());
                let outlet = Outlet::reuse_or_new(previous.remove(&key), device, cx.now.mono);
                self.outlets.entry(key).or_insert(outlet);
            }
        }
    }

    /// Handles the answer of a device. An "off" or a failure counts against the device only if the node `is_heard`.
    pub(super) fn on_status(
        &mut self,
        cx: &Context,
        device: &str,
        status: PowerStatus,
        is_heard: impl Fn(NodeId) -> bool,
    ) {
        let Some(node) = self.running.remove(device) else { return };
        let Some(outlet) = self.outlets.get_mut(&(node, device.to_string())) else { return };
        if outlet.due.is_some() {
            // The outlet was replaced during the query, so the answer is for other parameters.
            return;
        }

        let target = cx.name_of(node);
        let sighting = |defect| {
            Some(Sighting {
                device: device.into(),
                target: target.clone(),
                defect,
                at: cx.now.mono,
            })
        };

        let pause = match status {
            PowerStatus::Unsupported => return self.refusals.remove(cx, node, &outlet.device),
            PowerStatus::On => {
                outlet.has_seen_on = true;
                outlet.has_answered = true;
                outlet.off_since = None;
                self.refusals.remove(cx, node, &outlet.device);
                outlet.failures = 0;
                outlet.last = sighting(None);
                INTERVAL
            }
            PowerStatus::Busy => SETTLING,
            _ if !is_heard(node) => SETTLING,
            PowerStatus::Off => {
                outlet.has_seen_on = false;
                outlet.last = sighting(Some(Reason::CalledOff.explain(&target)));

                let off_since = *outlet.off_since.get_or_insert(cx.now.mono);
                // A node that had really lost power would have left the membership within the failure timeout.
                let is_certain = cx.now.mono > off_since + self.failure_timeout + SETTLING;
                if is_certain {
                    self.refusals.add(cx, node, &outlet.device, Reason::CalledOff);
                }

                // Earlier failures must not postpone the query that makes it certain.
                let backoff = outlet.count_failure();
                let pause = if is_certain { backoff } else { RETRIES[0] };
                pause.max(self.failure_timeout + 2 * SETTLING)
            }
            PowerStatus::Failed(reason) | PowerStatus::TimedOut(reason) => {
                let pause = outlet.count_failure();
                // Even after a change, one failure may only mean that another member has had the device's session.
                let tolerated = if outlet.has_answered { RETRIES.len() - 1 } else { 1 };
                if outlet.failures > tolerated {
                    outlet.last = sighting(Some(reason));
                }
                pause
            }
        };
        outlet.due = Some(cx.now.mono + pause);
    }
}

impl Outlet {
    fn new(device: FenceDevice, now: Duration) -> Outlet {
        Outlet {
            device,
            has_seen_on: false,
            off_since: None,
            has_answered: false,
            is_urgent: false,
            failures: 0,
            due: Some(now),
            last: None,
        }
    }

    /// Keeps the `previous` outlet, unless the configuration of its device has changed.
    fn reuse_or_new(previous: Option<Outlet>, device: FenceDevice, now: Duration) -> Outlet {
        match previous {
            Some(outlet) if outlet.device == device => outlet,
            _ => Outlet::new(device, now),
        }
    }

    /// Returns the wait before the next query.
    fn count_failure(&mut self) -> Duration {
        self.failures = (self.failures + 1).min(RETRIES.len());
        RETRIES[self.failures - 1]
    }
}

/// How much later than the member with the lowest ID this member sends its queries.
fn offset(cx: &Context) -> Duration {
    let lower_members = cx.members().range(..cx.local()).count();
    STAGGER * u32::try_from(lower_members).unwrap_or(0)
}
