//! Suspicions: members that are silent, and the search for proof that they are off.
//!
//! The ring orders nothing while a member is silent, so every member decides here by itself. Proof only ends the ring's
//! wait. The node is then lost like any other, and its resources are recovered only after it has been fenced (R2).

mod queries;
mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::proto::NodeSuspicions;
use crm_lrm::{FenceDevice, PowerStatus};
use crm_messaging::group::{Departure, NodeId, Silence, View};
use crm_messaging::totem::Timing;

use super::context::Context;
use super::fencing::devices::status_levels;
use super::outbox::Outbox;
use super::{Effect, PowerQuery};
use queries::{RateLimit, Round};
use records::Record;

/// With less time than this left of the timeout, a query gains nothing.
const LEAST_GAIN: Duration = Duration::from_millis(250);
/// The longest time that a query may occupy a device, unless `pcmk_status_timeout` is set.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait between an answer and the next query. A device may need a moment to notice a power loss.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// What this member is doing to find out whether a suspected node is off.
#[derive(Debug)]
enum Search {
    /// It will choose the devices at this time.
    Due(Duration),
    Running(Round),
    /// It has no device to ask, unless another member that would ask falls silent too.
    Idle,
    /// Devices have reported the node as off.
    Proven,
    /// No proof can be used.
    Over,
}

#[derive(Debug)]
struct Suspect {
    /// When the failure timeout expires.
    expires_at: Duration,
    search: Search,
    /// Devices have been asked before during this suspicion.
    was_queried: bool,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Suspicions {
    suspects: BTreeMap<NodeId, Suspect>,
    limits: BTreeMap<NodeId, RateLimit>,
    records: BTreeMap<NodeId, Record>,
    last_round: u64,
    /// The failure timeout that the ring reported last. A reload may have raised it.
    timeout: Duration,
}

impl Suspicions {
    pub fn wake_at(&self) -> Option<Duration> {
        let due = |suspect: &Suspect| match suspect.search {
            Search::Due(at) => Some(at),
            Search::Running(_) | Search::Idle | Search::Proven | Search::Over => None,
        };
        self.suspects.values().filter_map(due).min()
    }

    /// Whether a suspected node has been reported as off.
    pub fn has_proof(&self) -> bool {
        self.suspects.values().any(|suspect| matches!(suspect.search, Search::Proven))
    }

    /// The ring reports a silence.
    pub fn on_silence(&mut self, cx: &Context, silence: Silence, out: &mut Outbox) {
        let now = cx.now.mono;
        let (code, node, what, length, timeout) = match silence {
            Silence::Began { node, length, timeout, may_end_early } => {
                let search = if may_end_early { Search::Due(now) } else { Search::Over };
                let expires_at = now + timeout.saturating_sub(length);
                self.end(node, out);
                self.suspects.insert(node, Suspect { expires_at, search, was_queried: false });
                self.records.entry(node).or_default().count();
                (Code::Suspected, node, "is suspected: it has been silent for", length, timeout)
            }
            Silence::Revised { node, remaining } => {
                self.suspects.entry(node).and_modify(|it| it.expires_at = now + remaining);
                return;
            }
            Silence::Ended { node, length, timeout } => {
                self.end(node, out);
                self.records.entry(node).or_default().note_silence(now, length);
                (Code::HeardAgain, node, "is heard again after a silence of", length, timeout)
            }
            Silence::Paused { length, timeout } => {
                if length < timeout {
                    self.records.entry(cx.local()).or_default().note_silence(now, length);
                }
                (Code::Paused, cx.local(), "did not run for", length, timeout)
            }
        };
        self.timeout = timeout;
        // The member that asks about a suspect depends on who else is silent.
        for suspect in self.suspects.values_mut().filter(|it| matches!(it.search, Search::Idle)) {
            suspect.search = Search::Due(now);
        }
        let name = cx.name_of(node);
        let [duration_ms, interval_ms] =
            [length, timeout].map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        let text =
            format!("{name} {what} {duration_ms} ms (the failure timeout is {interval_ms} ms)");
        out.record(Entry { duration_ms, interval_ms, ..Entry::new(code, &name, text) });
    }

    /// Ends a suspicion and its queries. Returns when its timeout would have expired.
    fn end(&mut self, node: NodeId, out: &mut Outbox) -> Option<Duration> {
        let suspect = self.suspects.remove(&node)?;
        if let Search::Running(round) = suspect.search {
            out.push(Effect::CancelPowerQueries(round.id));
        }
        Some(suspect.expires_at)
    }

