//! Membership and state transfer: the view, whether this member is in sync with it, and which member coordinates.
//!
//! After a node has joined, the members pass through the [`Phase`]s in `sync.rs`. Ordered messages that arrive
//! meanwhile are queued, and applied once all members have the same replica.
//!
//! - A *view* is the set of members of one ring.
//! - A member is *in sync* if it has the same replica of the CIB as the others, and applies messages on delivery.
//! - A *position* is a ring and the number of messages applied in it. Equal positions mean equal replicas.
//! - An *excluded* member is in the view, but the others continue without it and ignore its messages. Either it is
//!   *silent* (it has not synchronized in time), or the state is too large to transfer to it.
//! - An *active* member is one that is not excluded.
//!
//! [`view_change`](super::view_change) drives this component. For each view it calls:
//!
//! 1. [`Membership::next_step`], [`Membership::close_view`] and [`Membership::install`].
//! 2. If no node has joined, [`Membership::agree_without_exchange`]. Otherwise the steps in `sync.rs`, in which the
//!    members report their positions in a `Hello` and *exchange* their state. Both paths yield an [`Agreement`].
//! 3. [`Membership::enter_sync`], with the coordinator of that agreement.

mod hello;
mod log;
mod node_states;
mod occupancy;
mod peers;
mod refusal;
mod resolution;
mod silence;
mod sync;
mod transfer;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::model::status::{self, Standing};
use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_messaging::invariant;
use crm_messaging::proto::peer::Hello;
use crm_messaging::proto::peer::envelope::Body;

use super::cib::Cib;
use super::outbox::Outbox;
use super::roster::Roster;
pub use hello::{Introduction, fits_hello, hello};
pub use log::{log_view, loss};
pub use node_states::{merge_node_states, write_node_states};
pub use occupancy::{Occupancy, has_outlived_lease, occupancy};
#[cfg(test)]
pub use peers::LEVEL;
pub use peers::Peers;
pub use refusal::refusals;
pub use resolution::claims;
pub use sync::{Branch, Exchange};
#[cfg(test)]
pub use transfer::{Sizes, WINDOW};
pub use warnings::warnings;

/// The low bits of a position's count, which have the number of applied messages. See [`Membership::note_gap`].
const MESSAGE_COUNT_BITS: u32 = 31;
/// Set in a position's count after this member has missed messages.
const GAP_FLAG: u64 = 1 << 63;

/// The facts of other components that this one reads.
#[derive(Clone, Copy, Debug)]
pub struct Env<'a> {
    pub now: Duration,
    pub roster: &'a Roster,
    pub cib: &'a Cib,
}

/// How far this member has synchronized with its view.
#[derive(Clone, Debug, Default)]
enum Phase {
    /// There is no view yet.
    #[default]
    Starting,
    /// This member is collecting the `Hello` of every member.
    Hellos(BTreeMap<NodeId, Hello>),
    /// The replicas differ. This member waits for the winning replica, and for the node states of those that adopt it.
    Exchange(Box<Exchange>),
    InSync,
    /// A member's release is too old, so this one does not synchronize. See [`refusal`].
    Refusing {
        next_part_at: Duration,
    },
    /// The others continue without this member: it was silent, or it cannot receive the state.
    Excluded,
}

/// What the ring has delivered and this member cannot apply yet.
#[derive(Clone, Debug)]
pub enum Queued {
    Message(NodeId, Box<Body>),
    /// Messages are missing from here on.
    Gap,
}

/// What a new view requires of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// No node has joined, so all members have applied the same messages.
    StayInSync,
    /// No node has joined, so the others stay in sync without this one.
    StayExcluded,
    Synchronize,
}

/// What all members agree on when they enter a view in sync.
#[derive(Debug)]
pub struct Agreement {
    pub coordinator: Option<NodeId>,
    /// No member has had quorum since it started.
    pub is_cold_start: bool,
    /// This member has just adopted the replica of another.
    pub is_adopted: bool,
    /// Nodes that have left cleanly.
    left: BTreeSet<NodeId>,
    /// Nodes that have not restarted yet, if they have announced a restart. It is read for no other node.
    not_yet_restarted: BTreeSet<NodeId>,
}

/// The current view, and how far this member has synchronized with it.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    view: Option<View>,
    phase: Phase,
    /// What has been delivered during the current synchronization, and is applied after it, in order.
    queue: Vec<Queued>,
    /// The ring in which this member was last in sync, and the number of messages applied since.
    position: Option<(RingId, u64)>,
    /// Whether the ring of `position` has quorum.
    has_quorum: bool,
    /// The sequence number of the last ring in which this member was in sync with quorum; 0 if there was none.
    last_quorate: u64,
    coordinator: Option<NodeId>,
    /// Members of the view whose messages are ignored.
    excluded: BTreeSet<NodeId>,
    /// Nodes that have left cleanly since this member was last in sync.
    left: BTreeSet<NodeId>,
    /// Absent nodes that the ring may have dropped before their failure timeout, and when that timeout expires.
    timeouts: BTreeMap<NodeId, Duration>,
    peers: Peers,
    silence: silence::Silence,
    transfer: transfer::Transfer,
}

