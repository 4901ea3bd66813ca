//! What is known about a read-only instance at one moment, and what follows from comparing the positions.
//!
//! A *position* is a set of transactions, and `a.holds(b)` means that `a` has got as far as `b`. A replica's *receiver*
//! thread fills the relay log, and its *applier* commits from there. That gives three positions, each of which includes
//! the one before: [`Facts::executed`], [`Facts::available`] and [`Facts::stored`].
//!
//! They are compared with two positions of the *last primary*: the one in the cluster's [record](Primary) of it, and
//! the one that its node *publishes* in an attribute while it is online. Both can be out of date. A transaction whose
//! *origin*, the server that first committed it, is the primary therefore never counts as a difference.
//!
//! The [parent module](super) has the other terms.

use std::collections::{BTreeMap, BTreeSet};

use crm_scalar::gtid::{Position, Surplus};

use crate::mysql::database::Replica;
use crate::mysql::primary::{Mode, Primary};
use crate::mysql::sessions::Blockage;

/// The error of MariaDB's applier when it receives a sequence number that this server has already used.
pub(super) const OUT_OF_ORDER: u32 = 1950;

/// The state of the local server and of the cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The name of this node.
    pub node: String,
    /// The name of the cluster property that holds `primary`.
    pub property: String,
    /// The transactions that this server has committed.
    pub executed: Position,
    /// This server's replication status, if replication is configured.
    pub replica: Option<Replica>,
    /// The client's lock for which the applier waits.
    pub blockage: Option<Blockage>,
    /// The last primary, if there has been one.
    pub primary: Option<Primary>,
    /// The positions that the other online nodes have published.
    pub others: BTreeMap<String, Position>,
    /// The other online nodes that have an application's tables. Empty unless this server has none.
    pub populated: BTreeSet<String>,
    /// This server is known to have an application's tables.
    pub has_tables: bool,
    /// This server's data is older than a [reset of the primary's binary log](crate::mysql::log_reset).
    pub predates_log_reset: bool,
    /// A promotion was given up because of a backlog, and that backlog has not been applied yet.
    pub is_promotion_deferred: bool,
    /// The permitted lag, in seconds.
    pub max_lag: u64,
    /// Seconds on a monotonic clock.
    pub now: u64,
}

/// The transactions that the last primary is known to have.
struct PrimaryTransactions<'a> {
    known: Position,
    /// The primary's ID or UUID. A transaction with this origin came from the primary, even if `known` lacks it.
    origin: &'a str,
}

// The transactions on this server.
impl Facts {
    /// The mode that the last primary has recorded itself; none if it is only assumed.
    pub fn recorded_mode(&self) -> Option<Mode> {
        let primary = self.primary.as_ref()?;
        primary.origin.is_some().then_some(primary.mode)
    }

    /// The transactions that are committed here, or will be without the source's help.
    pub fn available(&self) -> Position {
        match &self.replica {
            Some(replica) if replica.applying => self.executed.union(&replica.received),
            _ => self.executed.clone(),
        }
    }

    /// The transactions that are committed here or are in the relay log, even if the applier has stopped.
    pub fn stored(&self) -> Position {
        match &self.replica {
            Some(replica) => self.executed.union(&replica.received),
            None => self.executed.clone(),
        }
    }

    /// Whether the relay log has transactions that are still being applied.
    pub fn has_backlog(&self) -> bool {
        !self.executed.holds(&self.available())
    }

    /// Describes why and at which position the applier has stopped, if it stopped with an error.
    pub(super) fn applier_error(&self) -> Option<String> {
        let error = self.replica.as_ref()?.applier_error.as_ref()?;
        let position = self.executed.to_string();

        if position.is_empty() {
            Some(format!("{error} in the first transaction"))
        } else {
            Some(format!("{error} after GTID {position}"))
        }
    }
}

// The connection to the primary.
impl Facts {
    /// Whether another node has a published position.
    pub(super) fn is_online(&self, node: &str) -> bool {
        self.others.contains_key(node)
    }

    /// The last primary, if it is on another node and accepts writes, or did until it failed.
    pub(super) fn active_remote_primary(&self) -> Option<&Primary> {
        self.primary.as_ref().filter(|primary| primary.is_active() && primary.node != self.node)
    }

    /// This server's replication status, if its configured source is `node`.
    pub(super) fn replica_of(&self, node: &str) -> Option<&Replica> {
        self.replica.as_ref().filter(|replica| replica.source == node)
    }

    /// Whether the receiver is connected to the last primary.
    pub fn is_connected(&self) -> bool {
        let Some(primary) = &self.primary else { return false };
        self.replica_of(&primary.node).is_some_and(|replica| replica.connected)
    }

    /// Whether replication from the recorded primary works, and has received nothing that this primary lacks.
    pub fn can_keep_connection(&self) -> bool {
        let Some(primary) = &self.primary else { return false };
        let is_applying = self.replica.as_ref().is_some_and(|replica| replica.applying);

        self.is_connected() && is_applying && primary.position.holds(&self.stored())
    }

    /// The online primary to which this server has yet to be attached.
    ///
    /// `awaits_first_role` is set if the server has been neither attached nor promoted since its start.
    pub fn source_to_attach(&self, awaits_first_role: bool) -> Option<&str> {
        let primary = self.active_remote_primary()?;
        let must_attach = match &self.replica {
            // A server starts with replication off, even if it remembers the right source from its previous run.
            Some(_) if awaits_first_role => true,
            // Only the source is compared, so replication that the administrator has stopped stays stopped.
            Some(replica) => replica.source != primary.node,
            // A diverged server has had its replication removed on purpose.
            None => self.divergence().is_none() && !self.has_data_of_unknown_origin(),
        };

        (must_attach && self.is_online(&primary.node)).then_some(primary.node.as_str())
    }

