//! The record of the services' states: a sequence of events that the coordinator shares with all members.
//!
//! A *term* is a time with the same coordinator, members and quorum. It begins with an event that names the members, and
//! with the state of every service, so that a node which has just joined needs no earlier events. After that, only
//! changes are recorded. Services that have the same state on the same nodes share one event.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;
use crm_api::proto::Event;
use serde::{Deserialize, Serialize};

use crate::{Reason, Serving, State};

/// The most services of one event.
const MAX_SERVICES: usize = 200;
/// The most services that the text of an event names.
const MAX_NAMED: usize = 4;
/// The most silent nodes that are remembered.
const MAX_SILENT: usize = 4096;

/// The state of a service in the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// It works, with or without monitors.
    Up,
    /// It is down, and the cluster is working on that or waiting for nodes.
    Down,
    /// It is down, and nothing is under way that would bring it back.
    Stuck,
    /// It, or a member of it, is stopped on purpose.
    Stopped,
    /// The cluster is about to learn its state, from a probe or from a daemon that is restarting.
    Probing,
    /// It is not observed, as in maintenance.
    Unknown,
    /// It is no longer configured under this name.
    Removed,
}

impl Status {
    const ALL: [Status; 7] = [
        Status::Up,
        Status::Down,
        Status::Stuck,
        Status::Stopped,
        Status::Probing,
        Status::Unknown,
        Status::Removed,
    ];

    /// Its name in the field `action` of an event.
    pub fn name(self) -> &'static str {
        match self {
            Status::Up => "up",
            Status::Down => "down",
            Status::Stuck => "stuck",
            Status::Stopped => "stopped",
            Status::Probing => "probing",
            Status::Unknown => "unknown",
            Status::Removed => "removed",
        }
    }

    /// The status that an event records for the services in its field `active`.
    pub fn of_event(event: &Event) -> Option<Status> {
        if !matches!(event.code(), Some(Code::ServiceState | Code::ServiceRestated)) {
            return None;
        }
        Status::ALL.into_iter().find(|status| status.name() == event.action)
    }

    /// Whether the service is down although it is meant to run.
    pub fn is_outage(self) -> bool {
        matches!(self, Status::Down | Status::Stuck)
    }

    /// Whether the service works, or is not known to have stopped.
    pub fn may_serve(self) -> bool {
        matches!(self, Status::Up | Status::Probing | Status::Unknown)
    }

    fn of(state: &State) -> Status {
        match state.serving {
            _ if !state.is_wanted => Status::Stopped,
            Serving::Down if state.is_stuck => Status::Stuck,
            Serving::Down => Status::Down,
            _ if state.is_partial => Status::Stopped,
            Serving::Up => Status::Up,
            Serving::Unknown => match state.reason {
                Some(Reason::NoMonitor { .. }) => Status::Up,
                Some(Reason::Probing { .. } | Reason::Restarting { .. }) => Status::Probing,
                _ => Status::Unknown,
            },
        }
    }

    fn words(self) -> &'static str {
        match self {
            Status::Up => "up",
            Status::Down => "down",
            Status::Stuck => "still down",
            Status::Stopped => "stopped on purpose",
            Status::Probing => "being probed",
            Status::Unknown => "not observed",
            Status::Removed => "no longer configured",
        }
    }
}

/// When the recorded states began, in seconds of the epoch, by service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Times {
    /// The outages.
    pub down: BTreeMap<String, i64>,
    /// The periods in which services are not observed.
    pub unknown: BTreeMap<String, i64>,
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Term {
    /// The name of the coordinator.
    pub coordinator: String,
    /// The names of the members, including the coordinator.
    pub members: Vec<String>,
    /// Whether they have quorum.
    pub is_quorate: bool,
    /// Tells it from an earlier term of the same members.
    pub ring: u64,
}

/// What the coordinator has found in one version of the CIB.
pub struct Observation {
    /// The term in which it had that version.
    pub term: Term,
    /// When it had it, in milliseconds of the epoch.
    pub time_ms: u64,
    /// The state of every service.
    pub states: Vec<State>,
}

