//! What the events of the nodes show of each node's absences: since when it may not have served, and whether it did.

use std::collections::{BTreeMap, HashMap};

use crm_api::event::{Code, PreviousEnd};

use crate::incident::log::{Fact, LATENCY_MS, Log};
use crate::incident::spans::{self, OPEN, Span};

/// Within this time after its last heartbeat, a daemon that runs or a supervisor that misses it has written that to its disk.
const ACCOUNT_MS: u64 = 2500;
/// The start of a daemon, and the views in which it replaces its predecessor, are at most this far apart.
const REPLACEMENT_MS: u64 = 10_000;
/// A node may record its start or its stall this long after the others have seen it return.
const LATE_ACCOUNT_MS: u64 = 1000;
/// A shorter pause of a machine cannot make systemd's watchdog kill the supervisor. It is half of the unit's `WatchdogSec`.
const WATCHDOG_MS: u64 = 30_000;
/// The most events of one node and code that a question considers.
const MAX_EVENTS: usize = 64;

/// A time in which the instances on a node may not have served.
#[derive(Clone, Copy)]
pub struct Absence {
    /// Its earliest beginning.
    pub from: u64,
    /// When the cluster noticed it.
    pub noticed: Option<u64>,
    /// The event that reports it.
    pub sign: usize,
    /// When the node had certainly stopped running.
    pub dead_by: Option<u64>,
    /// The machine kept running, so an instance that turns out to be active has worked all the time.
    pub is_harmless: bool,
}

/// How well one side of a partition has survived. A greater one has done better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Standing {
    was_running: bool,
    was_spared: bool,
    kept_quorum: bool,
}

/// The events of a log by node.
pub struct Nodes<'l, 'a> {
    log: &'l Log<'a>,
    by_subject: HashMap<&'a str, BTreeMap<Code, Vec<usize>>>,
    by_recorder: HashMap<&'a str, Vec<usize>>,
}

/// The period in which the other side of a partition records its own losses.
fn surroundings(loss: &Fact<'_>) -> Span {
    let margin = 2 * loss.interval + loss.error;
    (loss.time.saturating_sub(margin), loss.time + margin)
}

impl Absence {
    fn new(from: u64, sign: usize, fact: &Fact<'_>) -> Absence {
        let noticed = Some(fact.time);
        Absence { from, noticed, sign, dead_by: None, is_harmless: false }
    }
}

impl<'l, 'a> Nodes<'l, 'a> {
    pub fn new(log: &'l Log<'a>) -> Nodes<'l, 'a> {
        let mut nodes = Nodes { log, by_subject: HashMap::new(), by_recorder: HashMap::new() };
        for (at, fact) in log.facts.iter().enumerate() {
            for recorder in fact.recorders {
                nodes.by_recorder.entry(recorder).or_default().push(at);
            }

            if let Some(code) = fact.what.filter(|code| *code != Code::Result) {
                let by_code = nodes.by_subject.entry(fact.subject()).or_default();
                by_code.entry(code).or_default().push(at);
            }
        }
        nodes
    }

    /// The events of a period that have this subject and code.
    pub fn positions(&self, node: &str, code: Code, period: Span) -> &[usize] {
        self.log.during(self.by_subject.get(node).and_then(|by_code| by_code.get(&code)), period)
    }

    /// The first events of a period that have this subject and code.
    fn events(&self, node: &str, code: Code, period: Span) -> Vec<(usize, &'l Fact<'a>)> {
        let positions = self.positions(node, code, period).iter().take(MAX_EVENTS);
        positions.map(|at| (*at, &self.log.facts[*at])).collect()
    }

    fn first(&self, node: &str, code: Code, period: Span) -> Option<(usize, &'l Fact<'a>)> {
        self.positions(node, code, period).first().map(|at| (*at, &self.log.facts[*at]))
    }

    fn has(&self, node: &str, code: Code, period: Span) -> bool {
        !self.positions(node, code, period).is_empty()
    }

    /// The time of the first event from `since` on that has one of these codes.
    pub fn next_time(&self, node: &str, codes: &[Code], since: u64) -> u64 {
        let firsts = codes.iter().filter_map(|code| self.first(node, *code, (since, OPEN)));
        firsts.map(|(_, fact)| fact.time).min().unwrap_or(OPEN)
    }

    /// When another node next had `node` in its ring.
    fn return_time(&self, node: &str, since: u64) -> u64 {
        let joins = self.events(node, Code::Joined, (since, OPEN));
        joins.iter().find(|(_, join)| join.is_witnessed()).map_or(OPEN, |(_, join)| join.time)
    }

