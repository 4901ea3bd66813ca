//! Everything between nodes: ring membership, total order, quorum, and the messages that daemons exchange.

pub mod address;
pub mod config;
pub mod door;
pub mod engine;
pub mod group;
pub mod link;
pub mod lobby;
pub mod proto;
pub mod quorum;
pub mod tasks;
pub mod totem;
