//! The events that date and explain a change in the record. A *sign* is the position of such an event in the log.
//!
//! The coordinator learns of a failure late, so the beginning of an outage has bounds.

use std::collections::{BTreeSet, HashMap};

use crm_api::event::Code;

use super::absence::{Absence, Nodes};
use crate::incident::log::{CONDITION_LAG_MS, Fact, Log};
use crate::incident::services::Catalog;
use crate::incident::spans::{OPEN, Span};
use crate::incident::threads::Threads;

/// The events after which a node certainly serves nobody.
const ENDINGS: [Code; 3] = [Code::Fenced, Code::ConfirmedOff, Code::LeaseExpired];

/// The beginning of an interruption.
#[derive(Clone, Copy)]
pub struct Onset {
    pub sign: usize,
    /// Its earliest time.
    pub from: u64,
    /// When it had certainly begun; `OPEN` if it may not have.
    pub certain_from: u64,
    /// When the cluster noticed a failure.
    pub noticed: Option<u64>,
    /// Set if the service's node was absent.
    pub absence: Option<Absence>,
    /// No running node has seen that node fail, and the cluster is still waiting for it.
    pub is_awaited: bool,
}

/// The events of a log by service.
pub struct Signs<'s, 'a> {
    pub log: &'s Log<'a>,
    pub nodes: &'s Nodes<'s, 'a>,
    catalog: &'s Catalog,
    threads: &'s Threads<'a>,
    /// By service, the results of operations and the conditions that keep it from serving.
    own: HashMap<usize, Vec<usize>>,
    /// Such conditions by circle, because they extend to what must run beside their resource.
    conditions: HashMap<usize, Vec<usize>>,
}

impl<'s, 'a> Signs<'s, 'a> {
    pub fn new(
        log: &'s Log<'a>,
        catalog: &'s Catalog,
        nodes: &'s Nodes<'s, 'a>,
        threads: &'s Threads<'a>,
    ) -> Signs<'s, 'a> {
        let mut signs =
            Signs { log, nodes, catalog, threads, own: HashMap::new(), conditions: HashMap::new() };

        for (at, fact) in log.facts.iter().enumerate() {
            let is_fault = fact.is_unserved() && !fact.awaits_answer();
            let part =
                catalog.part_of(&fact.resource).filter(|_| is_fault || fact.is(Code::Result));
            let Some(part) = part.filter(|part| catalog.parts[*part].is_needed) else { continue };

            let service = catalog.service_at(part, fact.time);
            signs.own.entry(service).or_default().push(at);
            if is_fault {
                signs.conditions.entry(catalog.services[service].circle).or_default().push(at);
            }
        }
        signs
    }

    /// The operations and conditions of a service in a period.
    pub fn during(&self, service: usize, period: Span) -> &[usize] {
        self.log.during(self.own.get(&service), period)
    }

    /// Whether an event is a failure of a resource.
    pub fn is_fault(&self, at: usize) -> bool {
        let fact = &self.log.facts[at];
        fact.is_unserved() || fact.is_failed_operation() && !fact.is_degraded()
    }

    /// Whether an event is a failure, or follows from one.
    pub fn follows_failure(&self, at: usize) -> bool {
        let thread = self.threads.of_event(at);
        self.is_fault(at) || thread.is_none_or(|thread| self.threads.is_failure(thread))
    }

    /// The earliest event of a period that has interrupted a service on its `hosts`. `coordinator` has recorded that.
    pub fn onset(
        &self,
        service: usize,
        hosts: &BTreeSet<&'a str>,
        coordinator: Option<&'a String>,
        period: Span,
    ) -> Option<Onset> {
        let circle = self.catalog.services[service].circle;
        let conditions = self.log.during(self.conditions.get(&circle), period);
        let own = self.during(service, period);

        let is_on_host = |at: &&usize| hosts.contains(self.log.facts[**at].subject());
        let on_hosts = own.iter().chain(conditions).filter(is_on_host);
        let mut candidates = Vec::from_iter(on_hosts.filter_map(|at| self.of_resource(*at)));

        // A failed check after a restart reaches back to that, but has not begun the interruption.
        let first = candidates.iter().map(|onset| onset.sign).min();
        candidates
            .retain(|onset| Some(onset.sign) == first || !self.log.facts[onset.sign].is_unserved());
        candidates.extend(hosts.iter().filter_map(|host| self.of_node(host, coordinator, period)));

        // The hosts may be unknown, or be guests of the nodes that report.
        let elsewhere = || own.iter().find_map(|at| self.of_resource(*at));
        candidates.into_iter().min_by_key(|onset| onset.from).or_else(elsewhere)
    }

