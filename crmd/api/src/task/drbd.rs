//! The tasks that concern a DRBD resource.

use crm_drbd::definition::Definition;
use serde::{Deserialize, Serialize};

/// The file with the settings that all resources inherit.
pub const COMMON_FILE: &str = "/etc/drbd.d/global_common.conf";

/// Those that change something have no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DrbdTask {
    /// Returns [`DrbdFacts`].
    Inspect,
    /// Returns the current [`Status`](crm_drbd::Status).
    Status,
    /// Writes a file in /etc/drbd.d, unless DRBD rejects it.
    Define {
        /// Its path.
        file: String,
        /// Its content.
        text: String,
    },
    /// Releases the disks, unless this is the primary and they work.
    Detach,
    /// Creates metadata on disks that have no signature.
    CreateMetadata,
    /// Brings the resource up, or makes it match its configuration.
    Adjust,
    /// Waits until all peers are connected.
    AwaitPeers,
    /// If all copies are new, declares them equal.
    SkipFirstSync,
    /// Makes this copy the source of a full synchronization. Fails unless all copies are new.
    StartFirstSync,
    /// Connects a secondary, and lets the peer's data win a split brain.
    DiscardChanges,
    /// Marks a consistent copy as up to date.
    Accept,
    /// Takes the resource down.
    Down,
}

impl DrbdTask {
    pub(super) fn change(&self, resource: &str) -> Option<String> {
        Some(match self {
            DrbdTask::Inspect | DrbdTask::Status | DrbdTask::AwaitPeers => return None,
            DrbdTask::Define { file, .. } => format!("write {file}"),
            DrbdTask::Detach => format!("detach the disk of {resource}"),
            DrbdTask::CreateMetadata => format!("create DRBD's metadata for {resource}"),
            DrbdTask::Adjust => format!("attach and connect {resource}"),
            DrbdTask::SkipFirstSync => {
                format!("skip the first synchronization of {resource}, whose disks are blank")
            }
            DrbdTask::StartFirstSync => format!("start the first synchronization of {resource}"),
            DrbdTask::DiscardChanges => {
                format!("DISCARD the changes to {resource} since the split brain")
            }
            DrbdTask::Accept => format!("mark the copy of {resource} as up to date"),
            DrbdTask::Down => format!("take {resource} down"),
        })
    }
}

/// The installation of DRBD on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrbdFacts {
    /// The major version of the kernel module.
    pub version: u32,
    /// The directory of the fence handlers, if they are installed.
    pub handlers: Option<String>,
    /// The handlers find the cluster's commands.
    pub has_links: bool,
    /// The content of [`COMMON_FILE`]; none if it cannot be read.
    pub common: Option<String>,
    /// All configured resources.
    pub definitions: Vec<Definition>,
    /// The content of the file that defines this resource, or else of the one that has its name.
    pub text: Option<String>,
}
