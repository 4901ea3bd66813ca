//! The record of the last primary. It is a cluster property, so it survives the loss of that node.
//!
//! A replica cannot ask a failed primary what it acknowledged, so [`eligibility`](super::eligibility) decides from this
//! record whether a promotion would lose transactions. A *position* is a set of transactions, given by their GTIDs.
//!
//! The primary writes the record at its promotion, when its [`Mode`] changes, and at its demotion; it does not write it
//! for each commit. A replica writes it if its source runs as the primary without being recorded, and the administrator
//! writes a bare node name to choose the next primary. [`record`](super::record) does the reading and writing.

use std::collections::BTreeSet;
use std::fmt;

use crm_scalar::gtid::Position;

/// What replicas can assume about the transactions that the primary acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It accepts writes without waiting for a replica.
    Async,
    /// It acknowledges a write after the recorded position only when a replica has received it.
    SemiSync,
    /// Semi-synchronous replication is configured but suspended: no replica may be promoted.
    Alone,
    /// It no longer accepts writes, and the recorded position is final.
    Demoted,
    /// The administrator has named this node, accepting the loss of what it lacks.
    Chosen,
}

/// The modes' names in the record. [`Mode::Chosen`] has none, because its record is the bare node name.
const MODES: [(Mode, &str); 4] = [
    (Mode::Async, "async"),
    (Mode::SemiSync, "semi-sync"),
    (Mode::Alone, "alone"),
    (Mode::Demoted, "demoted"),
];

/// The record. Its text is `NODE MODE ORIGIN POSITION [covers=NODE,...]`, or only `NODE` if the administrator wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Primary {
    /// The node's name.
    pub node: String,
    /// How it acknowledges writes.
    pub mode: Mode,
    /// Its server ID or UUID. Unknown if the record was written by a replica.
    pub origin: Option<String>,
    /// What it had committed when the record was written.
    pub position: Position,
    /// The former primaries of which it has every acknowledged transaction. After a crash, those may
    /// [truncate](super::truncation) their binary log.
    pub covers: BTreeSet<String>,
}

impl Primary {
    /// A primary of which only the name is known.
    pub fn named(node: &str, mode: Mode) -> Self {
        Self {
            node: node.to_owned(),
            mode,
            origin: None,
            position: Position::default(),
            covers: BTreeSet::new(),
        }
    }

    /// Parses the property's value.
    pub fn read(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let node = words.next()?;
        let Some(mode) = words.next() else { return Some(Self::named(node, Mode::Chosen)) };

        let (mode, _) = MODES.into_iter().find(|(_, name)| *name == mode)?;
        let origin = match words.next()? {
            "-" => None,
            origin => Some(origin.to_owned()),
        };
        // An empty position has no word at the end of the record, and is a comma before `covers=`.
        let position = Position::read(words.next().unwrap_or_default())?;
        let covers = words
            .filter_map(|word| word.strip_prefix("covers="))
            .flat_map(|nodes| nodes.split(',').map(str::to_owned))
            .collect();

        Some(Self { node: node.to_owned(), mode, origin, position, covers })
    }

    /// Whether it accepts writes, or did until it failed.
    pub fn is_active(&self) -> bool {
        matches!(self.mode, Mode::Async | Mode::SemiSync | Mode::Alone)
    }

    /// Whether the recorded server has transactions that a writable server at `own` lacks. `published` is the recorded
    /// server's current position.
    ///
    /// This distinguishes a real successor from an old record that a rollback of the configuration has restored. The
    /// server in such a record has since become a replica, and so is not ahead.
    pub fn is_ahead_of(&self, own: &Position, published: Option<&Position>) -> bool {
        !own.holds(&self.position) || published.is_some_and(|position| !own.holds(position))
    }
}

impl fmt::Display for Primary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((_, mode)) = MODES.iter().find(|(mode, _)| *mode == self.mode) else {
            // `Mode::Chosen` is written as the bare node name.
            return f.write_str(&self.node);
        };

        let origin = self.origin.as_deref().unwrap_or("-");
        let position = self.position.to_string();
        if self.covers.is_empty() {
            return f.write_str(format!("{} {mode} {origin} {position}", self.node).trim_end());
        }

        // An empty position needs a word here, or `covers=` would be read as the position. Every release reads a comma
        // as the empty position.
        let position = if position.is_empty() { "," } else { &position };
        let covers = Vec::from_iter(self.covers.iter().map(String::as_str)).join(",");
        write!(f, "{} {mode} {origin} {position} covers={covers}", self.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_is_ahead_and_a_replica_in_an_old_record_is_not() {
        let is_ahead = |record: &str, published: &str| {
            let [own, published] = ["0-1-292", published].map(|it| Position::read(it).unwrap());
            Primary::read(record).unwrap().is_ahead_of(&own, Some(&published))
        };
        assert!(is_ahead("n2 alone 2 0-1-291", "0-1-291,0-2-353"));
        assert!(is_ahead("n2 demoted 2 0-1-291,0-2-355", "0-1-291"));
        assert!(!is_ahead("n2 semi-sync 2 0-2-100", "0-1-290"));
    }

    #[test]
    fn records_are_printed_as_they_are_read() {
        for text in [
            "n1",
            "n1 async -",
            "n1 semi-sync 1 0-1-5",
            "n1 demoted a a:1-5,b:1-2",
            "n1 alone 1 0-1-5 covers=n2,n3",
            "n1 alone 1 , covers=n2",
        ] {
            assert_eq!(Primary::read(text).unwrap().to_string(), text);
        }
        for wrong in ["", "n1 n2", "n1 async", "n1 async 1 x"] {
            assert_eq!(Primary::read(wrong), None, "{wrong}");
        }
    }
}