    /// Until when the daemon that ran on a node at `time` is known to have run.
    pub fn alive_until(&self, node: &str, time: u64) -> u64 {
        let stopped_at = self.next_time(node, &[Code::Stopped], time);

        let last_sign = match self.first(node, Code::Started, (time + LATE_ACCOUNT_MS, OPEN)) {
            Some((at, _)) => self.last_alive(at),
            None if self.log.knows(node) => OPEN,
            None => {
                let last = self.by_recorder.get(node).and_then(|own| own.last());
                last.map_or(time, |at| self.log.facts[*at].time)
            }
        };
        last_sign.min(stopped_at).max(time)
    }

    /// When a node did not run, as a union. Only the pauses that have ended in a period count.
    pub fn pauses(&self, node: &str, period: Span) -> Vec<Span> {
        let pauses = self.events(node, Code::Paused, period);
        spans::union(pauses.iter().map(|(_, pause)| (pause.began(), pause.time)))
    }

    /// Whether a pause was one of the whole machine, and long enough for the node to be lost.
    pub fn is_freeze(&self, pause: &Fact<'_>) -> bool {
        let period = (pause.began(), pause.latest() + REPLACEMENT_MS);
        let stalls = self.events(pause.subject(), Code::Stalled, period);

        // A supervisor that was paused with the daemon has seen only a small part of the silence.
        let has_supervisor_run =
            stalls.iter().any(|(_, stall)| stall.duration >= pause.duration / 4);

        // The supervisor records, without a timeout, only a pause after which it has replaced the daemon.
        pause.duration >= pause.interval && !has_supervisor_run
    }

    /// Whether `node` did not run for a whole failure timeout before it recorded a loss.
    fn has_slept(&self, node: &str, loss: &Fact<'_>) -> bool {
        let pauses = self.events(node, Code::Paused, (surroundings(loss).0, loss.time));
        pauses.iter().any(|(_, pause)| pause.duration >= loss.interval)
    }

    fn standing(&self, loss: &Fact<'a>) -> Standing {
        let near = surroundings(loss);
        let is_fenced = |node: &String| {
            self.has(node, Code::Fenced, (near.0, self.return_time(node, loss.time)))
        };
        let quorum_losses = self.events("", Code::QuorumLost, near);
        let is_own = |fact: &Fact<'_>| fact.recorders.iter().any(|node| loss.is_recorded_by(node));

        Standing {
            was_running: !loss.recorders.iter().any(|node| self.has_slept(node, loss)),
            was_spared: !loss.recorders.iter().any(is_fenced),
            kept_quorum: !quorum_losses.iter().any(|(_, fact)| fact.failed && is_own(fact)),
        }
    }

    /// The best standing of the sides that have lost the recorders of `loss` in the same separation.
    fn opposing(&self, loss: &Fact<'a>) -> Option<Standing> {
        let mut best = None;
        for recorder in loss.recorders {
            for (_, other) in self.events(recorder, Code::Lost, surroundings(loss)) {
                let is_apart = !other.recorders.iter().any(|node| loss.is_recorded_by(node));
                let was_reunited = self.return_time(recorder, other.time)
                    < loss.time.saturating_sub(LATE_ACCOUNT_MS);
                if is_apart && !was_reunited {
                    best = best.max(Some(self.standing(other)));
                }
            }
        }
        best
    }

    /// The absence that a loss reports. None if its recorders were the ones that failed: the other side records that.
    pub fn of_loss(&self, at: usize) -> Option<Absence> {
        let loss = &self.log.facts[at];
        let node = loss.subject();
        let suspicion = self.log.cause(at, Code::Suspected).map(|cause| &self.log.facts[cause]);
        if suspicion.is_none() && self.log.cause(at, Code::RestartAnnounced).is_some() {
            return self.of_restart(at);
        }

        if let Some(order) = self.log.cause(at, Code::FencingOrdered) {
            let order = &self.log.facts[order];
            let earlier = suspicion.filter(|silence| silence.time < order.time);
            let from = earlier.map_or(order.due(), Fact::began).min(loss.time);
            let dead_by = suspicion.map(Fact::latest).filter(|_| earlier.is_none());
            return Some(Absence { noticed: None, dead_by, ..Absence::new(from, at, loss) });
        }

        let standing = self.standing(loss);
        let opposing = self.opposing(loss);
        if opposing > Some(standing) || (!standing.was_running && self.log.knows(node)) {
            return None;
        }

        let from =
            suspicion.map_or(loss.began().saturating_sub(loss.failure_timeout()), Fact::began);
        let period = (from, self.return_time(node, loss.time).saturating_add(LATE_ACCOUNT_MS));
        let is_even = opposing == Some(standing) && standing.kept_quorum;
        let is_harmless = is_even || !standing.was_running || self.is_daemon_fault(node, period);

        let silent_by = suspicion.unwrap_or(loss).latest();
        let is_dead = !is_harmless && opposing.is_none() && self.has_died(loss, silent_by, period);
        let dead_by = is_dead.then_some(silent_by);
        Some(Absence { dead_by, is_harmless, ..Absence::new(from, at, loss) })
    }

