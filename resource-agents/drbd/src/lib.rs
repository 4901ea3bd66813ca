//! The one reader of DRBD's state and configuration, for versions 8.4.6 and 9. It only interprets text; its callers run the tools.

pub mod conditions;
mod currency;
pub mod definition;
mod events;
pub mod score;
mod status;

pub use currency::Currency;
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
/// The file in the daemon's run directory with a line `RESOURCE NODE` for each other member that
/// [writes alone](Status::writes_alone).
pub const LONE_WRITERS: &str = "drbd-lone-writers";

/// An amount of data for a message.
pub fn amount(kib: u64) -> String {
    match kib {
        ..10_240 => format!("{kib} KiB"),
        10_240..10_485_760 => format!("{} MiB", kib >> 10),
        _ => format!("{} GiB", kib >> 20),
    }
}

/// Reads a version like 8.4.11, as `modinfo` prints it or as [`MODULE`] begins.
pub fn version(text: &str) -> Option<[u32; 3]> {
    let number = text.trim_start_matches("version:").split_whitespace().next()?;
    let mut parts = number.split(['.', '-', '~']).map(|part| part.parse().ok());
    Some([parts.next()??, parts.next()??, parts.next()??])
}
