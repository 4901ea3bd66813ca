//! The integration tests of this crate. `crm_sim::seeds` describes how the random ones choose their seeds.
#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod config;
mod engine;
mod planted;
mod quorum;
mod ring_sim;
