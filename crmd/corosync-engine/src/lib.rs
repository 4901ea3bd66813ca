//! The guarantees of [`crm_messaging::group`] on top of a running Corosync.
//!
//! Corosync's closed process groups (CPG) order messages, but hide gaps, reuse ring IDs, give no bound on a stale quorum
//! and may run unencrypted. [`Adapter`] closes these gaps. It is a state machine without I/O, clock or randomness.
//! [`library`] loads Corosync's client libraries at run time. `docs/design/corosync-engine.md` explains the protocol.

mod adapter;
mod confirmations;
mod corosync;
mod lease;
pub mod library;
mod order;
mod outbox;
mod peers;
mod round;
mod seal;
mod votes;
mod wire;

#[cfg(test)]
mod tests;

pub use adapter::{Adapter, Config, Output, Stats};
pub use corosync::{CorosyncRing, Notice, Process, Timing};
