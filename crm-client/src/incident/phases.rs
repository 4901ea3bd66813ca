//! Divides an outage by what the cluster was waiting for.

use std::collections::HashMap;

use crm_api::event::Code;

use super::log::Log;
use super::services::Catalog;
use super::spans::{OPEN, Span};
use super::threads::Threads;
use super::types::Phases;

/// A shorter pause before a step, for planning and messages, counts as part of that step.
const LEAD_MS: u64 = 2000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Fencing,
    Lease,
    Stop,
    Start,
}

/// A step of a recovery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Mark {
    end: u64,
    begin: u64,
    phase: Phase,
}

/// The steps of all recoveries, each list ordered by their ends.
pub struct Marks {
    /// The operations of each circle of services.
    operations: HashMap<usize, Vec<Mark>>,
    /// The fencings and leases of each incident.
    waits: HashMap<usize, Vec<Mark>>,
    now: u64,
}

impl Marks {
    pub fn new(log: &Log<'_>, catalog: &Catalog, threads: &Threads<'_>) -> Marks {
        let mut marks = Marks { operations: HashMap::new(), waits: HashMap::new(), now: log.now };
        // The incident and the beginning of each node's unconfirmed fencing.
        let mut fencings: HashMap<&str, (usize, u64)> = HashMap::new();
        for (at, fact) in log.facts.iter().enumerate() {
            let Some(incident) = threads.of_event(at).map(|it| threads.incident(it)) else {
                continue;
            };
            let mut wait = |begin, phase| {
                marks.waits.entry(incident).or_default().push(Mark { end: fact.time, begin, phase })
            };
            match fact.what {
                Some(Code::FencingNeeded | Code::FencingRequested | Code::FencingOrdered) => {
                    let known = fencings.get(fact.subject()).filter(|it| it.0 == incident).copied();
                    fencings.insert(fact.subject(), known.unwrap_or((incident, fact.time)));
                }
                Some(Code::Fenced | Code::ConfirmedOff) => {
                    wait(
                        fencings.remove(fact.subject()).map_or(fact.time, |it| it.1),
                        Phase::Fencing,
                    );
                }
                Some(Code::Joined) if fact.is_witnessed() => {
                    let begun = fencings.remove(fact.subject()).filter(|it| it.0 == incident);
                    begun.into_iter().for_each(|(_, begin)| wait(begin, Phase::Fencing));
                }
                Some(Code::LeaseExpired) => wait(0, Phase::Lease),
                Some(Code::Result) => {
                    let phase = match fact.action.as_str() {
                        "stop" | "demote" | "migrate_to" => Phase::Stop,
                        "start" | "promote" | "migrate_from" => Phase::Start,
                        _ => continue,
                    };
                    let Some(service) = catalog.service_of(&fact.resource, fact.time) else {
                        continue;
                    };
                    let mark = Mark {
                        end: fact.time,
                        begin: fact.time.saturating_sub(fact.duration),
                        phase,
                    };
                    marks
                        .operations
                        .entry(catalog.services[service].circle)
                        .or_default()
                        .push(mark);
                }
                _ => {}
            }
        }
        for (incident, begin) in fencings.into_values() {
            marks.waits.entry(incident).or_default().push(Mark {
                end: log.now,
                begin,
                phase: Phase::Fencing,
            });
        }
        marks
    }

    /// The phases add up to the duration of the outage. Of steps that run in parallel, the one that ends first counts first.
    pub fn divide(
        &self,
        incident: Option<usize>,
        circle: usize,
        (from, to): Span,
        noticed: Option<u64>,
    ) -> Phases {
        let (from, until) = (from.min(self.now), to.min(self.now));
        let mut steps: Vec<Mark> = Vec::new();
        let waits = incident.and_then(|incident| self.waits.get(&incident));
        for all in [waits, self.operations.get(&circle)].into_iter().flatten() {
            let later = &all[all.partition_point(|it| it.end < from)..];
            steps.extend(later.iter().take_while(|it| it.end <= until));
        }
        steps.sort_unstable();
        let mut phases = Phases::default();
        // A node that is cut off may stop its resources before the others notice anything.
        let mut done = noticed.unwrap_or(from).min(until).max(from);
        phases.detection_ms = done - from;
        for step in &steps {
            if step.begin > done + LEAD_MS {
                phases.waiting_ms += step.begin - done;
                done = step.begin;
            }
            let length = step.end.saturating_sub(done);
            *phases.of(step.phase) += length;
            done += length;
        }
        let rest = until.saturating_sub(done);
        match steps.last() {
            Some(last) if to != OPEN && rest < LEAD_MS => *phases.of(last.phase) += rest,
            _ => phases.waiting_ms += rest,
        }
        phases
    }
}

impl Phases {
    fn of(&mut self, phase: Phase) -> &mut u64 {
        match phase {
            Phase::Fencing => &mut self.fencing_ms,
            Phase::Lease => &mut self.lease_ms,
            Phase::Stop => &mut self.stop_ms,
            Phase::Start => &mut self.start_ms,
        }
    }

    /// The name and the duration of each phase, in their usual order.
    pub fn named(&self) -> [(&'static str, u64); 6] {
        [
            ("detection", self.detection_ms),
            ("fencing", self.fencing_ms),
            ("lease", self.lease_ms),
            ("stop", self.stop_ms),
            ("waiting", self.waiting_ms),
            ("start", self.start_ms),
        ]
    }
}
