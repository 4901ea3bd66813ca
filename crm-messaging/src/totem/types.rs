//! The words of the protocol, and what goes in and out of it.

use std::collections::BTreeMap;
use std::ops::Add;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Timing;
use crate::group::{NodeId, Silence, View};
use crate::quorum::QuorumConfig;

/// A point of the driver's clock: time since its start in which this process could run.
///
/// The driver leaves out the time in which it was stopped or starved: a node that did not listen
/// cannot judge who was silent. It counts nanoseconds, which the detector compares for every pair of nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(u64);

fn nanoseconds(time: Duration) -> u64 {
    time.as_secs().saturating_mul(1_000_000_000).saturating_add(time.subsec_nanos().into())
}

impl Time {
    /// This long after the start.
    pub fn since_start(elapsed: Duration) -> Time {
        Time(nanoseconds(elapsed))
    }

    /// How long ago `earlier` was; zero if it is later.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// This much before, but not before the start.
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

/// A packet's place in its ring's order, from 1. 64 bits never wrap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seq(pub u64);

impl Seq {
    /// The next place.
    #[must_use]
    pub fn next(self) -> Seq {
        Seq(self.0 + 1)
    }
}

/// One start of a node's daemon; two starts never have the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u64);

/// Who gets a packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Every other node of the list.
    All,
    /// These nodes.
    Each(Arc<[NodeId]>),
    /// These nodes, by multicast where that works. Others may get it, too.
    Together(Arc<[NodeId]>),
    /// One node.
    One(NodeId),
}

/// What the driver must do, in this order.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a packet.
    Send {
        /// To whom.
        to: Target,
        /// The encoded packet.
        body: Bytes,
    },
    /// Hand a message to the layer above.
    Deliver {
        /// Its sender.
        from: NodeId,
        /// Its content.
        data: Bytes,
    },
    /// Tell the layer above that messages are missing before those that come until the next view.
    Gap,
    /// Hand a membership to the layer above.
    View(View),
    /// Report a silence to the layer above.
    Silence(Silence),
    /// Store durably that ring numbers below this may be used, then call
    /// [`Ring::reserved`](super::Ring::reserved). Nothing that uses such a number is sent before.
    Reserve(u64),
    /// That many queued messages with that many bytes were ordered and left the queue.
    Ordered {
        /// Messages.
        messages: usize,
        /// Their bytes.
        bytes: usize,
    },
    /// This node has left the ring; nothing follows.
    Stopped,
    /// The ring has violated an invariant, and has stopped without a farewell; nothing follows.
    Failed,
}

/// What the protocol is told at its start.
#[derive(Clone, Debug)]
pub struct RingConfig {
    /// This node.
    pub me: NodeId,
    /// This start of it.
    pub incarnation: Incarnation,
    /// The whole node list with everybody's votes, this node included.
    pub nodes: BTreeMap<NodeId, u32>,
    /// How votes count.
    pub quorum: QuorumConfig,
    /// The protocol's times.
    pub timing: Timing,
    /// The largest encoded packet, in bytes.
    pub max_packet: usize,
    /// Packets that may be sent in one rotation of the token, by all members together.
    pub window: u32,
    /// Every ring number that was ever used is below this.
    pub first_ring: u64,
    /// Ring numbers below this may be used: it is stored.
    pub reserved: u64,
}
