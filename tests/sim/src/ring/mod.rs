//! Rings on a network that loses, delays, repeats and corrupts their encrypted packets.

mod copies;
mod invariants;
mod network;
mod node;
mod world;

pub use copies::Twin;
pub use invariants::{HEAD, Id, Record};
pub use network::Network;
pub use node::Node;
pub use world::{World, timing};
