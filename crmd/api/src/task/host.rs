//! The tasks that concern a machine's network, disks and systemd units.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

/// Those that change something have no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostTask {
    /// Returns [`HostFacts`] with these units.
    Inspect(Vec<String>),
    /// Returns the [`DiskFacts`] of this block device.
    InspectDisk(String),
    /// Returns [`MachineFacts`] about these programs and files.
    InspectMachine {
        /// Their names.
        programs: Vec<String>,
        /// Their paths.
        files: Vec<String>,
    },
    /// Returns whether a host accepts or refuses a connection to this address.
    IsAnswered(SocketAddr),
    /// Returns the number of connections to these real servers, each `ADDRESS[:PORT]`, or null if no director is
    /// active on this machine.
    CountConnections(Vec<String>),
    /// Removes all signatures from a block device that is not in use, and overwrites its beginning and its end.
    EraseDisk(String),
    /// Keeps these units from starting at boot.
    DisableUnits(Vec<String>),
    /// Stops these units.
    StopUnits(Vec<String>),
    /// Turns on the forwarding of IPv4, now and at every boot.
    EnableForwarding,
}

impl HostTask {
    pub(super) fn change(&self) -> Option<String> {
        Some(match self {
            HostTask::Inspect(_)
            | HostTask::InspectDisk(_)
            | HostTask::InspectMachine { .. }
            | HostTask::CountConnections(_)
            | HostTask::IsAnswered(_) => {
                return None;
            }
            HostTask::EraseDisk(path) => format!("ERASE {path}"),
            HostTask::DisableUnits(units) => format!("disable {}", units.join(", ")),
            HostTask::StopUnits(units) => format!("stop {}", units.join(", ")),
            HostTask::EnableForwarding => "turn on IP forwarding, and turn off redirects".into(),
        })
    }
}

/// What a setup has to know of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostFacts {
    /// As `uname -n` prints it.
    pub host_name: String,
    /// Its addresses; the primary one of an interface comes first.
    pub addresses: Vec<Address>,
    /// The units that start at boot, of those that were named.
    pub enabled_units: Vec<String>,
    /// Those that run.
    pub active_units: Vec<String>,
    /// Its kernel has IPVS, or a module for it.
    pub has_ipvs: bool,
}

/// What the setup of fencing has to know of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineFacts {
    /// Its SMBIOS UUID, if it has one.
    pub uuid: Option<String>,
    /// The programs that are not installed, of those that were named.
    pub missing_programs: Vec<String>,
    /// The same for the files.
    pub missing_files: Vec<String>,
}

/// An address of an interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The interface.
    pub interface: String,
    /// The address.
    pub ip: IpAddr,
    /// The length of its network's prefix.
    pub prefix: u32,
}

impl Address {
    /// Whether another address is in its network.
    pub fn is_near(&self, other: IpAddr) -> bool {
        match (self.ip, other) {
            (IpAddr::V4(a), IpAddr::V4(b)) => {
                (a.to_bits() ^ b.to_bits()).leading_zeros() >= self.prefix
            }
            (IpAddr::V6(a), IpAddr::V6(b)) => {
                (a.to_bits() ^ b.to_bits()).leading_zeros() >= self.prefix
            }
            _ => false,
        }
    }
}

/// A block device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskFacts {
    /// Its size.
    pub bytes: u64,
    /// What is on it, such as `ext4`; none if it is blank.
    pub content: Option<String>,
    /// It ends with DRBD's metadata.
    pub has_metadata: bool,
    /// It or one of its partitions is mounted, or belongs to another device.
    pub is_busy: bool,
    /// The DRBD resource whose configuration names it.
    pub drbd_resource: Option<String>,
}
