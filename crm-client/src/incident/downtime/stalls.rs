//! When a semi-synchronous primary may have blocked commits, because it had lost its last replica.
//!
//! No operation of the primary fails then. Its agent suspends the waiting after a timeout and any fencing, and reports that
//! as a condition.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;
use crm_core::scalar::condition::{NO_GREETING, PEER_UNREACHABLE};
use crm_serving::record::Status;

use super::absence::Nodes;
use super::gaps::Gap;
use super::timelines::{Stay, Timelines};
use crate::incident::log::{Fact, Log};
use crate::incident::services::Catalog;
use crate::incident::spans::OPEN;
use crate::incident::types::OutageKind;

/// How long a replica may take to connect after its start or its node's return.
const RECONNECTION_MS: u64 = 5000;
/// How long the primary's monitor may take to suspend the waiting.
const SUSPENSION_MS: u64 = 60_000;

/// How long commits wait if only the connection breaks, with the usual monitor and `semi_sync_timeout`.
const DETECTION_MS: u64 = 20_000;

/// The loss of a replica.
struct Loss {
    sign: usize,
    /// Its earliest time.
    from: u64,
    /// When the replica was back, or `OPEN`.
    returned_at: u64,
    /// From when the primary was free to continue alone, or `OPEN`.
    settled_at: u64,
}

/// The instances of one semi-synchronous part.
struct Replication<'r, 'a> {
    log: &'r Log<'a>,
    catalog: &'r Catalog,
    nodes: &'r Nodes<'r, 'a>,
    part: usize,
    primaries: Vec<Stay<'a>>,
    /// By node, the events in which the agent has begun or ceased to report a suspension.
    suspensions: BTreeMap<&'a str, Vec<&'r Fact<'a>>>,
    /// By node, the times of the successful starts.
    starts: BTreeMap<&'a str, Vec<u64>>,
}

/// The stalls of all semi-synchronous services.
pub fn find<'a>(
    log: &Log<'a>,
    catalog: &Catalog,
    nodes: &Nodes<'_, 'a>,
    timelines: &Timelines<'a>,
) -> Vec<Gap<'a>> {
    let parts = (0..catalog.parts.len()).filter(|part| catalog.awaits_replica(*part));
    parts.flat_map(|part| Replication::new(log, catalog, nodes, timelines, part).stalls()).collect()
}

impl<'r, 'a> Replication<'r, 'a> {
    fn new(
        log: &'r Log<'a>,
        catalog: &'r Catalog,
        nodes: &'r Nodes<'r, 'a>,
        timelines: &Timelines<'a>,
        part: usize,
    ) -> Replication<'r, 'a> {
        let mut suspensions: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut starts: BTreeMap<_, Vec<_>> = BTreeMap::new();

        for fact in log.facts.iter().filter(|fact| catalog.part_of(&fact.resource) == Some(part)) {
            match fact.what {
                Some(Code::Condition | Code::ConditionEnded) if fact.action == PEER_UNREACHABLE => {
                    suspensions.entry(fact.subject()).or_default().push(fact);
                }
                Some(Code::Result) if fact.action == "start" && !fact.failed => {
                    starts.entry(fact.subject()).or_default().push(fact.latest());
                }
                _ => {}
            }
        }

        let primaries = timelines.stays(catalog.parts[part].service, Status::may_serve);
        Replication { log, catalog, nodes, part, primaries, suspensions, starts }
    }

    fn is_own(&self, resource: &str) -> bool {
        self.catalog.part_of(resource) == Some(self.part)
    }

    fn stalls(&self) -> Vec<Gap<'a>> {
        // The history may lack the starts of those that still run.
        let running = self.catalog.running.iter();
        let mut active: BTreeSet<&str> = running
            .filter(|running| self.is_own(&running.resource))
            .map(|running| running.node.as_str())
            .filter(|node| !self.starts.contains_key(node))
            .collect();

