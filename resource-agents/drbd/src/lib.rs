//! The one reader of DRBD's state and configuration, for versions 8.4.6 and 9. It only interprets text; its callers run the tools.

pub mod conditions;
pub mod definition;
mod events;
mod status;

pub use events::{example, read, read_one};
pub use status::{Connection, Disk, Peer, PeerVolume, Status, Volume};

/// This file exists while the kernel module is loaded. Without it `drbdsetup` must not be run, because it would load the module.
pub const MODULE: &str = "/proc/drbd";
/// The arguments with which `drbdsetup` prints the input of [`read`].
pub const QUERY: [&str; 4] = ["events2", "--now", "--statistics", "all"];
/// The type of DRBD's resource agents, whatever their provider.
pub const AGENT: &str = "drbd";
/// Their parameter with the name of the DRBD resource.
pub const PARAMETER: &str = "drbd_resource";
/// The meta attribute in which the daemon passes them the nodes that a device has fenced, and that have not returned.
pub const FENCED_NODES: &str = "fenced_uname";

/// Reads a version like 8.4.11, as `modinfo` prints it or as [`MODULE`] begins.
pub fn version(text: &str) -> Option<[u32; 3]> {
    let number = text.trim_start_matches("version:").split_whitespace().next()?;
    let mut parts = number.split(['.', '-', '~']).map(|part| part.parse().ok());
    Some([parts.next()??, parts.next()??, parts.next()??])
}
