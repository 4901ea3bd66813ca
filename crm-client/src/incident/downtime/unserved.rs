//! When a running instance served nobody, as when it failed its check or its address had no carrier.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;

use super::absence::Nodes;
use super::gaps::Gap;
use super::lives::Life;
use crate::incident::log::{CONDITION_LAG_MS, Fact, Log};
use crate::incident::services::Catalog;
use crate::incident::spans::OPEN;
use crate::incident::types::OutageKind;

/// A condition also ends when its monitor is canceled, which precedes the stop or the demotion by up to this time.
const RECOVERY_MS: u64 = 20_000;

/// The period of each such condition. It reaches back to the last good answer.
pub fn find<'a>(
    log: &Log<'a>,
    catalog: &Catalog,
    nodes: &Nodes<'_, 'a>,
    lives: &[Life<'a>],
) -> Vec<Gap<'a>> {
    let mut gaps = Vec::new();
    // The history is read backwards, so this has the next end of each condition.
    let mut ends = BTreeMap::new();

    for (at, fact) in log.facts.iter().enumerate().rev() {
        let key = (fact.subject(), &fact.event.resource, &fact.event.action);
        if fact.is(Code::ConditionEnded) {
            ends.insert(key, fact.time);
        }
        if !fact.is_unserved() {
            continue;
        }

        let node = fact.subject();
        let Some(part) = catalog.part_of(&fact.resource) else { continue };
        let mut own_lives = lives.iter().filter(|life| life.part == part && life.node == node);
        // The bounds of a quick restart can reach back before the report that has caused it.
        let precedes = |life: &&Life<'_>| {
            life.active_from <= fact.time && life.begun_by.is_none_or(|start| start < at)
        };
        let Some(life) = own_lives.rfind(precedes) else { continue };
        // A former primary that hangs as a replica keeps nobody from being served.
        if life.end.is_some_and(|end| end.at.latest_ms.saturating_add(CONDITION_LAG_MS) < fact.time)
        {
            continue;
        }

        // A new daemon does not report the end of its predecessor's conditions.
        let restarted_at = nodes.next_time(node, &[Code::Started], fact.time);
        let reported_end = ends.get(&key).copied().unwrap_or(OPEN).min(restarted_at);
        let report = Report { at, fact, reported_end };

        // A clone is up while it has another instance. If that fails too, the coordinator records the outage.
        let serves_elsewhere = |other: &Life<'_>| {
            let (from, until) = other.certain();
            other.part == part && other.node != node && (from..until).contains(&fact.time)
        };
        if !lives.iter().any(serves_elsewhere) {
            gaps.extend(report.gap_in(life, catalog));
        }

        let addresses = lives.iter().filter(|other| report.has_driven_away(other, part, catalog));
        gaps.extend(addresses.filter_map(|address| report.gap_in(address, catalog)));
    }
    gaps
}

/// The report that an instance cannot serve.
struct Report<'l, 'a> {
    at: usize,
    fact: &'l Fact<'a>,
    reported_end: u64,
}

impl<'a> Report<'_, 'a> {
    /// Whether a life is that of another service's address, which has led clients to the faulty `part` and has left for
    /// that reason.
    fn has_driven_away(&self, life: &Life<'_>, part: usize, catalog: &Catalog) -> bool {
        let Report { fact, .. } = self;
        if !catalog.is_address(life.part) || life.node != fact.subject() || fact.awaits_answer() {
            return false;
        }

        let [own, other] = [part, life.part].map(|part| catalog.service_at(part, fact.time));
        let is_connected = catalog.services[own].circle == catalog.services[other].circle;
        let (up_since, end) = life.certain();
        let reaction = fact.time.saturating_sub(CONDITION_LAG_MS)..fact.time + RECOVERY_MS;

        own != other && is_connected && up_since <= fact.time && reaction.contains(&end)
    }

    /// The part of a life in which nobody was served.
    fn gap_in(&self, life: &Life<'a>, catalog: &Catalog) -> Option<Gap<'a>> {
        let Report { at, fact, reported_end } = *self;
        let (up_since, life_end) = life.certain();

        let last_answer = fact.time.saturating_sub(fact.duration);
        let from = catalog.earliest_onset(fact).max(up_since);
        let is_stopped_next = life_end <= reported_end.saturating_add(RECOVERY_MS);
        let until = if is_stopped_next { life_end } else { reported_end };
        let certain_from =
            if fact.duration == 0 { fact.time } else { last_answer + CONDITION_LAG_MS / 2 };
        let certain_from = certain_from.max(from);
        let certain_until = match reported_end {
            OPEN => life_end,
            _ if life_end <= reported_end => life_end,
            _ => reported_end.saturating_sub(CONDITION_LAG_MS),
        };

        // A service that has never answered counts as down from its start.
        let noticed = if from == up_since && fact.duration > 0 { from } else { fact.time };

        let service = catalog.service_at(life.part, fact.time);
        (from < until).then(|| Gap {
            certain: Vec::from_iter(
                (certain_from < certain_until).then_some((certain_from, certain_until)),
            ),
            noticed: Some(noticed),
            from: BTreeSet::from([fact.subject()]),
            ..Gap::new(service, OutageKind::Down, (from, until), at)
        })
    }
}
