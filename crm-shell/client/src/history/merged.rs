//! The histories of several nodes as one.

use crm_api::proto::Event;

/// The events of all nodes, each once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Merged {
    /// The node that was asked, or that has made the report. All times are on its clock, as it was last set.
    pub node: String,
    /// Oldest first. Times never decrease, each recorder's order is kept, and causes precede their effects.
    pub entries: Vec<Entry>,
    /// The nodes that have contributed events, by name.
    pub recorders: Vec<String>,
    /// The nodes whose own view is missing or may be out of date, by name.
    pub missing: Vec<Missing>,
    /// There may be older events than those that were read.
    pub is_truncated: bool,
}

/// One event of a merged history.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Entry {
    /// The asked node's copy if it has one, else that of `event.recorder`. `time_ms` is on the asked node's clock, and
    /// `causes` has the causes that any recorder has named.
    pub event: Event,
    /// How far `event.time_ms` may be off, in both directions; 0 for what the asked node has recorded since its clock was
    /// last set. None if the recorder's clock cannot be compared with that of the asked node.
    pub uncertainty_ms: Option<u64>,
    /// The nodes that have recorded it, by name.
    pub recorded_by: Vec<String>,
}

/// A node whose own view is not known completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// Its name.
    pub node: String,
    /// Why, for users.
    pub reason: String,
    /// The time of the newest event that is known from it. None if there is none.
    pub known_until_ms: Option<u64>,
}
