//! Reads the histories of all nodes from the daemon or from reports, and merges them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead as _;
use std::path::Path;

use crm_api::proto::{Event, EventQuery};

use super::merge::{Merged, Missing, Recorded, merge};
use super::{Kept, MAX_ANSWER, report};
use crate::access::Access;
use crate::error::Result;

/// Lines of events that one file of a report may have.
const MAX_EVENTS: usize = 200_000;

/// What was read.
#[derive(Clone, Debug, Default)]
pub(super) struct Read {
    pub(super) merged: Merged,
    pub(super) inputs: Vec<Kept>,
    pub(super) nodes: BTreeSet<String>,
    /// The period that was asked for, if the daemon has more events than one answer holds.
    pub(super) period: Option<(Option<u64>, Option<u64>)>,
}

/// Events by the field `recorder`.
fn by_recorder(events: Vec<Event>) -> BTreeMap<String, Vec<Event>> {
    let mut histories: BTreeMap<String, Vec<Event>> = BTreeMap::new();
    for event in events {
        histories.entry(event.recorder.clone()).or_default().push(event);
    }
    histories
}

fn merge_for(node: String, own: Vec<Event>, mut others: BTreeMap<String, Vec<Event>>) -> Merged {
    others.remove(&node);
    let others = others.into_iter().map(|(node, events)| Recorded { node, events });
    merge(Recorded { node, events: own }, others.collect())
}

pub(super) fn live(access: &mut dyn Access, period: (Option<u64>, Option<u64>)) -> Result<Read> {
    let mut ask = |since_ms, until_ms| -> Result<_> {
        let query = EventQuery { since_ms, until_ms, merged: true, ..EventQuery::default() };
        let mut others = by_recorder(access.events(&query)?);
        Ok((others.remove("").unwrap_or_default(), others))
    };
    let (mut own, mut others) = ask(0, 0)?;
    let period = (own.len() >= MAX_ANSWER).then_some(period);
    if let Some((from, to)) = period.filter(|period| *period != (None, None)) {
        (own, others) = ask(from.unwrap_or(0), to.unwrap_or(0))?;
    }
    let list = access.inputs()?;
    let is_truncated = own.len() >= MAX_ANSWER;
    let merged = Merged { is_truncated, ..merge_for(list.node.clone(), own, others) };
    let named: BTreeSet<&String> = merged.entries.iter().map(|entry| &entry.event.node).collect();
    let nodes =
        named.into_iter().chain([&list.node]).filter(|name| !name.is_empty()).cloned().collect();
    let inputs = list.inputs.into_iter().map(|i| Kept {
        name: i.name,
        number: i.number,
        time_ms: i.time_ms,
        node: list.node.clone(),
        bytes: i.bytes,
        file: None,
    });
    Ok(Read { inputs: inputs.collect(), merged, nodes, period })
}

pub(super) fn live_from(
    access: &mut dyn Access,
    node: &str,
    seq: u64,
    fetched_since_ms: u64,
) -> Result<Merged> {
    let after_seq = seq.saturating_sub(1);
    let query = EventQuery {
        after_seq,
        fetched_since_ms,
        merged: true,
        without_routine: true,
        ..EventQuery::default()
    };
    let mut others = by_recorder(access.events(&query)?);
    let own = others.remove("").unwrap_or_default();
    Ok(Merged { is_truncated: own.len() >= MAX_ANSWER, ..merge_for(node.into(), own, others) })
}

/// Everything in all reports of a directory. Of several histories of one node, the longest counts.
pub(super) fn reports(directory: &Path) -> Read {
    let mut read = Read::default();
    let mut histories: BTreeMap<String, Vec<Event>> = BTreeMap::new();
    let mut offer = |node: String, events: Vec<Event>| {
        let known = histories.entry(node).or_default();
        if events.len() > known.len() {
            *known = events;
        }
    };
    let places = report::node_directories(directory);
    for (node, place) in &places {
        offer(node.clone(), read_events(&place.join(report::EVENTS)));
        for (recorder, events) in by_recorder(read_events(&place.join(report::FETCHED))) {
            offer(recorder, events);
        }
        read.inputs.extend(report::kept_inputs(&place.join(report::INPUTS), node));
        read.nodes.insert(node.clone());
    }
    read.inputs.sort_by(|a, b| (a.number, &a.node, &a.name).cmp(&(b.number, &b.node, &b.name)));
    read.inputs.dedup_by(|a, b| (&a.node, &a.name) == (&b.node, &b.name));
    read.inputs.sort_by_key(|i| (i.number, i.time_ms));
    // Only the node that has made a report has the configuration.
    let maker = places.iter().find(|(_, place)| place.join(report::CIB).is_file());
    let Some((node, place)) = maker.or(places.first()) else { return read };
    read.merged = merge_for(node.clone(), histories.remove(node).unwrap_or_default(), histories);

    let text = std::fs::read(place.join(report::UNREACHED)).unwrap_or_default();
    let unreached: BTreeMap<String, String> = serde_json::from_slice(&text).unwrap_or_default();
    let Merged { missing, entries, .. } = &mut read.merged;
    for (node, why) in unreached.iter().filter(|(node, _)| !read.nodes.contains(*node)) {
        missing.retain(|it| it.node != *node);
        missing.push(Missing::new(node, why, entries));
    }
    missing.sort_by(|a, b| a.node.cmp(&b.node));
    read
}

fn read_events(path: &Path) -> Vec<Event> {
    let Ok(file) = std::fs::File::open(path) else { return Vec::new() };
    let lines =
        std::io::BufReader::new(file).lines().map_while(std::io::Result::ok).take(MAX_EVENTS);
    lines.filter_map(|line| Event::from_stored(line.as_bytes())).collect()
}