/// The last recorded state of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    status: Status,
    nodes: Vec<String>,
    /// When the outage or the lack of observation began. An outage outlasts the probes after a cleanup.
    since_ms: Option<u64>,
    /// Why a service is stuck.
    reason: String,
}

/// The end of the record, as one member has received it.
#[derive(Debug, Default)]
pub struct Record {
    /// The coordinator of the last term.
    coordinator: String,
    /// The term that this node has last begun, if it is still the last one.
    own_term: Option<Term>,
    entries: BTreeMap<String, Entry>,
    /// When each silent node was last heard.
    last_heard_ms: BTreeMap<String, u64>,
    /// When the server behind the newest condition on each node last answered.
    last_answer_ms: BTreeMap<String, u64>,
}

impl Record {
    /// Takes an event of this node's history, which is recorded at `now_ms`.
    pub fn follow(&mut self, event: &Event, now_ms: u64) {
        let began_ms = now_ms.saturating_sub(event.duration_ms);

        if let Some(status) = Status::of_event(event) {
            let entry = Entry {
                status,
                nodes: event.nodes.clone(),
                since_ms: (event.duration_ms > 0).then_some(began_ms),
                reason: event.reason.clone(),
            };
            for service in &event.active {
                match status {
                    Status::Removed => self.entries.remove(service),
                    _ => self.entries.insert(service.clone(), entry.clone()),
                };
            }
            return;
        }

        match event.code() {
            Some(Code::TermBegun) => {
                self.own_term.take_if(|term| term.coordinator != event.node);
                self.coordinator.clone_from(&event.node);
            }
            Some(Code::Suspected) if self.last_heard_ms.len() < MAX_SILENT => {
                self.last_heard_ms.insert(event.node.clone(), began_ms);
            }
            Some(Code::HeardAgain | Code::Joined) => _ = self.last_heard_ms.remove(&event.node),
            Some(Code::Condition) if self.last_answer_ms.len() < MAX_SILENT => {
                self.last_answer_ms.insert(event.node.clone(), began_ms);
            }
            Some(Code::ConditionEnded) => _ = self.last_answer_ms.remove(&event.node),
            _ => {}
        }
    }

    /// When the present states began. That is known only if `coordinator` has recorded them, which one of release 0.5
    /// does not.
    pub fn times(&self, coordinator: &str) -> Times {
        let mut times = Times::default();

        for (service, entry) in self.entries.iter().filter(|_| self.coordinator == coordinator) {
            let Some(since_ms) = entry.since_ms else { continue };
            let is_unknown = entry.status == Status::Unknown;
            let own = if is_unknown { &mut times.unknown } else { &mut times.down };
            own.insert(service.clone(), (since_ms / 1000).cast_signed());
        }
        times
    }

