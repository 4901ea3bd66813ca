//! The search for proof that a node is off, by status queries to its fence devices.
//!
//! A query must not harm fencing. A device gets one at a time, and is left to finish it, because a killed agent cannot log
//! out. A device that would answer too late to save any time is not asked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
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
    /// The delay of a fencing.
    Delay(Duration),
}

impl Wait {
    /// Whether an answer at this time still shortens it.
    fn outlasts(self, answer: Duration) -> bool {
        let (Wait::Timeout(end) | Wait::Delay(end)) = self;
        answer + LEAST_GAIN <= end
    }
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
    Over,
}

#[derive(Clone, Debug)]
struct Search {
    /// None while a round finishes after its wait has ended. Its answers still count, because the node is still absent.
    wait: Option<Wait>,
    phase: Phase,
    /// Devices have answered before.
    was_queried: bool,
}

/// Devices have reported a node as off.
#[derive(Debug)]
pub(super) struct Proof {
    pub(super) node: NodeId,
    pub(super) wait: Option<Wait>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Searches {
    all: BTreeMap<NodeId, Search>,
    limits: BTreeMap<NodeId, RateLimit>,
    last_round: u64,
}

impl Searches {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        let due = |search: &Search| match search.phase {
            Phase::Due(at) => Some(at),
            Phase::Running(_) | Phase::Idle | Phase::Proven | Phase::Over => None,
        };
        self.all.values().filter_map(due).min()
    }

    /// Whether a silent member has been reported as off.
    pub(super) fn has_ended_a_timeout(&self) -> bool {
        self.all
            .values()
            .any(|it| matches!((it.wait, &it.phase), (Some(Wait::Timeout(_)), Phase::Proven)))
    }

    /// Searches for exactly these waits from now on.
    pub(super) fn set_waits(&mut self, waits: &BTreeMap<NodeId, Wait>, now: Duration) {
        self.all.retain(|node, search| {
            let wait = waits.get(node).copied();
            let is_same_kind = match (search.wait, wait) {
                (Some(Wait::Timeout(_)), Some(Wait::Timeout(_))) => true,
                (before, now) => before == now,
            };
            search.wait = wait;
            matches!(search.phase, Phase::Running(_)) || (is_same_kind && wait.is_some())
        });
        for (&node, &wait) in waits {
            let new = Search { wait: Some(wait), phase: Phase::Due(now), was_queried: false };
            self.all.entry(node).or_insert(new);
        }
    }

    /// The node has been heard, so the answers to its running queries prove nothing.
    pub(super) fn discard(&mut self, node: NodeId) {
        self.all.remove(&node);
    }

    /// Chooses the devices again for the searches that have found none.
    pub(super) fn resume_idle(&mut self, now: Duration) {
        for search in self.all.values_mut().filter(|it| matches!(it.phase, Phase::Idle)) {
            search.phase = Phase::Due(now);
        }
    }

    pub(super) fn forget_removed_nodes(&mut self, cx: &Context) {
        self.limits.retain(|node, _| cx.nodes().contains_key(node));
    }

    /// Starts the queries that are due. Of the members that are `heard`, one asks.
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
        // A minority cannot recover anything, and would only keep the devices busy.
        let may_recover = cx.has_quorum() && 2 * heard.len() >= cx.members().len();
        for (&node, search) in &mut self.all {
            let (Some(wait), Phase::Due(at)) = (search.wait, &search.phase) else { continue };
            if now < *at {
                continue;
            }
            let limit = self.limits.entry(node).or_default();
            let allowed_at = limit.allows_at(search.was_queried).max(now);
            if !wait.outlasts(allowed_at) {
                search.phase = Phase::Over;
                continue;
            } else if allowed_at > now {
                search.phase = Phase::Due(allowed_at);
                continue;
            }
            let target = cx.name_of(node);
            let is_usable = may_recover || !matches!(wait, Wait::Timeout(_));
            let mut levels = match is_usable && cx.is_in_sync() && cx.is_fencing_enabled() {
                true => status_levels(cx, &target, heard),
                false => Vec::new(),
            };
            let may_ask = |device: &FenceDevice| {
                !is_fencing(&device.id)
                    && device_use.answers_at(cx, &device.id).is_some_and(|at| wait.outlasts(at))
            };
            levels.retain(|level| level.iter().all(may_ask));
            let round = Round::new(self.last_round + 1, &levels, |device| {
                sightings.has_seen_on(node, device)
            });
            if !round.can_prove() {
                search.phase = Phase::Idle;
                continue;
            }
            limit.spend(now);
            self.last_round += 1;
            search.phase = Phase::Running(round);
            let devices: BTreeMap<String, FenceDevice> =
                levels.into_iter().flatten().map(|device| (device.id.clone(), device)).collect();
            for device in devices.into_values() {
                device_use.begin(&device.id, now);
                let timeout = cx.properties().fencing_timeout();
                let query =
                    PowerQuery { round: self.last_round, device, target: target.clone(), timeout };
                out.push(Effect::QueryPower(Box::new(query)));
            }
        }
    }

    /// A device has answered. The answer counts only if its node has not been heard since the query.
    pub(super) fn on_status(
        &mut self,
        cx: &Context,
        id: u64,
        device: &str,
        status: PowerStatus,
        out: &mut Outbox,
    ) -> Option<Proof> {
        let now = cx.now.mono;
        let is_asking = |it: &Search| matches!(&it.phase, Phase::Running(round) if round.id == id);
        let (&node, search) = self.all.iter_mut().find(|(_, search)| is_asking(search))?;
        let Phase::Running(round) = &mut search.phase else { return None };
        let name = cx.name_of(node);
        let is_timeout = matches!(search.wait, Some(Wait::Timeout(_)));
        let entry = |code, text| Entry { resource: device.into(), ..Entry::new(code, &name, text) };
        let unknown = |why: &str| {
            let text = format!("the power status of {name} is unknown: {why}");
            Entry { reason: why.into(), ..entry(Code::PowerUnknown, text) }
        };
        match &status {
            _ if search.was_queried || !is_timeout => {}
            PowerStatus::Failed(why) | PowerStatus::TimedOut(why) => {
                out.record(unknown(why));
            }
            PowerStatus::Busy => {
                out.record(unknown(&format!("{device} is in use")));
            }
            PowerStatus::On => {
                let text = format!("{name} has power according to {device}");
                out.record(entry(Code::PowerOn, text));
            }
            PowerStatus::Off | PowerStatus::Unsupported => {}
        }
        round.note(device, status);
        let proof = round.proof().map(|devices| devices.join(" and "));
        search.phase = match proof {
            Some(_) => Phase::Proven,
            None if !round.is_complete() => return None,
            None if round.is_unsupported() => Phase::Over,
            None => Phase::Due(now + REPEAT_AFTER),
        };
        search.was_queried = true;
        let devices = proof?;
        if is_timeout {
            let text = format!(
                "{name} is off according to {devices}, so the failure timeout is not awaited"
            );
            out.record(entry(Code::PowerOff, text));
        }
        Some(Proof { node, wait: search.wait })
    }
}
