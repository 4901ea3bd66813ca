//! The layout of the messages between the client libraries and the server.
//!
//! They are C structures in the machine's byte order, mostly with every field aligned to 8 bytes. A request starts
//! with its ID at offset 0 and its size at 8. A reply or event also has a status at 16, and its body starts at 24.
//! Clients do not clear padding, so it is never read.

pub mod handshake;
mod request;

use bytes::Bytes;
use crm_messaging::group::{NodeId, RingId};

pub use request::{
    CfgRequest, CmapRequest, CpgRequest, Fragment, Malformed, QuorumRequest, Request, VoteRequest,
};

/// The size of the header of a reply or event.
const HEADER: usize = 24;
/// The longest name of a process group.
pub const MAX_GROUP_NAME: usize = 128;
/// The longest cmap key.
pub const MAX_KEY: usize = 255;

/// One of Corosync's services. Each has its own socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// Closed process groups: membership and totally ordered messages.
    Cpg,
    /// Whether the cluster has quorum.
    Quorum,
    /// The votes behind the quorum.
    VoteQuorum,
    /// Node addresses, and expelling a node.
    Cfg,
    /// The configuration as keys and values.
    Cmap,
}

impl Api {
    /// All services.
    pub const ALL: [Api; 5] = [Api::Cpg, Api::Quorum, Api::VoteQuorum, Api::Cfg, Api::Cmap];

    /// The name of its socket.
    pub fn name(self) -> &'static str {
        match self {
            Api::Cpg => "cpg",
            Api::Quorum => "quorum",
            Api::VoteQuorum => "votequorum",
            Api::Cfg => "cfg",
            Api::Cmap => "cmap",
        }
    }
}

/// The values of `cs_error_t` that this server returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Ok = 1,
    TryAgain = 6,
    InvalidParam = 7,
    Access = 11,
    NotExist = 12,
    Exist = 14,
    NoResources = 18,
    NotSupported = 19,
    TooBig = 26,
    /// The end of an iteration.
    NoSections = 27,
}

/// A reply or event. The payload is shared between all recipients of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// The header and the fixed fields.
    pub head: Bytes,
    /// What follows them.
    pub payload: Bytes,
}

impl Packet {
    /// A reply that has only a status.
    pub(crate) fn status(id: u32, status: Status) -> Packet {
        Builder::with_status(id, status).build()
    }

    /// The size in bytes.
    pub fn size(&self) -> usize {
        self.head.len() + self.payload.len()
    }
}

/// Builds a [`Packet`]. Fields are placed by their offsets, in ascending order, and gaps are zero.
pub(crate) struct Builder(Vec<u8>);

/// A count or length for a 32-bit field. All of them are bounded far below its range.
pub(crate) fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

impl Builder {
    pub(crate) fn new(id: u32) -> Builder {
        Builder::with_status(id, Status::Ok)
    }

    pub(crate) fn with_status(id: u32, status: Status) -> Builder {
        Builder(Vec::new()).u32(0, id).u32(16, status as u32).pad(HEADER)
    }

    /// Extends the packet with zeros up to `offset`.
    pub(crate) fn pad(mut self, offset: usize) -> Builder {
        debug_assert!(offset >= self.0.len(), "fields overlap");
        self.0.resize(offset, 0);
        self
    }

    pub(crate) fn append(mut self, bytes: &[u8]) -> Builder {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(crate) fn bytes(self, offset: usize, bytes: &[u8]) -> Builder {
        self.pad(offset).append(bytes)
    }

    pub(crate) fn u32(self, offset: usize, value: u32) -> Builder {
        self.bytes(offset, &value.to_ne_bytes())
    }

    pub(crate) fn u64(self, offset: usize, value: u64) -> Builder {
        self.bytes(offset, &value.to_ne_bytes())
    }

    /// A `mar_cpg_name_t`, 136 bytes.
    pub(crate) fn group(self, offset: usize, name: &[u8]) -> Builder {
        self.u32(offset, count(name.len())).bytes(offset + 8, name).pad(offset + 8 + MAX_GROUP_NAME)
    }

    /// A `mar_name_t`, 264 bytes.
    pub(crate) fn key(self, offset: usize, name: &str) -> Builder {
        let length = u16::try_from(name.len()).unwrap_or(u16::MAX).to_ne_bytes();
        self.bytes(offset, &length).bytes(offset + 8, name.as_bytes()).pad(offset + 8 + MAX_KEY + 1)
    }

    /// A ring ID, 16 bytes.
    pub(crate) fn ring(self, offset: usize, ring: RingId) -> Builder {
        self.u32(offset, ring.representative.0).u64(offset + 8, ring.seq)
    }

    /// Appends node IDs of 4 bytes each.
    pub(crate) fn nodes<'a>(self, nodes: impl IntoIterator<Item = &'a NodeId>) -> Builder {
        nodes.into_iter().fold(self, |packet, node| packet.append(&node.0.to_ne_bytes()))
    }

    /// Appends a `mar_cpg_address_t`, 24 bytes.
    pub(crate) fn member(self, node: NodeId, pid: u32, reason: u32) -> Builder {
        let at = self.0.len();
        self.u32(at, node.0).u32(at + 8, pid).u32(at + 16, reason).pad(at + 24)
    }

    pub(crate) fn build(self) -> Packet {
        self.with_payload(Bytes::new())
    }

    pub(crate) fn with_payload(mut self, payload: Bytes) -> Packet {
        let size = count(self.0.len() + payload.len());
        self.0[8..12].copy_from_slice(&size.to_ne_bytes());
        Packet { head: self.0.into(), payload }
    }
}
