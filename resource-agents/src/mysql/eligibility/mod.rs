//! Decides whether a read-only instance is healthy and may be promoted. It performs no I/O.
//!
//! The rule: an instance may be promoted only if it is known to have what the last primary acknowledged, within
//! `max_slave_lag`, or if the administrator has chosen it and so accepted the loss. A check has three steps:
//!
//! 1. The caller gathers the [`Facts`] from the server and the cluster.
//! 2. [`History::observe`] notes whether the replica is in sync. A failed primary cannot be compared with any more,
//!    so a failover relies on what earlier checks have observed.
//! 3. [`Facts::verdict`] combines the single checks in [`defects`] into a [`Verdict`].
//!
//! # Terms
//!
//! - A *position* is a set of transactions, given by their GTIDs. Each node *publishes* its position in a node
//!   attribute. A node counts as *online* here if it has a published position.
//! - The *last primary* is the server in the cluster's [record](super::primary::Primary). It may still run, have
//!   failed, or have been demoted.
//! - The record's [*mode*](super::primary::Mode) states what a replica can assume about the transactions that the
//!   primary acknowledged. The administrator *chooses* a node by writing only its name into the record.
//! - The *origin* of a transaction is the ID or UUID of the server that first committed it.
//! - A replica has two threads. The *receiver* copies the primary's binary log into the local *relay log*, and the
//!   *applier* commits the transactions from there.
//! - Transactions that wait in the relay log are a *backlog* while the applier runs, and *stranded* if it has stopped.
//! - A server has *diverged* if it has transactions that the last primary never had. These are called *errant*.
//! - A *reseed* replaces a replica's data with a copy of the primary's.

mod defects;
mod facts;
mod history;
mod verdict;

pub use facts::Facts;
pub use history::History;
pub use verdict::{Remedy, Stage, Verdict};

#[cfg(test)]
#[path = "eligibility_test.rs"]
mod tests;
