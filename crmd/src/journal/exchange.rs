//! The archive's part in the exchange of histories between members.

use std::sync::PoisonError;

use crm_api::history_query::{Events, Input, Missed, PIECE, Period};
use crm_api::proto::{Event, EventQuery};

use super::{Archive, MAX_ANSWER, RECENT, events, fetched, inputs, missed};

/// How many of the newest events are searched for what a member has missed.
const LOOK_BACK: usize = 20_000;
/// How many events before `after_seq` accompany fetched ones.
const CONTEXT: u64 = 500;

/// All of these read files, and so are not for an async task.
impl Archive {
    /// This node's events that fit, followed by those of other members.
    pub fn merged(&self, mut query: EventQuery) -> Vec<Event> {
        let has_news =
            events::is_written_since(&fetched::directory(&self.directory), query.fetched_since_ms);
        if !has_news {
            return self.events(&query);
        }
        query.after_seq = query.after_seq.saturating_sub(CONTEXT);
        let mut all = self.events(&query);
        all.extend(self.fetched(&EventQuery { after_seq: 0, ..query }));
        all
    }

    /// The events of other members that fit, in the order of each recorder.
    pub fn fetched(&self, query: &EventQuery) -> Vec<Event> {
        let mut found = fetched::read(&self.directory);
        found.retain(|event| events::fits(query, event));
        found.split_off(found.len().saturating_sub(super::limit_of(query)))
    }

    fn fetched_from(&self, peer: &str) -> Vec<Event> {
        let mut found = fetched::read(&self.directory);
        found.retain(|event| event.recorder == peer);
        found
    }

    /// The request with which the node `local` asks `peer` for what it has missed.
    pub fn request_for(&self, local: &str, peer: &str, is_brief: bool) -> Missed {
        Missed {
            node: local.into(),
            known: missed::known(&self.recent(), peer),
            fetched: missed::samples(&self.fetched_from(peer)).collect(),
            is_brief,
        }
    }

    /// Stores the reply of `peer`. Only one task may call this.
    ///
    /// # Errors
    /// The disk cannot be written.
    pub fn store_fetched(&self, peer: &str, events: Vec<Event>) -> std::io::Result<()> {
        fetched::append(&self.directory, peer, &self.fetched_from(peer), events)
    }

    /// What a member has missed of the events of this node, whose name is `local`.
    pub fn missed(&self, local: &str, wanted: &Missed) -> Events {
        // All members ask a node that returns. It has other things to do with its processors.
        let _turn = self.replying.lock().unwrap_or_else(PoisonError::into_inner);
        let mut known = self.recent();
        if known.len() >= RECENT && !known.iter().any(|event| wanted.fetched.contains(&event.id)) {
            known = events::read(self.files(), &EventQuery::default(), LOOK_BACK);
            known.sort_by_key(|event| event.seq);
        }
        missed::select(&known, local, wanted)
    }

    /// The newest events in a period that fit into one reply.
    pub fn page(&self, period: Period, before: Option<u64>) -> Events {
        let _turn = self.replying.lock().unwrap_or_else(PoisonError::into_inner);
        let mut found = self.events(&EventQuery {
            since_ms: period.from_ms,
            until_ms: period.to_ms,
            limit: MAX_ANSWER as u32,
            ..EventQuery::default()
        });
        found.retain(|event| before.is_none_or(|before| event.seq < before));
        let left_out = found.len() - missed::fitting(found.iter().rev(), PIECE);
        Events { events: found.split_off(left_out), left_out }
    }

    /// The newest inputs in a period of the asking node's clock, while this node's clock shows `now_ms`.
    pub fn inputs_in(&self, period: Period, now_ms: u64) -> Vec<Input> {
        const MOST: usize = 4096;
        let all = self.inputs().into_iter().map(|input| Input {
            name: input.name,
            time_ms: input.time_ms.saturating_add(period.now_ms).saturating_sub(now_ms),
            bytes: input.bytes,
        });
        let mut found: Vec<Input> = all.filter(|input| period.contains(input.time_ms)).collect();
        found.split_off(found.len().saturating_sub(MOST))
    }

    /// A piece of an input.
    ///
    /// # Errors
    /// In words: there is no such input, or it cannot be read.
    pub fn input_piece(&self, name: &str, offset: u64) -> Result<Vec<u8>, String> {
        inputs::read_part(self.files(), name, offset, PIECE as u64)
    }
}