    /// Whether the machine kept running while its daemon crashed, exited or hung.
    fn is_daemon_fault(&self, node: &str, period: Span) -> bool {
        let start = self.first(node, Code::Started, period);
        let previous_end = start.map(|(_, start)| PreviousEnd::named(&start.action));

        matches!(previous_end, Some(PreviousEnd::Crash | PreviousEnd::Hang))
            || self.has(node, Code::Stalled, period)
            || self.has(node, Code::Exited, period)
    }

    /// Whether nothing ran on a lost node from the beginning of its silence.
    fn has_died(&self, loss: &Fact<'a>, silent_by: u64, period: Span) -> bool {
        let node = loss.subject();
        let last_answer = |code| self.positions(node, code, period).last().copied();
        let had_power = last_answer(Code::PowerOn);
        if last_answer(Code::PowerOff) > had_power {
            return true;
        }

        let Some((_, start)) = self.first(node, Code::Started, period) else { return false };
        let silence = (silent_by + LATENCY_MS, start.time.saturating_sub(1));
        let has_recorded = !self.log.during(self.by_recorder.get(node), silence).is_empty();
        if !start.is_reset() || has_recorded {
            return false;
        }

        let before_start = (period.0, start.latest());
        let was_fenced = [Code::FencingOrdered, Code::Fenced]
            .iter()
            .any(|code| self.has(node, *code, before_start));
        !was_fenced || (had_power.is_some() && self.would_have_recorded(node, loss, period.0))
    }

    /// Whether the history would have a suspicion or a stall from `node` if anything had run there from `began` until `loss`.
    pub fn would_have_recorded(&self, node: &str, loss: &Fact<'a>, began: u64) -> bool {
        let last = |code| self.positions(node, code, (0, loss.time)).last().copied();

        // A daemon starts only with a disk that works.
        let has_disk = last(Code::DiskFailed) <= last(Code::DiskRecovered).max(last(Code::Started));
        loss.time >= began + LATENCY_MS + ACCOUNT_MS && self.log.knows(node) && has_disk
    }

    /// A daemon has left in order to restart. That is an absence only if it does not return.
    pub fn of_restart(&self, at: usize) -> Option<Absence> {
        let departure = &self.log.facts[at];
        let node = departure.subject();
        let announcement = &self.log.facts[self.log.cause(at, Code::RestartAnnounced)?];

        let period = (departure.time, self.return_time(node, departure.time));
        let codes = [Code::FencingNeeded, Code::Fenced, Code::ConfirmedOff, Code::LeaseExpired];
        let has_failed = codes.iter().any(|code| self.has(node, *code, period));
        has_failed.then(|| Absence::new(announcement.began(), at, departure))
    }

    /// A member is in the ring, but does not synchronize. So its machine and its network work.
    pub fn of_unresponsive(&self, at: usize) -> Absence {
        let fact = &self.log.facts[at];
        Absence { is_harmless: true, ..Absence::new(fact.began(), at, fact) }
    }

    /// A node is fenced, perhaps although it works.
    pub fn of_fencing(&self, at: usize) -> Absence {
        let order = &self.log.facts[at];
        Absence { noticed: None, ..Absence::new(order.due(), at, order) }
    }

    /// When the predecessor of the daemon that starts at `at` was last known to run.
    fn last_alive(&self, at: usize) -> u64 {
        let last_write = self.log.facts[at].last_alive();
        self.last_event(at).map(Fact::began).max(last_write).unwrap_or(self.log.since)
    }

    /// The date of a failure that only the start at `at` reports: the last sign of life before it.
    pub fn failure_time(&self, at: usize) -> u64 {
        if let Some((from, _)) = self.possible_hang(at) {
            return from;
        }

        let start = &self.log.facts[at];
        let last_write = start.time.saturating_sub(start.interval);
        self.last_event(at).map_or(last_write, |event| event.time.max(last_write))
    }

