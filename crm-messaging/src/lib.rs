//! Everything between nodes: ring membership, total order, quorum, and the messages that daemons exchange.

pub mod accept_queue;
pub mod address;
pub mod config;
pub mod engine;
pub mod group;
pub mod invariant;
pub mod join;
pub mod link;
pub mod proto;
pub mod quorum;
pub mod totem;
