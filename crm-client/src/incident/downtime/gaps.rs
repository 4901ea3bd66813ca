//! Finds the periods in which services were down, ran twice, or cannot be accounted for.
//!
//! The gaps between the times at which a part certainly worked give the upper bound of an outage. The gaps between the
//! times at which it may have worked give the lower bound.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;

use super::absence::Nodes;
use super::intent::Intent;
use super::lives::{Ending, Life};
use super::states::{LAG_MS, State};
use crate::incident::log::Log;
use crate::incident::services::Catalog;
use crate::incident::spans::{self, OPEN, Span};
use crate::incident::types::{Bounds, Outage, OutageKind, Phases};

/// An idle daemon writes to its disk every two minutes, so it may notice that late that writes fail.
const DISK_CHECK_MS: u64 = 130_000;

/// A period in which a service was not simply up. Those of the parts of one service may overlap.
#[derive(Clone)]
pub struct Gap<'a> {
    pub service: usize,
    pub kind: OutageKind,
    pub possible: Span,
    pub certain: Vec<Span>,
    /// The event that first shows it.
    pub sign: usize,
    pub noticed: Option<u64>,
    pub from: BTreeSet<&'a str>,
    pub to: BTreeSet<&'a str>,
    /// The operation that has chosen the service's next node.
    pub recovered_by: Option<usize>,
    /// Nothing has ended it, and the configuration no longer wants the part to run.
    pub ends_unwanted: bool,
}

impl<'a> Gap<'a> {
    pub fn new(service: usize, kind: OutageKind, possible: Span, sign: usize) -> Gap<'a> {
        Gap {
            service,
            kind,
            possible,
            certain: Vec::new(),
            sign,
            noticed: None,
            from: BTreeSet::new(),
            to: BTreeSet::new(),
            recovered_by: None,
            ends_unwanted: false,
        }
    }

    /// A part of it. Only the last one has the recovery.
    pub fn part(&self, possible: Span) -> Gap<'a> {
        let mut part = Gap { possible, ..self.clone() };
        if possible.1 < self.possible.1 {
            part.to.clear();
            part.recovered_by = None;
        }
        part
    }

    /// The part of it that falls into a period, as a gap of `service`.
    fn share(&self, period: Span, service: usize) -> Option<Gap<'a>> {
        let shared = spans::within(&[self.possible], period).next()?;
        Some(Gap { service, ..self.part(shared) })
    }

    /// Adds a gap that begins within this one.
    pub fn absorb(&mut self, other: &mut Gap<'a>) {
        self.possible.1 = self.possible.1.max(other.possible.1);
        self.certain.append(&mut other.certain);
        self.noticed = self.noticed.into_iter().chain(other.noticed).min();
        self.from.append(&mut other.from);
        self.to.append(&mut other.to);
        self.recovered_by = self.recovered_by.into_iter().chain(other.recovered_by).min();
    }

    /// When it had certainly begun, or else its end.
    pub fn begun_by(&self) -> u64 {
        let certain = spans::union(self.certain.iter().copied());
        let first = spans::within(&certain, self.possible).next();
        first.map_or(self.possible.1, |span| span.0)
    }

    pub fn into_outage(self, service: &str, phases: Phases, now: u64) -> Outage {
        let from = self.possible.0.min(now);
        let until = self.possible.1.min(now);
        let certain = Vec::from_iter(spans::within(&spans::union(self.certain), (from, until)));

        let certain_from = certain.first().map_or(until, |span| span.0);
        let certain_until = certain.last().map_or(from, |span| span.1);
        let has_ended = self.possible.1 != OPEN;
        let names = |nodes: BTreeSet<&str>| nodes.into_iter().map(str::to_string).collect();

        Outage {
            service: service.into(),
            kind: self.kind,
            began: Bounds { earliest_ms: from, latest_ms: certain_from },
            ended: has_ended.then_some(Bounds { earliest_ms: certain_until, latest_ms: until }),
            at_least_ms: spans::total(certain),
            at_most_ms: until.saturating_sub(from),
            phases,
            from: names(self.from),
            to: if has_ended { names(self.to) } else { Vec::new() },
        }
    }
}

