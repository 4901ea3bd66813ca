//! The messages between the services of different nodes, and the send window.
//!
//! They share the engine with the controller's messages, which are protobuf. Ours begin with a zero byte, which is not
//! a valid protobuf tag. A daemon that does not serve this API, of any release, therefore fails to decode them and
//! ignores them. The rest of a message is protobuf too.

use bytes::Bytes;
use prost::Message as _;

const PREFIX: [u8; 2] = [0, b'c'];

/// How much of this node's traffic may be sent but not yet applied. It bounds what every node holds during a state
/// exchange, and the delay that clients can cause for the controller's messages.
const WINDOW: usize = 2 << 20;
/// More than the window and one message of the largest size.
const HARD_LIMIT: usize = 20 << 20;
/// Added to the size of each message, so that the window also bounds their number.
const OVERHEAD: usize = 256;

#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(oneof = "Body", tags = "1, 2, 3, 4, 5")]
    body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Body {
    #[prost(message, tag = "1")]
    Join(Membership),
    #[prost(message, tag = "2")]
    Leave(Membership),
    #[prost(message, tag = "3")]
    Data(Data),
    #[prost(message, tag = "4")]
    List(ProcessList),
    #[prost(message, tag = "5")]
    Kill(Kill),
}

/// A process of the sending node, and its group.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Membership {
    #[prost(bytes = "bytes", tag = "1")]
    pub group: Bytes,
    #[prost(uint32, tag = "2")]
    pub pid: u32,
    /// The connection on the sending node. A process may close one and open another before either change is ordered.
    #[prost(uint64, tag = "3")]
    pub client: u64,
    /// In a `Leave`: the connection ended without `cpg_leave`.
    #[prost(bool, tag = "4")]
    pub failed: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Data {
    #[prost(bytes = "bytes", tag = "1")]
    pub group: Bytes,
    #[prost(uint32, tag = "2")]
    pub pid: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub payload: Bytes,
}

/// The sender's group members at the beginning of a view.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ProcessList {
    #[prost(uint64, tag = "1")]
    pub ring_seq: u64,
    #[prost(uint32, tag = "2")]
    pub ring_representative: u32,
    #[prost(message, repeated, tag = "3")]
    pub processes: Vec<Membership>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Kill {
    #[prost(uint32, tag = "1")]
    pub node: u32,
    #[prost(string, tag = "2")]
    pub reason: String,
}

/// Whether a message that the engine has delivered is for this service rather than the controller.
pub fn is_peer_message(data: &[u8]) -> bool {
    data.starts_with(&PREFIX)
}

pub(super) fn decode(data: &Bytes) -> Option<Body> {
    is_peer_message(data).then(|| Envelope::decode(data.slice(PREFIX.len()..)).ok()?.body)?
}

/// Queues outgoing messages, and accounts for them until they have come back and been applied.
#[derive(Default)]
pub(super) struct Sender {
    queue: Vec<Bytes>,
    in_flight: usize,
}

impl Sender {
    /// Never refuses. Callers check [`Sender::is_congested`] before they accept work from a client.
    pub(super) fn send(&mut self, body: Body) {
        let envelope = Envelope { body: Some(body) };
        let mut bytes = Vec::with_capacity(PREFIX.len() + envelope.encoded_len());
        bytes.extend(PREFIX);
        // Encoding into a vector cannot fail.
        let _ = envelope.encode(&mut bytes);
        self.in_flight += bytes.len() + OVERHEAD;
        self.queue.push(bytes.into());
    }

    /// Sends a small message beyond the window, up to a hard limit. Returns whether it was sent.
    pub(super) fn send_urgent(&mut self, body: Body) -> bool {
        let has_room = self.in_flight < HARD_LIMIT;
        if has_room {
            self.send(body);
        }
        has_room
    }

    /// One of our own messages, of this encoded size, has been applied.
    pub(super) fn release(&mut self, size: usize) {
        self.in_flight = self.in_flight.saturating_sub(size + OVERHEAD);
    }

    pub(super) fn is_congested(&self) -> bool {
        self.in_flight >= WINDOW
    }

    pub(super) fn take(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.queue)
    }
}
