//! The tasks that concern a MariaDB or MySQL database on a DRBD device.

use serde::{Deserialize, Serialize};

/// The data directory within the file system, which has a `lost+found` of its own.
pub const DATA: &str = "data";

/// See the module's description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseTask {
    /// Returns [`DatabaseFacts`], or fails if the node lacks something.
    Inspect(Storage),
    /// Creates the file system, unless it exists.
    Format(Storage),
    /// Creates an empty database in it, unless it has one.
    Initialize(Storage),
    /// Copies the local database into it, unless it has a newer one.
    MoveIn(Storage),
}

impl DatabaseTask {
    pub(super) fn change(&self) -> Option<String> {
        Some(match self {
            DatabaseTask::Inspect(_) => return None,
            DatabaseTask::Format(it) => {
                format!("create the {} file system, unless {} has one", it.fstype, it.resource)
            }
            DatabaseTask::Initialize(it) => {
                format!("create an empty database in {}/{DATA}, unless there is one", it.directory)
            }
            DatabaseTask::MoveIn(it) => {
                format!("copy {} to {}/{DATA}, and keep the original", it.local, it.directory)
            }
        })
    }
}

/// Where a database is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    /// The DRBD resource.
    pub resource: String,
    /// The type of its file system.
    pub fstype: String,
    /// The mount point.
    pub directory: String,
    /// The server's configuration file.
    pub config: String,
    /// The data directory of the distribution's own server.
    pub local: String,
}

/// The installation of the server on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseFacts {
    /// It is not Oracle's MySQL.
    pub is_mariadb: bool,
    /// The first two parts of its version.
    pub series: String,
    /// The user and group ID of the account `mysql`.
    pub owner: (u32, u32),
    /// The size of the local data directory; none if it has no database.
    pub local_bytes: Option<u64>,
    /// Some of the schemas in it, without the server's own.
    pub local_schemas: Vec<String>,
}