/// All gaps that the lives of the instances leave.
pub fn between_lives<'a>(
    log: &Log<'a>,
    catalog: &Catalog,
    nodes: &Nodes<'_, 'a>,
    intent: &Intent,
    lives: &[Life<'a>],
) -> Vec<Gap<'a>> {
    let mut by_part: BTreeMap<usize, Vec<&Life<'a>>> = BTreeMap::new();
    for life in lives {
        by_part.entry(life.part).or_default().push(life);
    }

    let one_sided = nodes.one_sided();
    let failed_disks = failed_disks(log, nodes);
    let hangs = possible_hangs(log, nodes);
    let mut all = Vec::new();

    for (part, mut lives) in by_part {
        lives.sort_by_key(|life| life.up.latest_ms);
        let service = catalog.parts[part].service;

        for mut gap in vacancies(service, &lives) {
            gap.certain = spans::without(&gap.certain, &one_sided);
            for (span, service) in owners(log, catalog, part, &gap) {
                let pieces = intent.divide(log, catalog, part, Gap { service, ..gap.clone() });
                all.extend(pieces.iter().filter_map(|piece| piece.share(span, service)));
            }
        }

        let mut others = while_impaired(service, &lives, &failed_disks);
        others.extend(while_impaired(service, &lives, &hangs));
        if let Some(limit) = catalog.limit(part) {
            others.extend(overlaps(service, &lives, limit));
        }
        for gap in others {
            let owners = owners(log, catalog, part, &gap).into_iter();
            all.extend(owners.filter_map(|(span, service)| gap.share(span, service)));
        }
    }
    all
}

/// When the gap of a part counts for which service. It begins in the one that the part had when it was first shown.
fn owners(log: &Log<'_>, catalog: &Catalog, part: usize, gap: &Gap<'_>) -> Vec<(Span, usize)> {
    let shown_at = log.facts[gap.sign].time.min(gap.begun_by()).max(gap.possible.0);
    let mut memberships = catalog.memberships(part).filter(|(span, _)| span.1 > shown_at);

    let first = memberships.next().map(|(span, service)| ((0, span.1), service));
    let later =
        memberships.filter(|(span, service)| span.1 != OPEN || !catalog.is_deleted(*service));
    first.into_iter().chain(later).collect()
}

fn possible(life: &Life<'_>) -> Span {
    (life.up.earliest_ms, life.end.map_or(OPEN, |end| end.at.latest_ms))
}

/// When a part may have had no working instance. The time before its first life does not count.
fn vacancies<'a>(service: usize, lives: &[&Life<'a>]) -> Vec<Gap<'a>> {
    let certain = spans::gaps(&spans::union(lives.iter().map(|life| possible(life))));
    let mut found = Vec::new();
    let mut longest: Option<&Life<'a>> = None;

    for next in lives.iter().copied().map(Some).chain([None]) {
        let until = next.map_or(OPEN, |life| life.up.latest_ms);
        let ended = longest.and_then(|life| Some((life, life.end?)));
        longest = longest.into_iter().chain(next).max_by_key(|life| life.certain().1);

        let Some((life, end)) = ended.filter(|(_, end)| end.at.earliest_ms < until) else {
            continue;
        };
        let (kind, from) = match end.how {
            Ending::Retired => continue,
            Ending::Unknown => (OutageKind::Unknown, end.at.earliest_ms),
            Ending::Down { unknown_until } => {
                (OutageKind::Down, unknown_until.max(end.at.earliest_ms).min(until))
            }
        };

        let mut gap = Gap {
            noticed: end.noticed,
            from: BTreeSet::from([life.node]),
            to: next.map(|life| life.node).into_iter().collect(),
            recovered_by: next.and_then(|life| life.begun_by),
            ..Gap::new(service, kind, (end.at.earliest_ms, until), end.sign)
        };
        if from > end.at.earliest_ms {
            found.push(Gap { kind: OutageKind::Unknown, ..gap.part((end.at.earliest_ms, from)) });
            gap.possible.0 = from;
        }
        if kind == OutageKind::Down {
            gap.certain = spans::within(&certain, gap.possible).collect();
        }
        found.extend((from < until).then_some(gap));
    }
    found
}

/// For each node, when it may not have served although no operation failed, and the event that shows that.
type Impairments<'a> = BTreeMap<&'a str, Vec<(Span, usize)>>;

fn possible_hangs<'a>(log: &Log<'a>, nodes: &Nodes<'_, 'a>) -> Impairments<'a> {
    let mut all = Impairments::new();
    for (at, fact) in log.facts.iter().enumerate() {
        if let Some(span) = nodes.possible_hang(at) {
            all.entry(fact.subject()).or_default().push((span, at));
        }
    }
    all
}

/// A monitor that writes nothing does not notice what a failed disk does to clients.
fn failed_disks<'a>(log: &Log<'a>, nodes: &Nodes<'_, 'a>) -> Impairments<'a> {
    let mut all = Impairments::new();
    for (at, fact) in log.facts.iter().enumerate().filter(|(_, fact)| fact.is(Code::DiskFailed)) {
        let known = all.entry(fact.subject()).or_default();
        let worked_at = known.last().map_or(log.since, |(span, _)| span.1);
        if worked_at > fact.time {
            continue;
        }

        let from = fact.time.saturating_sub(DISK_CHECK_MS).max(worked_at);
        let until =
            nodes.next_time(fact.subject(), &[Code::DiskRecovered, Code::Started], fact.time);
        known.push(((from, until), at));
    }
    all
}

