//! Recognizes nodes that have lost power together, so that none of them could record the loss of another.

use crm_api::event::Code;

use crate::incident::log::{Fact, Log};

/// A daemon leaves a sign of life on its disk every two minutes.
const TOGETHER_MS: u64 = 130_000;
/// How many events before a start are searched.
const MAX_EVENTS: usize = 4096;
/// The most earlier resets that are compared with one.
const MAX_RESETS: usize = 64;

/// The earlier starts of the nodes that were reset together with the one that starts at `at`.
pub fn earlier_resets(log: &Log<'_>, at: usize) -> impl Iterator<Item = usize> {
    let earlier = (at.saturating_sub(MAX_EVENTS)..at).rev();
    let resets = earlier.filter(|other| log.facts[*other].is_reset()).take(MAX_RESETS);
    resets.filter(move |other| were_together(&log.facts, *other, at))
}

fn were_together(facts: &[Fact<'_>], first: usize, second: usize) -> bool {
    let early = facts[first].subject();
    let late = facts[second].subject();
    let before = &facts[first.saturating_sub(MAX_EVENTS)..first];

    // The ring of a daemon runs before its history does.
    let has_run_between = facts[first..second]
        .iter()
        .any(|fact| fact.is_recorded_by(late) && fact.time < facts[second].began());
    if early == late || has_run_between {
        return false;
    }

    let Some((early_end, late_end)) = facts[first].last_alive().zip(facts[second].last_alive())
    else {
        // Both have recorded the same last event.
        let last =
            before.iter().rfind(|fact| fact.is_recorded_by(early) || fact.is_recorded_by(late));
        return last.is_some_and(|fact| fact.is_recorded_by(early) && fact.is_recorded_by(late));
    };

    // A node whose loss another one has recorded belongs to that loss.
    let was_missed = |node: &str, alive_at: u64| {
        let mut losses = facts[first.saturating_sub(MAX_EVENTS)..second].iter();
        losses.any(|fact| fact.is(Code::Lost) && fact.subject() == node && fact.time >= alive_at)
    };
    early_end.abs_diff(late_end) <= TOGETHER_MS
        && !was_missed(early, early_end)
        && !was_missed(late, late_end)
}
