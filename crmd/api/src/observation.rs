//! What each member has found out about its own machine, and how a daemon talks to its observer (`crm observe`).
//!
//! All of it travels as JSON. None of it enters the CIB, so it causes no plan and cannot delay a recovery. Two things have
//! effects. The state of DRBD begins and ends the bans on promoting a copy that has missed writes, and the recorded runs
//! decide whether a failed stop blocks a new resource.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::proto::Event;
use crate::unit_query::Strays;

/// The subject of a check of [`Need::Import`] if the imported files are not known.
pub const UNKNOWN_IMPORT: &str = "crm import FILE --apply";

/// The most bytes of a report or a ledger.
pub const MAX_BYTES: usize = 1 << 20;
/// The directory of the archived incidents, in that of the history.
pub const ARCHIVE: &str = "incidents";
/// The name of the archive's index. Like each record, it is a file with the extension `json`.
pub const INDEX: &str = "index";

/// What one member shares with the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// The last readiness checks that have a result.
    pub checks: Vec<Check>,
    /// Those that have none.
    pub unchecked: Vec<Unchecked>,
    /// When these checks began, in seconds of the epoch. None before the first checks have ended.
    pub checked_at: Option<i64>,
    /// When the node's state directory was created, in seconds of the epoch. Whatever ran under the node's name before
    /// that ran on another installation.
    pub installed_at: Option<i64>,
    /// Why the checks are not current. The member decides that with its monotonic clock.
    pub outdated: Option<String>,
    /// The units that something else has started.
    pub strays: Strays,
    /// The addresses that something else has added.
    pub stray_addresses: StrayAddresses,
    /// The lowest public TCP port of each systemd unit that runs there, by the ID of its resource.
    pub ports: BTreeMap<String, u16>,
    /// What the last tests of the fence devices have found.
    pub fence_defects: Vec<FenceDefect>,
    /// Why this member gets no vote from the quorum device.
    pub witness: Option<String>,
    /// Why the last call of an alert program has failed, by the ID of its recipient.
    pub alerts: BTreeMap<String, String>,
    /// The observer's duties that keep failing, each in a sentence.
    pub errors: Vec<String>,
    /// [`Duty::Watch`] is one of those, so the next member has to do it.
    pub cannot_watch: bool,
    /// The DRBD resources that are up.
    pub drbd: Vec<crm_drbd::Status>,
}

/// The IP addresses that a member has although its history has their resources as stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StrayAddresses {
    /// By the ID of the resource.
    pub addresses: BTreeMap<String, String>,
    /// As [`Strays::last_call`].
    pub last_call: Option<u64>,
}

/// Something that a node needs to start resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Need {
    /// An agent or a systemd unit.
    Agent,
    /// The value of a secret parameter.
    Secret,
    /// An executable.
    Program,
    /// A configuration file.
    File,
    /// A user account.
    User,
    /// The numeric IDs of a user who owns files on shared storage. They must be equal on all nodes.
    Owner,
    /// A network interface with a carrier.
    Interface,
    /// A block device.
    Disk,
    /// The paths of the files that a database needs for a recovery. They must move with it, and be equal on all nodes.
    DataFiles,
    /// The program of an alert. The resources of such a check are recipients.
    Alert,
    /// The files that match a pattern. The digest consists of their names, separated by slashes.
    Directory,
    /// A server's own test of its configuration, or the check command of a resource.
    Test,
    /// The subject is a resource, or a part of its checks in words.
    Resource,
    /// Imported files are as they were then. The subject is the command that imports them, and no resource needs it.
    Import,
    /// That a server's certificate has not expired. The subject is its path.
    Certificate,
    /// That it is not about to expire. There is a result only if it is, and that does not keep the server from starting.
    Renewal,
    /// Something that only another release checks.
    #[serde(other)]
    Other,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// It is there. The digest or version, if there is one, is compared with those of the other nodes.
    Present(String),
    /// It is lacking, for this reason. That counts only if it is present on another node: otherwise it may be on shared
    /// storage, or not be needed at all.
    Absent(String),
    /// The same for something that a start certainly needs. That also counts if the node that runs the resource lacks it.
    Missing(String),
    /// It is certainly unusable, for this reason.
    Failed(String),
}

