//! What the layer above sees of the ring: totally ordered messages and views.
//!
//! Messages and views arrive in one order that all members of a view share: a message is
//! delivered in the view in which it was ordered, a view change comes at the same place in the
//! sequence at every member that moves together from the old view to the new one.

use std::collections::BTreeSet;
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;
use std::time::Duration;

use bytes::Bytes;

/// A node's number from the node list (`nodeid`), never 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u32);

impl From<u32> for NodeId {
    fn from(number: u32) -> NodeId {
        NodeId(number)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// Identifies a ring: its sequence number and the member that formed it.
///
/// Ordered by sequence first: of two rings that a node has been in, the later one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RingId {
    /// Grows with every ring, never reused, kept on disk.
    pub seq: u64,
    /// The lowest member of the ring.
    pub representative: NodeId,
}

/// Orders the node lists that a running cluster has had: a later one replaces all before.
///
/// The default is the list with which the cluster was first started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListId {
    /// Number of the quorate ring in which it was ordered. No two such rings share one.
    pub ring: u64,
    /// Its place among those ordered there, from 1.
    pub step: u32,
}

impl fmt::Display for ListId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.ring, self.step)
    }
}

impl FromStr for ListId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<ListId, ParseIntError> {
        let (ring, step) = text.split_once('.').unwrap_or((text, ""));
        Ok(ListId { ring: ring.parse()?, step: step.parse()? })
    }
}

/// Why a node is not in the new view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// It said that it leaves (clean stop).
    Left,
    /// Contact was lost: it may be dead, paused or cut off.
    Lost,
}

/// One membership, agreed by its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// The ring that carries it.
    pub ring: RingId,
    /// Its members.
    pub members: BTreeSet<NodeId>,
    /// Members that did not come here together with this node from its previous view: new ones,
    /// and ones that were elsewhere or have restarted meanwhile. The latter are in `departed` too,
    /// which happened first.
    pub joined: BTreeSet<NodeId>,
    /// Members of the previous view that did not come here with this node.
    pub departed: Vec<(NodeId, Departure)>,
    /// Whether this view may act for the cluster.
    pub quorate: bool,
    /// Votes of the members.
    pub votes: u32,
    /// Votes of the whole node list.
    pub expected_votes: u32,
}

/// A silence that has not changed the membership yet. Each member reports it by itself, not in the common order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// A member is suspected, until [`Silence::Ended`] or the next view.
    Began {
        /// The member.
        node: NodeId,
        /// For how long no other member has heard it.
        length: Duration,
        /// The failure timeout.
        timeout: Duration,
    },
    /// A member stays suspected, but a late report shows that its silence is shorter.
    Revised {
        /// The member.
        node: NodeId,
        /// What is left of the failure timeout.
        remaining: Duration,
    },
    /// A suspected member is heard again.
    Ended {
        /// The member.
        node: NodeId,
        /// For how long it was silent.
        length: Duration,
        /// The failure timeout.
        timeout: Duration,
    },
    /// The next view excludes a member whose daemon has crashed, although its new daemon is already heard.
    Restarted {
        /// The member.
        node: NodeId,
        /// What is left of the failure timeout, counted from the last packet of the old daemon.
        remaining: Duration,
    },
    /// This node did not run.
    Paused {
        /// For how long.
        length: Duration,
        /// The failure timeout.
        timeout: Duration,
        /// Its ring had no other member that could have missed it.
        was_alone: bool,
    },
}

/// When the other nodes take over the resources of this one, if they lose it. That decides how promptly it must give up
/// a quorum that is in doubt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Takeover {
    /// A fixed time after their view without it, as with watchdogs. This is the safe assumption.
    #[default]
    AfterExclusion,
    /// Not before its failure timeout has expired, even if they exclude it earlier, as with leases.
    AfterTimeout,
    /// Only after a device or an administrator has confirmed its fencing. Nothing depends on its own timing.
    AfterFencing,
}

/// What the ring hands to the layer above, in order.
#[derive(Clone, Debug)]
pub enum Event {
    /// A new membership. The first event after the start is the view of this node alone.
    View(View),
    /// A message, in the same order at every member, the sender included.
    Message {
        /// Who sent it.
        from: NodeId,
        /// Its content.
        data: Bytes,
    },
    /// A message is missing that others may have taken; it comes only where a ring ends. What follows until the
    /// next view is the same for all who go there together, and for nobody else.
    Gap,
    /// The node list of this number counts: whoever must know it has it on disk, and no group can
    /// act by an older one any more. It comes at each member by itself, not in the common order.
    ListInForce(ListId),
    /// A member has fallen silent, or is heard again.
    Silence(Silence),
    /// The ring had to stop, for example because its state could not be stored.
    Failed(String),
}

/// A message was not taken: the send queue is full, or the ring has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// Try again when the ring has made progress. Nothing was queued.
    #[error("the send queue is full")]
    Full,
    /// Larger than a message may be. Nothing was queued.
    #[error("the message is too large")]
    TooLarge,
    /// The ring has stopped.
    #[error("the ring has stopped")]
    Stopped,
}
