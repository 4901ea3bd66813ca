//! Finds the copies of one event in several histories.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;

use crm_api::event;
use crm_api::proto::Event;

use super::{Entry, Recorded};

/// Members record an event at the same position of the ring, and so within this time, if their clocks agree.
const MOMENT_MS: u64 = 2000;
/// How many events with the same text are compared.
const MAX_ALIKE: usize = 256;

/// The distinct events. Their positions in `entries` are called slots.
#[derive(Debug, Default)]
pub(super) struct Distinct {
    pub(super) entries: Vec<Entry>,
    /// Whether one history has the slot's ID several times. Each time is an event, but its copies may be mismatched.
    pub(super) is_repeated: Vec<bool>,
    /// The last history that had each slot.
    last_history: Vec<usize>,
    /// By ID, and how often the history had it before.
    by_id: HashMap<(u64, u32), usize>,
    repeats: HashMap<(usize, u64), u32>,
    /// The times of the events without IDs, which older releases have recorded. They are matched by text and time.
    without_ids: Option<RangeInclusive<u64>>,
    by_text: BTreeSet<(u64, u64, usize)>,
}

impl Distinct {
    pub(super) fn new(histories: &[Recorded]) -> Distinct {
        let events = || histories.iter().flat_map(|history| &history.events);
        let times = || events().filter(|event| event.id == 0).map(|event| event.time_ms);
        let span = (histories.len() > 1).then(|| times().min().zip(times().max())).flatten();
        Distinct {
            without_ids: span
                .map(|(a, b)| a.saturating_sub(MOMENT_MS)..=b.saturating_add(MOMENT_MS)),
            by_id: HashMap::with_capacity(events().count()),
            ..Distinct::default()
        }
    }

    pub(super) fn slot_of(&self, id: u64) -> Option<usize> {
        self.by_id.get(&(id, 0)).copied()
    }

    /// Adds the next event of a history, which `node` has recorded. Returns its slot.
    pub(super) fn add(&mut self, history: usize, node: &str, event: Event) -> usize {
        let key = (event.id != 0).then(|| (event.id, self.count_repeats(history, event.id)));
        let is_comparable =
            self.without_ids.as_ref().is_some_and(|span| span.contains(&event.time_ms));
        let text = is_comparable.then(|| {
            let Event { kind, node, resource, text, .. } = &event;
            event::id(format_args!("{kind} {node} {resource} {text}"))
        });
        let known = key.and_then(|key| self.by_id.get(&key).copied());
        let slot = match known.or_else(|| self.alike(history, text?, &event)) {
            Some(slot) => {
                complete(&mut self.entries[slot].event, event);
                slot
            }
            None => {
                let slot = self.entries.len();
                self.by_text.extend(text.map(|text| (text, event.time_ms, slot)));
                self.entries.push(Entry { event, ..Entry::default() });
                self.is_repeated.push(key.is_some_and(|(_, repeats)| repeats > 0));
                self.last_history.push(history);
                slot
            }
        };
        if let (Some(key), None) = (key, known) {
            self.by_id.insert(key, slot);
        }
        self.last_history[slot] = history;
        self.entries[slot].recorded_by.push(node.into());
        slot
    }

    fn count_repeats(&mut self, history: usize, id: u64) -> u32 {
        let Some(first) = self.slot_of(id).filter(|slot| self.last_history[*slot] == history)
        else {
            return 0;
        };
        self.is_repeated[first] = true;
        let repeats = self.repeats.entry((history, id)).or_default();
        *repeats += 1;
        *repeats
    }

    fn alike(&self, history: usize, text: u64, event: &Event) -> Option<usize> {
        let (from, to) =
            (event.time_ms.saturating_sub(MOMENT_MS), event.time_ms.saturating_add(MOMENT_MS));
        let slots = self.by_text.range((text, from, 0)..=(text, to, usize::MAX));
        slots.take(MAX_ALIKE).map(|(_, _, slot)| *slot).find(|slot| {
            self.last_history[*slot] != history
                && (event.id == 0 || self.entries[*slot].event.id == 0)
        })
    }
}

/// Adds to an event what another copy knows.
fn complete(event: &mut Event, copy: Event) {
    if event.id == 0 && copy.id != 0 {
        let Event { seq, time_ms, uptime_ms, recorder, .. } = std::mem::take(event);
        *event = Event { seq, time_ms, uptime_ms, recorder, ..copy };
        return;
    }
    for cause in copy.causes {
        if !event.causes.contains(&cause) {
            event.causes.push(cause);
        }
    }
}
