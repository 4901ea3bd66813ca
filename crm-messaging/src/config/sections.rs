//! What sections of the file say, as types. They know nothing of how it is read: the ring and the quorum are
//! made from them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use super::MAX_LINKS;
use crate::group::NodeId;

/// How the ring works.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TotemConf {
    /// What people call the cluster.
    pub cluster_name: String,
    /// Its first name, if it has got another one since.
    pub founded_as: Option<String>,
    /// All times together; without the next three.
    pub profile: Option<Profile>,
    /// For less than this a node may be silent without being lost.
    pub token: Option<Duration>,
    /// Added to `token` for every node beyond the second.
    pub token_coefficient: Option<Duration>,
    /// Time after which a node that does not agree on a membership is left out of it.
    pub consensus: Option<Duration>,
    /// Largest UDP packet including IP and UDP headers.
    pub netmtu: Option<u16>,
    /// Every packet goes over all links.
    pub every_link: bool,
    /// Silent peers are given up early while no link has a carrier.
    pub isolates_without_carrier: bool,
    /// Which addresses a name resolves to.
    pub ip_version: IpVersion,
    /// The port of every link.
    pub ports: [u16; MAX_LINKS],
    /// The links that carry messages by multicast or broadcast.
    pub multicast: BTreeMap<usize, Multicast>,
}

/// How one packet reaches all nodes of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Multicast {
    /// `mcastaddr`, or the broadcast address.
    pub(super) written: Option<IpAddr>,
    /// Made of the cluster's name: the end of the address if none is written.
    pub(super) cluster: [u8; 2],
    /// A packet passes one router less than this.
    pub ttl: u32,
}

impl Multicast {
    /// Where packets go on a link on which this node has the address `own`.
    pub fn address(&self, own: IpAddr) -> IpAddr {
        let [high, low] = self.cluster;
        self.written.unwrap_or(match own {
            IpAddr::V4(_) => Ipv4Addr::new(239, 192, high, low).into(),
            IpAddr::V6(_) => {
                Ipv6Addr::new(0xff15, 0, 0, 0, 0, 0, 0, u16::from_be_bytes(self.cluster)).into()
            }
        })
    }
}

impl TotemConf {
    /// The name that goes into the keys: clusters of which it differs never hear each other.
    pub fn first_name(&self) -> &str {
        self.founded_as.as_ref().unwrap_or(&self.cluster_name)
    }
}

/// `totem.profile`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// For quiet networks and machines that always run: a lost node is noticed within 200 ms.
    Fast,
    /// What holds without any of these settings.
    Default,
    /// For machines that are moved or stopped for seconds.
    Calm,
}

/// `totem.ip_version`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IpVersion {
    /// IPv4 only.
    V4,
    /// IPv6 only.
    V6,
    /// IPv6 if there is one, else IPv4 (corosync's default).
    #[default]
    V6ThenV4,
    /// IPv4 if there is one, else IPv6.
    V4ThenV6,
}

/// One `node` of the node list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConf {
    /// Its number.
    pub id: NodeId,
    /// What people and the CIB call it.
    pub name: String,
    /// `ring0_addr` and so on: addresses or names, by link number. A number that is not in use has an empty one.
    pub addresses: Vec<String>,
    /// Its weight in the quorum.
    pub votes: u32,
}

impl NodeConf {
    /// The links in use: number and address.
    pub fn links(&self) -> impl Iterator<Item = (usize, &String)> {
        self.addresses.iter().enumerate().filter(|(_, address)| !address.is_empty())
    }

    /// The addresses on the links in use.
    pub fn used_addresses(&self) -> Vec<String> {
        self.links().map(|(_, address)| address.clone()).collect()
    }
}

/// Where messages for people go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoggingConf {
    /// To standard error.
    pub to_stderr: bool,
    /// To the system log.
    pub to_syslog: bool,
    /// To this file.
    pub logfile: Option<PathBuf>,
    /// With all details.
    pub debug: bool,
}

/// What a node does at the request of an administrator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecurityConf {
    /// It runs arbitrary commands.
    pub allow_remote_commands: bool,
    /// It writes configuration files.
    pub allow_remote_copy: bool,
}

/// What provides membership, ordered messages and quorum (`system.engine`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineKind {
    /// The daemon's own ring.
    #[default]
    Ring,
    /// A Corosync that runs beside the daemon.
    Corosync,
}
