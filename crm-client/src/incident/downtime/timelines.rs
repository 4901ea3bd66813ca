//! The recorded states of each service, in one sequence.

use std::collections::{BTreeMap, BTreeSet};

use crm_serving::record::Status;

use super::absence::Nodes;
use super::legacy;
use super::terms::{self, Term};
use crate::incident::checkpoint::{Checkpoint, Known};
use crate::incident::log::Log;
use crate::incident::services::Catalog;
use crate::incident::spans::{self, OPEN, Span};
use crate::incident::types::{Incident, OutageKind};

/// A service that is renamed appears under its new name within this time.
const RENAME_MS: u64 = 1000;

/// One state of a service.
#[derive(Clone)]
pub struct Entry<'a> {
    pub time: u64,
    pub status: Status,
    /// Where its parts work.
    pub nodes: BTreeSet<&'a str>,
    /// The event that records it. There is none for the state in which an archive has left a service.
    pub record: Option<usize>,
    /// The event that begins its term, if it has one.
    pub term: Option<usize>,
}

/// A time in which a service was on the same nodes.
pub struct Stay<'a> {
    pub span: Span,
    pub nodes: BTreeSet<&'a str>,
    /// The event that begins the term in which it was first recorded.
    pub term: Option<usize>,
}

/// See the module.
#[derive(Default)]
pub struct Timelines<'a> {
    /// By service, oldest first.
    pub entries: BTreeMap<usize, Vec<Entry<'a>>>,
    /// By service, where the overruled sides of partitions have run it.
    pub overruled: BTreeMap<usize, Vec<Stay<'a>>>,
    /// A coordinator has begun its record, in this log or before.
    pub is_recorded: bool,
}

impl<'a> Timelines<'a> {
    pub fn read(
        log: &Log<'a>,
        catalog: &Catalog,
        nodes: &Nodes<'_, 'a>,
        checkpoint: &'a Checkpoint,
        archived: &[Incident],
    ) -> Timelines<'a> {
        let mut timelines = Timelines::default();
        timelines.inherit(log, catalog, checkpoint, archived);

        let terms = terms::find(log, nodes);
        timelines.is_recorded = checkpoint.is_recorded || !terms.is_empty();
        if !checkpoint.is_recorded {
            let end = terms.first().map_or(log.facts.len(), |term| term.first);
            legacy::convert(log, catalog, nodes, checkpoint, end, &mut timelines.entries);
        }

