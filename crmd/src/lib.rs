//! The cluster daemon: connects the controller of [`crmd_core`] to the engine, the disk, agents and clients.

mod account;
mod adopt;
mod agent_survey;
mod agent_updates;
mod alerts;
mod child;
mod clock;
mod connections;
mod driver;
mod engine;
mod enroll;
mod executor;
mod fence_test;
mod gate;
mod history_fetch;
mod history_reply;
mod host_queries;
mod join_service;
mod journal;
mod keys;
mod logging;
mod modes;
mod nodelist;
mod notify;
mod panics;
mod reload;
mod remote;
mod remote_hosts;
mod running;
mod scores;
mod server;
mod start;
mod supervisor;
mod sys;
mod unit_survey;

pub use start::{Carried, run};
