//! Packets on the network: sealed, authenticated, each accepted once.

mod echo;
mod header;
mod multicast;
mod paths;
mod replay;
pub mod rotation;
mod session;
mod twin;

pub use echo::{ASK_EVERY, Echoes, Quality};
pub use header::Reject;
pub use multicast::Listeners;
pub use paths::Paths;
pub use session::{Content, Opened, Random, Sessions, system_random};

/// What a sealed packet is longer than its content.
pub const OVERHEAD: usize = header::HEADER + header::TAG;
