//! Real resource agents in a cluster of two hosts.

pub mod cluster;
pub mod phases;
pub mod table;

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

/// What went wrong with each row of the [`table`]. A row that is not named has passed.
pub type Findings = BTreeMap<&'static str, Vec<String>>;

/// The machines that a [`cluster::Cluster`] runs on.
pub trait Machines: Sync {
    /// Far longer than any phase takes.
    const LIMIT: Duration;
    /// The polling interval.
    const LOOK: Duration;

    /// A command on a host.
    ///
    /// # Errors
    /// The host is unknown or off.
    fn command(&self, host: &str, words: &[&str]) -> Result<Command, String>;

    /// A file on a host's disk.
    fn file(&self, host: &str, path: &str) -> Option<Vec<u8>>;
}
