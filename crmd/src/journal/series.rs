//! The two series of a node's own events. Routine ones have files and memory of their own, so they never displace the others.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use crm_api::proto::{Event, EventQuery};

use super::{RECENT, events};

/// How many routine events are kept in memory, where a later event can find them as its causes.
const RECENT_ROUTINE: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Main,
    Routine,
}

impl Kind {
    pub(super) const ALL: [Kind; 2] = [Kind::Main, Kind::Routine];

    pub(super) fn directory(self, history: &Path) -> PathBuf {
        match self {
            Kind::Main => history.into(),
            Kind::Routine => history.join("routine"),
        }
    }

    pub(super) fn open(self, history: &Path) -> std::io::Result<events::Log> {
        match self {
            Kind::Main => events::Log::open(history),
            Kind::Routine => {
                std::fs::create_dir_all(self.directory(history))?;
                events::Log::keeping(&self.directory(history), 1)
            }
        }
    }

    fn capacity(self) -> usize {
        if self == Kind::Main { RECENT } else { RECENT_ROUTINE }
    }

    pub(super) fn is_wanted_by(self, query: &EventQuery) -> bool {
        let wants_attributes =
            query.kinds.is_empty() || query.kinds.iter().any(|it| it == "attribute");
        self == Kind::Main || wants_attributes && !query.without_routine
    }
}

/// The newest events of each series, by number.
#[derive(Debug, Default)]
pub(super) struct Memory([VecDeque<Event>; 2]);

impl Memory {
    pub(super) fn load(history: &Path) -> Memory {
        Memory(Kind::ALL.map(|kind| {
            let mut all =
                events::read(&kind.directory(history), &EventQuery::default(), kind.capacity());
            all.sort_by_key(|event| event.seq);
            all.into()
        }))
    }

    pub(super) fn of(&self, kind: Kind) -> &VecDeque<Event> {
        &self.0[kind as usize]
    }

    pub(super) fn last_number(&self) -> u64 {
        self.0.iter().filter_map(VecDeque::back).map(|event| event.seq).max().unwrap_or(0)
    }

    /// Adds an event, and returns what has to be written. Its routine causes join the main series with it.
    pub(super) fn add(&mut self, event: &Event) -> Vec<(Kind, Event)> {
        let kind = if event.is_routine() { Kind::Routine } else { Kind::Main };
        let is_new =
            |it: &&Event| self.of(Kind::Main).binary_search_by_key(&it.seq, |own| own.seq).is_err();
        let causes = self
            .of(Kind::Routine)
            .iter()
            .filter(|it| kind == Kind::Main && event.causes.contains(&it.id));
        let all: Vec<_> =
            causes.filter(is_new).chain([event]).map(|it| (kind, it.clone())).collect();
        let queue = &mut self.0[kind as usize];
        for (_, event) in &all {
            queue.insert(queue.partition_point(|it| it.seq < event.seq), event.clone());
            queue.drain(..queue.len().saturating_sub(kind.capacity()));
        }
        all
    }

    /// The newest `limit` events that fit, in any order. None if the files may have more.
    pub(super) fn find(&self, kind: Kind, query: &EventQuery, limit: usize) -> Option<Vec<Event>> {
        let queue = self.of(kind);
        let found: Vec<Event> =
            queue.iter().rev().filter(|it| events::fits(query, it)).take(limit).cloned().collect();
        let is_complete = queue.len() < kind.capacity()
            || queue.front().is_some_and(|it| events::precedes(query, it));
        (is_complete || query.recent_only || found.len() == limit).then_some(found)
    }
}
