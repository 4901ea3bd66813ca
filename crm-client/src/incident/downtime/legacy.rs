//! Carries over a history of release 0.5 or earlier, whose coordinators have recorded no states.
//!
//! Most of such a history is in the archive, with its outages. This derives states from the events after that.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;
use crm_serving::record::Status;

use super::absence::Nodes;
use super::timelines::Entry;
use crate::incident::checkpoint::Checkpoint;
use crate::incident::log::{Fact, Log};
use crate::incident::services::{Catalog, Part};

/// What the events have shown of one service. A part that none has mentioned is taken to work.
#[derive(Default)]
struct Service<'a> {
    /// Where each part works.
    hosts: BTreeMap<usize, BTreeSet<&'a str>>,
    /// The names of the recorded outages that have not ended.
    faults: BTreeSet<&'a str>,
}

/// Adds the states that the events before `end` show.
pub fn convert<'a>(
    log: &Log<'a>,
    catalog: &Catalog,
    nodes: &Nodes<'_, 'a>,
    checkpoint: &'a Checkpoint,
    end: usize,
    entries: &mut BTreeMap<usize, Vec<Entry<'a>>>,
) {
    let mut services: BTreeMap<usize, Service<'a>> = BTreeMap::new();
    let mut add = |service: usize, state: &Service<'a>, at: Option<usize>| {
        let fact = at.map(|at| &log.facts[at]);
        let timeline = entries.entry(service).or_default();
        let next = state.entry(fact, at, log.since);

        let is_news = |last: &Entry<'_>| (last.status, &last.nodes) != (next.status, &next.nodes);
        if timeline.last().is_none_or(|last| at.is_some() && is_news(last)) {
            timeline.push(next);
        }
    };

    for running in &checkpoint.running {
        let Some(part) = catalog.part_of(&running.resource) else { continue };
        let service = services.entry(catalog.service_at(part, log.since)).or_default();
        service.hosts.entry(part).or_default().insert(&running.node);
    }
    for (part, Part { service, .. }) in catalog.parts.iter().enumerate() {
        let known = checkpoint.services.get(&catalog.services[*service].name);
        if let Some(known) = known.filter(|_| catalog.parts[part].is_needed) {
            let hosts = known.nodes.iter().map(String::as_str).collect();
            services.entry(*service).or_default().hosts.insert(part, hosts);
        }
    }
    services.iter().for_each(|(service, state)| add(*service, state, None));

    for (at, fact) in log.facts[..end].iter().enumerate() {
        let has_left = match fact.what {
            Some(Code::Lost) => nodes.of_loss(at).is_some_and(|absence| !absence.is_harmless),
            Some(Code::Fenced | Code::ConfirmedOff | Code::LeaseExpired) => true,
            _ => fact.is_reset(),
        };
        if has_left || fact.is(Code::Regrouped) {
            for (service, state) in &mut services {
                state.hosts.retain(|part, _| catalog.service_at(*part, fact.time) == *service);
                state.hosts.values_mut().for_each(|hosts| _ = hosts.remove(fact.subject()));
                add(*service, state, Some(at));
            }
            continue;
        }

        let service = match fact.what {
            Some(Code::Result) => {
                let part = catalog.part_of(&fact.resource);
                let needed = part.filter(|part| catalog.parts[*part].is_needed);
                needed.map(|part| catalog.service_at(part, fact.time))
            }
            Some(Code::ServiceDown) => catalog.named_at(&fact.resource, fact.time),
            Some(Code::StateEnded) => {
                let mut open = services.iter();
                let reported = open.find(|(_, state)| state.faults.contains(fact.action.as_str()));
                let given_up = || catalog.named_at(&fact.resource, fact.time);
                reported.map(|(service, _)| *service).or_else(given_up)
            }
            _ => None,
        };

        if let Some(service) = service
            && let state = services.entry(service).or_default()
            && state.apply(fact, catalog)
        {
            add(service, state, Some(at));
        }
    }

    // The stop of a part that is disabled now was not followed by a start.
    for (service, state) in services {
        let mut vacant = state.hosts.iter().filter(|(_, hosts)| hosts.is_empty());
        let is_disabled = vacant.any(|(part, _)| catalog.parts[*part].is_disabled);
        let last = entries.get_mut(&service).and_then(|timeline| timeline.last_mut());
        if let Some(last) = last.filter(|last| is_disabled && last.status == Status::Down) {
            last.status = Status::Stopped;
        }
    }
}

impl<'a> Service<'a> {
    /// Returns whether the event says anything about the state.
    fn apply(&mut self, fact: &Fact<'a>, catalog: &Catalog) -> bool {
        let name = fact.event.action.as_str();
        match fact.what {
            Some(Code::ServiceDown) => return self.faults.insert(name),
            Some(Code::StateEnded) => return self.faults.remove(name) || !fact.resource.is_empty(),
            _ => {}
        }

        let Some(part) = catalog.part_of(&fact.resource) else { return false };
        let needs_promotion = catalog.needs_promotion(part);
        let works = match name {
            _ if fact.is_failed_operation() && !fact.is_degraded() => false,
            "promote" => true,
            "start" | "migrate_from" if !needs_promotion => true,
            "stop" | "demote" => false,
            "monitor" if fact.exit_code == Some(if needs_promotion { 8 } else { 0 }) => true,
            _ => return false,
        };

        if works {
            return self.hosts.entry(part).or_default().insert(fact.subject());
        }

        // A start that fails shows that a stopped service is wanted again.
        let was_host = self.hosts.get_mut(&part).is_some_and(|hosts| hosts.remove(fact.subject()));
        was_host || fact.failed && name == "start" && self.hosts.contains_key(&part)
    }

    fn entry(&self, fact: Option<&Fact<'a>>, record: Option<usize>, since: u64) -> Entry<'a> {
        let has_all_parts = self.hosts.values().all(|hosts| !hosts.is_empty());
        let mut time = fact.map_or(since, Fact::latest);

        let status = match fact {
            Some(fact) if fact.is(Code::StateEnded) && !fact.resource.is_empty() => Status::Stopped,
            Some(fact) if fact.is(Code::ServiceDown) => {
                time = fact.time.saturating_sub(fact.duration);
                Status::Stuck
            }
            _ if has_all_parts && self.faults.is_empty() => Status::Up,
            _ => Status::Down,
        };

        let nodes = self.hosts.values().flatten().copied().collect();
        Entry { time, status, nodes, record, term: None }
    }
}
