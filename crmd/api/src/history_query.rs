//! The requests and replies of [`Topic::History`](crate::topic::Topic::History), which travel as JSON.
//!
//! A request names one member. The ring broadcasts its reply, so every reply is bounded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::proto::Event;

/// The most bytes of events, or of a transition input, in one reply.
pub const PIECE: usize = 512 << 10;

/// The part of its history that a member is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    /// What it has recorded while another member was not with it, as [`Events`].
    Missed(Missed),
    /// Its newest events in a period, as [`Events`].
    Events {
        /// The period.
        period: Period,
        /// Only those with a lower `seq`.
        before: Option<u64>,
    },
    /// The transition inputs that it has written in a period, as a list of [`Input`].
    Inputs(Period),
    /// The bytes of a transition input. Fewer than [`PIECE`] are its end.
    Input {
        /// Such as `pe-input-12`.
        name: String,
        /// Where the piece begins.
        offset: u64,
    },
    /// Its [`Logs`]. Unlike the other parts, they require the right to write the whole CIB.
    Logs {
        /// The period of the units' journals.
        period: Period,
        /// The systemd units whose journals are wanted.
        units: Vec<String>,
    },
}

/// See [`Part::Missed`]. The numbers are IDs of events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Missed {
    /// The member that asks.
    pub node: String,
    /// Some of its own events from shortly before the two were separated.
    pub known: Vec<u64>,
    /// Some of the last events that it has fetched from the asked member before.
    pub fetched: Vec<u64>,
    /// Only failures, and what concerns the asked member itself. Another member is asked for the rest.
    pub is_brief: bool,
}

/// A period on the clock of the node that asks, in milliseconds of the epoch. 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Period {
    /// Its beginning.
    pub from_ms: u64,
    /// Its end.
    pub to_ms: u64,
    /// The time of the request.
    pub now_ms: u64,
}

impl Period {
    /// The same period on a clock that shows `now_ms` at the time of the request.
    #[must_use]
    pub fn on_clock(self, now_ms: u64) -> Period {
        let moved = |time_ms: u64| match time_ms {
            0 => 0,
            _ => time_ms.saturating_add(now_ms).saturating_sub(self.now_ms).max(1),
        };
        Period { from_ms: moved(self.from_ms), to_ms: moved(self.to_ms), now_ms }
    }

    /// Whether a time lies in it.
    pub fn contains(self, time_ms: u64) -> bool {
        time_ms >= self.from_ms && (self.to_ms == 0 || time_ms <= self.to_ms)
    }
}

/// Events of the member that replies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Events {
    /// In the order in which it has recorded them.
    pub events: Vec<Event>,
    /// How many more did not fit into the reply.
    pub left_out: usize,
}

/// A transition input that a member keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Input {
    /// Such as `pe-input-12`.
    pub name: String,
    /// When it was written, on the clock of the node that asks.
    pub time_ms: u64,
    /// Its size.
    pub bytes: u64,
}

/// The ends of a member's logs. Secrets in them are not masked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logs {
    /// The releases of its daemon and its kernel, one per line.
    pub versions: String,
    /// The daemon's log, or why there is none.
    pub daemon: Result<String, String>,
    /// The journals of the units that have one, by name.
    pub units: BTreeMap<String, String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_moves_with_the_clock_and_stays_open() {
        let period = Period { from_ms: 9000, to_ms: 0, now_ms: 10_000 };
        assert_eq!(period.on_clock(50_000), Period { from_ms: 49_000, to_ms: 0, now_ms: 50_000 });
        assert!(period.contains(u64::MAX) && !period.contains(8999));
    }
}
