//! The executor, with agents that the tests write.

#[path = "../common/mod.rs"]
mod common;

mod alerts;
mod classes;
mod executor_suite;
mod leftovers;
mod nasty;
mod precedence;
mod resident;
mod systemd;
mod trial;
