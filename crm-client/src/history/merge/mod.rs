//! The histories of several nodes as one.

mod clocks;
mod identity;
mod order;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::Event;

use clocks::{Stamp, Time};
use identity::Distinct;

/// Events of one node, in the order in which it has recorded them. Some may be missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recorded {
    /// Its name.
    pub node: String,
    /// With its own times.
    pub events: Vec<Event>,
}

/// The events of all nodes, each once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Merged {
    /// The node that was asked, or that has made the report. All times are on its clock, as it was last set.
    pub node: String,
    /// Oldest first. Times never decrease, causes precede their effects, and otherwise each recorder's order is kept.
    pub entries: Vec<Entry>,
    /// The nodes that have contributed events, by name.
    pub recorders: Vec<String>,
    /// The nodes whose own view is missing or may be out of date, by name.
    pub missing: Vec<Missing>,
    /// There may be older events than those that were read.
    pub is_truncated: bool,
}

/// One event of a merged history.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Entry {
    /// The asked node's copy if it has one, else that of `event.recorder`. `time_ms` is on the asked node's clock, and
    /// `causes` has the causes that any recorder has named.
    pub event: Event,
    /// How far `event.time_ms` may be off against the events around it, in both directions; normally 0 for what the
    /// asked node has recorded. None if the recorder's clock cannot be compared with that of the asked node.
    pub uncertainty_ms: Option<u64>,
    /// The nodes that have recorded it, by name.
    pub recorded_by: Vec<String>,
}

/// A node whose own view is not known completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// Its name.
    pub node: String,
    /// Why, for users.
    pub reason: String,
    /// The time of the newest event that is known from it. None if there is none.
    pub known_until_ms: Option<u64>,
}

/// Merges the history of the asked node with those of the others, of which there is at most one per node.
pub fn merge(asked: Recorded, others: Vec<Recorded>) -> Merged {
    let node = asked.node.clone();
    let others = others.into_iter().filter(|history| !history.events.is_empty());
    let histories: Vec<Recorded> = std::iter::once(asked).chain(others).collect();
    let contributing = histories.iter().filter(|history| !history.events.is_empty());
    let mut recorders: Vec<String> = contributing.map(|history| history.node.clone()).collect();
    recorders.sort();

    let mut distinct = Distinct::new(&histories);
    let mut stamps: Vec<Vec<Stamp>> = Vec::new();
    for (number, Recorded { node, events }) in histories.into_iter().enumerate() {
        let mut history: Vec<Stamp> = Vec::with_capacity(events.len());
        for mut event in events {
            event.recorder = if number == 0 { String::new() } else { node.clone() };
            let mut stamp = Stamp::after(history.last(), &event);
            stamp.slot = distinct.add(number, &node, event);
            history.push(stamp);
        }
        stamps.push(history);
    }
    let is_anchor = |(entry, is_repeated): (&Entry, &bool)| {
        entry.recorded_by.len() > 1 && !is_repeated && clocks::is_simultaneous(&entry.event)
    };
    let is_anchor: Vec<bool> =
        distinct.entries.iter().zip(&distinct.is_repeated).map(is_anchor).collect();
    let mut times = clocks::place(&stamps, &is_anchor);
    let order = order::sort(&stamps, &distinct, &times);
    straighten(&order, stamps.first().map_or(0, Vec::len), &mut times);

    let entry = |slot: usize| {
        let mut entry = std::mem::take(&mut distinct.entries[slot]);
        entry.event.time_ms = u64::try_from(times[slot].ms).unwrap_or(0);
        entry.uncertainty_ms = times[slot].error.map(i64::unsigned_abs);
        entry.recorded_by.sort();
        entry
    };
    let entries: Vec<Entry> = order.into_iter().map(entry).collect();
    let missing = missing(&node, &entries, &recorders);
    Merged { node, entries, recorders, missing, is_truncated: false }
}

/// Moves the times that contradict the order. Those of the first `own` slots, which are the asked node's, move last.
fn straighten(order: &[usize], own: usize, times: &mut [Time]) {
    let move_to = |time: &mut Time, ms: i64| {
        *time =
            Time { ms, error: time.error.map(|error| error.saturating_add((time.ms - ms).abs())) };
    };
    let mut latest = i64::MAX;
    for &slot in order.iter().rev() {
        let ms = times[slot].ms.min(latest);
        move_to(&mut times[slot], ms);
        latest = if slot < own { ms } else { latest };
    }
    let mut earliest = i64::MIN;
    for &slot in order {
        earliest = earliest.max(times[slot].ms);
        move_to(&mut times[slot], earliest);
    }
}

/// The members that have departed, and of which no later event is known.
fn missing(asked: &str, entries: &[Entry], recorders: &[String]) -> Vec<Missing> {
    let mut reasons: BTreeMap<&str, &str> = BTreeMap::new();
    for Entry { event, recorded_by, .. } in entries {
        if !reasons.is_empty() {
            recorded_by.iter().for_each(|recorder| _ = reasons.remove(recorder.as_str()));
        }
        if event.kind != "membership" || event.node == asked {
            continue;
        }
        let node = event.node.as_str();
        match event.code() {
            // A remote node has neither a failure timeout nor a history.
            Some(Code::Lost) if event.interval_ms > 0 => {
                _ = reasons.insert(node, "it is unreachable")
            }
            Some(Code::Left) if recorders.contains(&event.node) => {
                _ = reasons.insert(node, "it is offline")
            }
            Some(Code::Joined) => {
                reasons
                    .entry(node)
                    .and_modify(|it| *it = "its events have not been fetched since it returned");
            }
            _ if event.action == Event::REMOVED => _ = reasons.remove(node),
            _ => {}
        }
    }
    reasons.into_iter().map(|(node, reason)| Missing::new(node, reason, entries)).collect()
}

impl Missing {
    pub(super) fn new(node: &str, reason: &str, entries: &[Entry]) -> Missing {
        let newest = entries.iter().rfind(|entry| entry.recorded_by.iter().any(|it| it == node));
        Missing {
            node: node.into(),
            reason: reason.into(),
            known_until_ms: newest.map(|it| it.event.time_ms),
        }
    }
}