    /// The events that record an observation of this node. They must be [followed](Record::follow) before the next one.
    pub fn extend(&mut self, observation: &Observation, now_ms: u64) -> Vec<Event> {
        let Observation { term, states, .. } = observation;
        let is_new_term = self.own_term.as_ref() != Some(term);
        self.own_term = Some(term.clone());

        let mut groups: BTreeMap<(Entry, Code), Vec<&State>> = BTreeMap::new();
        for state in states {
            let entry = self.next_entry(state, observation.time_ms);
            let has_changed = self.entries.get(&state.name).is_none_or(|last| {
                last.status != entry.status || entry.status.may_serve() && last.nodes != entry.nodes
            });

            if has_changed || is_new_term {
                let code = if has_changed { Code::ServiceState } else { Code::ServiceRestated };
                groups.entry((entry, code)).or_default().push(state);
            }
        }

        // A renamed service loses its former name first.
        let mut events = Vec::from_iter(is_new_term.then(|| term_event(term)));
        events.extend(self.removals(observation));

        for ((entry, code), group) in &groups {
            for chunk in group.chunks(MAX_SERVICES) {
                let names = chunk.iter().map(|state| state.name.clone()).collect();
                let reason = chunk.first().and_then(|state| state.reason.as_ref());
                let mut event = state_event(*code, term, names, entry.status, &entry.nodes);

                if let Some(reason) = reason.filter(|_| chunk.len() == 1) {
                    event.text = format!("{}: {reason}", event.text);
                }
                event.reason.clone_from(&entry.reason);
                event.duration_ms =
                    entry.since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms).max(1));
                events.push(event);
            }
        }

        for event in &mut events {
            event.interval_ms = now_ms.saturating_sub(observation.time_ms);
        }
        events
    }

    fn removals(&self, observation: &Observation) -> Vec<Event> {
        let present: BTreeSet<&String> =
            observation.states.iter().map(|state| &state.name).collect();
        let removed: Vec<String> =
            self.entries.keys().filter(|name| !present.contains(name)).cloned().collect();

        let event = |names: &[String]| {
            state_event(Code::ServiceState, &observation.term, names.into(), Status::Removed, &[])
        };
        removed.chunks(MAX_SERVICES).map(event).collect()
    }

    fn next_entry(&self, state: &State, time_ms: u64) -> Entry {
        let status = Status::of(state);
        let last = self.entries.get(&state.name);
        let was_unknown = last.is_some_and(|last| last.status == Status::Unknown);
        let last_since_ms = last.and_then(|last| last.since_ms);

        let since_ms = match status {
            Status::Up | Status::Stopped | Status::Removed => None,
            Status::Probing => last_since_ms.filter(|_| !was_unknown),
            Status::Unknown => last_since_ms.filter(|_| was_unknown).or(Some(time_ms)),
            Status::Down | Status::Stuck => {
                let continued = last_since_ms.filter(|_| !was_unknown);
                Some(continued.unwrap_or_else(|| self.onset_ms(state, time_ms)))
            }
        };

        let reason = state.reason.as_ref().filter(|_| status == Status::Stuck);

        Entry {
            status,
            nodes: state.nodes.iter().cloned().collect(),
            since_ms,
            reason: reason.map(Reason::to_string).unwrap_or_default(),
        }
    }

    /// The beginning of an outage that is first observed at `time_ms`: when a node on which the service ran was last
    /// heard, or when the service last answered.
    fn onset_ms(&self, state: &State, time_ms: u64) -> u64 {
        let former_nodes = self.entries.get(&state.name).into_iter().flat_map(|last| &last.nodes);
        let last_heard_ms = former_nodes.filter_map(|node| self.last_heard_ms.get(node)).max();

        let last_answer_ms = match &state.reason {
            Some(Reason::Impaired { node, .. }) => self.last_answer_ms.get(node),
            _ => None,
        };
        last_answer_ms.or(last_heard_ms).map_or(time_ms, |known| time_ms.min(*known))
    }
}

fn term_event(term: &Term) -> Event {
    let Term { coordinator, members, is_quorate, .. } = term;
    let text = format!("{coordinator} records the state of the services");

    Event {
        nodes: members.clone(),
        action: if *is_quorate { Event::QUORATE.into() } else { String::new() },
        ..Event::new(Code::TermBegun, coordinator, text)
    }
}

fn state_event(
    code: Code,
    term: &Term,
    services: Vec<String>,
    status: Status,
    nodes: &[String],
) -> Event {
    let verb = if services.len() == 1 { "is" } else { "are" };
    let mut text = format!("{} {verb} {}", some(&services), status.words());
    if status == Status::Up {
        text = format!("{text} on {}", some(nodes));
    } else if !term.is_quorate {
        text += " in this partition, which has no quorum";
    }

    Event {
        action: status.name().into(),
        active: services,
        nodes: nodes.into(),
        ..Event::new(code, &term.coordinator, text)
    }
}

/// The first names of a list, and the number of the others.
fn some(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMED) {
        Some((first, rest)) if !rest.is_empty() => {
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests;
