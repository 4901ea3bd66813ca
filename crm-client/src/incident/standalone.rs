//! The incidents that no thread of events explains: a recorded state of a service, or a node that nobody has seen fail.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::{self, Code};
use crm_api::proto::Event;

use super::degradations::Degradation;
use super::log::Log;
use super::outages::{Found, Origin};
use super::services::Catalog;
use super::types::{Cause, Class, Incident, Loss, Outage, OutageKind, Step};
use super::{compose, words};

/// One incident for each condition, and for each event whose outages have no thread.
pub fn incidents(
    log: &Log<'_>,
    catalog: &Catalog,
    degradations: &[Degradation],
    outages: &BTreeMap<Origin, Vec<Found>>,
) -> BTreeMap<Origin, Incident> {
    let outages_of = |origin: &Origin| {
        Vec::from_iter(outages.get(origin).into_iter().flatten().map(|found| found.outage.clone()))
    };

    let mut all = BTreeMap::new();
    for Degradation { first, last } in degradations {
        all.insert(Origin::Event(*first), of_state(log, catalog, *first, *last, Vec::new()));
    }

    for origin in outages.keys() {
        let Origin::Event(sign) = *origin else { continue };
        let fact = &log.facts[sign];
        let incident = match fact.kind.as_str() {
            "service" | "record" => of_state(log, catalog, sign, None, outages_of(origin)),
            _ if fact.is(Code::Lapse) => {
                let reason = format!("it briefly failed its check: {}", fact.reason);
                minor(fact, reason, outages_of(origin))
            }
            _ if fact.is(Code::Condition) => minor(fact, fact.reason.clone(), outages_of(origin)),
            _ => of_outages(log, sign, outages_of(origin)),
        };
        all.insert(*origin, incident);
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

/// The incident of a degradation, or of services that were stuck without a known cause.
fn of_state(
    log: &Log<'_>,
    catalog: &Catalog,
    first: usize,
    last: Option<usize>,
    outages: Vec<Outage>,
) -> Incident {
    let record = &log.facts[first];
    let is_degradation = record.is(Code::ServiceDegraded);
    let subject = outages.first().map_or(&record.resource, |outage| &outage.service).clone();
    let cause = Cause::Condition {
        node: if is_degradation { record.node.clone() } else { String::new() },
        resource: subject.clone(),
        reason: record.reason.clone(),
    };

    let step = |at: usize| {
        let fact = &log.facts[at];
        Step {
            time_ms: fact.time,
            text: fact.text.clone(),
            failed: fact.failed,
            output: Vec::new(),
        }
    };

    let onsets = outages.iter().map(|outage| outage.began.earliest_ms);
    let began_ms = onsets.min().unwrap_or(record.time.saturating_sub(record.duration));
    let mut incident = failure(compose::id(record), cause, began_ms, outages);
    incident.steps = [first].into_iter().chain(last).map(step).collect();

    if is_degradation {
        let service = catalog.service_of(&subject, record.time);
        let names = service.map(|service| catalog.services[service].name.clone());
        incident.resources =
            Vec::from_iter(BTreeSet::from_iter(names.into_iter().chain([subject])));
        incident.ended_ms = last.map(|at| log.facts[at].time);
    }
    incident
}

/// The incident of a short disturbance, to which the cluster has not reacted.
fn minor(report: &Event, reason: String, outages: Vec<Outage>) -> Incident {
    let cause =
        Cause::Condition { node: report.node.clone(), resource: report.resource.clone(), reason };
    let began_ms = outages.first().map_or(report.time_ms, |outage| outage.began.earliest_ms);

    Incident { class: Class::Minor, ..failure(compose::id(report), cause, began_ms, outages) }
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
