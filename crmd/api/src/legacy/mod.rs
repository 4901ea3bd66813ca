//! What daemons of releases 0.1 and 0.2 report only as English text. No other module may parse their sentences.

#[cfg(test)]
mod tests;
pub mod topic;

use crate::proto::{Event, TroubleField, TroubleReport};
use crate::trouble::{Fields, SENTENCES, Trouble, placeholders};

/// The sentences of releases 0.1 and 0.2 that differ from the present ones, by kind.
const EARLIER: &[(&str, &str)] = &[
    (
        "ForkedHere",
        "this node's configuration has a history that the cluster does not share: the node is excluded. {_}",
    ),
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
    let known = SENTENCES.iter().chain(EARLIER).find_map(report);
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
        "membership" if event.text.contains(" is connected through ") => Event::JOINED,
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

/// The [`Event::action_count`] of a transition that was recorded without one.
pub(crate) fn event_action_count(event: &Event) -> Option<u32> {
    let (listed, last) = event.detail.rsplit_once('\n')?;
    let more: u32 = last.strip_prefix("and ")?.strip_suffix(" more")?.parse().ok()?;
    more.checked_add(u32::try_from(listed.lines().count()).ok()?)
}

/// The [`Event::fenced`] of a transition that was recorded without it.
pub(crate) fn event_fenced(event: &Event) -> Vec<String> {
    event.detail.lines().filter_map(|line| line.strip_prefix("fence ")).map(String::from).collect()
}

/// Why a daemon does not fence a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceRefusal {
    /// There is no such node.
    UnknownNode,
    /// No device can fence it.
    NoDevice,
    /// The partition has no quorum.
    NoQuorum,
}

/// The cause in the answer to a request for fencing. The API still has no field for it, so current daemons keep these
/// beginnings too.
pub fn fence_refusal(text: &str) -> Option<FenceRefusal> {
    let causes = [
        ("there is no node", FenceRefusal::UnknownNode),
        ("no fencing device", FenceRefusal::NoDevice),
        ("this partition has no quorum", FenceRefusal::NoQuorum),
    ];
    causes.into_iter().find(|(beginning, _)| text.starts_with(beginning)).map(|(_, cause)| cause)
}

/// The message by which a member reports that a fence operation was canceled.
pub const FENCING_CANCELED: &str = "canceled during its delay";
