//! Turns the recorded states of a service into gaps.
//!
//! An *interruption* lasts from a state in which the service does not serve to the next one in which it does, or is not
//! observed. *Pauses*, in which it is stopped on purpose, divide it into *stretches*. A stretch is unplanned if something
//! fails in it, or if the service is stuck. The rest of the interruption is planned.

use std::collections::{BTreeSet, HashMap};

use crm_api::event::Code;
use crm_serving::record::Status;

use super::gaps::Gap;
use super::signs::{Onset, Signs};
use super::timelines::{Entry, Timelines};
use crate::incident::log::{CONDITION_LAG_MS, LATENCY_MS};
use crate::incident::spans::{self, OPEN, Span};
use crate::incident::types::OutageKind;

/// How long after an event the coordinator may record what follows from it.
const LAG_MS: u64 = 10_000;
/// A shorter stop is a part of a restart, and so of the outage if that fails.
const PAUSE_MS: u64 = 60_000;
/// For a shorter time, a service may only be waiting, as a replica does for its promotion score.
const STUCK_MS: u64 = 10_000;

/// See the module.
struct Interruption<'i, 'a> {
    signs: &'i Signs<'i, 'a>,
    service: usize,
    /// The last state before it, if the service has ever been up or unobserved.
    before: Option<&'i Entry<'a>>,
    /// When the previous interruption ended.
    not_before: u64,
    entries: &'i [Entry<'a>],
    /// The state that ends it.
    after: Option<&'i Entry<'a>>,
}

/// The gaps of all services. If the log begins in a gap, only the end of that is returned, by service.
pub fn find<'a>(
    signs: &Signs<'_, 'a>,
    timelines: &Timelines<'a>,
) -> (Vec<Gap<'a>>, HashMap<usize, u64>) {
    let one_sided = signs.nodes.one_sided();
    let mut all = Vec::new();
    let mut inherited_ends = HashMap::new();

    for (&service, entries) in &timelines.entries {
        let other_sides = timelines.overruled.get(&service).into_iter().flatten();
        let doubtful = spans::union(other_sides.map(|stay| stay.span).chain(one_sided.clone()));

        for interruption in interruptions(signs, service, entries) {
            let mut gaps = interruption.gaps().into_iter();
            if interruption.is_inherited() {
                inherited_ends.extend(gaps.next().map(|gap| (service, gap.possible.1)));
            }

            let doubt =
                |gap: Gap<'a>| Gap { certain: spans::without(&gap.certain, &doubtful), ..gap };
            all.extend(gaps.map(doubt));
        }
    }
    (all, inherited_ends)
}

fn interruptions<'i, 'a>(
    signs: &'i Signs<'i, 'a>,
    service: usize,
    entries: &'i [Entry<'a>],
) -> Vec<Interruption<'i, 'a>> {
    let is_boundary =
        |entry: &Entry<'_>| matches!(entry.status, Status::Up | Status::Unknown | Status::Removed);

    let mut all = Vec::new();
    let mut not_before = entries.first().map_or(0, |first| first.time);
    let mut first = 0;

    while first < entries.len() {
        let length = entries[first..].iter().take_while(|entry| !is_boundary(entry)).count();
        let own = &entries[first..first + length];
        let after = entries.get(first + length);

        if own.iter().any(|entry| entry.status != Status::Probing) {
            let before = entries[..first].last().filter(|entry| entry.status != Status::Removed);
            all.push(Interruption { signs, service, before, not_before, entries: own, after });
            not_before = after.map_or(OPEN, |after| after.time);
        }
        first += length + 1;
    }
    all
}

