//! Leaving the ring cleanly, so that the others neither wait for a timeout nor fence this node.
//!
//! The node orders an announcement after its last message. Once all members have that, it sends a *farewell*, which is
//! a join message that excludes the sender, and stops.

use std::collections::BTreeSet;

use super::ring::Ring;
use super::state::State;
use super::types::{Target, Time};
use super::wire::{Join, Packet, SenderState};
use crate::group::NodeId;

/// A stopped node cannot retransmit, so it sends its farewell several times at once.
const FAREWELL_COPIES: usize = 3;

impl Ring {
    /// Leaves once all members have the queued messages, or at the latest after two token loss timeouts.
    pub fn leave(&mut self, now: Time) {
        if self.leave_deadline.is_some() {
            return;
        }

        self.leave_deadline = Some(now + self.config.timing.token * 2);
        self.outbox.leave();
        self.flush(now);
    }

    pub(super) fn send_farewell(&mut self) {
        let farewell = Packet::Join(Join {
            attempt: self.join_attempt + 1,
            sender_state: SenderState::Gather,
            ring_seq: self.my_ring_seq,
            leaving: true,
            proc_set: self.current.members.clone(),
            fail_set: BTreeSet::from([self.config.me]),
        });

        for _ in 0..FAREWELL_COPIES {
            self.send(Target::All, &farewell);
        }
    }

    /// `is_member`: the sender is the incarnation that entered the installed ring.
    pub(super) fn on_farewell(&mut self, from: NodeId, is_member: bool, now: Time) {
        self.detector.exclude_incarnation(from);

        // A new daemon cannot announce the departure of its predecessor, which has crashed.
        if is_member {
            self.left.insert(from);
        }

        if matches!(self.state, State::Gather(_)) {
            self.update_proposal(now);
            return;
        }

        let members = match self.new_ring() {
            Some((_, new_members)) => new_members,
            None => self.members(),
        };
        if self.roster.index(from).is_some_and(|sender| members.contains(sender)) {
            self.enter_gather(now);
        }
    }
}
