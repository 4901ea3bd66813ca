//! The messages that adapters exchange through CPG, before they are sealed.

use std::time::Duration;

use bytes::Bytes;
use crm_messaging::group::ListId;

/// One CPG message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Frame {
    /// Identifies this start of the sender.
    #[prost(fixed64, tag = "1")]
    pub incarnation: u64,
    /// Counts the sender's frames from 1. It reveals losses to the sender, and replays to everyone.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// The timeout of the sender's armed watchdog, or 0.
    #[prost(uint32, tag = "3")]
    pub watchdog_ms: u32,
    /// A heartbeat outside a view has none.
    #[prost(oneof = "Body", tags = "4, 5, 6")]
    pub body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Body {
    #[prost(message, tag = "4")]
    Offer(Offer),
    #[prost(message, tag = "5")]
    Enter(Enter),
    #[prost(message, tag = "6")]
    Data(Data),
}

/// The first phase of a round: the sender wants to be in the next view.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Offer {
    /// The lowest ring number that the sender can accept.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// Processes that need not be waited for; see `Process::packed`.
    #[prost(uint64, repeated, tag = "2")]
    pub silent: Vec<u64>,
    /// The nodes that may be members.
    #[prost(uint32, repeated, tag = "3")]
    pub accepts: Vec<u32>,
    /// The sender's newest node list.
    #[prost(message, required, tag = "4")]
    pub list: List,
    /// The sender's last view has quorum, and is not withheld.
    #[prost(bool, tag = "5")]
    pub is_quorate: bool,
    /// The sender has had a view.
    #[prost(bool, tag = "6")]
    pub is_established: bool,
    /// The lease that the sender will use in the view.
    #[prost(uint32, tag = "7")]
    pub lease_ms: u32,
}

/// The second phase: the sender will never again accept this ring number or a lower one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Enter {
    /// The digest of the offers.
    #[prost(fixed64, tag = "1")]
    pub round: u64,
    /// The digest of the sender's last view and of all that it delivered there; 0 if nobody shares it.
    #[prost(fixed64, tag = "2")]
    pub past: u64,
    /// Votequorum's verdict for the current ring.
    #[prost(bool, tag = "3")]
    pub verdict: bool,
    #[prost(message, required, tag = "4")]
    pub ballot: Ballot,
    #[prost(message, required, tag = "5")]
    pub wait: Wait,
}

/// How the sender counts the members of a view.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Ballot {
    #[prost(message, required, tag = "1")]
    pub newest: List,
    #[prost(message, required, tag = "2")]
    pub in_effect: List,
    /// The members have enough votes under every list that may be in effect.
    #[prost(bool, tag = "3")]
    pub has_votes: bool,
    #[prost(uint32, tag = "4")]
    pub votes: u32,
    #[prost(uint32, tag = "5")]
    pub expected_votes: u32,
    #[prost(bool, tag = "6")]
    pub wait_for_all: bool,
    #[prost(bool, tag = "7")]
    pub seen_all: bool,
}

/// How long absent nodes may still feed a watchdog by an earlier quorum.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Wait {
    /// By the leases that the sender has granted.
    #[prost(uint32, tag = "1")]
    pub granted_ms: u32,
    /// By those that its predecessor may have granted.
    #[prost(uint32, tag = "2")]
    pub inherited_ms: u32,
    /// At most, by the time for which the sender has seen the current ring.
    #[prost(uint32, tag = "3")]
    pub limit_ms: u32,
    /// Until the leases have expired that were granted before the view got the vote of a quorum device.
    #[prost(uint32, tag = "4")]
    pub device_ms: u32,
}

/// A frame within a view. Without a sequence number it is only an echo or a heartbeat.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Data {
    /// The digest of the round that formed the view.
    #[prost(fixed64, tag = "1")]
    pub view: u64,
    /// The echo: how many frames the sender had received in the view, and their digest.
    #[prost(uint64, tag = "2")]
    pub count: u64,
    #[prost(fixed64, tag = "3")]
    pub digest: u64,
    /// Counts the sender's frames with content in this view, from 1.
    #[prost(uint64, tag = "4")]
    pub sequence: u64,
    #[prost(message, repeated, tag = "5")]
    pub pieces: Vec<Piece>,
    /// The sender leaves cleanly.
    #[prost(bool, tag = "6")]
    pub leaves: bool,
}

/// A message, or a fragment of one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Piece {
    #[prost(bytes = "bytes", tag = "1")]
    pub data: Bytes,
    /// The message continues in the sender's next piece.
    #[prost(bool, tag = "2")]
    pub continues: bool,
}

/// A [`ListId`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub struct List {
    #[prost(uint64, tag = "1")]
    pub ring: u64,
    #[prost(uint32, tag = "2")]
    pub step: u32,
}

impl From<ListId> for List {
    fn from(ListId { ring, step }: ListId) -> List {
        List { ring, step }
    }
}

/// A duration for the wire, rounded up.
pub fn to_ms(time: Duration) -> u32 {
    u32::try_from(time.as_micros().div_ceil(1000)).unwrap_or(u32::MAX)
}

pub fn from_ms(ms: u32) -> Duration {
    Duration::from_millis(ms.into())
}

/// Extends a digest. The values are keyed hashes of frames, so this need not be cryptographic itself.
pub fn mix(digest: u64, value: u64) -> u64 {
    let mixed = (digest.rotate_left(23) ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ mixed >> 29
}
