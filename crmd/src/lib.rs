//! The cluster daemon: what connects the controller of [`crmd_core`] to ring, disk, agents and clients.

mod adopt;
mod agent_updates;
mod alarm;
mod alerts;
mod batching;
mod checkpoint;
mod clock;
mod connections;
mod doorman;
mod driver;
mod fence_test;
mod gate;
mod guardian;
mod journal;
mod keys;
mod logging;
mod modes;
mod nodelist;
mod notify;
mod reload;
mod remote;
mod ringstate;
mod running;
mod scores;
mod server;
mod start;

pub use start::{Carried, run};
