//! The search for proof that a node is off, by status queries to its fence devices.
//!
//! A *search* concerns one node, and tries to shorten a [`Wait`]. It queries the devices in [rounds](Round), until they
//! provide proof or too little of the wait remains.
//!
//! Any device's "off" ends a fencing delay, because the node is already lost by then. It ends a failure timeout only if
//! it means that the machine has no power: a hypervisor also reports a migrated or suspended guest as off.
//!
//! A query must not harm fencing. A device gets one query at a time, which is never canceled, because a killed agent
//! cannot log out. A device that would answer too late to save any time is not queried.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_core::agents::Facts;
use crm_lrm::stonith::declares_status_query;
use crm_lrm::{FenceDevice, PowerStatus};
use crm_messaging::group::NodeId;

use super::devices::DeviceUse;
use super::queries::{RateLimit, Round};
use super::sightings::Sightings;
use crate::controller::context::Context;
use crate::controller::fencing::devices::status_levels;
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, PowerQuery};

/// An answer that comes less than this before the end of the wait gains nothing.
const LEAST_GAIN: Duration = Duration::from_millis(250);
/// The wait between an answer and the next query. A device may need a moment to notice a power loss.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// The wait that proof would end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// The failure timeout of a silent member, which expires at this time.
    Timeout(Duration),
    /// The delay before an absent node is fenced, which ends at this time.
    Delay(Duration),
}

impl Wait {
    /// Whether an answer at this time would still shorten the wait.
    fn outlasts(self, answer_at: Duration) -> bool {
        let (Wait::Timeout(end) | Wait::Delay(end)) = self;
        answer_at + LEAST_GAIN <= end
    }

    fn is_timeout(self) -> bool {
        matches!(self, Wait::Timeout(_))
    }

    /// Whether "off" from this device may end the wait.
    fn may_be_ended_by(self, device: &FenceDevice) -> bool {
        match self {
            Wait::Delay(_) => true,
            Wait::Timeout(_) => {
                switches_physical_power(device) || declares_status_query(&device.params)
            }
        }
    }
}

fn switches_physical_power(device: &FenceDevice) -> bool {
    Facts::of_fence_agent(&device.agent.kind).switches_physical_power()
}

#[derive(Clone, Debug)]
enum Phase {
    /// The devices will be chosen at this time.
    Due(Duration),
    Running(Round),
    /// There is no device to ask, until a device is free or other members fall silent.
    Idle,
    /// Devices have reported the node as off.
    Proven,
    /// No proof can be had in time.
    Abandoned,
}

#[derive(Clone, Debug)]
struct Search {
    /// None while a round finishes after its wait has ended. Its answers still count, because the node is still absent.
    wait: Option<Wait>,
    phase: Phase,
    /// At least one round is complete.
    was_queried: bool,
}

impl Search {
    fn due_at(&self) -> Option<Duration> {
        match self.phase {
            Phase::Due(at) => Some(at),
            Phase::Running(_) | Phase::Idle | Phase::Proven | Phase::Abandoned => None,
        }
    }

    /// Whether the node is a silent member, whose failure timeout is running.
    fn is_for_timeout(&self) -> bool {
        self.wait.is_some_and(Wait::is_timeout)
    }

    fn is_running_round(&self, round_id: u64) -> bool {
        matches!(&self.phase, Phase::Running(round) if round.id == round_id)
    }
}

/// Devices have reported a node as off.
#[derive(Debug)]
pub struct Proof {
    pub node: NodeId,
    /// The IDs of those devices, if all are BMCs or PDUs, whose report confirms the fencing too.
    pub final_devices: Vec<String>,
    pub(super) wait: Option<Wait>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Searches {
    by_node: BTreeMap<NodeId, Search>,
    /// The rate limits outlive the searches.
    limits: BTreeMap<NodeId, RateLimit>,
    last_round: u64,
}

impl Searches {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.by_node.values().filter_map(Search::due_at).min()
    }

    /// Whether a silent member has been reported as off.
    pub(super) fn has_ended_a_timeout(&self) -> bool {
        self.by_node
            .values()
            .any(|search| search.is_for_timeout() && matches!(search.phase, Phase::Proven))
    }

    /// Starts a search for each new wait, and drops the searches whose wait has ended. A running round may finish.
    pub(super) fn set_waits(&mut self, waits: &BTreeMap<NodeId, Wait>, now: Duration) {
        self.by_node.retain(|node, search| {
            let wait = waits.get(node).copied();
            let is_same_wait = match (search.wait, wait) {
                // The ring may revise the end of a timeout.
                (Some(Wait::Timeout(_)), Some(Wait::Timeout(_))) => true,
                (Some(old), Some(new)) => old == new,
                _ => false,
            };

            search.wait = wait;
            is_same_wait || matches!(search.phase, Phase::Running(_))
        });

        for (&node, &wait) in waits {
            let new = Search { wait: Some(wait), phase: Phase::Due(now), was_queried: false };
            self.by_node.entry(node).or_insert(new);
        }
    }

    /// The node has been heard, so the answers to its running queries prove nothing.
    pub(super) fn discard(&mut self, node: NodeId) {
        self.by_node.remove(&node);
    }

    /// Chooses the devices again for the searches that have found none.
    pub(super) fn resume_idle(&mut self, now: Duration) {
        for search in self.by_node.values_mut() {
            if matches!(search.phase, Phase::Idle) {
                search.phase = Phase::Due(now);
            }
        }
    }

    pub(super) fn forget_removed_nodes(&mut self, cx: &Context) {
        self.limits.retain(|node, _| cx.nodes().contains_key(node));
    }

