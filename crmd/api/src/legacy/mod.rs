//! What daemons of releases 0.1 and 0.2 report only as English text. No other module may parse their sentences.

#[cfg(test)]
mod tests;

use crate::proto::{Event, TroubleField, TroubleReport};
use crate::trouble::{Fields, SENTENCES, Trouble, placeholders};

/// The sentences of release 0.1 that differ from those of 0.2, by kind.
const RELEASE_0_1: &[(&str, &str)] = &[
    ("TooSlow", "this daemon was too slow to come into step: it takes no part yet"),
    ("TooSlow", "this daemon was too slow to synchronize with the cluster: it takes no part yet"),
    (
        "ForkedHere",
        "this node's configuration has a history that the cluster does not share: it takes no part. {_}",
    ),
    ("Forked", "{node} takes no part: its configuration has forked"),
    ("Hangs", "{node} takes no part: its daemon hangs. Restart it there"),
    (
        "WaitingForDaemon",
        "waiting for the daemon of {nodes}; in a moment the others go on without it",
    ),
    ("OwnDisk", "the disk of this node does not take commits: {error}"),
    ("Disk", "the disk of {node} does not take commits: {error}"),
    ("SilentDisk", "the disk of {node} does not take commits"),
    ("MayHaveCommits", "the configuration cannot be changed here before {nodes} is back: {_}"),
    ("LostCopy", "the configuration cannot be changed before {nodes} is back: a disk here {_}"),
    ("Unconfirmed", "{node} is lost, and nothing says that it is off: {_}"),
    ("Leased", "{node} is lost: waiting for the end of its lease"),
    ("Restarts", "the daemon of {node} restarts: its services go on unwatched"),
    (
        "Restarts",
        "the daemon of {node} restarts: its services go on unwatched, for {minutes} min {_}",
    ),
    ("SwitchedOn", "{node} has been fenced and is switched on again"),
    ("NoWatchdog", "{node} has no watchdog that works, {_}"),
    ("IdleWatchdogs", "stonith-watchdog-timeout does nothing with two_node: {_}"),
];

/// The typed form of a problem that the daemon of `sender` has reported only as a sentence.
pub fn trouble(text: &str, sender: &str) -> TroubleReport {
    let report = |(kind, sentence): &(&str, &str)| {
        let mut fields = fields(sentence, text)?;
        // Some sentences lack these.
        for (name, value) in [("node", sender), ("minutes", "0")] {
            fields.entry(name.into()).or_insert(TroubleField { values: vec![value.into()] });
        }
        Trouble::from_parts(kind, &fields)
    };
    let known = SENTENCES.iter().chain(RELEASE_0_1).find_map(report);
    let trouble = known.unwrap_or_else(|| Trouble::Other(text.into()));
    TroubleReport { text: text.into(), ..TroubleReport::from(&trouble) }
}

/// The values that a text has in the placeholders of a sentence; none if it is another sentence.
fn fields(sentence: &str, text: &str) -> Option<Fields> {
    let (head, placeholders) = placeholders(sentence);
    let (mut rest, mut fields) = (text.strip_prefix(head)?, Fields::new());
    for (name, after) in placeholders {
        let value;
        (value, rest) = if after.is_empty() { (rest, "") } else { rest.split_once(after)? };
        let is_name = matches!(name, "node" | "nodes" | "resource" | "resources");
        let values: Vec<String> = if is_name {
            value.split(", ").map(String::from).collect()
        } else {
            vec![value.into()]
        };
        if is_name && values.iter().any(|name| name.is_empty() || name.contains(' ')) {
            return None;
        }
        fields.entry(name.into()).or_insert(TroubleField { values });
    }
    rest.is_empty().then_some(fields)
}

/// The [`Event::action`] of an event that was recorded without one.
pub(crate) fn event_action(event: &Event) -> &str {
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
        "membership" if rest == "is removed from the cluster" => Event::REMOVED,
        _ => "",
    }
}

/// The [`Event::exit_code`] of an operation that was recorded without one.
pub(crate) fn event_exit_code(event: &Event) -> Option<i32> {
    let (_, outcome) = event.text.split_once(&format!(" on {}: ", event.node))?;
    match outcome.split_once(" (").filter(|_| event.kind == "operation")?.0 {
        "ok" => Some(0),
        "not running" => Some(7),
        "promoted" => Some(8),
        other => other.strip_prefix("failed with ")?.parse().ok(),
    }
}

/// Whether an error means that a daemon does not know the request that is sent as a write to this path.
pub fn is_unknown_request(error: &str, path: &str) -> bool {
    error.starts_with(path) || error.contains("does not support")
}

/// The message by which a member reports that a fence operation was canceled.
pub const FENCING_CANCELED: &str = "canceled during its delay";