    /// The last event of the predecessor of the daemon that starts at `at`.
    fn last_event(&self, at: usize) -> Option<&'l Fact<'a>> {
        let start = &self.log.facts[at];
        let own = self.log.during(self.by_recorder.get(start.subject()), (0, start.time));

        // A new daemon records the last stall of its predecessor, and its ring runs before its history does.
        let is_sign = |fact: &&Fact<'a>| {
            let is_early_view = matches!(fact.what, Some(Code::Joined | Code::QuorumLost));
            !(fact.is(Code::Stalled) || is_early_view && fact.time + LATE_ACCOUNT_MS >= start.time)
        };
        let earlier = own.iter().rev().filter(|other| **other < at).take(MAX_EVENTS);
        earlier.map(|other| &self.log.facts[*other]).find(is_sign)
    }

    /// A daemon reports that its predecessor did not stop in an orderly way.
    pub fn of_start(&self, at: usize) -> Option<Absence> {
        let start = &self.log.facts[at];
        let is_harmless = match PreviousEnd::named(&start.action) {
            PreviousEnd::Orderly | PreviousEnd::Unknown => return None,
            PreviousEnd::Crash | PreviousEnd::Hang => true,
            PreviousEnd::Reset => false,
        };

        // After a quick restart the others record the loss only now, but know better when it began.
        let loss =
            self.first(start.subject(), Code::Lost, (start.time, start.time + REPLACEMENT_MS));
        let seen = loss.and_then(|(loss, _)| self.of_loss(loss));
        let seen = seen.filter(|absence| absence.from <= start.time);

        let from = self.last_alive(at).max(seen.map_or(0, |absence| absence.from));
        Some(Absence { is_harmless, ..Absence::new(from, at, start) })
    }

    /// When the whole machine may have hung before the event at `at`. After a long pause, systemd's watchdog may kill the
    /// supervisor and the daemon before either has recorded it, which looks like a crash.
    pub fn possible_hang(&self, at: usize) -> Option<Span> {
        let start = &self.log.facts[at];
        if !start.is_unsupervised_crash() {
            return None;
        }

        // The daemon may have resumed for a moment, so its last signs of life say nothing about the time before them.
        let node = start.subject();
        let resumed = start.time.saturating_sub(REPLACEMENT_MS);
        let moment = (resumed, start.time.saturating_sub(1));
        let pauses = self.events(node, Code::Paused, moment);
        let is_recorded = pauses.iter().any(|(_, pause)| pause.duration >= WATCHDOG_MS);
        if is_recorded || self.has(node, Code::Started, moment) {
            return None;
        }

        let earlier = self.log.during(self.by_recorder.get(node), (0, resumed));
        let last_event = earlier.last().map(|event| self.log.facts[*event].time);
        let last_write = start.last_alive().filter(|time| *time <= resumed);
        let checkpoint = Some(self.log.since).filter(|time| *time > 0);
        let last_alive = last_event.max(last_write).or(checkpoint)?;

        // Other members know better when it fell silent.
        let period = (last_alive, start.time + REPLACEMENT_MS);
        let loss = self.first(node, Code::Lost, period);
        let seen = loss.and_then(|(loss, _)| self.of_loss(loss));

        let from = last_alive.max(seen.map_or(0, |absence| absence.from));
        (from + WATCHDOG_MS <= start.time).then_some((from, start.latest()))
    }

    /// The start of the daemon of `observer`, if that has not had `node` in its ring until `time`.
    fn start_without(&self, observer: &str, node: &str, time: u64) -> Option<usize> {
        let start = *self.positions(observer, Code::Started, (0, time)).last()?;
        let period = (self.log.facts[start].began(), time);

        let has_recorded = |recorder: &str, subject: &str, code: Code| {
            let mut latest = self.positions(subject, code, period).iter().rev().take(MAX_EVENTS);
            latest.any(|at| self.log.facts[*at].is_recorded_by(recorder))
        };
        let has_met = has_recorded(observer, node, Code::Joined)
            || has_recorded(observer, node, Code::Lost)
            || has_recorded(node, observer, Code::Joined);
        (observer != node && !has_met).then_some(start)
    }

    /// The first start among `observers`, if none of them has had `node` in its ring between its start and `time`.
    pub fn start_of_strangers(&self, observers: &[String], node: &str, time: u64) -> Option<usize> {
        let starts = observers.iter().map(|observer| self.start_without(observer, node, time));
        starts.collect::<Option<Vec<usize>>>()?.into_iter().min()
    }

    /// The absence of a node whose loss nobody has recorded, because `observers` were not running then. `reaction` is the
    /// event in which they give it up; without one, they have waited for it until `time`.
    pub fn of_unseen(
        &self,
        observers: &[String],
        node: &str,
        reaction: Option<usize>,
        time: u64,
    ) -> Option<Absence> {
        let time = reaction.map_or(time.min(self.log.now), |at| self.log.facts[at].time);
        let first_start = self.start_of_strangers(observers, node, time)?;
        let start = &self.log.facts[first_start];
        let absence = |from, sign| Absence::new(from, sign, start);

        // Its own account is the best evidence.
        let later = self.log.during(self.by_recorder.get(node), (time + 1, OPEN)).first();
        let next_start = self.first(node, Code::Started, (time, OPEN));
        let pause =
            self.first(node, Code::Paused, (time, next_start.map_or(OPEN, |(_, next)| next.time)));
        if let Some((at, pause)) = pause.filter(|(_, pause)| pause.began() <= time) {
            return Some(absence(pause.began(), at));
        }
        if let Some(&later) = later {
            let is_new_daemon =
                |next: &Fact<'_>| next.time <= self.log.facts[later].time + LATE_ACCOUNT_MS;
            let (at, _) = next_start.filter(|(_, next)| is_new_daemon(next))?;
            return Some(absence(self.last_alive(at).min(time), at));
        }

        let own = self.log.during(self.by_recorder.get(node), (0, time)).last();
        let own_sign = own.map_or(0, |at| self.log.facts[*at].began());
        let last_seen = self.last_alive(first_start).max(own_sign);
        if start.is_reset() {
            return Some(absence(last_seen, first_start));
        }

        // It may have served for as long as the others were stopped.
        let from = start.began().max(last_seen);
        let sign = reaction.unwrap_or(first_start);
        Some(absence(from, sign))
    }

    /// When a lost node was known to be off, or had returned.
    fn settled_time(&self, loss: &Fact<'a>) -> u64 {
        let node = loss.subject();
        let codes = [Code::Fenced, Code::ConfirmedOff, Code::LeaseExpired];
        self.next_time(node, &codes, loss.time).min(self.return_time(node, loss.time))
    }

    /// The start after a reset of the only recorder of a loss, if the lost node may have fenced it: that node had not
    /// been found off, and the history lacks its account.
    fn reset_in_race(&self, loss: &Fact<'a>) -> Option<usize> {
        let [recorder] = loss.recorders else { return None };
        let rival = loss.subject();
        if self.log.knows(rival) || self.has(rival, Code::PowerOff, surroundings(loss)) {
            return None;
        }

        let (at, start) =
            self.first(recorder, Code::Started, (loss.time, self.settled_time(loss)))?;
        start.is_reset().then_some(at)
    }

    /// The node that may have fenced the one that starts at `at`, without the history showing it.
    pub fn possible_fencer(&self, at: usize) -> Option<&'a str> {
        let start = &self.log.facts[at];
        let own = self.log.during(self.by_recorder.get(start.subject()), (0, start.time));
        let latest = own.iter().rev().take(MAX_EVENTS).map(|event| &self.log.facts[*event]);

        let mut losses = latest.filter(|fact| fact.is(Code::Lost));
        losses.find(|loss| self.reset_in_race(loss) == Some(at)).map(Fact::subject)
    }

    /// When only a side is known that had no quorum or may have been fenced, so that the other one may have run
    /// everything.
    pub fn one_sided(&self) -> Vec<Span> {
        let mut all = Vec::new();
        for loss in self.log.facts.iter().filter(|fact| fact.is(Code::Lost) && fact.interval > 0) {
            let node = loss.subject();
            let standing = self.standing(loss);
            let near = surroundings(loss);
            let has_kept_control =
                standing.was_running && standing.kept_quorum && self.reset_in_race(loss).is_none();
            if has_kept_control || self.log.knows(node) || self.has(node, Code::PowerOff, near) {
                continue;
            }

            let has_quorum = match self.reset_in_race(loss) {
                Some(_) => OPEN,
                None => self.next_time("", &[Code::QuorumGained], loss.time),
            };
            all.push((near.0, self.settled_time(loss).min(has_quorum)));
        }

        // The asked node has not had quorum since it started.
        let asked = &self.log.merged.node;
        if let Some(start) = self.positions(asked, Code::Started, (0, OPEN)).last() {
            let period = (self.log.facts[*start].began(), OPEN);
            if self.has("", Code::QuorumLost, period) && !self.has("", Code::QuorumGained, period) {
                all.push(period);
            }
        }
        spans::union(all)
    }
}
