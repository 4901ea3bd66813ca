//! A merged history with decoded codes, bounded times and an index of IDs.

use std::collections::HashMap;
use std::ops::Deref;

use crm_api::event::{Code, PreviousEnd};
use crm_api::proto::Event;
use crm_core::scalar::condition::{
    ANSWER_AWAITED, NO_ANSWER, NO_CARRIER, NO_GREETING, VOLUME_STALLED,
};

use super::spans::Span;
use crate::history::{Entry, Merged};

/// How long an event may be recorded after it has happened, because it passes the executor, the ring and the main loop.
pub const LATENCY_MS: u64 = 500;
/// How long a node may take to notice a change of a condition: the interval of a check, and one tick of its daemon.
pub const CONDITION_LAG_MS: u64 = 3000;
/// How long a remote node may be silent before it is lost: the default interval and timeout of its connection's monitor.
const REMOTE_TIMEOUT_MS: u64 = 90_000;
/// Larger times and durations are cut, so that sums of them cannot overflow.
const MAX_MS: u64 = 1 << 46;

/// An event. Its position in the log identifies it.
pub struct Fact<'a> {
    pub event: &'a Event,
    pub what: Option<Code>,
    /// It never decreases within a log.
    pub time: u64,
    /// How far `time` may be off.
    pub error: u64,
    /// The recorder's clock cannot be compared with that of the asked node.
    pub is_off_clock: bool,
    pub duration: u64,
    pub interval: u64,
    pub recorders: &'a [String],
}

impl Deref for Fact<'_> {
    type Target = Event;

    fn deref(&self) -> &Event {
        self.event
    }
}

impl<'a> Fact<'a> {
    pub fn is(&self, code: Code) -> bool {
        self.what == Some(code)
    }

    /// The node that it is about.
    pub fn subject(&self) -> &'a str {
        &self.event.node
    }

    /// The latest time at which it may have been recorded.
    pub fn latest(&self) -> u64 {
        self.time + self.error
    }

    /// The earliest time at which an operation or a silence may have begun.
    pub fn began(&self) -> u64 {
        self.time.saturating_sub(self.duration + self.error + LATENCY_MS)
    }

    /// For an event of the coordinator's record: when it saw the state.
    pub fn observed(&self) -> u64 {
        self.time.saturating_sub(self.interval)
    }

    /// For a recurring operation: the earliest time at which its previous run may have checked.
    pub fn previous_run_began(&self) -> u64 {
        self.began().saturating_sub(self.interval + self.duration.min(LATENCY_MS))
    }

    /// A time shortly after the beginning of a silence, pause or stall. What has ended before it is another fault.
    pub fn onset(&self) -> u64 {
        self.time.saturating_sub(self.duration + self.error) + (self.duration / 2).min(200)
    }

    /// For a fencing order: the earliest time at which its device may have acted.
    pub fn due(&self) -> u64 {
        (self.time + self.duration).saturating_sub(self.error + LATENCY_MS)
    }

    /// For the start of a daemon: when the previous one was last known to run.
    pub fn last_alive(&self) -> Option<u64> {
        (self.interval > 0).then(|| self.time.saturating_sub(self.interval + self.error))
    }

    /// For a loss: how long its subject may have been silent before.
    pub fn failure_timeout(&self) -> u64 {
        if self.interval > 0 { self.interval } else { REMOTE_TIMEOUT_MS }
    }

    /// Whether it is the start of a daemon whose machine has booted without an orderly stop.
    pub fn is_reset(&self) -> bool {
        self.is(Code::Started) && PreviousEnd::named(&self.action) == PreviousEnd::Reset
    }

    /// Whether it is the start of a daemon after a crash whose exit status no supervisor has reported.
    pub fn is_unsupervised_crash(&self) -> bool {
        let is_crash = PreviousEnd::named(&self.action) == PreviousEnd::Crash;
        self.is(Code::Started) && is_crash && self.exit_code.is_none()
    }

    /// Whether it is a report that a running instance cannot serve.
    pub fn is_unserved(&self) -> bool {
        let faults = [ANSWER_AWAITED, NO_ANSWER, NO_CARRIER, NO_GREETING, VOLUME_STALLED];
        self.is(Code::Condition) && faults.contains(&self.action.as_str())
    }

    /// Whether it is a report that an instance has not answered since its start, and still has time.
    pub fn awaits_answer(&self) -> bool {
        self.is(Code::Condition) && self.action == ANSWER_AWAITED
    }

    pub fn is_recorded_by(&self, node: &str) -> bool {
        self.recorders.iter().any(|it| it == node)
    }

    /// The node that has missed the subject, if only one has recorded that.
    pub fn observer(&self) -> Option<&'a str> {
        let [only] = self.recorders else { return None };
        Some(only)
    }

    /// Whether a node other than its subject has recorded it.
    pub fn is_witnessed(&self) -> bool {
        self.recorders.iter().any(|it| *it != self.node)
    }

    /// Whether it reports a failure of a resource. A probe that finds no software only shows that nothing runs there.
    pub fn is_failed_operation(&self) -> bool {
        let is_absent = self.action == "monitor" && self.interval == 0 && self.exit_code == Some(5);
        self.is(Code::Result) && self.failed && !is_absent
    }

    /// Whether a monitor reports a resource that works, but not well.
    pub fn is_degraded(&self) -> bool {
        self.action == "monitor" && matches!(self.exit_code, Some(190 | 191))
    }
}

