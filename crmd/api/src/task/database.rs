//! The tasks that concern a MariaDB or MySQL database.

use serde::{Deserialize, Serialize};

/// The data directory within the file system, which has a `lost+found` of its own.
pub const DATA: &str = "data";

/// See the module's description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseTask {
    /// Returns [`DatabaseFacts`], or fails if the node lacks something.
    Inspect(Storage),
    /// Returns the [`VolumeCopy`] on this backing device, which has DRBD's metadata.
    InspectCopy(String),
    /// Creates the file system on a blank volume.
    Format(Storage),
    /// Creates an empty database in it.
    Initialize(Storage),
    /// Copies the local database into it.
    MoveIn(Storage),
    /// Creates the monitor's account on the running server with this socket, as root.
    CreateMonitorAccount(String, Account),
    /// Returns the [`DatabaseFacts`] of the server with this configuration file, or fails if it cannot replicate
    /// with these nodes.
    InspectReplica(String, Vec<String>),
    /// Writes the settings for replication, and creates the account. The server must be stopped.
    PrepareReplica(Replica),
}

/// An account on a database server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Its name.
    pub user: String,
    /// Its password.
    pub password: String,
}

impl std::fmt::Debug for Account {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.user)
    }
}

/// What a server needs to take part in a replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The server's configuration file.
    pub config: String,
    /// The names and values of its further options.
    pub options: Vec<(String, String)>,
    /// The account of the agent and of replication.
    pub account: Account,
}

impl DatabaseTask {
    pub(super) fn change(&self) -> Option<String> {
        let target = |Storage { directory, set_aside, .. }: &Storage| match set_aside {
            Some(name) => {
                format!("{directory}/{DATA}, REPLACING the database there (renamed to {name})")
            }
            None => format!("{directory}/{DATA}"),
        };

        Some(match self {
            DatabaseTask::Inspect(_)
            | DatabaseTask::InspectCopy(_)
            | DatabaseTask::InspectReplica(..) => return None,
            DatabaseTask::CreateMonitorAccount(_, account) => {
                format!("create the database account {}", account.user)
            }
            DatabaseTask::PrepareReplica(replica) => format!(
                "write the server's settings for replication, and create the account {}",
                replica.account.user
            ),
            DatabaseTask::Format(storage) => {
                format!("create the {} file system on {}", storage.fstype, storage.resource)
            }
            DatabaseTask::Initialize(storage) => {
                format!("create an empty database in {}", target(storage))
            }
            DatabaseTask::MoveIn(storage) => {
                format!("copy {} to {}, and keep the original", storage.local, target(storage))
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
    /// The data directory of the distribution's own server. If it is empty, an inspection asks the server.
    pub local: String,
    /// The options beyond the configuration file: those of the new database, or of the one that is moved in.
    #[serde(default)]
    pub options: String,
    /// The new name for the data directory that the volume has. Without one, a task that finds such a directory fails.
    pub set_aside: Option<String>,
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
    /// The options and the data directory of the node's own server.
    pub server: LocalServer,
}

/// The settings of a node's own server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalServer {
    /// The options in the configuration file that concern paths and durability, as a command line.
    pub configured: String,
    /// The program's defaults for the settings that matter for safety, as a command line.
    #[serde(default)]
    pub defaults: String,
    /// The options of the local database, including the command line of its server if that runs.
    pub in_use: String,
    /// The local data directory.
    pub directory: String,
    /// A server runs on it.
    pub is_running: bool,
    /// Otherwise, the data directory of a server that does run.
    pub other_directory: Option<String>,
    /// A file that refers to a table outside the data directory.
    pub external_table: Option<String>,
}

/// What a backing device with DRBD's metadata contains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VolumeCopy {
    /// It is blank, and has not been synchronized.
    New,
    /// It has data, but its synchronization has not finished.
    Inconsistent,
    /// It is consistent and blank.
    Blank,
    /// It is consistent, and has a file system.
    Formatted(FileSystem),
    /// It is consistent, but its content is unknown, for this reason.
    Unreadable(String),
}

/// The file system on a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSystem {
    /// Its type.
    pub fstype: String,
    /// The space that is left.
    pub free_bytes: u64,
    /// The content of its directory [`DATA`].
    pub database: Option<StoredDatabase>,
    /// The name of something else in its root.
    pub other_file: Option<String>,
}

/// The database on a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredDatabase {
    /// Some of its schemas, without the server's own.
    pub schemas: Vec<String>,
    /// The user ID of its files.
    pub owner: u32,
}
