//! The facts about a *store*: a node that has a disk for the DRBD resource, as opposed to a diskless voter.

use crm_api::task::database::{DatabaseFacts, VolumeCopy};
use crm_api::task::host::DiskFacts;

/// The disk and the database server of one node.
#[derive(Default)]
pub struct Store {
    /// The path of the disk.
    pub path: String,
    pub disk: DiskFacts,
    /// What the DRBD volume on the disk contains. `None` if the disk lacks DRBD's metadata.
    pub copy: Option<VolumeCopy>,
    /// The installed server, and the database outside the volume.
    pub database: DatabaseFacts,
}

/// Stores with the names of their nodes.
pub type Stores<'a> = [(&'a str, &'a Store)];
