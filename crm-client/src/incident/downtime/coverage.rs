//! What a history has observed: when daemons were recording, where services ran, and when they were not monitored.

use std::collections::{BTreeMap, HashMap};

use crm_api::event::{Code, PreviousEnd};
use crm_serving::record::Status;
use serde::{Deserialize, Serialize};

use super::timelines::Timelines;
use crate::incident::log::Log;
use crate::incident::renames::Lineage;
use crate::incident::services::Catalog;
use crate::incident::spans::{self, OPEN, Span};

/// The most periods that the archive keeps of a service on one node, or without monitoring. The oldest go first.
const MAX_SPANS: usize = 64;

/// Periods by name, each list a union.
type Periods = BTreeMap<String, Vec<Span>>;

/// See the module. An archive of release 0.4 has neither `stays` nor `unmonitored`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    /// When at least one daemon was recording.
    observed: Vec<Span>,
    /// When each configured service first ran.
    services: BTreeMap<String, u64>,
    /// When each service ran on each node.
    stays: BTreeMap<String, Periods>,
    /// When each service was not monitored.
    unmonitored: Periods,
    now: u64,
}

/// When each daemon ran. One that has crashed counts until its last sign of life.
fn observed(log: &Log<'_>) -> Vec<Span> {
    let mut all = Vec::new();
    let mut running = HashMap::<&str, Span>::new();
    if log.since > 0 && log.skipped.is_empty() {
        running.insert(&log.merged.node, (log.since, log.since));
    }

    for fact in log.facts.iter().filter(|fact| fact.id != 0) {
        // A daemon that the supervisor has replaced ran until shortly before.
        let is_replaced =
            matches!(PreviousEnd::named(&fact.action), PreviousEnd::Crash | PreviousEnd::Hang);
        if fact.is(Code::Started) && !is_replaced {
            all.extend(
                running
                    .remove(fact.subject())
                    .map(|(from, to)| (from, to.max(fact.last_alive().unwrap_or(0)))),
            );
        }
        for recorder in fact.recorders {
            running.entry(recorder).or_insert((fact.time, fact.time)).1 = fact.time;
        }
        if fact.is(Code::Stopped) {
            all.extend(running.remove(fact.subject()));
        }
    }

    let until_now =
        |(node, span): (&str, Span)| if log.knows(node) { (span.0, log.now) } else { span };
    spans::union(all.into_iter().chain(running.into_iter().map(until_now)))
}

fn unite(periods: &mut Periods, earlier: Periods) {
    for (name, spans) in earlier {
        periods.entry(name).or_default().extend(spans);
    }
    for spans in periods.values_mut() {
        *spans = spans::union(spans.iter().copied());
    }
}

impl Coverage {
    pub fn new(log: &Log<'_>, catalog: &Catalog, timelines: &Timelines<'_>) -> Coverage {
        let mut coverage =
            Coverage { observed: observed(log), now: log.now, ..Coverage::default() };
        let within_log = |(from, until): Span| (from.max(log.since), until.min(log.now));

        let needed = catalog.parts.iter().filter(|part| part.is_needed);
        for part in needed.filter(|part| !catalog.is_deleted(part.service)) {
            coverage.services.insert(catalog.services[part.service].name.clone(), OPEN);
        }

        for &service in timelines.entries.keys() {
            let name = &catalog.services[service].name;
            let Some(first) = coverage.services.get_mut(name) else { continue };

            let other_sides = timelines.overruled.get(&service).into_iter().flatten();
            for stay in timelines.stays(service, |own| own == Status::Up).iter().chain(other_sides)
            {
                *first = stay.span.0.min(*first);

                let by_node = coverage.stays.entry(name.clone()).or_default();
                for node in &stay.nodes {
                    by_node.entry(node.to_string()).or_default().push(within_log(stay.span));
                }
            }

            let is_unobserved = |status| matches!(status, Status::Unknown | Status::Removed);
            for stay in timelines.stays(service, is_unobserved) {
                coverage.unmonitored.entry(name.clone()).or_default().push(within_log(stay.span));
            }
        }
        coverage
    }

    /// Gives the services of an archive their present names.
    pub fn renamed(self, lineage: &Lineage) -> Coverage {
        let present = |name: &str| lineage.present_id(name, 0).to_owned();
        let mut renamed =
            Coverage { observed: self.observed, now: self.now, ..Coverage::default() };

        for (name, time) in self.services {
            let first = renamed.services.entry(present(&name)).or_insert(time);
            *first = time.min(*first);
        }
        for (name, stays) in self.stays {
            unite(renamed.stays.entry(present(&name)).or_default(), stays);
        }
        for (name, spans) in self.unmonitored {
            let all = renamed.unmonitored.entry(present(&name)).or_default();
            *all = spans::union(all.iter().copied().chain(spans));
        }
        renamed
    }

    /// Adds what an earlier part of the history has observed.
    pub fn after(mut self, mut earlier: Coverage) -> Coverage {
        for (name, first) in &mut self.services {
            *first =
                earlier.services.get(name).copied().filter(|time| *time != OPEN).unwrap_or(*first);

            let stays = earlier.stays.remove(name).unwrap_or_default();
            unite(self.stays.entry(name.clone()).or_default(), stays);
        }

        unite(&mut self.unmonitored, earlier.unmonitored);
        self.unmonitored.retain(|name, _| self.services.contains_key(name));
        self.observed = spans::union(earlier.observed.into_iter().chain(self.observed));
        self
    }

    /// The outages before this time are no longer known.
    pub fn forget_before(&mut self, time: u64) {
        self.observed = spans::within(&self.observed, (time, OPEN)).collect();

        for periods in self.stays.values_mut().chain([&mut self.unmonitored]) {
            periods.retain(|_, spans| {
                let surplus = spans.len().saturating_sub(MAX_SPANS);
                *spans = spans::within(&spans[surplus..], (time, OPEN)).collect();
                !spans.is_empty()
            });
        }
    }

    pub fn observed(&self) -> &[Span] {
        &self.observed
    }

    pub fn began_ms(&self) -> Option<u64> {
        self.observed.first().map(|span| span.0)
    }

    pub fn now_ms(&self) -> u64 {
        self.now
    }

    /// The configured services, each with the time of its first start.
    pub fn services(&self) -> impl Iterator<Item = (&str, u64)> {
        self.services.iter().map(|(name, first)| (name.as_str(), *first))
    }

    pub fn stays(&self, service: &str) -> impl Iterator<Item = (&str, Span)> {
        let by_node = self.stays.get(service).into_iter().flatten();
        by_node.flat_map(|(node, spans)| spans.iter().map(move |span| (node.as_str(), *span)))
    }

    pub fn unmonitored(&self, service: &str) -> impl Iterator<Item = Span> {
        self.unmonitored.get(service).into_iter().flatten().copied()
    }

    /// How much of these periods has fallen into time without a daemon.
    pub fn unobserved_ms(&self, periods: &[Span]) -> u64 {
        spans::total(spans::without(periods, &self.observed))
    }
}