impl Membership {
    pub fn view(&self) -> Option<&View> {
        self.view.as_ref()
    }

    /// The ring of the current view; all zeros before the first view.
    pub fn ring(&self) -> RingId {
        self.view().map_or(RingId { seq: 0, representative: NodeId(0) }, |view| view.ring)
    }

    /// The members of the view, including excluded ones.
    pub fn members(&self) -> &BTreeSet<NodeId> {
        static NONE: BTreeSet<NodeId> = BTreeSet::new();
        self.view().map_or(&NONE, |view| &view.members)
    }

    /// The members that are not excluded.
    pub fn active_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members().difference(&self.excluded).copied()
    }

    /// Whether a node is a member and not excluded.
    pub fn is_active(&self, node: NodeId) -> bool {
        self.members().contains(&node) && !self.is_excluded(node)
    }

    pub fn is_excluded(&self, node: NodeId) -> bool {
        self.excluded.contains(&node)
    }

    /// The members that are excluded because they did not synchronize in time.
    pub fn silent_members(&self) -> &BTreeSet<NodeId> {
        &self.silence.nodes
    }

    pub fn is_silent(&self, node: NodeId) -> bool {
        self.silence.nodes.contains(&node)
    }

    /// Whether a member is excluded because the state could not be transferred to it.
    pub fn has_failed_transfer(&self, node: NodeId) -> bool {
        self.transfer.has_failed_transfer(node)
    }

    pub fn is_starting(&self) -> bool {
        matches!(self.phase, Phase::Starting)
    }

    pub fn is_in_sync(&self) -> bool {
        matches!(self.phase, Phase::InSync)
    }

    /// Whether this daemon has ever been in sync.
    pub fn has_synchronized(&self) -> bool {
        self.position.is_some()
    }

    /// Whether the other members continue without this one.
    pub fn is_self_excluded(&self) -> bool {
        matches!(self.phase, Phase::Excluded)
    }

    /// The ring in which this member was last in sync, and the count of messages applied since.
    #[cfg(test)]
    pub fn position(&self) -> Option<(RingId, u64)> {
        self.position
    }

    /// The position without the flag and node ID that [`Self::note_gap`] adds, so that it is equal on all members that
    /// have applied the same number of messages.
    pub fn shared_position(&self) -> Option<(RingId, u64)> {
        let count_mask = (1 << MESSAGE_COUNT_BITS) - 1;
        self.position.map(|(ring, applied)| (ring, applied & count_mask))
    }

    /// Whether the view in which this member last synchronized has quorum.
    pub fn has_quorum(&self) -> bool {
        self.has_quorum
    }

    /// The sequence number of the last ring in which this member was in sync with quorum; 0 if there was none.
    pub fn last_quorate(&self) -> u64 {
        self.last_quorate
    }

    pub fn coordinator(&self) -> Option<NodeId> {
        self.coordinator
    }

    /// The member with the lowest ID that can coordinate: its disk works, and it is neither shutting down nor
    /// restarting ([`Standing::Away`]).
    pub fn best_candidate(&self, cib: &Cib) -> Option<NodeId> {
        let document = cib.replica().cib();
        self.active_members().find(|&node| {
            !cib.has_failed_disk(node)
                && !status::is_shutting_down(document, node)
                && status::standing(document, node) != Some(Standing::Away)
        })
    }

    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// When [`Self::check_timeout`] or [`Self::keep_others_waiting`] is due.
    pub fn wake_at(&self) -> Option<Duration> {
        match self.phase {
            Phase::Refusing { next_part_at } => Some(next_part_at),
            _ => self.silence.deadline,
        }
    }

    /// The rest of an absent node's failure timeout. Until it expires, that node may still consider itself a member.
    pub fn timeout_left(&self, node: NodeId, now: Duration) -> Duration {
        self.timeouts.get(&node).map_or(Duration::ZERO, |at| at.saturating_sub(now))
    }

    /// Records the nodes that `view` may have dropped `early`, each with the time at which its failure timeout expires.
    /// The ring does not await that timeout if there is [proof](super::suspicions) that a node is off.
    pub fn note_early_exclusions(&mut self, view: &View, early: Vec<(NodeId, Duration)>) {
        self.timeouts.retain(|node, _| !view.members.contains(node));
        self.timeouts.extend(early);
    }

    /// What a view that is about to be installed requires.
    pub fn next_step(&self, view: &View, local: NodeId) -> Next {
        let has_peer_joined = view.joined.iter().any(|node| *node != local);
        if has_peer_joined {
            return Next::Synchronize;
        }

        match self.phase {
            Phase::InSync => Next::StayInSync,
            // Only excluded members remain, so there is no cluster left to be excluded from.
            Phase::Excluded if view.members.is_subset(&self.excluded) => Next::Synchronize,
            Phase::Excluded => Next::StayExcluded,
            // This is the first view, or it interrupts a synchronization, which starts again.
            Phase::Starting | Phase::Hellos(_) | Phase::Exchange(_) | Phase::Refusing { .. } => {
                Next::Synchronize
            }
        }
    }

    /// Ends the previous view, and returns the queued messages that the caller still has to apply.
    pub fn close_view(&mut self, next: &View) -> Vec<Queued> {
        for (node, departure) in &next.departed {
            match departure {
                Departure::Left => self.left.insert(*node),
                Departure::Lost => self.left.remove(node),
            };
        }

        let queued = self.take_queued();
        match self.phase {
            // A member in sync has queued nothing, and an excluded one applies nothing.
            Phase::InSync | Phase::Excluded => Vec::new(),
            // A daemon that has never been in sync has no position that the messages could advance.
            _ if self.position.is_none() => Vec::new(),
            // The view interrupts a synchronization. The messages are applied to the replica that this member has, so
            // that the position in its next `Hello` includes them.
            Phase::Starting | Phase::Hellos(_) | Phase::Exchange(_) | Phase::Refusing { .. } => {
                queued
            }
        }
    }

    /// Cancels all transfers, and forgets the releases of the nodes that are not in the next view.
    pub fn drop_departed(&mut self, next: &View) {
        self.transfer.cancel_all();
        self.peers.mark_departed(&next.members);
    }

    pub fn install(&mut self, view: View) {
        self.view = Some(view);
    }

    /// The agreement for a view that no node has joined: the coordinator stays, or else the best candidate follows.
    pub fn agree_without_exchange(&mut self, env: Env<'_>) -> Agreement {
        let incumbent = self.coordinator.filter(|node| self.members().contains(node));
        // If no member is fit to coordinate, one has to do so anyway.
        let coordinator = incumbent
            .or_else(|| self.best_candidate(env.cib))
            .or_else(|| self.active_members().next());

        Agreement {
            coordinator,
            is_cold_start: false,
            is_adopted: false,
            left: std::mem::take(&mut self.left),
            // A restarted daemon would have had to join, so this is true of every node.
            not_yet_restarted: env.roster.settings().nodes.keys().copied().collect(),
        }
    }

    /// This member is in sync with `view` from here on.
    pub fn enter_sync(
        &mut self,
        roster: &Roster,
        view: &View,
        coordinator: Option<NodeId>,
        out: &mut Outbox,
    ) {
        // Invariant D1: all members name the same coordinator, and only that member coordinates.
        let is_member = |node: &NodeId| view.members.contains(node);
        let coordinator = coordinator
            .filter(|dc| invariant!(is_member(dc), "D1: the coordinator {dc} is not in the view"));
        if coordinator != self.coordinator
            && let Some(new_coordinator) = coordinator
        {
            let name = roster.name_of(new_coordinator);
            out.log("dc", &name, "", format!("{name} coordinates"));
        }
        self.coordinator = coordinator;

        let applied = match self.position {
            // The same ring has synchronized again, to readmit a silent member. That may have changed the replica, so
            // it counts as one message: one position must never stand for two different replicas.
            Some((ring, applied)) if ring == view.ring => applied + 1,
            _ => 0,
        };
        self.position = Some((view.ring, applied));

        self.has_quorum = view.quorate;
        if view.quorate {
            self.last_quorate = view.ring.seq;
        }

        self.phase = Phase::InSync;
    }

    pub fn set_coordinator(&mut self, node: NodeId) {
        self.coordinator = Some(node);
    }

    /// Updates the view after a change of the node list.
    pub fn set_expected_votes(&mut self, votes: u32) {
        if let Some(view) = &mut self.view {
            view.expected_votes = votes;
        }
    }

    /// Counts a message that is being applied.
    pub fn advance_position(&mut self) {
        if let Some((_, applied)) = &mut self.position {
            *applied += 1;
        }
    }

    /// Records, at its place among the queued messages, that this member has missed messages of the ring.
    pub fn queue_gap(&mut self) {
        self.queue.push(Queued::Gap);
    }

    /// Gives this member, which has missed messages, a position that no other node has.
    ///
    /// Another member with the same count may have applied different messages, and must not pass for having the same
    /// replica.
    pub fn note_gap(&mut self, local: NodeId) {
        if let Some((_, applied)) = &mut self.position {
            *applied = unique_count(*applied, local);
        }
    }

    pub fn take_queued(&mut self) -> Vec<Queued> {
        std::mem::take(&mut self.queue)
    }

    #[cfg(test)]
    pub fn set_transfer_sizes(&mut self, sizes: Sizes) {
        self.transfer = transfer::Transfer::with_sizes(sizes);
    }
}

/// A count of messages that no other node has: [`GAP_FLAG`] in bit 63, the node ID in bits 31 to 62, and the number of
/// messages below them.
fn unique_count(applied: u64, local: NodeId) -> u64 {
    applied | GAP_FLAG | (u64::from(local.0) << MESSAGE_COUNT_BITS)
}

#[cfg(test)]
mod tests;
