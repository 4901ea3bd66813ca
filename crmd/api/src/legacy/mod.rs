//! What daemons of releases 0.1 and 0.2 report only as English text. No other module may parse their sentences.

pub mod topic;

use crate::proto::{TroubleField, TroubleReport};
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

/// The message by which a member reports that a fence operation was canceled.
pub const FENCING_CANCELED: &str = "canceled during its delay";
