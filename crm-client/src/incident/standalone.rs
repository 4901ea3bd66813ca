//! The incidents that no thread of events explains: a recorded state of a service, or a node that nobody has seen fail.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::{self, Code};
use crm_api::proto::Event;

use super::downtime::State;
use super::log::Log;
use super::outages::{Found, Origin};
use super::services::Catalog;
use super::types::{Cause, Class, Incident, Loss, Outage, OutageKind, Step};
use super::{compose, words};

/// One incident for each condition, and for each event whose outages have no thread.
pub fn incidents(
    log: &Log<'_>,
    catalog: &Catalog,
    states: &[State],
    outages: &BTreeMap<Origin, Vec<Found>>,
) -> BTreeMap<Origin, Incident> {
    let outages_of = |origin: &Origin| {
        Vec::from_iter(outages.get(origin).into_iter().flatten().map(|found| found.outage.clone()))
    };

    let mut all = BTreeMap::new();
    for state in states {
        let origin = Origin::Event(state.first);
        if state.code == Code::ServiceDegraded || outages.contains_key(&origin) {
            all.insert(origin, of_state(log, catalog, state, outages_of(&origin)));
        }
    }

    for origin in outages.keys() {
        if let Origin::Event(sign) = origin {
            all.entry(*origin).or_insert_with(|| of_outages(log, *sign, outages_of(origin)));
        }
    }
    all
}

fn failure(id: String, cause: Cause, began_ms: u64, outages: Vec<Outage>) -> Incident {
    let lasting = outages.iter().filter(|outage| outage.kind != OutageKind::Disabled);
    let ends: Option<Vec<u64>> = lasting.map(|outage| Some(outage.ended?.latest_ms)).collect();
    let services = BTreeSet::from_iter(outages.iter().map(|outage| outage.service.clone()));

    Incident {
        id,
        aliases: Vec::new(),
        class: Class::Failure,
        began_ms,
        ended_ms: ends.map(|ends| ends.into_iter().fold(began_ms, u64::max)),
        title: words::title(&cause),
        impact: words::impact(&cause, &outages),
        cause,
        evidence: Vec::new(),
        steps: Vec::new(),
        outages,
        placements: Vec::new(),
        to_do: Vec::new(),
        advice: Vec::new(),
        unknown: Vec::new(),
        nodes: Vec::new(),
        resources: services.into_iter().collect(),
        is_summary: false,
    }
}

fn of_state(log: &Log<'_>, catalog: &Catalog, state: &State, outages: Vec<Outage>) -> Incident {
    let first = &log.facts[state.first];
    let cause = Cause::Condition {
        node: first.node.clone(),
        resource: first.resource.clone(),
        reason: first.reason.clone(),
    };

    let services = state.services.iter().map(|service| &catalog.services[*service].name);
    let resources = BTreeSet::from_iter(services.chain([&first.resource]).chain(&first.active));
    let step = |at: usize| {
        let fact = &log.facts[at];
        Step {
            time_ms: fact.time,
            text: fact.text.clone(),
            failed: fact.failed,
            output: Vec::new(),
        }
    };

    Incident {
        ended_ms: state.last.map(|at| log.facts[at].time),
        steps: [state.first].into_iter().chain(state.last).map(step).collect(),
        resources: resources.into_iter().cloned().collect(),
        ..failure(compose::id(first), cause, state.span.0, outages)
    }
}

fn of_outages(log: &Log<'_>, sign: usize, outages: Vec<Outage>) -> Incident {
    let sign = &log.facts[sign];

    // The event may also begin an incident of its own.
    let identity = Event { id: event::id(format_args!("outage {}", sign.id)), ..Event::default() };
    let id = compose::id(&identity);

    let absent = BTreeSet::from_iter(outages.iter().flat_map(|outage| outage.from.clone()));
    let nodes = Vec::from_iter(absent);
    let Some(node) = nodes.first().filter(|_| sign.is(Code::Started)).cloned() else {
        let unknown = vec!["Why: no recorded event explains it.".into()];
        return Incident { unknown, ..failure(id, Cause::Unknown, sign.time, outages) };
    };

    let unknown = vec![format!(
        "What has happened to {}: {} has had no contact since its own start.",
        words::some(&nodes),
        sign.node
    )];
    let cause = Cause::NodeLost {
        node,
        nodes: nodes.clone(),
        others: Vec::new(),
        how: Loss::Unknown,
        had_power: None,
    };
    Incident { unknown, nodes, ..failure(id, cause, sign.time, outages) }
}
