//! Finds the incident that explains each gap in the history of a service. It drops none.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crm_api::event::Code;

use super::downtime::Gap;
use super::log::Log;
use super::phases::Marks;
use super::services::Catalog;
use super::threads::{Kind, Threads};
use super::types::{Outage, OutageKind, Phases};

/// What an incident begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Thread(usize),
    /// An event that belongs to no thread which could explain an outage.
    Event(usize),
}

/// An outage, with the events that the incident mentions.
pub struct Found {
    pub outage: Outage,
    /// The operation that has chosen the service's next node.
    pub recovered_by: Option<usize>,
    /// The coordinator's record that nothing was under way that would end it.
    pub reported_by: Option<usize>,
}

/// The outages of each incident, the most important first. Also gives each outage's thread everything that was done in it.
pub fn explain(
    log: &Log<'_>,
    catalog: &Catalog,
    threads: &mut Threads<'_>,
    mut gaps: Vec<Gap<'_>>,
) -> BTreeMap<Origin, Vec<Found>> {
    gaps.sort_by_key(|gap| gap.possible);
    let origins = Vec::from_iter(gaps.iter().map(|gap| origin(log, threads, gap)));
    for (gap, origin) in gaps.iter().zip(&origins) {
        if let Origin::Thread(thread) = origin
            && gap.kind == OutageKind::Down
        {
            adopt_events(log, threads, gap, *thread);
        }
    }

    let mut groups: BTreeMap<(Origin, usize, OutageKind), Vec<Gap<'_>>> = BTreeMap::new();
    for (gap, origin) in gaps.into_iter().zip(origins) {
        let origin = match origin {
            Origin::Thread(thread) => Origin::Thread(threads.incident(thread)),
            event @ Origin::Event(_) => event,
        };
        groups.entry((origin, gap.service, gap.kind)).or_default().push(gap);
    }

    let marks = Marks::new(log, catalog, threads);
    let mut found: BTreeMap<Origin, Vec<Found>> = BTreeMap::new();
    for ((origin, service, kind), mut gaps) in groups {
        let service = &catalog.services[service];
        let incident = match origin {
            Origin::Thread(thread) => Some(thread),
            Origin::Event(_) => None,
        };

        gaps.dedup_by(|next, kept| kept.absorb(next));
        for gap in gaps {
            let phases = match kind {
                OutageKind::RanTwice => Phases::default(),
                _ => marks.divide(incident, service.circle, gap.possible, gap.noticed),
            };
            let Gap { recovered_by, stuck: reported_by, .. } = gap;
            let outage = gap.into_outage(&service.name, phases, log.now);
            found.entry(origin).or_default().push(Found { outage, recovered_by, reported_by });
        }
    }

    for all in found.values_mut() {
        all.sort_by_key(|Found { outage, .. }| {
            (outage.kind, outage.ended.is_some(), Reverse(outage.at_most_ms))
        });
    }
    found
}

fn origin(log: &Log<'_>, threads: &Threads<'_>, gap: &Gap<'_>) -> Origin {
    let thread = threads.of_event(gap.sign);

    // The orderly start of one node explains nothing on another.
    let sign = &log.facts[gap.sign];
    let is_foreign =
        sign.is(Code::Started) && !sign.is_reset() && !gap.from.contains(sign.subject());
    let thread = thread.filter(|thread| !is_foreign || threads.is_failure(*thread));
    thread.map_or(Origin::Event(gap.sign), Origin::Thread)
}

/// One outage is one incident, whatever else fails in it, and whatever has finally allowed the recovery.
fn adopt_events(log: &Log<'_>, threads: &mut Threads<'_>, gap: &Gap<'_>, thread: usize) {
    if let Some(request) = gap.request.and_then(|stop| threads.of_event(stop)) {
        threads.note_order(thread, request);
    }

    for &at in &gap.events {
        let fact = &log.facts[at];
        let own = threads.of_event(at);

        if fact.is_failed_operation() || fact.is_unserved() {
            let failure = own.filter(|own| threads.get(*own).kind == Kind::Failure);
            failure.into_iter().for_each(|failure| threads.append(failure, thread));
        } else if own.is_none_or(|own| threads.get(own).kind < Kind::Request)
            || threads.is_failure(thread)
        {
            threads.reassign(at, thread);
        }
    }
}
