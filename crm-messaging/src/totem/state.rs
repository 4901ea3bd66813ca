//! The four states of the membership protocol, and what a node remembers in each.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::nodeset::NodeSet;
use super::token_ring::{Retransmission, TokenRing};
use super::types::{Incarnation, Seq, Time};
use super::wire::{CommitToken, MemberState, SenderState};
use crate::group::{NodeId, RingId};

#[derive(Debug)]
pub(super) enum State {
    /// The installed ring orders and delivers messages.
    Operational,
    /// This node has stopped ordering, and seeks consensus on the next ring.
    Gather(Gather),
    /// This node has filled in the commit token, and waits for its second rotation.
    Commit(Commit),
    /// The members of the new ring exchange the packets of their old rings.
    Recovery(Box<Recovery>),
}

#[derive(Debug)]
pub(super) struct Gather {
    /// The nodes with which consensus has failed. They are not proposed again until this Gather state ends.
    pub(super) given_up: NodeSet,
}

#[derive(Debug)]
pub(super) struct Commit {
    /// The commit token as this node forwarded it.
    pub(super) token: CommitToken,
    pub(super) entered_at: Time,
    /// When the commit token counts as lost.
    pub(super) deadline: Time,
    pub(super) retransmission: Retransmission,
}

#[derive(Debug)]
pub(super) struct Recovery {
    /// The ring that is about to be installed.
    pub(super) new_ring: TokenRing,
    /// What its members have entered in the commit token.
    pub(super) members: BTreeMap<NodeId, MemberState>,
    pub(super) entered_at: Time,

    /// The `token_seq` of the latest commit token here.
    pub(super) commit_token_seq: u32,
    /// The commit token that this node has forwarded, until the new ring shows that it has arrived.
    pub(super) commit_retransmission: Option<Retransmission>,

    /// The packets of the old ring that this node still has to retransmit.
    pub(super) retransmit_queue: VecDeque<Seq>,
    /// This node has counted itself in the token's `recovered_members`.
    pub(super) has_reported: bool,
    /// At the token's previous visit, its aru had reached its `install_seq`.
    pub(super) was_complete: bool,
}

impl Recovery {
    pub(super) fn incarnations(&self) -> BTreeMap<NodeId, Incarnation> {
        self.members.iter().map(|(node, state)| (*node, state.incarnation)).collect()
    }

    /// The members of the new ring that come from `old_ring`: the paper's transitional configuration.
    pub(super) fn transitional_members(&self, old_ring: RingId) -> BTreeSet<NodeId> {
        let members = self.members.iter().filter(|(_, state)| state.old_ring == old_ring);
        members.map(|(node, _)| *node).collect()
    }
}

/// The next ring that this node announces in its join messages.
#[derive(Debug)]
pub(super) struct Proposal {
    pub(super) members: NodeSet,
    pub(super) awaits: Awaited,
    /// The join timeout: when the join message is repeated.
    pub(super) repeat_at: Time,
    /// The consensus timeout: when this node stops waiting.
    pub(super) deadline: Time,
}

/// What keeps a proposal from becoming a ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    /// Some members do not propose the same.
    Consensus,
    /// This node has not reserved the ring's sequence number on disk.
    Disk,
    /// The representative's commit token has not arrived.
    CommitToken,
}

/// The latest join message of another node.
#[derive(Debug, Default)]
pub(super) struct ReceivedJoin {
    pub(super) incarnation: Incarnation,
    pub(super) attempt: u64,
    /// `None` once the message is obsolete.
    pub(super) received_at: Option<Time>,
    pub(super) sender_state: SenderState,
    pub(super) ring_seq: u64,
    /// The proposed members that are in this node's roster.
    pub(super) members: NodeSet,
    /// The sender also proposes a node that is not in this node's roster.
    pub(super) has_unlisted_member: bool,
}

impl ReceivedJoin {
    /// Makes the message obsolete. A sender that still wants its proposal repeats it.
    pub(super) fn expire(&mut self) {
        self.received_at = None;
    }

    pub(super) fn is_current(&self, lifetime: Duration, now: Time) -> bool {
        self.received_at.is_some_and(|at| now.since(at) <= lifetime)
    }
}

/// Whether the installed ring is known to still exist.
///
/// During a pause of this node, the others may have formed a ring without it. It therefore orders and delivers nothing
/// until the token has visited every member again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Confirmation {
    Confirmed,
    /// The token has not been here since the pause.
    Needed,
    /// This node has forwarded the token with this `token_seq`, and waits for its return.
    Requested(u64),
}
