//! A period in which a service was down, ran twice, or cannot be accounted for.

use std::collections::BTreeSet;

use crate::incident::spans::{self, OPEN, Span};
use crate::incident::types::{Bounds, Outage, OutageKind, Phases};

/// See the module.
#[derive(Clone)]
pub struct Gap<'a> {
    pub service: usize,
    pub kind: OutageKind,
    /// Its upper bound.
    pub possible: Span,
    /// Its lower bound.
    pub certain: Vec<Span>,
    /// The event that first shows it.
    pub sign: usize,
    pub noticed: Option<u64>,
    pub from: BTreeSet<&'a str>,
    pub to: BTreeSet<&'a str>,
    /// The operation that has chosen the service's next node.
    pub recovered_by: Option<usize>,
    /// The requested stop with which it began, before something failed.
    pub request: Option<usize>,
    /// The record that nothing was under way that would end it.
    pub stuck: Option<usize>,
    /// The operations and conditions of the service in it.
    pub events: Vec<usize>,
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
            request: None,
            stuck: None,
            events: Vec::new(),
        }
    }

    /// Adds a later gap if that begins within this one, and returns whether it does.
    pub fn absorb(&mut self, other: &mut Gap<'a>) -> bool {
        if other.possible.0 > self.possible.1 {
            return false;
        }

        self.possible.1 = self.possible.1.max(other.possible.1);
        self.certain.append(&mut other.certain);
        self.noticed = self.noticed.into_iter().chain(other.noticed).min();
        self.from.append(&mut other.from);
        self.to.append(&mut other.to);
        self.recovered_by = self.recovered_by.into_iter().chain(other.recovered_by).min();
        self.stuck = self.stuck.or(other.stuck);
        true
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
