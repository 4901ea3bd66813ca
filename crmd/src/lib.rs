//! The cluster daemon: the controller, and what connects it to ring, disk, agents and clients.

mod adopt;
mod alerts;
mod batching;
mod clock;
mod connections;
pub mod controller;
mod doorman;
mod driver;
mod fence_test;
mod files;
mod gate;
mod guardian;
mod journal;
mod logging;
mod modes;
mod nodelist;
mod notify;
mod reload;
mod remote;
mod replication;
mod revisions;
mod ringstate;
mod running;
mod scores;
mod server;
mod start;
mod storage;

pub use start::{Carried, run};