    /// `view` is about to be installed, and ends all suspicions. Returns the absent nodes that may have been excluded
    /// before their timeout, each with the time at which that expires. Until then it may keep its quorum, and its supervisor
    /// may wait for its daemon.
    pub fn begin_view(
        &mut self,
        cx: &Context,
        view: &View,
        out: &mut Outbox,
    ) -> Vec<(NodeId, Duration)> {
        let conf = &cx.settings().conf;
        let timeout = Timing::from_conf(&conf.totem, conf.nodes.len()).dead_after.max(self.timeout);
        let whole = |node: &NodeId| (*node, cx.now.mono + timeout);
        // A node that is lost without a suspicion was heard a moment ago: one of its links has failed, or it has a new daemon.
        let is_unsuspected = |(node, how): &&(NodeId, Departure)| {
            *how == Departure::Lost && !self.suspects.contains_key(node)
        };
        let unsuspected = view.departed.iter().filter(is_unsuspected);
        let mut early: Vec<_> = unsuspected.map(|(node, _)| whole(node)).collect();
        while let Some(&node) = self.suspects.keys().next() {
            early.extend(self.end(node, out).map(|expires_at| (node, expires_at)));
        }
        let joins = !cx.has_quorum() && view.joined.iter().any(|node| *node != cx.local());
        if joins || cx.view().is_none() {
            // The other members, or the previous daemon, may have been with an absent node a moment ago.
            early.extend(cx.nodes().keys().map(whole));
        }
        early.retain(|(node, _)| !view.members.contains(node));
        self.records.retain(|node, _| cx.nodes().contains_key(node));
        self.limits.retain(|node, _| cx.nodes().contains_key(node));
        early
    }

    /// Starts the queries that are due. A device that `is_fencing` is left alone.
    pub fn query_devices(
        &mut self,
        cx: &Context,
        is_fencing: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        let now = cx.now.mono;
        if self.wake_at().is_none_or(|at| now < at) {
            return;
        }
        let heard: BTreeSet<NodeId> =
            cx.membership.active_members().filter(|it| !self.suspects.contains_key(it)).collect();
        // A minority cannot recover anything, and would only keep the devices busy.
        let may_recover = cx.is_in_sync()
            && cx.has_quorum()
            && cx.is_fencing_enabled()
            && 2 * heard.len() >= cx.members().len();
        for (&node, suspect) in &mut self.suspects {
            if !matches!(suspect.search, Search::Due(at) if now >= at) {
                continue;
            }
            let limit = self.limits.entry(node).or_default();
            let allowed_at = limit.allows_at(suspect.was_queried).max(now);
            if allowed_at + LEAST_GAIN > suspect.expires_at {
                suspect.search = Search::Over;
                continue;
            } else if allowed_at > now {
                suspect.search = Search::Due(allowed_at);
                continue;
            }
            let target = cx.name_of(node);
            let mut levels = if may_recover { status_levels(cx, &target, &heard) } else { vec![] };
            levels.retain(|level| !level.iter().any(|device| is_fencing(&device.id)));
            if levels.is_empty() {
                suspect.search = Search::Idle;
                continue;
            }
            limit.spend(now);
            self.last_round += 1;
            suspect.search = Search::Running(start_round(self.last_round, &target, levels, out));
        }
    }

    /// A device has answered. The answer counts only for the suspicion in which it was requested.
    pub fn on_status(
        &mut self,
        cx: &Context,
        id: u64,
        device: &str,
        status: PowerStatus,
        out: &mut Outbox,
    ) {
        for (&node, suspect) in &mut self.suspects {
            let Search::Running(round) = &mut suspect.search else { continue };
            if round.id != id {
                continue;
            }
            let name = cx.name_of(node);
            let entry =
                |code, text| Entry { resource: device.into(), ..Entry::new(code, &name, text) };
            match &status {
                _ if suspect.was_queried => {}
                PowerStatus::Failed(why) => {
                    let text = format!("the power status of {name} is unknown: {why}");
                    out.record(Entry { reason: why.clone(), ..entry(Code::PowerUnknown, text) });
                }
                PowerStatus::On => {
                    _ = out.record(entry(
                        Code::PowerOn,
                        format!("{name} has power according to {device}"),
                    ))
                }
                PowerStatus::Off | PowerStatus::Unsupported => {}
            }
            round.note(device, status);
            if let Some(devices) = round.proof() {
                let text = format!(
                    "{name} is off according to {}, so the failure timeout is not awaited",
                    devices.join(" and ")
                );
                out.record(entry(Code::PowerOff, text));
                out.push(Effect::CancelPowerQueries(id));
                out.push(Effect::PresumeDead(node));
                suspect.search = Search::Proven;
            } else if round.is_unsupported() {
                suspect.search = Search::Over;
            } else if round.is_complete() {
                (suspect.search, suspect.was_queried) =
                    (Search::Due(cx.now.mono + REPEAT_AFTER), true);
            }
            return;
        }
    }

    /// What this member has observed of every node, for clients.
    pub fn report(&self, cx: &Context) -> Vec<NodeSuspicions> {
        let nothing = Record::default();
        let report = |(node, name): (&NodeId, &String)| {
            self.records.get(node).unwrap_or(&nothing).report(name, cx.now.mono)
        };
        cx.nodes().iter().map(report).collect()
    }
}

/// Asks each device of these levels once.
fn start_round(id: u64, target: &str, levels: Vec<Vec<FenceDevice>>, out: &mut Outbox) -> Round {
    let round = Round::new(id, &levels);
    let devices: BTreeMap<String, FenceDevice> =
        levels.into_iter().flatten().map(|device| (device.id.clone(), device)).collect();
    for device in devices.into_values() {
        let query = PowerQuery { round: id, device, target: target.into(), timeout: QUERY_TIMEOUT };
        out.push(Effect::QueryPower(Box::new(query)));
    }
    round
}

#[cfg(test)]
mod tests;