/// When a part ran only on impaired nodes.
fn while_impaired<'a>(
    service: usize,
    lives: &[&Life<'a>],
    impairments: &Impairments<'a>,
) -> Vec<Gap<'a>> {
    let mut sound = Vec::new();
    let mut doubtful = Vec::new();

    for life in lives {
        let (began, ended) = life.certain();
        let failures = impairments.get(life.node).map_or(&[][..], Vec::as_slice);
        let first = failures.partition_point(|(span, _)| span.1 <= began);
        let during = failures[first..].iter().take_while(|(span, _)| span.0 < ended);

        let mut affected = Vec::new();
        for (span, sign) in during {
            let shared = (span.0.max(began), span.1.min(ended));
            affected.push(shared);
            doubtful.push((shared, *sign, life.node));
        }
        sound.extend(spans::without(&[(began, ended)], &spans::union(affected)));
    }

    let sound = spans::union(sound);
    let mut found = Vec::new();
    for (shared, sign, node) in doubtful {
        for span in spans::without(&[shared], &sound) {
            let from = BTreeSet::from([node]);
            found.push(Gap { from, ..Gap::new(service, OutageKind::Unknown, span, sign) });
        }
    }
    found
}

/// When more than `limit` instances were certainly active.
fn overlaps<'a>(service: usize, lives: &[&Life<'a>], limit: usize) -> Vec<Gap<'a>> {
    let active =
        |life: &Life<'_>| (life.up.latest_ms, life.end.map_or(OPEN, |end| end.active_until));
    let certain = spans::crowded(lives.iter().map(|life| active(life)), limit);
    if certain.is_empty() {
        return Vec::new();
    }

    let widest =
        spans::crowded(lives.iter().map(|life| (life.active_from, possible(life).1)), limit);
    let gap = |(from, until): Span| {
        let older = &lives[..lives.partition_point(|life| life.up.latest_ms < until)];
        let rivals = || older.iter().filter(|life| active(life).1 > from);

        // The last exposure before the overlap, or else the first one within it.
        let exposures = rivals().flat_map(|life| &life.exposures).filter(|risk| risk.time < until);
        let exposure = exposures.min_by_key(|risk| (risk.time > from, risk.time.abs_diff(from)));
        let report = rivals().filter_map(|life| life.found_twice_by).next_back();

        // Without either, the configuration was different then, or the history lacks a stop.
        let sign = match exposure {
            Some(risk) if risk.is_failure => risk.sign,
            _ => report.or(exposure.map(|risk| risk.sign))?,
        };

        let around = widest.get(widest.partition_point(|span| span.1 < until));
        let possible = around.filter(|span| span.0 <= from).copied().unwrap_or((from, until));
        let resumed = rivals().map(|life| life.resumed).max().unwrap_or(0);
        Some(Gap {
            certain: vec![(from.max(resumed), until)],
            from: rivals().map(|life| life.node).collect(),
            ..Gap::new(service, OutageKind::RanTwice, possible, sign)
        })
    };
    certain.into_iter().filter_map(gap).collect()
}

/// The downtime that only a recorded state shows. `known` has the other outages of its service, as a union.
pub fn of_state<'a>(log: &Log<'_>, state: &State, service: usize, known: &[Span]) -> Vec<Gap<'a>> {
    let (began, ended) = state.span;
    let whole = (began.saturating_sub(LAG_MS), ended);
    let certain = (began, if ended == OPEN { OPEN } else { ended.saturating_sub(LAG_MS) });

    let mut found = Vec::new();
    for rest in spans::without(&[whole], known) {
        // A short rest is only the lag with which the coordinator has noticed a known outage.
        if rest != whole && rest.1.min(log.now).saturating_sub(rest.0) <= 2 * LAG_MS {
            continue;
        }

        // A new daemon ends the states of its predecessor late, so it may have recovered the service long before.
        let later = &log.facts[state.first..state.last.unwrap_or(log.facts.len())];
        let is_stale = rest.0 > whole.0 && later.iter().any(|fact| fact.is(Code::Started));

        let mut gap = Gap::new(service, OutageKind::Unknown, rest, state.first);
        if !is_stale {
            gap.kind = OutageKind::Down;
            gap.certain = vec![certain];
            gap.noticed = Some(began);
        }
        found.push(gap);
    }
    found
}
