//! Which of this node's events another member has missed.
//!
//! Members record the same events while they are in one ring. A member therefore lacks only those between its loss, or
//! this daemon's start, and its return. A few events from before and after are added, which both have recorded: clients
//! compare the clocks by them.

use std::cmp::Reverse;
use std::ops::Range;

use crm_api::event::Code;
use crm_api::history_query::{Events, Missed, PIECE};
use crm_api::proto::Event;

/// How many of the last separations are considered. The earlier ones matter if their fetch has failed, or if further
/// views have postponed it.
const SEPARATIONS: usize = 32;
/// The distances from a separation at which a member names its events.
const DISTANCES: [usize; 15] = [1, 2, 3, 4, 6, 8, 12, 16, 24, 32, 48, 64, 96, 128, 192];
/// How far before a separation a named event is looked for. A member that lost power also lacks its last events.
const LONGEST_LEAD: usize = 256;
/// How many events before a separation are sent if none of them is named.
const LEAD: usize = 32;
/// How many events on each side of a separation are sent for the comparison of clocks.
const OVERLAP: usize = 12;
/// The most bytes of a brief reply.
const BRIEF: usize = 64 << 10;
/// The exit code of a probe that has found nothing.
const NOT_RUNNING: i32 = 7;

/// What is left out first if a reply is too large, in reverse order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Essential,
    Notable,
    Routine,
}

/// The positions of the events that were recorded without `other`, oldest first.
fn separations(events: &[Event], other: &str) -> Vec<Range<usize>> {
    let (mut all, mut since) = (Vec::new(), None);
    for (at, event) in events.iter().enumerate() {
        match event.code() {
            Some(Code::Started) => since = since.or(Some(at)),
            Some(Code::Lost | Code::Left) if event.node == other => since = since.or(Some(at)),
            Some(Code::Joined) if event.node == other => {
                // The first separation may have begun before the oldest event.
                let start = since.take().or(all.is_empty().then_some(0));
                all.extend(start.map(|start| start..at));
            }
            _ => {}
        }
    }
    all.split_off(all.len().saturating_sub(SEPARATIONS))
}

/// The IDs of some of these events, more of them near the end.
pub(super) fn samples(events: &[Event]) -> impl Iterator<Item = u64> {
    let at = DISTANCES.into_iter().filter_map(|distance| events.len().checked_sub(distance));
    at.map(|at| events[at].id).filter(|id| *id != 0)
}

/// What this node names as [`Missed::known`] when it asks `other`.
pub(super) fn known(events: &[Event], other: &str) -> Vec<u64> {
    separations(events, other).iter().flat_map(|apart| samples(&events[..apart.start])).collect()
}

/// The reply of the node `local`, whose newest events these are.
pub(super) fn select(events: &[Event], local: &str, wanted: &Missed) -> Events {
    let own_account = |event: &Event| {
        let is_own = event.node == local && (event.kind == "daemon" || is_pause(event));
        // Suspicions and the answers of fence devices are local to each member.
        let is_silence = event.kind == "suspicion";
        is_own.then_some(Rank::Essential).or(is_silence.then_some(Rank::Notable))
    };
    let mut ranks: Vec<Option<Rank>> = events.iter().map(own_account).collect();
    // A silence that has ended without a new view is no separation, but also needs events for the comparison of clocks.
    if let Some(end) =
        events.iter().rposition(|it| is_pause(it) || it.code() == Some(Code::HeardAgain))
    {
        let shared = (0..end).rev().filter(|at| events[*at].kind != "suspicion");
        shared.take(OVERLAP).for_each(|at| ranks[at] = Some(Rank::Essential));
    }
    for apart in separations(events, &wanted.node) {
        let known = (apart.start.saturating_sub(LONGEST_LEAD)..apart.start)
            .rfind(|at| wanted.known.contains(&events[*at].id));
        let start = known.map_or(apart.start.saturating_sub(LEAD), |at| at + 1);
        for (given, event) in ranks.iter_mut().zip(events).take(apart.end).skip(start) {
            *given = given.or_else(|| rank(event, local, wanted.is_brief));
        }
        ranks[start.saturating_sub(OVERLAP)..start].fill(Some(Rank::Essential));
        ranks[apart.start] = Some(Rank::Essential);
        // The return itself can be many events: one for each node that has joined.
        let joins = events[apart.end..].iter().take_while(|it| it.code() == Some(Code::Joined));
        let end = events.len().min(apart.end + joins.count() + OVERLAP);
        ranks[apart.end..end].fill(Some(Rank::Essential));
    }
    let fetched = events.iter().rposition(|event| wanted.fetched.contains(&event.id));
    let new = (fetched.map_or(0, |at| at + 1)..events.len()).filter(|at| events[*at].id != 0);
    let mut chosen: Vec<_> = new.filter_map(|at| Some((ranks[at]?, Reverse(at)))).collect();
    chosen.sort_unstable();
    let limit = if wanted.is_brief { BRIEF } else { PIECE };
    let count = fitting(chosen.iter().map(|(_, Reverse(at))| &events[*at]), limit);
    let mut sent: Vec<usize> = chosen[..count].iter().map(|(_, Reverse(at))| *at).collect();
    sent.sort_unstable();
    let events = sent.into_iter().map(|at| events[at].clone()).collect();
    Events { events, left_out: chosen.len() - count }
}

