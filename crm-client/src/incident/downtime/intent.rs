//! When services that were down were no longer meant to run, because they were disabled or deleted.

use std::collections::HashMap;

use crm_api::event::Code;

use super::gaps::Gap;
use super::states::{LAG_MS, State};
use crate::incident::log::Log;
use crate::incident::services::Catalog;
use crate::incident::spans::{self, OPEN, Span};
use crate::incident::types::OutageKind;

/// How long after a commit the coordinator may record that it has disabled or deleted a service.
const RECORD_LAG_MS: u64 = 2 * LAG_MS;

/// What the history shows of one service.
#[derive(Default)]
struct Signs {
    /// From the commit that has given it up until the next sign that it is wanted.
    unwanted: Vec<Span>,
    /// When one of its operations has failed, or it was recorded as down.
    setbacks: Vec<u64>,
    /// When its last recorded outage has ended.
    reported_until: Option<u64>,
}

/// See the module.
pub struct Intent {
    services: HashMap<usize, Signs>,
    commits: Vec<u64>,
}

impl Signs {
    /// The first setback from `since` on.
    fn next_setback(&self, since: u64) -> Option<u64> {
        self.setbacks.get(self.setbacks.partition_point(|time| *time < since)).copied()
    }
}

/// The commits that a record at `time` may answer.
fn commits_before(commits: &[u64], time: u64) -> &[u64] {
    let earlier = &commits[..commits.partition_point(|commit| *commit <= time)];
    &earlier[earlier.partition_point(|commit| commit + RECORD_LAG_MS < time)..]
}

/// The latest time of the change that a record at `time` reports.
fn changed_by(commits: &[u64], time: u64) -> u64 {
    commits_before(commits, time).last().copied().unwrap_or(time)
}

/// The time of the commit for which an operation has stopped a working instance.
fn requested_at(log: &Log<'_>, sign: usize) -> Option<u64> {
    let fact = &log.facts[sign];
    let transition = log.cause(sign, Code::TransitionBegun)?;
    let commit = log.cause(transition, Code::Commit)?;
    (fact.is(Code::Result) && !fact.failed).then_some(log.facts[commit].time)
}

impl Intent {
    pub fn new(log: &Log<'_>, catalog: &Catalog, states: &[State]) -> Intent {
        let mut intent = Intent { services: HashMap::new(), commits: Vec::new() };
        for (at, fact) in log.facts.iter().enumerate() {
            let service = match fact.what {
                Some(Code::Result) => catalog.service_of(&fact.resource, fact.time),
                Some(Code::ServiceDown | Code::StateEnded) => catalog.service_of_state(fact),
                _ => None,
            };
            intent.commits.extend(fact.is(Code::Commit).then_some(fact.time));

            let Some(service) = service else { continue };
            let signs = intent.services.entry(service).or_default();
            if fact.is_failed_operation() || fact.is(Code::ServiceDown) {
                signs.setbacks.push(fact.time);
            }

            let wanted_at = match fact.action.as_str() {
                _ if fact.is(Code::ServiceDown) => Some(fact.time.saturating_sub(fact.duration)),
                "start" | "promote" => Some(log.operation_began(at)),
                _ => None,
            };
            let open = signs.unwanted.last_mut().filter(|span| span.1 == OPEN);
            match (open, wanted_at) {
                (Some(span), Some(time)) => span.1 = time.max(span.0),
                (None, _) if fact.is(Code::StateEnded) => {
                    signs.unwanted.push((changed_by(&intent.commits, fact.time), OPEN));
                }
                _ => {}
            }
        }

        for state in states.iter().filter(|state| state.code == Code::ServiceDown) {
            for service in &state.services {
                intent.services.entry(*service).or_default().reported_until = Some(state.span.1);
            }
        }
        intent
    }