impl<'a> Interruption<'_, 'a> {
    fn is_inherited(&self) -> bool {
        self.entries[0].record.is_none()
    }

    fn end(&self) -> u64 {
        self.after.map_or(OPEN, |after| after.time)
    }

    fn has_recovered(&self) -> bool {
        self.after.is_some_and(|after| after.status == Status::Up)
    }

    /// Its states with their periods. A probe continues the state before it.
    fn periods(&self) -> Vec<(&Entry<'a>, Span)> {
        let known = Vec::from_iter(self.entries.iter().filter(|own| own.status != Status::Probing));
        let ends = known.iter().skip(1).map(|next| next.time).chain([self.end()]);
        known.iter().zip(ends).map(|(entry, until)| (*entry, (entry.time, until))).collect()
    }

    /// The starts and promotions in a period.
    fn activations(&self, period: Span) -> impl DoubleEndedIterator<Item = usize> {
        self.signs.during(self.service, period).iter().copied().filter(|at| {
            let fact = &self.signs.log.facts[*at];
            !fact.failed && matches!(fact.action.as_str(), "start" | "promote" | "migrate_from")
        })
    }

    /// The event that has interrupted the service, if the history has one.
    fn onset(&self) -> Option<Onset> {
        let before = self.before.filter(|_| !self.is_inherited())?;
        let first = &self.entries[0];
        let log = self.signs.log;

        let recently = first.time.saturating_sub(LAG_MS);
        let from = match first.term {
            // An event after which the service was still recorded as working has not interrupted it.
            Some(_) if before.status == Status::Up => {
                recently.max(before.time.saturating_sub(CONDITION_LAG_MS))
            }
            Some(_) => recently,
            // A state that was derived from a history of release 0.5 can be much later than its cause.
            None => before.time.min(recently),
        };
        let period = (from.max(self.not_before), self.end());

        let coordinator = first.record.map(|record| &log.facts[record].event.node);
        let onset = self.signs.onset(self.service, &before.nodes, coordinator, period)?;
        Some(Onset { from: onset.from.max(self.not_before).min(self.end()), ..onset })
    }

    /// Without a sign, a service whose other parts work has only got a new member, and one that needs no start has never
    /// stopped.
    fn unexplained_onset(&self) -> Option<Onset> {
        let first = self.entries.iter().find(|entry| entry.status.is_outage())?;
        let was_up = self.before.is_some_and(|before| before.status == Status::Up);
        let start = self.activations((first.time, self.end())).next();

        let sign = start.filter(|_| was_up && first.nodes.is_empty())?;
        Some(Onset::at(sign, first.time, first.time))
    }

    fn gaps(&self) -> Vec<Gap<'a>> {
        let onset = self.onset().or_else(|| self.unexplained_onset());
        let whole = (onset.map_or(self.entries[0].time, |onset| onset.from), self.end());

        // An instance that is found running after a fault of its daemon has worked all the time.
        let was_restarted = self.activations(whole).next().is_some();
        let absence = onset.and_then(|onset| onset.absence);
        let was_found = self.has_recovered() && !was_restarted && absence.is_some();
        if was_found && absence.is_some_and(|absence| absence.is_harmless) {
            return Vec::new();
        }

        let stretches = spans::without(&[whole], &self.pauses(onset, whole));
        let unplanned = stretches.into_iter().filter_map(|span| self.unplanned(span, onset, whole));
        let mut gaps: Vec<Gap<'a>> = unplanned.collect();

        let rest = spans::without(&[whole], &spans::union(gaps.iter().map(|gap| gap.possible)));
        let planned = Vec::from_iter(rest.into_iter().filter_map(|span| {
            let failure = gaps.iter().rfind(|gap| gap.possible.1 <= span.0).map(|gap| gap.sign);
            self.planned(span, failure.or(onset.map(|onset| onset.sign)), gaps.is_empty())
        }));
        gaps.extend(planned);
        gaps.sort_by_key(|gap| gap.possible);

        let certain = (onset.map_or(whole.0, |onset| onset.certain_from), self.certain_end(whole));
        for gap in &mut gaps {
            gap.certain.extend(spans::within(&[gap.possible], certain).filter(|_| !was_found));
            self.add_places(gap, whole);
        }
        gaps
    }

    /// The times in which the service was stopped on purpose for long, or the whole cluster was.
    fn pauses(&self, onset: Option<Onset>, whole: Span) -> Vec<Span> {
        let periods = self.periods();
        let stops = periods.iter().filter(|(entry, _)| entry.status == Status::Stopped);
        let is_last = |span: &Span| span.1 == whole.1 && !self.has_recovered();
        let is_long = |span: &Span| span.1 - span.0 >= PAUSE_MS;
        let is_inherited = |span: &Span| self.is_inherited() && span.0 == whole.0;

        let mut pauses = spans::union(stops.map(|(_, span)| *span));
        pauses.retain(|span| is_long(span) || is_last(span) || is_inherited(span));

        if onset.is_some_and(|onset| !self.signs.follows_failure(onset.sign)) {
            let first_fault = self.faults(whole).next().map(|at| self.signs.log.facts[at].time);
            for pair in periods.windows(2) {
                let [(entry, span), (next, _)] = pair else { continue };
                let is_before_trouble = first_fault.is_none_or(|time| time >= span.1);
                let is_shut_down = entry.status.is_outage() && entry.term != next.term;
                pauses
                    .extend((is_shut_down && is_before_trouble && is_long(span)).then_some(*span));
            }
        }
        spans::union(pauses)
    }

    fn faults(&self, period: Span) -> impl Iterator<Item = usize> {
        let own = self.signs.during(self.service, period).iter().copied();
        own.filter(|at| self.signs.is_fault(*at))
    }

    /// The first record that the service was stuck in a stretch, if its coordinator has seen that last.
    fn stuck(&self, stretch: Span) -> Option<usize> {
        let Signs { log, nodes, .. } = *self.signs;

        self.periods().into_iter().find_map(|(entry, (from, until))| {
            let record = entry.record.filter(|_| entry.status == Status::Stuck)?;
            let coordinator = entry.term.map(|term| log.facts[term].subject());
            let seen_until = coordinator.map_or(OPEN, |node| nodes.alive_until(node, entry.time));

            let end = stretch.1.min(until).min(seen_until).min(log.now);
            (end.saturating_sub(stretch.0.max(from)) >= STUCK_MS).then_some(record)
        })
    }

    /// The gap for a stretch, unless all has gone as planned in it.
    fn unplanned(&self, span: Span, onset: Option<Onset>, whole: Span) -> Option<Gap<'a>> {
        let stuck = self.stuck(span);
        let is_first = span.0 == whole.0;
        let onset = onset.filter(|_| is_first);
        let failure = onset.filter(|onset| self.signs.follows_failure(onset.sign));
        let request = onset.map(|onset| onset.sign).filter(|_| failure.is_none());

        // The sign of an inherited gap is not used.
        let inherited = (is_first && self.is_inherited()).then_some(0);
        let fault = failure.map(|onset| onset.sign).or(self.faults(span).next()).or(inherited);
        let sign = fault.or(stuck.map(|record| request.unwrap_or(record)))?;

        let is_awaited = failure.is_some_and(|onset| onset.is_awaited) && span.1 == OPEN;
        let kind = if is_awaited { OutageKind::Unknown } else { OutageKind::Down };
        Some(Gap {
            noticed: failure.and_then(|onset| onset.noticed),
            request,
            stuck,
            ..Gap::new(self.service, kind, span, sign)
        })
    }

    /// A stop that is followed by a start is an interruption, unless something else has failed.
    fn planned(&self, span: Span, sign: Option<usize>, is_whole: bool) -> Option<Gap<'a>> {
        let log = self.signs.log;
        let last = self.entries.iter().rfind(|entry| entry.status != Status::Probing)?;
        let is_wanted = self.has_recovered() || last.status != Status::Stopped;
        let kind = if is_whole && is_wanted { OutageKind::Down } else { OutageKind::Disabled };

        // The failure that has begun an inherited interruption is in the archive.
        let last_commit = || {
            let earlier = &log.facts[..log.facts.partition_point(|fact| fact.time <= span.0)];
            earlier.iter().rposition(|fact| fact.is(Code::Commit)).unwrap_or(0)
        };
        let sign = sign.or_else(|| self.is_inherited().then(last_commit))?;
        Some(Gap::new(self.service, kind, span, sign))
    }

    /// Until when the service was certainly down. It may answer some time before a check notices that, or before its start
    /// returns: that of a systemd unit waits to see whether the unit stays up.
    fn certain_end(&self, (from, until): Span) -> u64 {
        if until == OPEN || !self.has_recovered() {
            return until;
        }

        let earliest = until.saturating_sub(CONDITION_LAG_MS);
        let last_start = self.activations((earliest.max(from), until)).next_back();
        let Some(start) = last_start.map(|at| &self.signs.log.facts[at]) else { return earliest };

        start.time.saturating_sub(start.duration.clamp(LATENCY_MS, CONDITION_LAG_MS))
    }

    /// Adds where the service was before and after a gap, and what the cluster did in it.
    fn add_places(&self, gap: &mut Gap<'a>, whole: Span) {
        let facts = &self.signs.log.facts;
        gap.from = self.before.map_or(BTreeSet::new(), |before| before.nodes.clone());
        gap.events = self.signs.during(self.service, gap.possible).to_vec();

        let Some(after) = self.after.filter(|_| gap.possible.1 == whole.1 && self.has_recovered())
        else {
            return;
        };
        gap.to.clone_from(&after.nodes);

        // For a promotable clone, the promotion chooses the node.
        let mut chosen = Vec::from_iter(self.activations(gap.possible));
        chosen.retain(|at| after.nodes.contains(facts[*at].subject()));
        let promotion = chosen.iter().find(|at| facts[**at].action == "promote");
        gap.recovered_by = promotion.or(chosen.first()).copied();
    }
}
