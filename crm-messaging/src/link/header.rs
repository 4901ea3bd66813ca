//! The header of every packet, and the nonce that is derived from it.
//!
//! ```text
//! 0  "cR", version, kind    4  cluster   8  sender    12  target (0: all)
//! 16 session (16 bytes)     32 counter   40 content, tag (16 bytes)
//! ```
//!
//! The counter alone would give every packet of a session its own nonce, but a virtual machine that is restored from
//! a snapshot counts the same numbers again. So the nonce also has a *salt* of 48 random bits. A session ends in a fixed
//! mark, and in a salted packet the salt takes the place of that mark.
//!
//! The oldest nodes have no mark, and cannot read a salted packet. The handshake with them is unsalted, so that the ring
//! gets their probes and can report them as outdated.

use ring::aead::Nonce;

use crate::group::NodeId;

pub(super) const HEADER: usize = 40;
pub(super) const TAG: usize = 16;
const MAGIC: [u8; 2] = *b"cR";
const VERSION: u8 = 1;
/// Set in the kind of a packet that has a salt.
const SALTED: u8 = 0x80;
const MARK: Salt = *b"salted";
const MARK_AT: usize = size_of::<SessionId>() - MARK.len();

pub(super) type Salt = [u8; 6];
/// The beginning of the hash of a cluster's name.
pub(super) type ClusterTag = [u8; 4];

/// Why a packet was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reject {
    /// It is not a packet of this protocol.
    Foreign,
    /// It has another version of the protocol.
    Version(NodeId, u8),
    /// It belongs to a cluster of another name.
    Cluster(NodeId),
    /// From a node that is not in the list, or for another node.
    Unlisted,
    /// It does not authenticate.
    Unauthentic(NodeId),
    /// It was seen before, or its session has not completed the handshake.
    Replayed,
}

/// Identifies one start of a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SessionId(pub(super) [u8; 16]);

impl SessionId {
    /// The session with these first bytes, of a daemon that reads salted packets.
    pub(super) fn marked(mut bytes: [u8; 16]) -> SessionId {
        bytes[MARK_AT..].copy_from_slice(&MARK);
        SessionId(bytes)
    }

    /// Whether its daemon reads salted packets.
    pub(super) fn takes_salt(&self) -> bool {
        self.0.ends_with(&MARK)
    }
}

/// What a packet is for. A release drops the kinds that it does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A packet of the ring.
    Data = 0,
    /// The handshake.
    Hello = 1,
    /// On which links the receiver is heard.
    Links = 2,
    /// Measures a link.
    Echo = 3,
    /// Whose multicast packets arrive at the sender.
    Beacon = 4,
    /// How far a session of the receiver is known to have counted.
    Counted = 5,
    /// A session is refused, because another machine has its node ID. It is the receiver's, or the sender's own.
    Refused = 6,
}

/// The fields of the header, apart from the constant ones.
pub(super) struct Header {
    pub(super) kind: Kind,
    pub(super) from: NodeId,
    /// `None`: anybody.
    pub(super) to: Option<NodeId>,
    pub(super) session: SessionId,
    pub(super) salt: Option<Salt>,
    pub(super) counter: u64,
}

impl Header {
    pub(super) fn bytes(&self, cluster: ClusterTag) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[..4].copy_from_slice(&[MAGIC[0], MAGIC[1], VERSION, self.kind as u8]);
        bytes[4..8].copy_from_slice(&cluster);
        bytes[8..12].copy_from_slice(&self.from.0.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.to.map_or(0, |node| node.0).to_le_bytes());
        bytes[16..32].copy_from_slice(&self.session.0);
        bytes[32..].copy_from_slice(&self.counter.to_le_bytes());
        if let Some(salt) = self.salt {
            bytes[3] |= SALTED;
            bytes[16 + MARK_AT..32].copy_from_slice(&salt);
        }
        bytes
    }

    /// The header of a packet of this cluster. Nothing in it is authenticated yet.
    pub(super) fn read(packet: &[u8], cluster: ClusterTag) -> Result<Header, Reject> {
        use Kind::{Beacon, Counted, Data, Echo, Hello, Links, Refused};
        if packet.len() < HEADER + TAG || packet[..2] != MAGIC {
            return Err(Reject::Foreign);
        }

        let node = |at| NodeId(u32::from_le_bytes(field(packet, at)));
        let from = node(8);
        if packet[2] != VERSION {
            return Err(Reject::Version(from, packet[2]));
        }
        if packet[4..8] != cluster {
            return Err(Reject::Cluster(from));
        }

        let kinds = [Data, Hello, Links, Echo, Beacon, Counted, Refused];
        let kind = *kinds.get(usize::from(packet[3] & !SALTED)).ok_or(Reject::Unlisted)?;
        let salt = (packet[3] & SALTED != 0).then(|| field(packet, 16 + MARK_AT));
        let session = field(packet, 16);
        Ok(Header {
            kind,
            from,
            to: Some(node(12)).filter(|to| to.0 != 0),
            session: if salt.is_some() { SessionId::marked(session) } else { SessionId(session) },
            salt,
            counter: u64::from_le_bytes(field(packet, 32)),
        })
    }

    /// The salt lies around the lower 48 bits of the counter, which last for years at a million packets a second.
    pub(super) fn nonce(&self) -> Nonce {
        let salt = self.salt.unwrap_or_default();
        let mut bytes = [0; 12];
        bytes[..4].copy_from_slice(&salt[..4]);
        bytes[4..].copy_from_slice(&self.counter.to_le_bytes());
        bytes[10] ^= salt[4];
        bytes[11] ^= salt[5];
        Nonce::assume_unique_for_key(bytes)
    }
}

/// `N` bytes of something whose length has been checked.
pub(super) fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut field = [0; N];
    field.copy_from_slice(&bytes[at..at + N]);
    field
}