fn is_pause(event: &Event) -> bool {
    event.code() == Some(Code::Paused)
}

fn rank(event: &Event, local: &str, is_brief: bool) -> Option<Rank> {
    let is_operation = event.kind == "operation";
    let is_empty_probe = is_operation
        && event.action == "monitor"
        && event.interval_ms == 0
        && event.exit_code == Some(NOT_RUNNING);
    if matches!(event.kind.as_str(), "record" | "service") {
        Some(Rank::Essential)
    } else if event.failed {
        Some(Rank::Notable)
    } else if is_empty_probe || (is_brief && !event.node.is_empty() && event.node != local) {
        None
    } else if event.kind == "attribute" || (is_operation && event.action == "monitor") {
        Some(Rank::Routine)
    } else {
        Some(Rank::Notable)
    }
}

/// How many of these events fit into `limit` bytes of JSON.
pub(super) fn fitting<'a>(events: impl Iterator<Item = &'a Event>, limit: usize) -> usize {
    let mut bytes = 0;
    let fits = |event: &&Event| {
        bytes += serde_json::to_vec(event).map_or(0, |json| json.len() + 1);
        bytes <= limit
    };
    events.take_while(fits).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Events of n2 with the IDs 1, 2, ...: so many results on n3, each group followed by an event about n1.
    fn history(parts: &[(usize, Option<Code>)]) -> Vec<Event> {
        let mut events = Vec::new();
        for (results, code) in parts {
            events.extend(vec![Event::new(Code::Result, "n3", "start".into()); *results]);
            events.extend(code.map(|code| Event::new(code, "n1", String::new())));
        }
        events.into_iter().zip(1..).map(|(event, id)| Event { id, ..event }).collect()
    }

    fn ids(events: &[Event], wanted: Missed) -> Vec<u64> {
        let reply = select(events, "n2", &Missed { node: "n1".into(), ..wanted });
        reply.events.iter().map(|event| event.id).collect()
    }

    #[test]
    fn a_member_gets_its_absence_and_a_few_events_that_it_knows() {
        let events = history(&[(500, Some(Code::Lost)), (9, Some(Code::Joined)), (500, None)]);
        // It has lost the events after 480 with its power.
        let known = vec![400, 480, 7777];
        assert_eq!(ids(&events, Missed { known, ..Missed::default() }), Vec::from_iter(469..=523));
        let again = Missed { fetched: vec![9999, 523, 522], ..Missed::default() };
        assert_eq!(ids(&events, again), [0; 0]);
        let brief = Missed { known: vec![500], is_brief: true, ..Missed::default() };
        assert_eq!(ids(&events, brief), Vec::from_iter((489..=501).chain(511..=523)));
    }

    #[test]
    fn the_return_includes_the_other_nodes_of_that_view() {
        let mut events =
            history(&[(5, Some(Code::Lost)), (0, Some(Code::Joined)), (0, Some(Code::Joined))]);
        events[7].node = "n3".into();
        assert_eq!(ids(&events, Missed::default()).last(), Some(&8));
    }

    #[test]
    fn a_silence_without_a_new_view_is_sent_with_the_events_before_it() {
        let events =
            history(&[(100, Some(Code::Suspected)), (0, Some(Code::HeardAgain)), (50, None)]);
        assert_eq!(ids(&events, Missed::default()), Vec::from_iter(89..=102));
    }

    #[test]
    fn an_absence_whose_fetch_has_failed_is_sent_with_the_next() {
        let absence = [(100, Some(Code::Lost)), (5, Some(Code::Joined))];
        let events = history(&[absence; 6].concat());
        let sent = ids(&events, Missed { known: known(&events, "n1"), ..Missed::default() });
        assert!(sent.contains(&104) && sent.contains(&211) && !sent.contains(&150), "{sent:?}");
    }

    #[test]
    fn a_long_absence_keeps_its_ends_and_is_bounded() {
        let events = history(&[(50, Some(Code::Lost)), (9000, Some(Code::Joined)), (5, None)]);
        let reply = select(&events, "n2", &Missed { node: "n1".into(), ..Missed::default() });
        assert!(serde_json::to_vec(&reply.events).unwrap().len() <= PIECE + 1);
        let has = |code| reply.events.iter().any(|event| event.code() == Some(code));
        assert!(reply.left_out > 0 && has(Code::Lost) && has(Code::Joined));
    }
}
