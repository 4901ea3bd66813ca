//! Parses the state and the configuration of DRBD, versions 8.4.6 and 9, for all other crates.
//!
//! This crate only interprets text; its callers run the tools. A *copy* is the data of a resource on one node.
//!
//! - [`read`] turns the output of `drbdsetup` into a [`Status`] for each resource.
//! - [`Currency`] classifies a copy by whether it has the newest data. [`score`] derives the promotion score from that.
//! - [`conditions`] derives the warnings for the administrator from a status.
//! - [`definition`] parses DRBD's configuration, and [`risks`] finds the settings that can lose data.
//! - [`stall`] finds disks that complete no requests.

pub mod conditions;
mod currency;
pub mod definition;
mod events;
pub mod risks;
pub mod score;
pub mod stall;
mod status;

pub use currency::Currency;
pub use events::{example, read, read_one};
pub use status::{Connection, Disk, Peer, PeerVolume, Stall, Status, Volume};

/// This file exists while the kernel module is loaded. Without it `drbdsetup` must not be run, because it would load
/// the module.
pub const MODULE: &str = "/proc/drbd";
/// The arguments with which `drbdsetup` prints the input of [`read`].
pub const QUERY: [&str; 4] = ["events2", "--now", "--statistics", "all"];
/// The arguments with which `drbdsetup` prints the input of [`risks::read`].
pub const SETTINGS_QUERY: [&str; 2] = ["show", "all"];
/// The type of DRBD's resource agents, whatever their provider.
pub const AGENT: &str = "drbd";
/// The parameter of those agents that names the DRBD resource.
pub const PARAMETER: &str = "drbd_resource";
/// The meta attribute in which the daemon passes the agents the nodes that a fence device has fenced, and that have
/// not rejoined.
pub const FENCED_NODES: &str = "fenced_uname";

/// Formats an amount of data for a message. A larger unit is used once the amount reaches ten of that unit.
pub fn amount(kib: u64) -> String {
    const KIB_PER_MIB: u64 = 1024;
    const KIB_PER_GIB: u64 = 1024 * KIB_PER_MIB;

    if kib < 10 * KIB_PER_MIB {
        format!("{kib} KiB")
    } else if kib < 10 * KIB_PER_GIB {
        format!("{} MiB", kib / KIB_PER_MIB)
    } else {
        format!("{} GiB", kib / KIB_PER_GIB)
    }
}

/// Parses a version like 8.4.11, from the output of `modinfo` or from the content of [`MODULE`].
pub fn version(text: &str) -> Option<[u32; 3]> {
    let number = text.trim_start_matches("version:").split_whitespace().next()?;
    let mut parts = number.split(['.', '-', '~']);

    let major = parts.next()?.parse().ok()?;
    let minor = parts.next()?.parse().ok()?;
    let patch = parts.next()?.parse().ok()?;
    Some([major, minor, patch])
}
