//! What the wizard has found on a node with a disk.

use crm_api::task::database::{DatabaseFacts, LocalServer, VolumeCopy};
use crm_api::task::host::DiskFacts;

#[derive(Default)]
pub struct Store {
    pub path: String,
    pub disk: DiskFacts,
    /// None if the disk lacks DRBD's metadata.
    pub copy: Option<VolumeCopy>,
    pub database: DatabaseFacts,
    pub server: LocalServer,
}

pub type Stores<'a> = [(&'a str, &'a Store)];
