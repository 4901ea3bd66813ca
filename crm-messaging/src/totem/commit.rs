//! The Commit state: the commit token makes two rotations around the new ring.
//!
//! In the first rotation, each member enters its state and shifts to Commit. In the second, each reads the states of
//! all, and shifts to Recovery. When the commit token returns to the representative again, it becomes the regular token.

use super::nodeset::NodeSet;
use super::parts;
use super::ring::Ring;
use super::state::{Commit, State};
use super::token_ring::{Retransmission, successor};
use super::types::Time;
use super::wire::{CommitEntry, CommitToken, MemberState, Packet, Token};
use crate::group::{NodeId, RingId};
use crate::invariant;

impl Ring {
    /// Starts the first rotation. This node is the representative of `members`, which have reached consensus.
    pub(super) fn create_commit_token(&mut self, ring_seq: u64, members: NodeSet, now: Time) {
        let ring = RingId { seq: ring_seq, representative: self.config.me };
        let nodes = self.roster.nodes(members);
        let entries = nodes.iter().map(|node| CommitEntry { node: *node, state: None }).collect();
        let mut token = CommitToken { ring, token_seq: 0, entries };

        if !self.may_commit_to(ring) {
            return self.fail();
        }
        self.commit_to(&mut token);
        self.splits_commit_token = parts::will_exceed(&token, self.config.max_packet);

        if nodes.len() == 1 {
            self.enter_recovery(&token, now);
        } else {
            self.enter_commit(token, now);
        }
    }

    pub(super) fn on_commit_token(&mut self, token: CommitToken, now: Time) {
        if self.is_new_ring_superseded_by(&token) {
            self.abandon_new_ring(now);
        }

        match &mut self.state {
            State::Operational | State::Gather(_) => self.on_first_rotation(token, now),
            State::Commit(commit) => {
                if is_second_rotation(&commit.token, &token, self.config.me) {
                    self.on_second_rotation(token, now);
                }
            }
            State::Recovery(recovery) => {
                let has_returned = token.ring == recovery.new_ring.id
                    && token.ring.representative == self.config.me
                    && token.token_seq > recovery.commit_token_seq;

                // All members are in Recovery, so the regular token can start.
                if has_returned {
                    recovery.commit_token_seq = token.token_seq;
                    self.handle_recovery_token(Token::first(token.ring), now);
                }
            }
        }
    }

    /// Whether a member of the ring that is being formed has committed to a later one. Its join message, which would
    /// have ended the attempt, has been lost.
    fn is_new_ring_superseded_by(&self, token: &CommitToken) -> bool {
        let Some((new_ring, new_members)) = self.new_ring() else { return false };

        let filled_entries = token.entries.iter().filter(|entry| entry.state.is_some());
        let committed = self.roster.set(filled_entries.map(|entry| &entry.node));
        token.ring.seq > new_ring.seq && committed.intersects(new_members)
    }

    /// Commits to the token's ring, if that is what this node proposes.
    fn on_first_rotation(&mut self, mut token: CommitToken, now: Time) {
        let my_entry = token.entries.iter().find(|entry| entry.node == self.config.me);
        let awaits_my_state = my_entry.is_some_and(|entry| entry.state.is_none());
        let first_node = token.entries.first().map(|entry| entry.node);
        let is_well_formed = first_node == Some(token.ring.representative);
        if !awaits_my_state || !is_well_formed || token.ring.seq <= self.my_ring_seq {
            return;
        }

        let nodes = token.entries.iter().map(|entry| entry.node);
        let is_proposed =
            self.proposed_members().is_some_and(|proposed| proposed.into_iter().eq(nodes));
        if !is_proposed {
            // A join message keeps the others from waiting for a ring that cannot be completed.
            if self.proposal.is_none() {
                self.join_attempt += 1;
            }
            self.send_join(now);
            return;
        }

        // The predecessor retransmits the commit token while the disk catches up.
        self.reserve_ahead(token.ring.seq);
        if !self.is_reserved(token.ring.seq) {
            return;
        }

        self.commit_to(&mut token);
        self.enter_commit(token, now);
    }

    fn may_commit_to(&self, ring: RingId) -> bool {
        invariant!(!self.is_forming(), "{ring:?} is created while another ring is being formed")
            && invariant!(ring.seq > self.my_ring_seq, "{ring:?} repeats a sequence number")
            && invariant!(ring.seq < self.reserved, "{ring:?} has an unstored number")
    }

    /// Ends the old ring for this node, and enters its state in the commit token. That state must not change afterwards.
    fn commit_to(&mut self, token: &mut CommitToken) {
        self.my_ring_seq = token.ring.seq;
        self.current.drop_token();

        let state = MemberState {
            incarnation: self.config.incarnation,
            old_ring: self.current.id,
            aru: self.current.packets.aru(),
            high_seq: self.current.packets.high_seq(),
            window_size: self.config.window,
            ballot: self.register.ballot(&token.members()),
        };

        if let Some(entry) = token.entries.iter_mut().find(|entry| entry.node == self.config.me) {
            entry.state = Some(state);
        }
    }

    fn enter_commit(&mut self, mut token: CommitToken, now: Time) {
        let retransmission = self.forward_commit_token(&mut token, now);
        let deadline = now + self.config.timing.token;
        self.state = State::Commit(Commit { token, entered_at: now, deadline, retransmission });
    }

    fn on_second_rotation(&mut self, mut token: CommitToken, now: Time) {
        self.enter_recovery(&token, now);

        let retransmission = self.forward_commit_token(&mut token, now);
        if let State::Recovery(recovery) = &mut self.state {
            recovery.commit_token_seq = token.token_seq;
            recovery.commit_retransmission = Some(retransmission);
        }
    }

    /// Sends the commit token to this node's successor in the new ring.
    fn forward_commit_token(&mut self, token: &mut CommitToken, now: Time) -> Retransmission {
        token.token_seq += 1;

        let bodies = if self.splits_commit_token {
            parts::split(token, self.config.max_packet)
        } else {
            vec![Packet::Commit(token.clone()).encode()]
        };

        let to = successor(&token.members(), self.config.me);
        Retransmission::start(to, bodies, self.config.timing.retransmit, now, &mut self.effects)
    }

    /// Handles the commit token's loss and retransmission timeouts.
    pub(super) fn tick_commit(&mut self, now: Time) {
        let State::Commit(commit) = &mut self.state else { return };

        if now >= commit.deadline {
            self.abandon_new_ring(now);
        } else {
            commit.retransmission.tick(self.config.timing.retransmit, now, &mut self.effects);
        }
    }
}

/// Whether `received` is the token that this node has `forwarded`, with the states of all members filled in.
fn is_second_rotation(forwarded: &CommitToken, received: &CommitToken, me: NodeId) -> bool {
    let is_same_token = received.ring == forwarded.ring
        && received.token_seq > forwarded.token_seq
        && received.entries.len() == forwarded.entries.len();
    if !is_same_token {
        return false;
    }

    // Recovery relies on this node's own entry, so a faulty member must not have changed it.
    let origin = |entry: &CommitEntry| entry.state.map(|it| (it.incarnation, it.old_ring));

    forwarded.entries.iter().zip(&received.entries).all(|(before, after)| {
        after.node == before.node
            && after.state.is_some()
            && (after.node != me || origin(after) == origin(before))
    })
}
