//! Finds the periods in which services were down or ran twice.
//!
//! The gaps between the times at which a part certainly worked give the upper bound of an outage. The gaps between the
//! times at which it may have worked give the lower bound.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;

use super::lives::{Life, Replay};
use super::log::Log;
use super::phases::Marks;
use super::services::Catalog;
use super::spans::{self, OPEN, Span};
use super::threads::Threads;
use super::types::{Bounds, Outage, OutageKind, Phases};

/// An outage, and the operation that has chosen the service's next node.
pub struct Found {
    pub outage: Outage,
    pub recovered_by: Option<usize>,
}

/// The outage of one or several parts.
#[derive(Clone)]
struct Window<'a> {
    possible: Span,
    certain: Vec<Span>,
    noticed: Option<u64>,
    from: BTreeSet<&'a str>,
    to: BTreeSet<&'a str>,
    recovered_by: Option<usize>,
}

impl Window<'_> {
    fn absorb(&mut self, other: &mut Self) {
        self.possible.1 = self.possible.1.max(other.possible.1);
        self.certain.append(&mut other.certain);
        self.noticed = self.noticed.into_iter().chain(other.noticed).min();
        self.from.append(&mut other.from);
        self.to.append(&mut other.to);
        self.recovered_by = self.recovered_by.into_iter().chain(other.recovered_by).min();
    }
}

/// The outages by the first thread of their incident.
pub fn find(
    log: &Log<'_>,
    catalog: &Catalog,
    threads: &Threads<'_>,
    replay: &Replay<'_>,
) -> BTreeMap<usize, Vec<Found>> {
    let mut by_part: BTreeMap<usize, Vec<&Life<'_>>> = BTreeMap::new();
    replay.lives.iter().for_each(|life| by_part.entry(life.part).or_default().push(life));
    let last_commit = log.facts.iter().rfind(|it| it.is(Code::Commit)).map_or(0, |it| it.time);
    let mut windows: BTreeMap<(usize, usize, OutageKind), Vec<Window<'_>>> = BTreeMap::new();
    for (part, mut lives) in by_part {
        lives.sort_by_key(|life| life.up.latest_ms);
        let (service, is_disabled) = (catalog.parts[part].service, catalog.parts[part].is_disabled);
        let setbacks = replay.setbacks.get(&service).map_or(&[][..], Vec::as_slice);
        let all = gaps(&lives).into_iter().flat_map(|it| pass_to_setback(it, setbacks, threads));
        for (thread, mut window) in all {
            let mut kind = OutageKind::Down;
            if window.possible.1 == OPEN && is_disabled {
                match threads.is_failure(thread) {
                    // It was disabled or deleted instead of repaired, at the latest by the last commit.
                    true if last_commit > window.possible.0 => {
                        (window.possible.1, window.certain) = (last_commit, Vec::new())
                    }
                    true => {}
                    false => kind = OutageKind::Disabled,
                }
            }
            windows.entry((threads.incident(thread), service, kind)).or_default().push(window);
        }
        for (thread, window) in
            catalog.limit(part).into_iter().flat_map(|limit| overlaps(&lives, limit, threads))
        {
            windows
                .entry((threads.incident(thread), service, OutageKind::RanTwice))
                .or_default()
                .push(window);
        }
    }
    let marks = Marks::new(log, catalog, threads);
    let mut found: BTreeMap<usize, Vec<Found>> = BTreeMap::new();
    for ((incident, service, kind), mut windows) in windows {
        windows.sort_by_key(|it| it.possible);
        windows.dedup_by(|next, kept| {
            let touches = next.possible.0 <= kept.possible.1;
            if touches {
                kept.absorb(next);
            }
            touches
        });
        let service = &catalog.services[service];
        found.entry(incident).or_default().extend(windows.into_iter().map(|window| {
            let phases = match kind {
                OutageKind::RanTwice => Phases::default(),
                _ => marks.divide(incident, service.circle, window.possible, window.noticed),
            };
            Found {
                recovered_by: window.recovered_by,
                outage: outage(&service.name, kind, window, phases, log.now),
            }
        }));
    }
    found
}

fn outage(service: &str, kind: OutageKind, window: Window<'_>, phases: Phases, now: u64) -> Outage {
    let (from, until) = (window.possible.0.min(now), window.possible.1.min(now));
    let certain: Vec<Span> = spans::within(&spans::union(window.certain), (from, until)).collect();
    let ended = Bounds { earliest_ms: certain.last().map_or(from, |it| it.1), latest_ms: until };
    let names = |nodes: BTreeSet<&str>| nodes.into_iter().map(str::to_string).collect();
    let has_ended = window.possible.1 != OPEN;
    Outage {
        service: service.into(),
        kind,
        began: Bounds { earliest_ms: from, latest_ms: certain.first().map_or(until, |it| it.0) },
        ended: has_ended.then_some(ended),
        at_least_ms: spans::total(certain),
        at_most_ms: until.saturating_sub(from),
        phases,
        from: names(window.from),
        to: if has_ended { names(window.to) } else { Vec::new() },
    }
}