        for term in &terms {
            timelines.add(log, catalog, term);
        }
        for (service, entries) in &mut timelines.entries {
            put_in_order(entries, catalog.is_deleted(*service));
        }
        timelines
    }

    /// Begins with the states at the checkpoint of the archive.
    fn inherit(
        &mut self,
        log: &Log<'a>,
        catalog: &Catalog,
        checkpoint: &'a Checkpoint,
        archived: &[Incident],
    ) {
        let mut begin = |name: &str, status, nodes| {
            let entry = Entry { time: log.since, status, nodes, record: None, term: None };
            self.entries.extend(catalog.named_at(name, 0).map(|service| (service, vec![entry])));
        };

        for (name, Known { status, nodes }) in &checkpoint.services {
            begin(name, *status, nodes.iter().map(String::as_str).collect());
        }

        let outages = archived.iter().flat_map(|incident| &incident.outages);
        for outage in outages.filter(|outage| outage.ended.is_none()) {
            match outage.kind {
                OutageKind::Down | OutageKind::Unknown => {
                    begin(&outage.service, Status::Down, BTreeSet::new());
                }
                OutageKind::Disabled => begin(&outage.service, Status::Stopped, BTreeSet::new()),
                OutageKind::RanTwice | OutageKind::WritesBlocked => {}
            }
        }
    }

    fn add(&mut self, log: &Log<'a>, catalog: &Catalog, term: &Term<'a>) {
        let mut own: BTreeMap<usize, Vec<Entry<'a>>> = BTreeMap::new();
        for &at in &term.records {
            let record = &log.facts[at];
            let Some(status) = Status::of_event(record) else { continue };
            let entry = Entry {
                time: record.observed(),
                status,
                nodes: record.event.nodes.iter().map(String::as_str).collect(),
                record: Some(at),
                term: Some(term.first),
            };

            for service in
                record.active.iter().filter_map(|name| catalog.named_at(name, entry.time))
            {
                own.entry(service).or_default().push(entry.clone());
            }
        }

        for (service, mut entries) in own {
            let Some((from, until)) = term.overruled else {
                self.entries.entry(service).or_default().append(&mut entries);
                continue;
            };

            let is_up = |status| status == Status::Up;
            for stay in stays(&entries, until.min(term.until), is_up) {
                let overruled = Vec::from_iter(spans::within(&[stay.span], (from, until)));
                let parts = spans::without(&overruled, &term.pauses).into_iter();
                let parts = parts.map(|span| Stay { span, nodes: stay.nodes.clone(), ..stay });
                self.overruled.entry(service).or_default().extend(parts);
            }

            // What the term has recorded meanwhile begins to count when the better side ends.
            let resumed = entries.iter().rfind(|entry| entry.time < until && until != OPEN);
            let resumed = resumed.map(|entry| Entry { time: until, ..entry.clone() });
            entries.retain(|entry| !(from..until).contains(&entry.time));
            self.entries.entry(service).or_default().extend(resumed.into_iter().chain(entries));
        }
    }

    /// The times in which a service had one of the states that `counts`.
    pub fn stays(&self, service: usize, counts: impl Fn(Status) -> bool) -> Vec<Stay<'a>> {
        stays(self.entries.get(&service).map_or(&[], Vec::as_slice), OPEN, counts)
    }

    /// The states with which the next analysis begins. It has the outages from the archived incidents.
    pub fn last_states(&self, catalog: &Catalog) -> BTreeMap<String, Known> {
        let mut all = BTreeMap::new();
        for (service, entries) in &self.entries {
            let last = entries.iter().rfind(|entry| entry.status != Status::Probing);
            if let Some(Entry { status, nodes, .. }) = last.filter(|last| last.status.may_serve()) {
                let nodes = nodes.iter().map(ToString::to_string).collect();
                all.insert(
                    catalog.services[*service].name.clone(),
                    Known { status: *status, nodes },
                );
            }
        }
        all
    }
}

/// Sorts the entries of a service, and ends them if it has been deleted.
fn put_in_order(entries: &mut Vec<Entry<'_>>, is_deleted: bool) {
    entries.sort_by_key(|entry| entry.time);

    entries.dedup_by(|next, kept| {
        let is_rename = kept.status == Status::Removed && next.time <= kept.time + RENAME_MS;
        if is_rename {
            std::mem::swap(next, kept);
        }
        is_rename
    });

    if is_deleted && let Some(last) = entries.last().filter(|last| last.status != Status::Removed) {
        entries.push(Entry { status: Status::Removed, ..last.clone() });
    }
}

/// A service that is being probed stays where it was.
fn stays<'a>(entries: &[Entry<'a>], until: u64, counts: impl Fn(Status) -> bool) -> Vec<Stay<'a>> {
    let mut stays: Vec<Stay<'a>> = Vec::new();

    for entry in entries.iter().filter(|entry| entry.status != Status::Probing) {
        if let Some(open) = stays.last_mut().filter(|last| last.span.1 == until) {
            if counts(entry.status) && open.nodes == entry.nodes {
                continue;
            }
            open.span.1 = entry.time.min(until);
        }

        if counts(entry.status) && entry.time < until {
            let span = (entry.time, until);
            stays.push(Stay { span, nodes: entry.nodes.clone(), term: entry.term });
        }
    }
    stays
}
