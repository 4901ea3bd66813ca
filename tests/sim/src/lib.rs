//! Deterministic simulators for tests. Each runs the product's own state machines with simulated time, networks and
//! disks, and checks their guarantees after every step. A run depends only on its seed.
//!
//! The simulation of whole clusters, in `crmd/core/src/simulation`, puts controllers on top of them.
// A simulator reports a violation by panicking, and prints the log of a replayed seed.
#![allow(clippy::unwrap_used, clippy::print_stdout)]

pub mod corosync;
mod random;
pub mod ring;
pub mod seeds;
pub mod witness;

use std::time::Duration;

pub use random::{Generators, Rng, choose};

/// So many milliseconds.
pub fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
