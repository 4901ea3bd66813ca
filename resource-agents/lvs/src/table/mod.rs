//! The table of ipvs: virtual services and their real servers, as values.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

mod change;
mod save;

pub use change::{Change, difference};
pub(crate) use save::{flag_words, prefix, scheduler_flags};
pub use save::{read, read_named, write};

/// Bytes of a name in the kernel, its closing zero included.
const NAME: usize = 16;

/// Everything that the kernel distributes.
pub type Table = BTreeMap<ServiceId, Pool>;

/// A service with its real servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pool {
    /// How connections are distributed.
    pub service: Service,
    /// To whom.
    pub servers: BTreeMap<SocketAddr, Server>,
}

/// The protocol of a virtual service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Sctp => "sctp",
        })
    }
}

/// The family of the addresses behind a firewall mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

impl Family {
    /// That of an address.
    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// The length of an address in bits: as a netmask, one host.
    pub fn bits(self) -> u8 {
        match self {
            Self::V4 => 32,
            Self::V6 => 128,
        }
    }
}

/// What a client connects to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ServiceId {
    /// An address with a port. Port 0 is every port, for persistent services.
    Address(Protocol, SocketAddr),
    /// Whatever the packet filter has marked with this number.
    Mark(u32, Family),
}

impl ServiceId {
    /// The family of its addresses.
    pub fn family(&self) -> Family {
        match self {
            Self::Address(_, address) => Family::of(address.ip()),
            Self::Mark(_, family) => *family,
        }
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(protocol, address) => write!(f, "{protocol} {address}"),
            Self::Mark(mark, Family::V4) => write!(f, "mark {mark}"),
            Self::Mark(mark, Family::V6) => write!(f, "mark {mark} ipv6"),
        }
    }
}

/// The name of a scheduler or of a persistence engine, which are modules of the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name(String);

impl Name {
    /// A name that the kernel can hold.
    pub fn new(text: &str) -> Option<Self> {
        let fits = !text.is_empty()
            && text.len() < NAME
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        fits.then(|| Self(text.to_owned()))
    }

    /// As text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The schedulers of Linux.
pub const SCHEDULERS: &[&str] = &[
    "rr", "wrr", "lc", "wlc", "sed", "nq", "sh", "dh", "lblc", "lblcr", "mh", "ovf", "fo", "twos",
];

/// Clients that come back get the same real server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Persistence {
    /// For so many seconds after their last connection.
    pub seconds: u32,
    /// Clients that share so many first bits of their address count as one.
    pub prefix: u8,
}

/// How a virtual service distributes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The scheduler.
    pub scheduler: Name,
    /// Whether clients stay with their server.
    pub persistence: Option<Persistence>,
    /// What else than the address tells clients apart, for example `sip`.
    pub engine: Option<Name>,
    /// Each packet is a connection of its own (UDP).
    pub one_packet: bool,
    /// Flags 1 to 3 of the scheduler, as bits 0 to 2.
    pub scheduler_flags: u8,
}

impl Service {
    /// A service with this scheduler and nothing else.
    pub fn new(scheduler: Name) -> Self {
        Self { scheduler, persistence: None, engine: None, one_packet: false, scheduler_flags: 0 }
    }
}

/// How packets get to a real server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarding {
    /// NAT: with another address, and back through the director.
    Masquerade,
    /// As they are, to its hardware address.
    Direct,
    /// Inside other packets.
    Tunnel(Tunnel),
    /// It is this host. Only kernels say so; nobody asks for it.
    Local,
}

/// How packets are wrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tunnel {
    /// In what.
    pub kind: TunnelKind,
    /// Port of GUE.
    pub port: u16,
    /// Checksums, as the kernel's flags: 0 none, 1 there, 2 remote checksum offload.
    pub flags: u16,
}

/// In what packets are wrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TunnelKind {
    /// IP in IP.
    #[default]
    Ipip,
    /// Generic UDP encapsulation.
    Gue,
    /// Generic routing encapsulation.
    Gre,
}

/// A real server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Server {
    /// How packets get there.
    pub forwarding: Forwarding,
    /// Its share. With 0 it keeps what it has and gets nothing new.
    pub weight: u32,
    /// From so many connections on it gets no more; 0 is no limit.
    pub upper: u32,
    /// Below so many it gets more again; 0 is three quarters of `upper`.
    pub lower: u32,
}

impl Server {
    /// Whether the kernel has what is wanted: a server on this host is forwarded to as the kernel likes.
    fn serves_as(&self, wanted: &Self) -> bool {
        let forwarding = match self.forwarding {
            Forwarding::Local => wanted.forwarding,
            other => other,
        };
        Self { forwarding, ..*self } == *wanted
    }
}

#[cfg(test)]
#[path = "table_test.rs"]
mod tests;
