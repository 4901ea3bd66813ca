//! What Corosync reports to a client.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use crm_messaging::group::NodeId;

/// A member of the process group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// Its node.
    pub node: NodeId,
    /// Its process ID there.
    pub pid: u32,
}

impl Process {
    /// Both numbers in one, for the wire.
    pub(crate) fn packed(self) -> u64 {
        u64::from(self.node.0) << 32 | u64::from(self.pid)
    }
}

/// Corosync's ID of a ring. It is not ordered, because it can go backwards after a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorosyncRing {
    /// The node that formed the ring.
    pub representative: u32,
    /// Its sequence number.
    pub seq: u64,
}

/// An event of libcpg or libquorum. The events of the two libraries are in no common order.
#[derive(Clone, Debug)]
pub enum Notice {
    /// A message, in agreed order.
    Message {
        /// The sender.
        from: Process,
        /// The content.
        data: Bytes,
    },
    /// The process group has changed.
    Group {
        /// All its members.
        members: BTreeSet<Process>,
        /// Processes that are known to have left or died, as opposed to being unreachable.
        ended: Vec<Process>,
    },
    /// Corosync has formed a ring.
    Ring {
        /// Its ID.
        id: CorosyncRing,
        /// Its nodes, with or without a process in the group.
        nodes: BTreeSet<NodeId>,
    },
    /// Votequorum's decision for a ring.
    Verdict {
        /// The ring.
        ring: CorosyncRing,
        /// Whether it has quorum.
        quorate: bool,
    },
}

/// Corosync's effective timeouts, from which the adapter derives its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// `runtime.config.totem.token`
    pub token: Duration,
    /// `runtime.config.totem.consensus`
    pub consensus: Duration,
    /// How long a new ring may wait for the quorum device; zero without one.
    pub device: Duration,
}

impl Timing {
    /// How long a view lasts without confirmation. The loss of a node silences all members for `token` plus `consensus`,
    /// and a second loss in that time must not cost the survivors their quorum.
    pub fn lease(&self) -> Duration {
        2 * (self.token + self.consensus) + self.device
    }

    /// The interval between heartbeats.
    pub(crate) fn heartbeat(&self) -> Duration {
        (self.token / 4).clamp(Duration::from_millis(25), Duration::from_millis(500))
    }

    /// After so many own heartbeats without a message from a process, that process has failed. `stall` is tolerated in
    /// addition to `token`.
    pub(crate) fn missed_heartbeats(&self, stall: Duration) -> u32 {
        u32::try_from((self.token + stall).as_millis() / self.heartbeat().as_millis())
            .unwrap_or(u32::MAX)
            .max(4)
    }
}
