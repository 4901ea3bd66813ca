//! Join messages and consensus.
//!
//! A node announces its *proposal* for the next ring in join messages. It has one in Gather, and in the Operational
//! state while it negotiates a merge. Unlike in the paper, a received join message never changes the proposal directly.
//! The nodes agree because they compute it from the same facts (see [`super::choice`]).

use std::collections::BTreeSet;
use std::time::Duration;

use super::nodeset::NodeSet;
use super::ring::Ring;
use super::state::{Awaited, Proposal, ReceivedJoin, State};
use super::types::{Incarnation, Target, Time};
use super::wire::{Join, Packet, SenderState};
use crate::group::NodeId;
use crate::invariant;

/// A join message expires if it is not repeated within so many join timeouts.
const JOIN_LIFETIME: u32 = 6;

impl Ring {
    // --- this node's proposal ---

    /// The members of the ring that this node proposes, if any.
    pub fn proposed_members(&self) -> Option<BTreeSet<NodeId>> {
        self.proposal.as_ref().map(|proposal| self.roster.nodes(proposal.members))
    }

    /// Proposes these members as the next ring, and forms it if there is consensus.
    pub(super) fn propose(&mut self, members: NodeSet, now: Time) {
        if !self.may_propose(members) {
            return self.fail();
        }

        if self.set_proposal(members, now) {
            self.join_attempt += 1;
            self.send_join(now);
        }
        self.check_consensus(now);
    }

    /// As [`Ring::propose`], but sends no join message before the join timeout.
    pub(super) fn propose_unannounced(&mut self, members: NodeSet, now: Time) {
        if !self.may_propose(members) {
            return self.fail();
        }

        self.set_proposal(members, now);
        self.check_consensus(now);
    }

    fn may_propose(&self, members: NodeSet) -> bool {
        invariant!(members.contains(self.me), "this node proposes a ring without itself")
            && invariant!(!self.is_forming(), "this node proposes a ring while it forms another")
    }

    /// Returns whether the proposal has changed. The timeouts of an unchanged one keep running.
    fn set_proposal(&mut self, members: NodeSet, now: Time) -> bool {
        if self.proposal.as_ref().is_some_and(|proposal| proposal.members == members) {
            return false;
        }

        self.proposal = Some(Proposal {
            members,
            awaits: Awaited::Consensus,
            repeat_at: now + self.config.timing.join,
            deadline: now + self.config.timing.consensus,
        });
        true
    }

    /// Announces that this node stays in the installed ring, if it has proposed another one.
    pub(super) fn withdraw_proposal(&mut self, now: Time) {
        if self.proposal.take().is_some() {
            self.join_attempt += 1;
            self.send_join(now);
        }
    }

    /// Sends the proposal to all nodes. Without one, the join message names the installed ring.
    pub(super) fn send_join(&mut self, now: Time) {
        let mut members = self.members();
        if let Some(proposal) = &mut self.proposal {
            proposal.repeat_at = now + self.config.timing.join;
            members = proposal.members;
        }

        let sender_state =
            if self.is_operational() { SenderState::Operational } else { SenderState::Gather };
        let join = Join {
            attempt: self.join_attempt,
            sender_state,
            ring_seq: self.my_ring_seq,
            leaving: false,
            proc_set: self.roster.nodes(self.roster.all()),
            fail_set: self.roster.nodes(self.roster.all() - members),
        };
        self.send(Target::All, &Packet::Join(join));
    }

    // --- the proposals of other nodes ---

    pub(super) fn on_join(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        join: &Join,
        now: Time,
    ) {
        let Some(sender) = self.roster.index(from) else { return };
        let is_member = self.is_member(from, incarnation);

        let previous = &self.joins[sender];
        let is_same_incarnation = previous.incarnation == incarnation;
        let is_new_attempt = !is_same_incarnation || join.attempt > previous.attempt;

        let is_superseded = is_same_incarnation && join.attempt < previous.attempt;
        let predates_installed_ring = is_member && join.ring_seq < self.current.id.seq;
        if is_superseded || predates_installed_ring {
            return;
        }

        self.record_join(sender, incarnation, join, now);
        if join.leaving {
            self.on_farewell(from, is_member, now);
            return;
        }

        let has_left_ring = is_member && join.sender_state == SenderState::Gather;
        match self.state {
            State::Operational if has_left_ring => self.enter_gather(now),
            State::Operational | State::Gather(_) if is_new_attempt => self.review_membership(now),
            State::Operational | State::Gather(_) => self.check_consensus(now),
            State::Commit(_) | State::Recovery(_) => {
                if self.has_deserted_new_ring(sender, is_new_attempt) {
                    self.abandon_new_ring(now);
                }
            }
        }
    }

    fn record_join(&mut self, sender: usize, incarnation: Incarnation, join: &Join, now: Time) {
        let proposed: Vec<NodeId> = join.proc_set.difference(&join.fail_set).copied().collect();
        let members = self.roster.set(&proposed);

        self.joins[sender] = ReceivedJoin {
            incarnation,
            attempt: join.attempt,
            received_at: Some(now),
            sender_state: join.sender_state,
            ring_seq: join.ring_seq,
            members,
            has_unlisted_member: members.iter().count() != proposed.len(),
        };
    }

