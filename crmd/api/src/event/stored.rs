//! Reads the events of a journal or a report.
//!
//! Releases 0.1 and 0.2 have stored some facts only in an event's text. They become fields here, so that no other code
//! has to parse a sentence.

use crate::proto::Event;

impl Event {
    /// The event in a line of JSON that any release has stored; none if the line is damaged.
    pub fn from_stored(line: &[u8]) -> Option<Event> {
        let mut event: Event = serde_json::from_slice(line).ok()?;
        // Every release that records IDs also records these fields.
        if event.id != 0 {
            return Some(event);
        }

        if event.action.is_empty() {
            event.action = action(&event).into();
        }
        if event.fenced.is_empty() {
            event.fenced = fenced(&event);
        }
        event.exit_code = event.exit_code.or_else(|| exit_code(&event));
        event.action_count = event.action_count.or_else(|| action_count(&event));
        Some(event)
    }
}

/// The [`Event::action`] of an event that was recorded without one.
fn action(event: &Event) -> &str {
    let (first, rest) = event.text.split_once(' ').unwrap_or_default();
    let says = |word: &str| {
        let after = rest.strip_prefix("of ").and_then(|rest| rest.strip_prefix(&*event.node));
        after.is_some_and(|after| after.starts_with(word))
    };
    match event.kind.as_str() {
        "operation" if !event.resource.is_empty() => first,
        "attribute" if says(" is ") => first,
        "fencing" if says(" confirmed by ") || says(" failed: ") => first,
        "membership" if rest == "is in the ring" => Event::JOINED,
        "membership" if event.text.contains(" is connected through ") => Event::JOINED,
        "membership" if rest == "is removed from the cluster" => Event::REMOVED,
        _ => "",
    }
}

/// The [`Event::exit_code`] of an operation that was recorded without one.
fn exit_code(event: &Event) -> Option<i32> {
    let (_, outcome) = event.text.split_once(&format!(" on {}: ", event.node))?;
    match outcome.split_once(" (").filter(|_| event.kind == "operation")?.0 {
        "ok" => Some(0),
        "not running" => Some(7),
        "promoted" => Some(8),
        other => other.strip_prefix("failed with ")?.parse().ok(),
    }
}

/// The [`Event::action_count`] of a transition that was recorded without one.
fn action_count(event: &Event) -> Option<u32> {
    let (listed, last) = event.detail.rsplit_once('\n')?;
    let more: u32 = last.strip_prefix("and ")?.strip_suffix(" more")?.parse().ok()?;
    more.checked_add(u32::try_from(listed.lines().count()).ok()?)
}

/// The [`Event::fenced`] of a transition that was recorded without it.
fn fenced(event: &Event) -> Vec<String> {
    event.detail.lines().filter_map(|line| line.strip_prefix("fence ")).map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines of a journal of release 0.2.
    const JOURNAL: &str = r#"
{"time_ms":1,"kind":"membership","node":"n2","text":"n2 is in the ring","seq":1,"transition":0}
{"time_ms":2,"kind":"membership","node":"r1","text":"remote node r1 is connected through n1","seq":2,"transition":0}
{"time_ms":3,"kind":"attribute","node":"n2","text":"standby of n2 is on","seq":3,"transition":0}
{"time_ms":4,"kind":"operation","node":"n2","resource":"db","text":"start db on n2: ok (3 ms)","seq":4,"transition":1}
{"time_ms":5,"kind":"operation","node":"n2","resource":"db","text":"monitor db (every 10 s) on n2: not running (3 ms)","seq":5,"transition":0,"failed":true}
{"time_ms":6,"kind":"operation","node":"n2","resource":"db","text":"stop db on n2: failed with 5 (3 ms)","seq":6,"transition":2,"failed":true}
{"time_ms":7,"kind":"fencing","node":"n2","text":"off of n2 failed: no route","seq":7,"transition":0,"failed":true}
{"time_ms":8,"kind":"fencing","node":"n2","text":"reboot of n2 confirmed by ipmi","seq":8,"transition":0}
{"time_ms":9,"kind":"fencing","node":"n2","text":"n2 cannot rely on its watchdog: it is busy","seq":9,"transition":0}
{"time_ms":10,"kind":"membership","node":"n2","text":"n2 is removed from the cluster","seq":10,"transition":0}
"#;

    #[test]
    fn the_actions_and_exit_codes_of_release_0_2_become_fields() {
        let read = |line: &str| Event::from_stored(line.as_bytes()).unwrap();
        let events: Vec<Event> = JOURNAL.trim().lines().map(read).collect();

        let found: Vec<_> = events.iter().map(|it| (it.action.as_str(), it.exit_code)).collect();
        let expected = [
            (Event::JOINED, None),
            (Event::JOINED, None),
            ("standby", None),
            ("start", Some(0)),
            ("monitor", Some(7)),
            ("stop", Some(5)),
            ("off", None),
            ("reboot", None),
            ("", None),
            (Event::REMOVED, None),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn a_transition_of_release_0_2_gets_its_fenced_nodes_and_its_size() {
        let line = br#"{"kind":"transition","input":"pe-warn-3","detail":"fence n2\nstart db on n1\nand 40 more"}"#;

        let event = Event::from_stored(line).unwrap();

        assert_eq!((event.fenced, event.action_count), (vec!["n2".into()], Some(42)));
    }
}
