//! The steps of a setup or a repair that a member carries out on its own machine, as root.
//!
//! The daemon passes a task to a child process, `crm host-task`. Tasks and their results travel as JSON, so the names of the
//! variants and of their fields are part of the protocol.

pub mod database;
pub mod drbd;
pub mod host;

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// One step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// It concerns the network, a disk or systemd.
    Host(host::HostTask),
    /// It concerns the DRBD resource with this name.
    Drbd(String, drbd::DrbdTask),
    /// It concerns a database.
    Database(database::DatabaseTask),
}

impl Task {
    /// What it changes, as the history records it after "asks NODE to". None if it only reads.
    pub fn change(&self) -> Option<String> {
        match self {
            Task::Host(task) => task.change(),
            Task::Drbd(resource, task) => task.change(resource),
            Task::Database(task) => task.change(),
        }
    }

    /// After this time its process is killed. A change may have to copy a large database.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(if self.change().is_some() { 24 * 3600 } else { 120 })
    }
}
