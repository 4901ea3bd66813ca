//! What the daemon decides and what it keeps on its disk: all of it that runs in the simulation of whole clusters.
//!
//! Nothing here is async. `crmd` connects it to the ring, the agents and the clients.

pub mod controller;
pub mod files;
pub mod nodelist;
pub mod replication;
pub mod revisions;
#[cfg(test)]
mod simulation;
pub mod stops;
pub mod storage;
pub mod watch;