    /// These facts as if replication were not configured, so that neither the relay log nor an error of the applier
    /// affects a comparison.
    pub fn without_replication_status(self) -> Self {
        Self { replica: None, ..self }
    }
}

// Differences from the primary that replication cannot repair.
impl Facts {
    /// Why this server must not replicate from the last primary, if it has *diverged*.
    ///
    /// A transaction is [*errant*](Self::errant) if this server has committed it and the primary has not. That alone is
    /// no divergence: MariaDB may have replicated past it, so that the position again ends with a transaction of the
    /// primary. The server has diverged if its position still goes beyond the primary's, or if an errant transaction
    /// has stopped the applier.
    ///
    /// For example, with MariaDB's GTIDs (`DOMAIN-SERVER-SEQUENCE`): this is server 2, which was the primary up to
    /// `0-2-5`. Server 1 has taken over and reached `0-1-10`, when a client commits `0-2-11` here.
    ///
    /// - While this server's position ends with `0-2-11`, it is beyond the primary's: errant, and diverged.
    /// - If the applier goes on to commit the primary's `0-1-11` and `0-1-12`, the position ends with `0-1-12`.
    ///   `0-2-11` is still errant, but the server no longer counts as diverged.
    pub fn divergence(&self) -> Option<String> {
        let primary = self.primary.as_ref()?;
        if primary.node == self.node {
            return None;
        }

        let is_stopped_by_errant = self.has_sequence_conflict() && !self.errant().is_empty();
        let has_diverged = is_stopped_by_errant || self.is_beyond_primary(&self.executed);
        if !has_diverged {
            return None;
        }
        Some(format!(
            "this server has diverged: it has transactions that the primary {} never had",
            primary.node
        ))
    }

    /// The transactions that this server has committed and the last primary is known to lack. Without
    /// `gtid_strict_mode`, MariaDB keeps replicating after such a transaction.
    pub fn errant(&self) -> Vec<Surplus> {
        let Some(primary) = self.primary_transactions() else { return Vec::new() };

        // A MariaDB primary that is further ahead and does not mention a server may only have forgotten it, through a
        // restore from a backup. That server's transactions then count as errant only if the histories are known to
        // have forked, and this server's position ends with one of them.
        let has_forked = self.has_sequence_conflict();
        self.executed.surplus(&primary.known, primary.origin, has_forked)
    }

    /// Whether `position` goes beyond the last primary's, through transactions of other origins.
    pub(super) fn is_beyond_primary(&self, position: &Position) -> bool {
        let Some(primary) = self.primary_transactions() else { return false };
        !primary.known.holds_except(position, primary.origin)
    }

    /// Whether the applier's error shows that this server and the primary have used the same sequence number.
    fn has_sequence_conflict(&self) -> bool {
        let error = self.replica.as_ref().and_then(|replica| replica.applier_error.as_ref());
        error.is_some_and(|error| error.number == OUT_OF_ORDER)
    }

    /// `None` if there is no last primary, or if its record has no origin.
    fn primary_transactions(&self) -> Option<PrimaryTransactions<'_>> {
        let primary = self.primary.as_ref()?;
        let origin = primary.origin.as_deref()?;

        let latest = if primary.node == self.node {
            &self.executed
        } else {
            self.others.get(&primary.node).unwrap_or(&primary.position)
        };
        let mut known = primary.position.union(latest);

        // Since it last published its position, the primary may have received transactions of other origins through
        // another replication channel, and passed them on to this replica.
        if let Some(replica) = self.replica_of(&primary.node) {
            known = known.union(&replica.received);
        }
        Some(PrimaryTransactions { known, origin })
    }

    /// Whether this server has tables but has never replicated or logged anything, as after a new installation, while
    /// the primary's data goes back to another server.
    ///
    /// Such a primary may have been restored from a backup, and MariaDB then serves an empty position from the middle
    /// of the history. The tables let replication succeed, so nothing would reveal the missing rows.
    pub fn has_data_of_unknown_origin(&self) -> bool {
        let is_new = self.replica.is_none() && self.executed == Position::default();
        let Some(primary) = self.active_remote_primary().filter(|_| is_new && self.has_tables)
        else {
            return false;
        };

        let Some(origin) = primary.origin.as_deref() else { return false };
        primary.position.originating_from(origin) != primary.position
    }

    /// Another node that has tables, while this server has none and replication will not bring them: they are older
    /// than the binary log, or the applier has failed.
    pub(super) fn node_with_tables_absent_here(&self) -> Option<&str> {
        let Some(primary) = &self.primary else {
            // Before the first promotion, any node with tables is a better primary than this empty one.
            return self.populated.first().map(String::as_str);
        };
        if !self.populated.contains(&primary.node) {
            return None;
        }
        let published = self.others.get(&primary.node)?;

        // Unless the applier has failed, only equal positions are conclusive. A replica that is behind may yet receive
        // the tables, and one that is ahead of the published position may have applied the removal of the last table.
        let is_at_same_position = self.executed.holds(published) && published.holds(&self.executed);
        let has_applied_everything = is_at_same_position && !self.has_backlog();
        let has_applier_failed = self.applier_error().is_some();

        // In either case, replication will apply nothing more that could create the tables.
        (has_applier_failed || has_applied_everything).then_some(primary.node.as_str())
    }
}