    /// The onset for a condition, a failed operation or a stop.
    pub fn of_resource(&self, sign: usize) -> Option<Onset> {
        let fact = &self.log.facts[sign];
        let is_check = matches!(fact.action.as_str(), "monitor" | "asyncmon");
        let onset = Onset::at(sign, self.log.operation_began(sign), fact.latest());

        if fact.is_unserved() {
            let last_answer = fact.time.saturating_sub(fact.duration);
            let certain_from = fact.time.min(last_answer + CONDITION_LAG_MS / 2);
            let from = self.catalog.earliest_onset(fact);
            Some(Onset { noticed: Some(fact.time), ..Onset::at(sign, from, certain_from) })
        } else if self.is_fault(sign) && is_check {
            let from = self.earliest_failure(fact).unwrap_or(onset.from);
            Some(Onset { from, noticed: Some(fact.time), ..onset })
        } else {
            let is_stop = matches!(fact.action.as_str(), "stop" | "demote");
            (is_stop || self.is_fault(sign)).then_some(onset)
        }
    }

    /// The earliest time of the failure that a recurring monitor reports.
    fn earliest_failure(&self, monitor: &Fact<'_>) -> Option<u64> {
        let part = self.catalog.part_of(&monitor.resource).filter(|_| monitor.interval > 0)?;
        let is_prompt = self.catalog.is_watched(part, monitor.subject()) && !monitor.timed_out;
        Some(if is_prompt { monitor.began() } else { monitor.previous_run_began() })
    }

    /// The earliest absence of a node in a period.
    fn of_node(&self, node: &str, coordinator: Option<&'a String>, period: Span) -> Option<Onset> {
        let nodes = self.nodes;
        let events = |code| nodes.positions(node, code, period).iter().copied();

        let mut absences = Vec::from_iter(events(Code::Lost).filter_map(|at| nodes.of_loss(at)));
        absences.extend(events(Code::Left).filter_map(|at| nodes.of_restart(at)));
        absences.extend(events(Code::Unresponsive).map(|at| nodes.of_unresponsive(at)));
        absences.extend(events(Code::FencingOrdered).map(|at| nodes.of_fencing(at)));
        absences.extend(events(Code::Started).filter_map(|at| nodes.of_start(at)));

        // Nobody was running to record the loss.
        let reactions = [Code::FencingNeeded].into_iter().chain(ENDINGS).flat_map(events);
        let reaction = reactions.min();
        let observers = coordinator.map_or(&[][..], std::slice::from_ref);
        let unseen = nodes.of_unseen(observers, node, reaction, period.1);
        let unseen = unseen.filter(|_| !self.catalog.is_remote(node));

        absences.extend(unseen);

        // A node's own account of its reset may have the earliest beginning, but its peers have noticed the loss first.
        let first_noticed = absences.iter().filter_map(|absence| absence.noticed).min();
        let absence = absences.into_iter().min_by_key(|absence| absence.from)?;
        let reset = events(Code::Started).map(|at| &self.log.facts[at]).find(|own| own.is_reset());
        let ended_at = nodes.next_time(node, &ENDINGS, absence.from);
        let ends = [absence.dead_by, reset.map(Fact::latest), Some(ended_at)];

        Some(Onset {
            sign: absence.sign,
            from: absence.from,
            certain_from: ends.into_iter().flatten().min().unwrap_or(OPEN),
            noticed: absence.noticed.and(first_noticed),
            absence: Some(absence),
            is_awaited: unseen.is_some() && reaction.is_none() && reset.is_none(),
        })
    }
}

impl Onset {
    pub fn at(sign: usize, from: u64, certain_from: u64) -> Onset {
        Onset { sign, from, certain_from, noticed: None, absence: None, is_awaited: false }
    }
}
