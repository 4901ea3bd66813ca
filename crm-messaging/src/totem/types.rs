//! The protocol's basic types, its configuration and its output.

use std::collections::BTreeMap;
use std::ops::Add;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Timing;
use crate::group::{NodeId, Silence, View};
use crate::quorum::QuorumConfig;

/// A time on the driver's clock, in nanoseconds since its start.
///
/// The clock omits the pauses in which this process was stopped or starved, because a node that did not listen cannot
/// judge who was silent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(u64);

fn nanoseconds(time: Duration) -> u64 {
    time.as_secs().saturating_mul(1_000_000_000).saturating_add(time.subsec_nanos().into())
}

impl Time {
    /// The time at which so much has elapsed since the start.
    pub fn since_start(elapsed: Duration) -> Time {
        Time(nanoseconds(elapsed))
    }

    /// The time since `earlier`, or zero if that is later.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The time that is so much earlier, but not before the start.
    #[must_use]
    pub fn before(self, time: Duration) -> Time {
        Time(self.0.saturating_sub(nanoseconds(time)))
    }
}

impl Add<Duration> for Time {
    type Output = Time;

    fn add(self, time: Duration) -> Time {
        Time(self.0.saturating_add(nanoseconds(time)))
    }
}

/// A packet's sequence number in its ring. The first is 1, and 64 bits never wrap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seq(pub u64);

impl Seq {
    /// The next sequence number.
    #[must_use]
    pub fn next(self) -> Seq {
        Seq(self.0 + 1)
    }
}

/// Identifies one start of a node's daemon. It changes with every restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u64);

/// The receivers of a packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// All other nodes of the node list.
    All,
    /// These nodes, by unicast.
    Each(Arc<[NodeId]>),
    /// These nodes, by multicast where that works. Other nodes may receive it too.
    Together(Arc<[NodeId]>),
    /// One node.
    One(NodeId),
}

/// An action for the driver, which must perform them in order.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a packet.
    Send {
        /// Its receivers.
        to: Target,
        /// The encoded packet.
        body: Bytes,
    },
    /// Deliver a message to the application.
    Deliver {
        /// Its sender.
        from: NodeId,
        /// Its content.
        data: Bytes,
    },
    /// Report that messages are missing here. Those that follow are the last before the next view.
    Gap,
    /// Deliver the view of a newly installed ring.
    View(View),
    /// Report a silence to the application.
    Silence(Silence),
    /// Record on disk that the ring sequence numbers below this are reserved, then call
    /// [`Ring::reserved`](super::Ring::reserved). No ring uses such a number before that.
    Reserve(u64),
    /// Queued messages have been ordered, and have left the queue.
    Ordered {
        /// Their number.
        messages: usize,
        /// Their total size.
        bytes: usize,
    },
    /// This node has left the ring; nothing follows.
    Stopped,
    /// The ring has violated an invariant, and has stopped without a farewell; nothing follows.
    Failed,
}

/// The configuration of one node's instance of the protocol.
#[derive(Clone, Debug)]
pub struct RingConfig {
    /// This node.
    pub me: NodeId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The node list with each node's votes, including this node.
    pub nodes: BTreeMap<NodeId, u32>,
    /// How votes are counted.
    pub quorum: QuorumConfig,
    /// The timeouts.
    pub timing: Timing,
    /// The largest encoded packet, in bytes.
    pub max_packet: usize,
    /// The window size: how many packets all members together may send in one rotation of the token.
    pub window: u32,
    /// The first ring's sequence number, which exceeds all that this node has used before.
    pub first_ring: u64,
    /// The ring sequence numbers below this are reserved on disk.
    pub reserved: u64,
}

/// Statistics of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages delivered to the application.
    pub delivered: u64,
    /// Messages of this node that have been ordered.
    pub sent: u64,
    /// Data packets retransmitted.
    pub retransmitted: u64,
    /// Visits of the token.
    pub tokens: u64,
    /// Views installed.
    pub views: u64,
    /// How often this node has entered Gather.
    pub gathers: u64,
    /// The duration of the token's latest rotation.
    pub rotation: Duration,
}
