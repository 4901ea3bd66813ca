//! What each fence device says about the other members while they are known to run.
//!
//! A device that names the wrong outlet or virtual machine answers "off" for a running node. "Off" is therefore believed only
//! from a device that has answered "on" for that node. One that was caught in that error does not fence the node either.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_lrm::{FenceDevice, PowerStatus};
use crm_messaging::group::{NodeId, RingId, View};

use super::devices::DeviceUse;
use super::refusals;
use crate::controller::context::Context;
use crate::controller::fencing::devices::power_devices;
use crate::controller::outbox::Outbox;
use crate::controller::replica::Chain;
use crate::controller::{Effect, PowerQuery};

/// The round of these queries. Those of a search count from 1.
pub(super) const ROUND: u64 = 0;
/// The wait after a change of the members or the configuration, in which a new device is started.
const SETTLING: Duration = Duration::from_secs(1);
/// The members ask at this distance from each other, because a device may have only one session.
const STAGGER: Duration = Duration::from_millis(300);
/// Management controllers are slow, and lock an account after too many failed logins.
const INTERVAL: Duration = Duration::from_secs(3600);
/// The waits after consecutive failures. The last one is repeated, and its failure is reported.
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
    /// When it has answered.
    pub at: Duration,
}

#[derive(Clone, Debug)]
struct Outlet {
    device: FenceDevice,
    has_seen_on: bool,
    /// The first of its consecutive answers "off" for a member.
    off_since: Option<Duration>,
    /// A fencing waits for the next answer.
    is_urgent: bool,
    failures: usize,
    /// None while a query is running, and if the agent has no status.
    due: Option<Duration>,
    last: Option<Sighting>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sightings {
    /// By node and device.
    outlets: BTreeMap<(NodeId, String), Outlet>,
    /// The node about which each device is being asked.
    running: BTreeMap<String, NodeId>,
    /// The configuration and the ring that were last noticed, and when the outlets are derived from them.
    basis: Option<(Chain, RingId)>,
    derive_at: Option<Duration>,
    wake_at: Option<Duration>,
    /// For how long a node without power can remain a member.
    failure_timeout: Duration,
}

impl Sightings {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.wake_at
    }

    /// Whether a device, with its present parameters, has answered "on" for a node, and not "off" while that ran.
    pub(super) fn has_seen_on(&self, node: NodeId, device: &FenceDevice) -> bool {
        let outlet = self.outlets.get(&(node, device.id.clone()));
        outlet.is_some_and(|outlet| outlet.has_seen_on && outlet.device == *device)
    }

    /// Whether a device is known to watch another machine than this node. If so, it is asked again at once, because a virtual
    /// machine may have moved to its hypervisor since.
    pub(super) fn refuses(&mut self, cx: &Context, node: NodeId, device: &str) -> bool {
        let Some(device) = refused(cx, node).find(|refused| refused.id == device) else {
            return false;
        };

        let key = (node, device.id.clone());
        let known = self.outlets.remove(&key).filter(|outlet| outlet.device == device);
        let outlet = known.unwrap_or_else(|| Outlet::new(device, cx.now.mono));
        let outlet = self.outlets.entry(key).or_insert(outlet);
        outlet.is_urgent = true;
        outlet.due = outlet.due.and(Some(cx.now.mono));
        true
    }

    /// Those about the present members.
    pub(super) fn report(&self, cx: &Context) -> Vec<Sighting> {
        let of_members = self.outlets.iter().filter(|((node, _), _)| cx.is_member(*node));
        of_members.filter_map(|(_, outlet)| outlet.last.clone()).collect()
    }

    /// Asks all devices again.
    pub(super) fn repeat(&mut self, cx: &Context) {
        let soon = cx.now.mono + offset(cx);
        for due in self.outlets.values_mut().filter_map(|outlet| outlet.due.as_mut()) {
            *due = soon.min(*due);
        }
    }

    /// An "off" may have been right about a node that is absent from this view, or has rebooted.
    pub(super) fn begin_view(&mut self, view: &View) {
        for ((node, _), outlet) in &mut self.outlets {
            if !view.members.contains(node) || view.joined.contains(node) {
                outlet.off_since = None;
            }
        }
    }

    /// Starts the queries that are due, if the cluster `is_calm` or a fencing waits for them.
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