    /// Whether a node's latest join message shows that it will not complete the ring that is being formed.
    fn has_deserted_new_ring(&self, node: usize, is_new_attempt: bool) -> bool {
        let Some((new_ring, new_members)) = self.new_ring() else { return false };
        if !new_members.contains(node) {
            return false;
        }

        // A member may have installed the new ring before this node, and already propose a larger one.
        let join = &self.joins[node];
        let has_installed = matches!(self.state, State::Recovery(_))
            && join.sender_state == SenderState::Operational
            && join.ring_seq == new_ring.seq;
        if has_installed {
            return false;
        }

        // Otherwise, a node that has reached this sequence number has left the new ring, or can never enter it.
        join.ring_seq >= new_ring.seq || (is_new_attempt && join.members != new_members)
    }

    /// For each node that is in Gather, the nodes that its proposal excludes. The set is empty for all others.
    pub(super) fn fail_sets(&self, now: Time) -> Vec<NodeSet> {
        let lifetime = self.join_lifetime();

        let fail_set = |join: &ReceivedJoin| {
            if join.sender_state == SenderState::Gather && join.is_current(lifetime, now) {
                self.roster.all() - join.members
            } else {
                NodeSet::default()
            }
        };
        self.joins.iter().map(fail_set).collect()
    }

    /// Whether one of `members` that is not in the installed ring already proposes them.
    pub(super) fn is_proposed_by_newcomer(&self, members: NodeSet, now: Time) -> bool {
        let newcomers = members - self.members();
        newcomers.iter().any(|node| self.is_proposed_by(node, members, now))
    }

    /// Whether the running incarnation of `node` currently proposes exactly these members.
    fn is_proposed_by(&self, node: usize, members: NodeSet, now: Time) -> bool {
        let join = &self.joins[node];
        let running_incarnation = self.detector.incarnation(self.roster.node(node));

        running_incarnation == Some(join.incarnation)
            && join.is_current(self.join_lifetime(), now)
            && join.members == members
            && !join.has_unlisted_member
    }

    fn join_lifetime(&self) -> Duration {
        self.config.timing.join * JOIN_LIFETIME
    }

    // --- consensus ---

    /// Checks whether all proposed members agree. If so, the representative creates the commit token, and the others
    /// wait for it.
    pub(super) fn check_consensus(&mut self, now: Time) {
        // A second ring would leave the members of the first one waiting.
        if self.is_forming() {
            return;
        }
        let Some(proposal) = &self.proposal else { return };
        let members = proposal.members;
        let others = members.without(self.me);

        if !others.iter().all(|node| self.is_proposed_by(node, members, now)) {
            self.set_awaited(Awaited::Consensus, now);
            return;
        }

        // The new ring's sequence number exceeds all that its members have used.
        let ring_seqs = others.iter().map(|node| self.joins[node].ring_seq);
        let ring_seq = ring_seqs.fold(self.my_ring_seq, u64::max) + 1;
        self.reserve_ahead(ring_seq);
        if !self.is_reserved(ring_seq) {
            self.set_awaited(Awaited::Disk, now);
            return;
        }

        self.set_awaited(Awaited::CommitToken, now);
        if members.first() == Some(self.me) {
            self.create_commit_token(ring_seq, members, now);
        }
    }

    /// Records what the proposal waits for, and starts the timeout for that.
    fn set_awaited(&mut self, awaited: Awaited, now: Time) {
        let Some(proposal) = &mut self.proposal else { return };
        if proposal.awaits == awaited {
            return;
        }

        let token_loss = self.config.timing.token;
        proposal.awaits = awaited;
        match awaited {
            Awaited::Consensus => {}
            // A node whose disk hangs must give up before the others, which cannot know whom they are waiting for.
            Awaited::Disk => proposal.deadline = now + token_loss * 3 / 4,
            Awaited::CommitToken => proposal.deadline = now + token_loss,
        }
    }

    /// Handles the join timeout and the consensus timeout.
    pub(super) fn tick_proposal(&mut self, now: Time) {
        let Some(proposal) = &self.proposal else { return };

        if now >= proposal.deadline {
            let blamed = self.blamed_for_timeout(proposal, now);
            self.on_consensus_timeout(blamed, now);
        } else if now >= proposal.repeat_at {
            self.send_join(now);
        }
    }

    /// Continues without the nodes that have kept the proposal from becoming a ring.
    fn on_consensus_timeout(&mut self, blamed: NodeSet, now: Time) {
        if let State::Gather(gather) = &mut self.state {
            gather.given_up = gather.given_up | blamed;
            self.proposal = None;
            self.update_proposal(now);
        } else {
            self.delay_newcomers(blamed, now);
            self.withdraw_proposal(now);
        }
    }

    fn blamed_for_timeout(&self, proposal: &Proposal, now: Time) -> NodeSet {
        let others = proposal.members.without(self.me);

        match proposal.awaits {
            Awaited::Consensus => self.dissenters(proposal.members, now),
            // The fault is this node's own, so it parts from all others.
            Awaited::Disk => others,
            Awaited::CommitToken => others.filter(|node| proposal.members.first() == Some(node)),
        }
    }

    /// Those of the proposed members that prevent consensus.
    fn dissenters(&self, members: NodeSet, now: Time) -> NodeSet {
        let others = members.without(self.me);
        let disagreeing = others.filter(|node| !self.is_proposed_by(node, members, now));

        // A node whose consensus timeout expired a moment earlier already proposes a subset. It is not the cause.
        let timed_out_earlier = disagreeing.filter(|node| {
            let subset = self.joins[node].members;
            subset.contains(self.me)
                && subset.is_subset(members)
                && self.is_proposed_by(node, subset, now)
        });

        if timed_out_earlier == disagreeing { disagreeing } else { disagreeing - timed_out_earlier }
    }
}
