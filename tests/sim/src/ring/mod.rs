//! Rings on a network that loses, delays, repeats and corrupts their encrypted packets.

mod invariants;
mod network;
mod node;
mod world;

pub use invariants::{HEAD, Id, Record};
pub use network::Network;
pub use node::Node;
pub use world::{World, timing};