        let is_asked = |node, outlet: &Outlet| outlet.is_urgent || (is_calm && cx.is_member(node));
        for ((node, id), outlet) in &mut self.outlets {
            if !is_asked(*node, outlet) {
                continue;
            }
            if outlet.due.is_none_or(|due| now < due) || self.running.contains_key(id) {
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

        let awaited = self.outlets.values().filter(|outlet| is_calm || outlet.is_urgent);
        let times = awaited.filter_map(|outlet| outlet.due);
        self.wake_at = times.chain(self.derive_at.filter(|_| is_calm)).filter(|at| *at > now).min();
    }

    fn follow_changes(&mut self, cx: &Context) {
        let basis = Some((cx.replica().chain(), cx.ring()));
        if std::mem::replace(&mut self.basis, basis) != basis {
            self.derive_at.get_or_insert(cx.now.mono + SETTLING + offset(cx));
        }
        if self.derive_at.take_if(|at| cx.now.mono >= *at).is_some() {
            self.derive(cx);
        }
    }

    /// Follows the configuration and the members. What is known about an absent node stays, for its fencing delay.
    fn derive(&mut self, cx: &Context) {
        let mut before = std::mem::take(&mut self.outlets);
        let others =
            cx.nodes().iter().filter(|(node, _)| **node != cx.local() && cx.is_fencing_enabled());
        for (&node, name) in others {
            for device in power_devices(cx, name) {
                let key = (node, device.id.clone());
                let known = before.remove(&key).filter(|outlet| outlet.device == device);
                let outlet = known.unwrap_or_else(|| Outlet::new(device, cx.now.mono));
                self.outlets.entry(key).or_insert(outlet);
            }
        }
    }

    /// A device has answered. The answer counts only if its node `is_heard`.
    pub(super) fn on_status(
        &mut self,
        cx: &Context,
        device: &str,
        status: PowerStatus,
        is_heard: impl Fn(NodeId) -> bool,
        out: &mut Outbox,
    ) {
        let Some(node) = self.running.remove(device) else { return };
        // An outlet that is due has got other parameters since the query.
        let outlet = self.outlets.get_mut(&(node, device.to_string()));
        let Some(outlet) = outlet.filter(|outlet| outlet.due.is_none()) else { return };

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
            PowerStatus::Unsupported => return,
            PowerStatus::On => {
                outlet.has_seen_on = true;
                outlet.off_since = None;
                refusals::remove(cx, node, &outlet.device, out);
                outlet.failures = 0;
                outlet.last = sighting(None);
                INTERVAL
            }
            PowerStatus::Busy => SETTLING,
            _ if !is_heard(node) => SETTLING,
            PowerStatus::Off => {
                outlet.has_seen_on = false;
                outlet.last = sighting(Some(called_off(&target)));

                let off_since = *outlet.off_since.get_or_insert(cx.now.mono);
                // A node that has outlasted that answer by more than a failure timeout had not just lost power.
                if cx.now.mono > off_since + self.failure_timeout + SETTLING {
                    refusals::add(cx, node, &outlet.device, out);
                }
                outlet.count_failure().max(self.failure_timeout + 2 * SETTLING)
            }
            PowerStatus::Failed(reason) | PowerStatus::TimedOut(reason) => {
                let pause = outlet.count_failure();
                if outlet.failures >= RETRIES.len() {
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
            is_urgent: false,
            failures: 0,
            due: Some(now),
            last: None,
        }
    }

    /// Returns the wait before the next query.
    fn count_failure(&mut self) -> Duration {
        self.failures = (self.failures + 1).min(RETRIES.len());
        RETRIES[self.failures - 1]
    }
}

/// The devices with which this member does not fence a node.
pub fn refused(cx: &Context, node: NodeId) -> impl Iterator<Item = FenceDevice> {
    let devices = power_devices(cx, &cx.name_of(node)).into_iter();
    devices.filter(move |device| refusals::applies(cx, node, device))
}

/// Why a device that answers "off" for a running node does not count as able to fence it.
pub fn called_off(node: &str) -> String {
    format!(
        "it reports {node} as off although that node is running; check the outlet or machine name that it has for {node}"
    )
}

/// How much later than the first member this one asks.
fn offset(cx: &Context) -> Duration {
    let lower = cx.members().range(..cx.local()).count();
    STAGGER * u32::try_from(lower).unwrap_or(0)
}