        let mut found = Vec::new();
        for (at, fact) in self.log.facts.iter().enumerate() {
            let node = fact.subject();
            let is_operation = fact.is(Code::Result) && self.is_own(&fact.resource);

            if let Some(loss) = self.loss(at) {
                active.remove(node);
                found.extend(self.stall(&loss, &active));
            } else if is_operation && fact.action == "stop" {
                active.remove(node);
            } else if is_operation && fact.action == "start" && !fact.failed {
                active.insert(node);
            } else if active.iter().any(|replica| *replica != node) {
                found.extend(self.disconnection(at, &found));
            }
        }
        found
    }

    /// The primary reports a suspension although its replica runs, as when the replication was stopped or is cut off.
    fn disconnection(&self, at: usize, known: &[Gap<'a>]) -> Option<Gap<'a>> {
        let report = &self.log.facts[at];
        let is_suspension = report.is(Code::Condition) && report.action == PEER_UNREACHABLE;
        if !is_suspension || !self.is_own(&report.resource) {
            return None;
        }

        let until = report.latest();
        let stay =
            self.primaries.iter().find(|stay| (stay.span.0..stay.span.1).contains(&until))?;
        let primary = *stay.nodes.first().filter(|node| **node == report.subject())?;

        // A promotion, and the stop of a replica, suspend the waiting at once.
        let earliest = report.time.saturating_sub(DETECTION_MS).max(stay.span.0);
        let period = earliest..until + RECONNECTION_MS;
        let first = self.log.facts.partition_point(|fact| fact.time < earliest);
        let nearby = self.log.facts[first..].iter().take_while(|fact| period.contains(&fact.time));
        let operations = nearby.filter(|fact| {
            fact.is(Code::Result) && fact.action != "monitor" && self.is_own(&fact.resource)
        });
        let from = operations.last().map_or(earliest, |fact| fact.time);

        let is_known = known.last().is_some_and(|gap| gap.possible.1 >= from);
        if is_known || until < from + RECONNECTION_MS {
            return None;
        }

        let service = self.catalog.service_at(self.part, report.time);
        let gap = Gap::new(service, OutageKind::WritesBlocked, (from, until), at);
        Some(Gap { from: BTreeSet::from([primary]), ..gap })
    }

    fn loss(&self, at: usize) -> Option<Loss> {
        let fact = &self.log.facts[at];
        match fact.what? {
            Code::Result if self.is_own(&fact.resource) => self.failure(at),
            Code::Lost if fact.active.iter().any(|name| self.is_own(name)) => self.absence(at),
            Code::Condition if self.is_own(&fact.resource) => self.hang(at),
            _ => None,
        }
    }

    /// A server has stopped greeting its clients.
    fn hang(&self, at: usize) -> Option<Loss> {
        let fact = &self.log.facts[at];

        (fact.action == NO_GREETING).then(|| Loss {
            sign: at,
            from: self.catalog.earliest_onset(fact),
            returned_at: self.next_start(fact.subject(), fact.latest()),
            settled_at: fact.latest(),
        })
    }

    fn next_start(&self, node: &str, since: u64) -> u64 {
        let starts = self.starts.get(node).map_or(&[][..], Vec::as_slice);
        starts.iter().copied().find(|time| *time > since).unwrap_or(OPEN)
    }

    /// A recurring monitor has failed.
    fn failure(&self, at: usize) -> Option<Loss> {
        let fact = &self.log.facts[at];
        let has_failed = fact.is_failed_operation() && !fact.is_degraded() && fact.interval > 0;

        has_failed.then(|| Loss {
            sign: at,
            from: fact.previous_run_began(),
            returned_at: self.next_start(fact.subject(), fact.latest()),
            settled_at: fact.latest(),
        })
    }

    /// A node is lost, and not only its daemon.
    fn absence(&self, at: usize) -> Option<Loss> {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let absence = self.nodes.of_loss(at)?;

        let endings = [Code::Fenced, Code::ConfirmedOff, Code::LeaseExpired];
        let ended_at = self.nodes.next_time(node, &endings, absence.from);
        let joined_at = self.nodes.next_time(node, &[Code::Joined], fact.time);
        let has_survived = joined_at < ended_at;

        let is_restart = self.log.cause(at, Code::RestartAnnounced).is_some();
        if has_survived && (absence.is_harmless || is_restart) {
            return None;
        }

        let has_booted = self.nodes.next_time(node, &[Code::Started], absence.from) <= joined_at;
        let returned_at = match has_survived && !has_booted {
            true => joined_at,
            false => self.next_start(node, fact.latest()),
        };
        Some(Loss {
            sign: at,
            from: absence.from,
            returned_at,
            settled_at: ended_at.min(joined_at),
        })
    }

    /// `active` are the nodes that are known to have an instance after the loss.
    fn stall(&self, loss: &Loss, active: &BTreeSet<&str>) -> Option<Gap<'a>> {
        let sign = &self.log.facts[loss.sign];
        let is_current = |stay: &&Stay<'_>| (stay.span.0..stay.span.1).contains(&sign.time);
        let stay = self.primaries.iter().find(is_current)?;
        let primary = *stay.nodes.first().filter(|node| **node != sign.subject())?;
        if active.iter().any(|node| *node != primary) {
            return None;
        }

        let (began, ended) = stay.span;
        let from = loss.from.max(began);
        let released_at = self.released_at(primary, began, loss, from)?;
        let until = if released_at > self.log.now { ended } else { released_at.min(ended) };

        let service = self.catalog.service_at(self.part, sign.time);
        let gap = Gap::new(service, OutageKind::WritesBlocked, (from, until), loss.sign);
        (from < until).then(|| Gap { from: BTreeSet::from([primary]), ..gap })
    }

    /// By when commits continued. None if the primary was not waiting for a replica at `from`.
    fn released_at(&self, primary: &str, promoted_at: u64, loss: &Loss, from: u64) -> Option<u64> {
        let reports = self.suspensions.get(primary).map_or(&[][..], Vec::as_slice);
        let (earlier, later) = reports.split_at(reports.partition_point(|fact| fact.time < from));

        let previous = earlier.last().filter(|fact| fact.latest() + RECONNECTION_MS >= promoted_at);
        let was_suspended = previous.is_some_and(|fact| fact.is(Code::Condition))
            || later.first().is_some_and(|fact| fact.is(Code::ConditionEnded));
        if was_suspended {
            return None;
        }

        // A replica that is back may still fail to connect, so a suspension shortly afterwards counts too.
        let deadline = loss.settled_at.saturating_add(SUSPENSION_MS);
        let suspended_at = later.first().map(|fact| fact.latest()).filter(|time| *time <= deadline);
        let reconnected_at = loss.returned_at.saturating_add(RECONNECTION_MS);
        Some(suspended_at.unwrap_or(reconnected_at.min(deadline)))
    }
}
