//! The layer below the ring: it encrypts and authenticates packets, rejects replays, and chooses among several links.

mod echo;
mod header;
mod hello;
mod keys;
mod multicast;
mod paths;
mod replay;
pub mod rotation;
mod session;
mod twin;

pub use echo::{ASK_EVERY, Echoes, Quality};
pub use header::Reject;
pub use hello::Boot;
pub use multicast::Listeners;
pub use paths::Paths;
pub use session::{Content, Opened, Random, Sessions, system_random};

/// The number of bytes that sealing adds to a packet.
pub const OVERHEAD: usize = header::HEADER + header::TAG;