fn possible(life: &Life<'_>) -> Span {
    (life.up.earliest_ms, life.end.map_or(OPEN, |end| end.at.latest_ms))
}

/// When a part may have had no working instance, and through which thread. The time before its first life does not count.
fn gaps<'a>(lives: &[&Life<'a>]) -> Vec<(usize, Window<'a>)> {
    let certain = spans::gaps(&spans::union(lives.iter().map(|it| possible(it))));
    let (mut found, mut last) = (Vec::new(), None::<&Life<'a>>);
    for next in lives.iter().copied().map(Some).chain([None]) {
        let until = next.map_or(OPEN, |it| it.up.latest_ms);
        if let Some((life, end)) =
            last.and_then(|it| Some((it, it.end?))).filter(|(_, end)| end.at.earliest_ms < until)
        {
            let possible = (end.at.earliest_ms, until);
            let window = Window {
                possible,
                certain: spans::within(&certain, possible).collect(),
                noticed: end.noticed,
                from: BTreeSet::from([life.node]),
                to: next.map(|it| it.node).into_iter().collect(),
                recovered_by: next.and_then(|it| it.begun_by),
            };
            found.push((end.thread, window));
        }
        last = last
            .into_iter()
            .chain(next)
            .max_by_key(|it| it.end.map_or(OPEN, |end| end.at.earliest_ms));
    }
    found
}

/// If an operation fails during a planned outage, the rest is unplanned. If it is part of the same change, all of it is.
fn pass_to_setback<'a>(
    (thread, window): (usize, Window<'a>),
    setbacks: &[(u64, usize)],
    threads: &Threads<'_>,
) -> Vec<(usize, Window<'a>)> {
    let (from, until) = window.possible;
    let next = setbacks.get(setbacks.partition_point(|(time, _)| *time < from));
    let Some(&(time, failure)) =
        next.filter(|(time, _)| *time < until && !threads.is_failure(thread))
    else {
        return vec![(thread, window)];
    };
    if threads.get(failure).ordered_by.map(|it| threads.resolve(it))
        == Some(threads.resolve(thread))
    {
        return vec![(failure, window)];
    }
    let planned = Window {
        possible: (from, time),
        to: BTreeSet::new(),
        recovered_by: None,
        ..window.clone()
    };
    vec![(thread, planned), (failure, Window { possible: (time, until), ..window })]
}

/// When more than `limit` instances were certainly active.
fn overlaps<'a>(
    lives: &[&Life<'a>],
    limit: usize,
    threads: &Threads<'_>,
) -> Vec<(usize, Window<'a>)> {
    let active =
        |life: &Life<'_>| (life.up.latest_ms, life.end.map_or(OPEN, |end| end.active_until));
    let certain = spans::crowded(lives.iter().map(|it| active(it)), limit);
    if certain.is_empty() {
        return Vec::new();
    }
    let widest = spans::crowded(lives.iter().map(|it| (it.active_from, possible(it).1)), limit);
    let window = |(from, until): Span| {
        let older = &lives[..lives.partition_point(|it| it.up.latest_ms < until)];
        let rivals = || older.iter().filter(|it| active(it).1 > from);
        let exposures = rivals().flat_map(|it| &it.exposures).filter(|(time, _)| *time < until);
        // The last one before the overlap, or else the first one within it.
        let exposure = exposures.min_by_key(|(time, _)| (*time > from, time.abs_diff(from)));
        // Without a cause, the configuration was different then.
        let thread = rivals()
            .filter_map(|it| it.duplicate_in)
            .next_back()
            .filter(|_| exposure.is_none_or(|it| !threads.is_failure(it.1)))
            .or(exposure.map(|it| it.1))?;
        let around =
            widest.get(widest.partition_point(|it| it.1 < until)).filter(|it| it.0 <= from);
        let resumed = rivals().map(|it| it.resumed).max().unwrap_or(0);
        let window = Window {
            possible: around.copied().unwrap_or((from, until)),
            certain: vec![(from.max(resumed), until)],
            noticed: None,
            from: rivals().map(|it| it.node).collect(),
            to: BTreeSet::new(),
            recovered_by: None,
        };
        Some((thread, window))
    };
    certain.into_iter().filter_map(window).collect()
}