/// A readiness check that has a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// What kind of thing was checked.
    pub need: Need,
    /// Its name or path.
    pub subject: String,
    /// The primitives that need it.
    pub resources: Vec<String>,
    /// What was found.
    pub outcome: Outcome,
    /// For an expensive check: the digest of its inputs. It is repeated when they change.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub inputs: String,
}

/// A readiness check that could not tell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unchecked {
    /// What kind of thing was to be checked.
    pub need: Need,
    /// Its name or path.
    pub subject: String,
    /// The primitives that need it.
    pub resources: Vec<String>,
    /// Why there is no result.
    pub reason: String,
    /// It follows from the setup, such as a file on a shared volume, and not from a fault.
    pub is_expected: bool,
}

/// A fence device that has not worked from this member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceDefect {
    /// Its resource.
    pub device: String,
    /// The node that it cannot fence; none if it does not work at all.
    pub target: Option<String>,
    /// Why.
    pub reason: String,
}

/// What a daemon starts its observer for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// Check whether this node could start the resources.
    Readiness,
    /// On the coordinator or its deputy: follow the state of the services, and send notifications.
    Watch,
    /// Move finished incidents into this node's archive.
    Archive,
    /// Send a test notification to every recipient.
    Test,
}

impl Duty {
    /// All of them.
    pub const ALL: [Duty; 4] = [Duty::Readiness, Duty::Watch, Duty::Archive, Duty::Test];

    /// The argument of `crm observe`.
    pub fn name(self) -> &'static str {
        match self {
            Duty::Readiness => "readiness",
            Duty::Watch => "watch",
            Duty::Archive => "archive",
            Duty::Test => "test",
        }
    }
}

/// The observer's standard input.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Order {
    /// The name of this node.
    pub node: String,
    /// A user waits for the result.
    pub is_urgent: bool,
    /// This member watches because the coordinator cannot.
    pub is_deputy: bool,
    /// The members' last ledgers, where they differ from the newest. One may come from the other side of a partition.
    pub replaced_ledgers: Vec<String>,
    /// The previous readiness checks.
    pub checks: Vec<Check>,
    /// [`Output::cache`] of the previous run.
    pub cache: String,
}

/// The observer's standard output.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Output {
    /// The new readiness checks.
    pub checks: Option<Vec<Check>>,
    /// Those that could not tell.
    pub unchecked: Vec<Unchecked>,
    /// When the checks began, in seconds of the epoch.
    pub checked_at: Option<i64>,
    /// For [`NodeReport::installed_at`].
    pub installed_at: Option<i64>,
    /// For [`NodeReport::ports`].
    pub ports: BTreeMap<String, u16>,
    /// What the daemon itself has found while the checks ran.
    #[serde(skip)]
    pub strays: Strays,
    /// The addresses of resources that this node has, by the ID of the resource.
    pub held_addresses: BTreeMap<String, String>,
    /// Those of them whose resources the daemon knows to be stopped here.
    #[serde(skip)]
    pub stray_addresses: StrayAddresses,
    /// What the next run of this duty can reuse. It stays in the daemon's memory.
    pub cache: String,
    /// The coordinator's ledger, if it has changed, with its serial number.
    pub ledger: Option<(u64, String)>,
    /// For the history of all members.
    pub events: Vec<Event>,
    /// The result of a test for each recipient.
    pub deliveries: Deliveries,
    /// When the duty is due again although nothing has happened, if that is sooner than usual.
    pub again_in_ms: Option<u64>,
    /// The processor time that it has used.
    pub cpu_ms: u64,
}

/// Each recipient, with the result of sending it a message.
pub type Deliveries = Vec<(String, Result<(), String>)>;