    /// Starts the rounds that are due. `heard` are the members that are not silent, of which only one sends the
    /// queries.
    pub(super) fn query_devices(
        &mut self,
        cx: &Context,
        heard: &BTreeSet<NodeId>,
        sightings: &Sightings,
        device_use: &mut DeviceUse,
        is_fencing: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        let now = cx.now.mono;

        for (&node, search) in &mut self.by_node {
            let (Some(wait), Some(due_at)) = (search.wait, search.due_at()) else { continue };
            if now < due_at {
                continue;
            }

            let limit = self.limits.entry(node).or_default();
            let allowed_at = limit.allows_at(search.was_queried).max(now);
            if !wait.outlasts(allowed_at) {
                search.phase = Phase::Abandoned;
                continue;
            }
            if allowed_at > now {
                search.phase = Phase::Due(allowed_at);
                continue;
            }

            let target = cx.name_of(node);
            let may_query = |device: &FenceDevice| {
                !is_fencing(&device.id)
                    && device_use.answers_at(cx, &device.id).is_some_and(|at| wait.outlasts(at))
            };
            let mut levels = candidate_levels(cx, &target, wait, heard);
            levels.retain(|level| level.iter().all(may_query));

            let is_believed = |device: &FenceDevice| {
                wait.may_be_ended_by(device) && sightings.has_seen_on(node, device)
            };
            let round_id = self.last_round + 1;
            let round = Round::new(round_id, &levels, is_believed);
            if !round.can_prove() {
                search.phase = Phase::Idle;
                continue;
            }

            limit.spend(now);
            self.last_round = round_id;
            search.phase = Phase::Running(round);
            send_queries(cx, round_id, &target, levels, device_use, out);
        }
    }

    /// Handles the answer of a device. It counts only if the node has not been heard since the query.
    pub(super) fn on_status(
        &mut self,
        cx: &Context,
        round_id: u64,
        device: &str,
        status: PowerStatus,
        out: &mut Outbox,
    ) -> Option<Proof> {
        let (&node, search) =
            self.by_node.iter_mut().find(|(_, search)| search.is_running_round(round_id))?;
        let is_for_timeout = search.is_for_timeout();
        let Phase::Running(round) = &mut search.phase else { return None };
        let name = cx.name_of(node);

        if is_for_timeout && !search.was_queried {
            log_answer(&name, device, &status, out);
        }
        round.note_answer(device, status);
        if !round.is_complete() {
            return None;
        }
        search.was_queried = true;

        let Some(proving_devices) = round.proof() else {
            search.phase = if round.is_unsupported() {
                Phase::Abandoned
            } else {
                Phase::Due(cx.now.mono + REPEAT_AFTER)
            };
            return None;
        };

        if is_for_timeout {
            let ids: Vec<&str> = proving_devices.iter().map(|device| device.id.as_str()).collect();
            let devices = ids.join(" and ");
            let text = format!(
                "{name} is off according to {devices}, so the failure timeout is not awaited"
            );
            out.record(device_event(Code::PowerOff, &name, device, text));
        }

        let final_devices = if proving_devices.iter().all(switches_physical_power) {
            proving_devices.iter().map(|device| device.id.clone()).collect()
        } else {
            Vec::new()
        };
        search.phase = Phase::Proven;
        Some(Proof { node, final_devices, wait: search.wait })
    }
}

/// The fencing levels whose devices this member could query about `target`.
fn candidate_levels(
    cx: &Context,
    target: &str,
    wait: Wait,
    heard: &BTreeSet<NodeId>,
) -> Vec<Vec<FenceDevice>> {
    // A minority cannot recover anything, and would only keep the devices busy.
    let may_recover = cx.has_quorum() && 2 * heard.len() >= cx.members().len();
    if wait.is_timeout() && !may_recover {
        return Vec::new();
    }
    if !cx.is_in_sync() || !cx.is_fencing_enabled() {
        return Vec::new();
    }

    status_levels(cx, target, heard)
}

/// Sends one query to each device, even if it is in several levels.
fn send_queries(
    cx: &Context,
    round_id: u64,
    target: &str,
    levels: Vec<Vec<FenceDevice>>,
    device_use: &mut DeviceUse,
    out: &mut Outbox,
) {
    let devices: BTreeMap<String, FenceDevice> =
        levels.into_iter().flatten().map(|device| (device.id.clone(), device)).collect();

    for device in devices.into_values() {
        device_use.begin(&device.id, cx.now.mono);
        out.push(Effect::QueryPower(Box::new(PowerQuery {
            round: round_id,
            device,
            target: target.to_string(),
            timeout: cx.properties().fencing_timeout(),
        })));
    }
}

/// Logs an answer that explains why the failure timeout of the node `name` still has to expire.
fn log_answer(name: &str, device: &str, status: &PowerStatus, out: &mut Outbox) {
    match status {
        PowerStatus::Failed(reason) | PowerStatus::TimedOut(reason) => {
            out.record(unknown_power_event(name, device, reason));
        }
        PowerStatus::Busy => {
            out.record(unknown_power_event(name, device, &format!("{device} is in use")));
        }
        PowerStatus::On => {
            let text = format!("{name} has power according to {device}");
            out.record(device_event(Code::PowerOn, name, device, text));
        }
        PowerStatus::Off | PowerStatus::Unsupported => {}
    }
}

fn unknown_power_event(name: &str, device: &str, reason: &str) -> Entry {
    let text = format!("the power status of {name} is unknown: {reason}");
    Entry { reason: reason.into(), ..device_event(Code::PowerUnknown, name, device, text) }
}

fn device_event(code: Code, name: &str, device: &str, text: String) -> Entry {
    Entry { resource: device.into(), ..Entry::new(code, name, text) }
}
