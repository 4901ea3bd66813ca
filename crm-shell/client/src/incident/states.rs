//! Adds the states of services that the coordinator has recorded. No failed operation shows a load balancer without real
//! servers, a stopped replication, or a service that a forgotten ban has left without a node.

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::Event;

use super::log::{Fact, Log};
use super::services::Catalog;
use super::types::{Bounds, Cause, Class, Incident, Outage, OutageKind, Phases, Step};
use super::{compose, words};

/// How long after a node has reported its beginning or end the coordinator may notice a state.
const LAG_MS: u64 = 10_000;

/// Returns the first events of the states that have not ended.
pub fn apply(log: &Log<'_>, catalog: &Catalog, incidents: &mut Vec<Incident>) -> Vec<Event> {
    let (mut open, mut ended) = (BTreeMap::new(), Vec::new());
    for fact in &log.facts {
        match fact.what {
            Some(Code::ServiceDown | Code::ServiceDegraded | Code::Unmonitored) => {
                _ = open.entry(&fact.action).or_insert(fact)
            }
            Some(Code::StateEnded) => {
                ended.extend(open.remove(&fact.action).map(|first| (first, Some(fact))))
            }
            _ => {}
        }
    }
    let all = ended.into_iter().chain(open.values().map(|first| (*first, None)));
    for (first, last) in all.filter(|(first, _)| !first.is(Code::Unmonitored)) {
        match incidents.iter_mut().rfind(|it| explains(it, first)) {
            Some(known) => {
                known.class = Class::Failure;
                let evidence = format!("At {}: {}.", words::clock(first.time), first.reason);
                known.evidence.extend((!known.evidence.contains(&evidence)).then_some(evidence));
            }
            None => incidents.push(incident(first, last, catalog, log.now)),
        }
    }
    open.into_values().map(|fact| fact.event.clone()).collect()
}

/// Whether an incident already has the outage that an event reports.
fn explains(incident: &Incident, first: &Fact<'_>) -> bool {
    let began = first.time.saturating_sub(first.duration);
    let covers = |it: &Outage| {
        // The time in which a service was disabled stays planned, even if it cannot start afterwards.
        (incident.class == Class::Failure || it.began.latest_ms + 2 * LAG_MS >= began)
            && it.kind != OutageKind::RanTwice
            && it.service == first.resource
            && it.began.earliest_ms <= first.time
            && it.ended.is_none_or(|end| end.latest_ms >= began)
    };
    first.is(Code::ServiceDown) && incident.outages.iter().any(covers)
}

fn incident(first: &Fact<'_>, last: Option<&Fact<'_>>, catalog: &Catalog, now: u64) -> Incident {
    let (began_ms, ended_ms) = (first.time.saturating_sub(first.duration), last.map(|it| it.time));
    let bounds =
        |latest_ms: u64| Bounds { earliest_ms: latest_ms.saturating_sub(LAG_MS), latest_ms };
    let length = ended_ms.unwrap_or(now).saturating_sub(began_ms);
    let outages = Vec::from_iter(first.is(Code::ServiceDown).then(|| Outage {
        service: first.resource.clone(),
        kind: OutageKind::Down,
        began: bounds(began_ms),
        ended: ended_ms.map(bounds),
        at_least_ms: length.saturating_sub(LAG_MS),
        at_most_ms: length + LAG_MS,
        phases: Phases { detection_ms: LAG_MS, waiting_ms: length, ..Phases::default() },
        from: Vec::new(),
        to: Vec::new(),
    }));
    let cause = Cause::Condition {
        node: first.node.clone(),
        resource: first.resource.clone(),
        reason: first.reason.clone(),
    };
    let service = catalog.service_of(&first.resource).map(|it| catalog.services[it].name.clone());
    let mut resources: Vec<String> =
        service.into_iter().chain([first.resource.clone()]).chain(first.active.clone()).collect();
    resources.sort();
    resources.dedup();
    let step = |it: &Fact<'_>| Step {
        time_ms: it.time,
        text: it.text.clone(),
        failed: it.failed,
        output: Vec::new(),
    };
    Incident {
        id: compose::id(first),
        aliases: Vec::new(),
        class: Class::Failure,
        began_ms,
        ended_ms,
        title: words::title(&cause),
        impact: words::impact(&cause, &outages),
        cause,
        evidence: Vec::new(),
        steps: [first].into_iter().chain(last).map(step).collect(),
        outages,
        placements: Vec::new(),
        to_do: Vec::new(),
        advice: Vec::new(),
        unknown: Vec::new(),
        nodes: Vec::new(),
        resources,
        is_summary: false,
    }
}
