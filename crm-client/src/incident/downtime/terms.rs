//! The terms of the coordinators, and which of them counts while the cluster is partitioned.

use std::cmp::Reverse;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_serving::record::Status;

use super::absence::Nodes;
use crate::incident::log::Log;
use crate::incident::spans::{self, OPEN, Span};

/// The sides of a partition begin their terms at most this far apart.
const SKEW_MS: u64 = 10_000;
/// How many terms before and after a term can be those of other sides.
const MAX_RIVALS: usize = 256;

/// A time with the same coordinator, members and quorum.
pub struct Term<'a> {
    /// The event with which it begins.
    pub first: usize,
    pub coordinator: &'a str,
    /// The events that record states in it.
    pub records: Vec<usize>,
    /// When its coordinator was in the next term, or was last known to run.
    pub until: u64,
    /// When the record of another side counts instead.
    pub overruled: Option<Span>,
    /// When its coordinator did not run.
    pub pauses: Vec<Span>,
    began: u64,
    members: &'a [String],
    is_quorate: bool,
    /// When its coordinator's daemon was last known to run.
    alive_until: u64,
}

impl Term<'_> {
    fn has_member(&self, node: &str) -> bool {
        self.members.iter().any(|member| member == node)
    }

    fn is_beside(&self, other: &Term<'_>) -> bool {
        let overlaps = self.began < other.until.saturating_add(SKEW_MS)
            && other.began < self.until.saturating_add(SKEW_MS);
        overlaps && !self.members.iter().any(|member| other.has_member(member))
    }

    /// How many services were up when it began.
    fn serving(&self, log: &Log<'_>) -> usize {
        let records = self.records.iter().map(|at| &log.facts[*at]);
        let initial = records.take_while(|record| record.observed() <= self.began + 100);
        let up = initial.filter(|record| Status::of_event(record) == Some(Status::Up));
        up.map(|record| record.active.len()).sum()
    }
}

/// All terms, oldest first.
pub fn find<'a>(log: &Log<'a>, nodes: &Nodes<'_, 'a>) -> Vec<Term<'a>> {
    let mut terms: Vec<Term<'a>> = Vec::new();

    for (at, fact) in log.facts.iter().enumerate() {
        let is_record = Status::of_event(fact).is_some();
        if !is_record && !fact.is(Code::TermBegun) {
            continue;
        }

        // A history can begin in the middle of a term.
        let mut own = terms.iter_mut().rev().take(MAX_RIVALS);
        match own.find(|term| term.coordinator == fact.subject()).filter(|_| is_record) {
            Some(term) => term.records.push(at),
            None => terms.push(Term {
                first: at,
                coordinator: fact.subject(),
                records: Vec::from_iter(is_record.then_some(at)),
                until: OPEN,
                overruled: None,
                pauses: Vec::new(),
                began: fact.observed(),
                members: if is_record { &log.merged.recorders } else { &fact.event.nodes },
                is_quorate: is_record || fact.action == Event::QUORATE,
                alive_until: nodes.alive_until(fact.subject(), fact.time),
            }),
        }
    }

    for number in 0..terms.len() {
        let term = &terms[number];
        let next = terms[number + 1..].iter().find(|later| later.has_member(term.coordinator));
        let until = next.map_or(OPEN, |next| next.began).min(term.alive_until);

        terms[number].pauses = nodes.pauses(term.coordinator, (term.began + 1, until));
        terms[number].until = until;
    }
    for number in 0..terms.len() {
        terms[number].overruled = overruled(log, &terms, number);
    }
    terms
}

/// When better sides overrule a term.
fn overruled(log: &Log<'_>, terms: &[Term<'_>], number: usize) -> Option<Span> {
    let term = &terms[number];
    let near = terms.iter().enumerate().skip(number.saturating_sub(MAX_RIVALS));

    let mut better = Vec::new();
    for (position, rival) in near.take(2 * MAX_RIVALS).filter(|(_, other)| other.is_beside(term)) {
        let reunion = terms[number.max(position)..].iter().find(|later| {
            later.has_member(term.coordinator) && later.has_member(rival.coordinator)
        });
        let reunited_at = reunion.map_or(OPEN, |reunion| reunion.began);

        // The better side has quorum, has not been fenced or paused, and has been serving.
        let shared = (term.began.max(rival.began), term.until.min(rival.until));
        let rank = |side: &Term<'_>| {
            let survived_until = side.alive_until.min(reunited_at);
            let paused_ms = spans::total(spans::within(&side.pauses, shared));
            let extent = (side.serving(log), side.members.len(), Reverse(side.first));
            (side.is_quorate, survived_until, paused_ms < SKEW_MS, extent)
        };
        better.extend((rank(rival) > rank(term)).then_some(rival));
    }

    let from = better.iter().map(|rival| rival.began).min()?.saturating_sub(SKEW_MS);
    let until = better.iter().map(|rival| rival.until).max()?;
    Some((from, if until.saturating_add(SKEW_MS) >= term.until { OPEN } else { until }))
}
