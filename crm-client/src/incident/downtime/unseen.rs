//! What the record cannot show, because no coordinator could see it.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;
use crm_serving::record::Status;

use super::absence::Nodes;
use super::gaps::Gap;
use super::timelines::{Stay, Timelines};
use crate::incident::log::{LATENCY_MS, Log};
use crate::incident::services::Catalog;
use crate::incident::spans::{self, Span};
use crate::incident::types::OutageKind;

/// An idle daemon writes to its disk every two minutes, so it may notice that late that writes fail.
const DISK_CHECK_MS: u64 = 130_000;
/// After a reunion, the coordinator knows the instances of both sides within this time.
const REUNION_MS: u64 = 10_000;

/// A time in which a node may not have served, although no operation has failed.
struct Impairment {
    span: Span,
    kind: OutageKind,
    sign: usize,
}

/// The pauses and hangs of whole machines, and the failures of their disks, by node.
fn impairments<'a>(log: &Log<'a>, nodes: &Nodes<'_, 'a>) -> BTreeMap<&'a str, Vec<Impairment>> {
    let mut all: BTreeMap<&str, Vec<Impairment>> = BTreeMap::new();
    let mut disks_work_from: BTreeMap<&str, u64> = BTreeMap::new();

    for (sign, fact) in log.facts.iter().enumerate() {
        let node = fact.subject();
        let worked_at = disks_work_from.get(node).copied().unwrap_or(log.since);

        let (span, kind) = match fact.what {
            Some(Code::Paused) if nodes.is_freeze(fact) => {
                ((fact.began(), fact.latest()), OutageKind::Down)
            }
            Some(Code::Started) if let Some(span) = nodes.possible_hang(sign) => {
                (span, OutageKind::Unknown)
            }
            Some(Code::DiskFailed) if worked_at <= fact.time => {
                let from = fact.time.saturating_sub(DISK_CHECK_MS).max(worked_at);
                let until = nodes.next_time(node, &[Code::DiskRecovered, Code::Started], fact.time);
                disks_work_from.insert(node, until);
                ((from, until), OutageKind::Unknown)
            }
            _ => continue,
        };
        all.entry(node).or_default().push(Impairment { span, kind, sign });
    }
    all
}

/// When services ran only on an impaired node, apart from the gaps that are `known`.
pub fn on_impaired_nodes<'a>(
    log: &Log<'a>,
    nodes: &Nodes<'_, 'a>,
    timelines: &Timelines<'a>,
    known: &[Gap<'a>],
) -> Vec<Gap<'a>> {
    let impairments = impairments(log, nodes);
    let mut found = Vec::new();

    for &service in timelines.entries.keys().filter(|_| !impairments.is_empty()) {
        let own = known.iter().filter(|gap| gap.service == service);
        let covered = spans::union(own.map(|gap| gap.possible));

        for stay in timelines.stays(service, Status::may_serve) {
            let only_host = stay.nodes.first().filter(|_| stay.nodes.len() == 1);
            let Some(impairments) = only_host.and_then(|host| impairments.get(host)) else {
                continue;
            };

            for &Impairment { span, kind, sign } in impairments {
                let shared = Vec::from_iter(spans::within(&[span], stay.span));
                for possible in spans::without(&shared, &covered) {
                    let mut gap = Gap::new(service, kind, possible, sign);
                    gap.from.clone_from(&stay.nodes);
                    if kind == OutageKind::Down {
                        gap.certain =
                            vec![(span.0 + LATENCY_MS, span.1.saturating_sub(LATENCY_MS))];
                    }
                    found.push(gap);
                }
            }
        }
    }
    found
}

/// When the only instance of a service did not answer, for less than the timeout of its check.
pub fn lapses<'a>(log: &Log<'a>, catalog: &Catalog, timelines: &Timelines<'a>) -> Vec<Gap<'a>> {
    let mut stays: BTreeMap<usize, Vec<Stay<'a>>> = BTreeMap::new();
    let mut found = Vec::new();

    for (at, lapse) in log.facts.iter().enumerate().filter(|(_, fact)| fact.is(Code::Lapse)) {
        let Some(service) = catalog.service_of(&lapse.resource, lapse.time) else { continue };
        let own =
            stays.entry(service).or_insert_with(|| timelines.stays(service, Status::may_serve));
        let span = (lapse.time.saturating_sub(lapse.duration), lapse.time);

        let host = BTreeSet::from([lapse.subject()]);
        for stay in own.iter().filter(|stay| stay.nodes == host) {
            let gap = |span| Gap::new(service, OutageKind::Down, span, at);
            let shared = spans::within(&[span], stay.span).next().map(gap);
            found.extend(shared.map(|gap| Gap { from: host.clone(), to: host.clone(), ..gap }));
        }
    }
    found
}

/// When a service ran on more nodes than it may: on both sides of a partition, or where the scheduler has found that.
pub fn double_runs<'a>(
    log: &Log<'a>,
    catalog: &Catalog,
    timelines: &Timelines<'a>,
) -> Vec<Gap<'a>> {
    let mut reports: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (at, fact) in log.facts.iter().enumerate().filter(|(_, fact)| fact.is(Code::MultiplyActive))
    {
        if let Some(service) = catalog.service_of(&fact.resource, fact.time) {
            reports.entry(service).or_default().push(at);
        }
    }

    let mut found = Vec::new();
    for &service in timelines.entries.keys() {
        let Some(limit) = catalog.services[service].limit else { continue };
        let stays = timelines.stays(service, |status| status == Status::Up);
        let double_run = |span: Span, from: BTreeSet<&'a str>, sign| Gap {
            certain: vec![span],
            from,
            ..Gap::new(service, OutageKind::RanTwice, span, sign)
        };

        let mut own: Vec<Gap<'a>> = Vec::new();
        for other in timelines.overruled.get(&service).into_iter().flatten() {
            for stay in stays.iter().filter(|stay| stay.nodes.is_disjoint(&other.nodes)) {
                let nodes = &stay.nodes | &other.nodes;
                let shared = spans::within(&[stay.span], other.span).next();
                if let Some(span) = shared.filter(|_| nodes.len() > limit) {
                    own.extend(separation(log, other).map(|sign| double_run(span, nodes, sign)));
                }
            }
        }

        // Several nodes are also recorded for a live migration, and for a group that is not colocated.
        for Stay { span, nodes, .. } in stays.into_iter().filter(|stay| stay.nodes.len() > limit) {
            let near = (span.0.saturating_sub(REUNION_MS), span.1.saturating_add(LATENCY_MS));
            let split = own.iter().find(|gap| (near.0..=near.1).contains(&gap.possible.1));
            let report = log.during(reports.get(&service), near).first().copied();

            let from = split.map_or(span.0, |gap| gap.possible.1.min(span.0));
            let sign = split.map(|gap| gap.sign).or(report);
            own.extend(sign.map(|sign| double_run((from, span.1), nodes, sign)));
        }
        found.append(&mut own);
    }
    found
}

/// The loss or the start with which an overruled side has been left to itself.
fn separation(log: &Log<'_>, stay: &Stay<'_>) -> Option<usize> {
    let term = stay.term?;
    let coordinator = log.facts[term].subject();

    let earlier = log.facts[..term].iter().rposition(|fact| {
        matches!(fact.what, Some(Code::Lost | Code::Started)) && fact.is_recorded_by(coordinator)
    });
    earlier.or(Some(term))
}