/// See the module.
pub struct Log<'a> {
    pub merged: &'a Merged,
    pub facts: Vec<Fact<'a>>,
    /// The events before `facts`, up to the last sign of a member with an older release.
    pub skipped: &'a [Entry],
    /// The time up to which the history has been archived; 0 if none of it has.
    pub since: u64,
    /// Not before the last event.
    pub now: u64,
    positions: HashMap<u64, usize>,
    /// The output of each failed operation.
    outputs: HashMap<u64, usize>,
}

/// Whether a release before 0.3 has recorded an event, or has coordinated the transition that it ends. What only such a
/// member has seen is missing from the analysis, so that a failover could look like a second instance.
fn shows_older_release(entry: &Entry) -> bool {
    match entry.event.code() {
        None => entry.event.id == 0,
        Some(code) => code == Code::TransitionEnded && entry.event.causes.is_empty(),
    }
}

impl<'a> Log<'a> {
    pub fn new(merged: &'a Merged, since: u64, now_ms: u64) -> Log<'a> {
        let first = merged.entries.iter().rposition(shows_older_release).map_or(0, |at| at + 1);
        let (skipped, entries) = merged.entries.split_at(first);
        let count = entries.len();
        let (mut facts, mut positions) = (Vec::with_capacity(count), HashMap::with_capacity(count));
        let (mut time, mut outputs) = (0, HashMap::new());
        for (at, entry) in entries.iter().enumerate() {
            let (event, what) = (&entry.event, entry.event.code());
            time = event.time_ms.min(MAX_MS).max(time);
            if event.id != 0 {
                positions.entry(event.id).or_insert(at);
            }
            if what == Some(Code::Output) {
                outputs.extend(event.causes.first().map(|result| (*result, at)));
            }
            facts.push(Fact {
                event,
                what,
                time,
                error: entry.uncertainty_ms.unwrap_or(0).min(MAX_MS),
                is_off_clock: entry.uncertainty_ms.is_none(),
                duration: event.duration_ms.min(MAX_MS),
                interval: event.interval_ms.min(MAX_MS),
                recorders: &entry.recorded_by,
            });
        }
        Log { merged, facts, skipped, since, now: now_ms.min(MAX_MS).max(time), positions, outputs }
    }

    /// Those of `events` whose time is within a period, including both ends.
    pub fn during<'s>(&self, events: Option<&'s Vec<usize>>, (from, until): Span) -> &'s [usize] {
        let events = events.map_or(&[][..], Vec::as_slice);
        let first = events.partition_point(|at| self.facts[*at].time < from);
        let end = events.partition_point(|at| self.facts[*at].time <= until);
        events.get(first..end).unwrap_or_default()
    }

    /// The recorded causes of an event. Only earlier events count, so a damaged history cannot form a cycle.
    pub fn causes(&self, at: usize) -> impl Iterator<Item = usize> {
        let all = self.facts[at].causes.iter().filter_map(|id| self.positions.get(id).copied());
        all.filter(move |cause| *cause < at)
    }

    /// The first cause of an event that has this code.
    pub fn cause(&self, at: usize, code: Code) -> Option<usize> {
        self.causes(at).find(|cause| self.facts[*cause].is(code))
    }

    /// The earliest time at which an operation may have begun: not before the transition that has ordered it.
    pub fn operation_began(&self, at: usize) -> u64 {
        // Members receive the same message at slightly different times.
        const SPREAD_MS: u64 = 50;
        let order = self.cause(at, Code::TransitionBegun).map(|it| &self.facts[it]);
        let fact = &self.facts[at];
        let ordered = order.map_or(0, |it| it.time.saturating_sub(it.error + SPREAD_MS));
        fact.began().max(ordered.min(fact.time.saturating_sub(fact.duration + fact.error)))
    }

    /// The lines that a failed agent has printed.
    pub fn output(&self, result: usize) -> Vec<String> {
        let output = self.outputs.get(&self.facts[result].id).map(|at| &self.facts[*at]);
        output.into_iter().flat_map(|it| it.detail.lines()).map(str::to_string).collect()
    }

    /// Whether the history has everything that a node has recorded.
    pub fn knows(&self, node: &str) -> bool {
        self.merged.recorders.iter().any(|it| it == node)
            && !self.merged.missing.iter().any(|it| it.node == node)
    }
}