    /// When a service was given up that has been down from `since`, and is disabled or deleted now. Later commits do not
    /// change the answer.
    pub fn given_up_at(&self, service: Option<usize>, since: u64) -> Option<u64> {
        let signs = service.and_then(|service| self.services.get(&service));
        let unwanted = signs.and_then(|signs| signs.unwanted.last());
        if let Some(span) = unwanted.filter(|span| span.1 == OPEN) {
            return Some(span.0.max(since));
        }

        match signs.and_then(|signs| signs.reported_until).filter(|until| *until > since) {
            // The coordinator has yet to record it.
            Some(OPEN) => self.commits.last().copied().filter(|time| *time > since),
            Some(until) => Some(changed_by(&self.commits, until).max(since)),
            None => {
                let last_setback = signs.and_then(|signs| signs.setbacks.last().copied());
                let last_attempt = last_setback.unwrap_or(0).max(since);
                let next = self.commits.partition_point(|time| *time <= last_attempt);
                self.commits.get(next).copied()
            }
        }
    }

    /// Separates the times in which a part was not meant to run from one of its gaps.
    pub fn divide<'a>(
        &self,
        log: &Log<'_>,
        catalog: &Catalog,
        part: usize,
        mut gap: Gap<'a>,
    ) -> Vec<Gap<'a>> {
        let signs = self.services.get(&gap.service);
        let shown_at = log.facts[gap.sign].time.max(gap.possible.0);
        let mut unwanted = signs.map_or(Vec::new(), |signs| recorded_holds(log, signs, &gap));

        gap.ends_unwanted = gap.possible.1 == OPEN && catalog.parts[part].is_disabled;
        if gap.ends_unwanted {
            let given_up_at = self.given_up_at(Some(gap.service), shown_at);
            unwanted.extend(given_up_at.map(|time| (time, OPEN)));

            // The history of a deleted part ends.
            if catalog.is_deleted(catalog.parts[part].service) {
                let sign = &log.facts[gap.sign];
                let was_reported = signs.and_then(|signs| signs.reported_until) > Some(shown_at);
                let was_stopped = sign.is(Code::Result) && !sign.failed && !was_reported;
                gap.possible.1 = given_up_at.filter(|_| !was_stopped).unwrap_or(shown_at);
            }
        }

        let unwanted = spans::union(unwanted);
        let undecided = unwanted.iter().filter_map(|span| self.undecided(span.0, shown_at));
        gap.certain = spans::without(&gap.certain, &spans::union(undecided));

        let wanted = spans::without(&[gap.possible], &unwanted);
        let disabled = |span| Gap { kind: OutageKind::Disabled, ..gap.part(span) };

        let mut parts = Vec::from_iter(wanted.into_iter().map(|span| gap.part(span)));
        parts.extend(spans::within(&unwanted, gap.possible).map(disabled));
        parts
    }

    /// Of several commits in a row, an earlier one may already have given up a service that has been down from `since`.
    fn undecided(&self, given_up_at: u64, since: u64) -> Option<Span> {
        let candidates = commits_before(&self.commits, given_up_at);
        let first = candidates.iter().find(|commit| **commit > since)?;
        Some((*first, given_up_at))
    }
}

/// The times of a gap in which its service was recorded as not wanted. They include the requested stop of a part that was
/// still working, and the next start unless that fails.
fn recorded_holds(log: &Log<'_>, signs: &Signs, gap: &Gap<'_>) -> Vec<Span> {
    let (began, ended) = gap.possible;
    let requested_at = requested_at(log, gap.sign);

    let widen = |&(from, until): &Span| {
        let is_own_stop = requested_at.is_some_and(|commit| commit + RECORD_LAG_MS >= from);
        let has_started = signs.next_setback(until).is_none_or(|time| time > ended);

        let from = if is_own_stop { from.min(began) } else { from };
        let until = if has_started { until.max(ended) } else { until };
        (from, until)
    };
    let during = signs.unwanted.iter().filter(|span| span.1 > began && span.0 < ended);
    during.map(widen).collect()
}
