//! Tracks from one check to the next whether a replica is in sync with the primary.
//!
//! A replica of a busy primary always trails a little, so a single comparison proves nothing. A replica is *in sync*
//! once it is connected and has received a position that the primary published, at this check or an earlier one. It
//! drops out of sync if it lacks published transactions and is also disconnected, stalled, or too far behind.
//!
//! For example, check 1 sees that the primary has published transaction 100, while the replica has 98. Position 100 is
//! then *awaited*. At check 2 the primary has published 150, and the replica has 148. It trails again, but it has the
//! awaited position, so it is in sync, and 150 is awaited next.
//!
//! A *position* is a set of transactions, which each online node *publishes* in a node attribute. The *receiver* is the
//! replica's thread that fetches the primary's binary log. The caller keeps the [`History`] in a file between checks.
//! When the primary fails, its published position disappears, and the last result stands: it decides the failover.

use std::fmt;

use crm_scalar::gtid::Position;

use super::facts::Facts;
use crate::mysql::database::Replica;

/// Seconds without received data, while the primary has more, after which a connection counts as stalled.
const STALL_SECONDS: u64 = 5;
/// Seconds for which an observation stays valid, unless the permitted lag is longer.
pub(super) const VALID_SECONDS: u64 = 600;

/// What earlier checks have observed since the server started. All times are on the clock of [`Facts::now`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The primary with which this replica is in sync; empty if none.
    in_sync_with: String,
    /// The time of the last check.
    checked_at: u64,
    awaited: Option<Awaited>,
    progress: Progress,
}

/// A position that the primary has published and the replica has not received yet.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Awaited {
    position: Position,
    /// When a check first saw the position.
    since: u64,
}

/// The last sign that the receiver works.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// The receiver's offset in the primary's binary log.
    offset: String,
    /// When the offset last changed, or there was nothing to receive.
    seen_at: u64,
}

impl History {
    /// Parses what `Display` prints. Any other text gives an empty history, in which the replica is not in sync.
    pub fn read(text: &str) -> Self {
        Self::parse(text).unwrap_or_default()
    }

    fn parse(text: &str) -> Option<Self> {
        let lines: Vec<&str> = text.lines().collect();
        let [in_sync_with, checked_at, offset, seen_at, position, since] = lines[..] else {
            return None;
        };

        let awaited = match (Position::read(position), since.parse()) {
            (Some(position), Ok(since)) => Some(Awaited { position, since }),
            _ => None,
        };
        Some(Self {
            in_sync_with: in_sync_with.to_owned(),
            checked_at: checked_at.parse().ok()?,
            awaited,
            progress: Progress { offset: offset.to_owned(), seen_at: seen_at.parse().ok()? },
        })
    }

    /// Updates the history with the facts of a new check.
    pub fn observe(&mut self, facts: &Facts) {
        // After a long gap between two checks, the earlier observations prove nothing.
        let age = facts.now.saturating_sub(self.checked_at);
        if age > facts.max_lag.max(VALID_SECONDS) {
            *self = Self::default();
        }
        self.checked_at = facts.now;

        // An empty server can have the primary's position without its tables, if those are older than the binary log.
        if facts.node_with_tables_absent_here().is_some() {
            self.in_sync_with.clear();
            return;
        }

        let Some(primary) = &facts.primary else { return };
        let Some(replica) = &facts.replica else { return };
        if let Some(published) = facts.others.get(&primary.node) {
            self.compare(facts, replica, &primary.node, published);
            return;
        }

        // The primary publishes no position. The cluster's record of it has an origin (its server ID) only if its own
        // agent wrote the record:
        // - With an origin, its node has left the cluster, and a connection that looks open proves nothing.
        // - Without one, the primary may run outside the cluster, and the connection is all that is known.
        let may_run_outside_cluster = primary.origin.is_none();
        let is_known_to_trail = self.awaited.is_some();
        if may_run_outside_cluster && facts.is_connected() && !is_known_to_trail {
            self.in_sync_with.clone_from(&primary.node);
        }
    }

    /// Compares what the replica has received with the position that the node `primary` has published.
    fn compare(&mut self, facts: &Facts, replica: &Replica, primary: &str, published: &Position) {
        let available = facts.available();
        let has_current_position = available.holds(published);

        // The time towards a stall runs only while a position is awaited and the offset does not move.
        let has_moved = self.progress.offset != replica.offset;
        if has_current_position || self.awaited.is_none() || has_moved {
            self.progress = Progress { offset: replica.offset.clone(), seen_at: facts.now };
        }

        let has_awaited_position =
            self.awaited.as_ref().is_some_and(|awaited| available.holds(&awaited.position));
        if has_awaited_position {
            self.awaited = None;
        }

        // `populated` lists the nodes with tables, and only if this server has none. `observe` has handled tables that
        // replication will never bring. These may yet arrive, but until then the replica cannot become in sync.
        let lacks_tables = facts.populated.contains(primary);
        let has_caught_up = has_current_position || has_awaited_position;
        if facts.is_connected() && has_caught_up && !lacks_tables {
            primary.clone_into(&mut self.in_sync_with);
        }
        if has_current_position {
            return;
        }

        // The replica trails. It stays in sync only while it keeps receiving, within the permitted lag.
        if self.awaited.is_none() {
            self.awaited = Some(Awaited { position: published.clone(), since: facts.now });
        }
        if !facts.is_connected() || self.is_stalled() || self.receiver_lag() > facts.max_lag {
            self.in_sync_with.clear();
        }
    }

    /// Whether the replica is in sync with the primary on `node`.
    pub fn is_in_sync_with(&self, node: &str) -> bool {
        self.in_sync_with == node
    }

    /// Whether no data arrives although the primary has more.
    pub(super) fn is_stalled(&self) -> bool {
        let idle_seconds = self.checked_at.saturating_sub(self.progress.seen_at);
        self.awaited.is_some() && idle_seconds >= STALL_SECONDS
    }

    /// Seconds by which the replica is behind: the lag of its applier or of its receiver, whichever is greater.
    pub(super) fn lag(&self, replica: &Replica) -> u64 {
        replica.lag.unwrap_or(0).max(self.receiver_lag())
    }

    /// Seconds for which the awaited position has been outstanding.
    fn receiver_lag(&self) -> u64 {
        self.awaited.as_ref().map_or(0, |awaited| self.checked_at.saturating_sub(awaited.since))
    }
}

/// The format of the state file: six lines, with one value each.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { in_sync_with, checked_at, awaited, progress } = self;
        let Progress { offset, seen_at } = progress;

        write!(f, "{in_sync_with}\n{checked_at}\n{offset}\n{seen_at}\n")?;
        match awaited {
            Some(Awaited { position, since }) => write!(f, "{position}\n{since}\n"),
            None => f.write_str("-\n-\n"),
        }
    }
}
