//! The start of a membership change: the periodic review of what the failure detector knows.

use std::collections::BTreeMap;

use super::detector::{Assessment, LocalState};
use super::nodeset::NodeSet;
use super::ring::Ring;
use super::state::State;
use super::types::{Incarnation, Time};
use crate::group::{NodeId, RingId};

/// This node offers to enter another ring only while it has reserved so many further sequence numbers.
const SPARE_RING_SEQS: u64 = 16;

impl Ring {
    /// Checks whether a member has to be excluded, or a node can be added, and acts on that.
    pub(super) fn review_membership(&mut self, now: Time) {
        self.next_review_at = now + self.review_interval(now);

        match self.state {
            State::Operational => self.review_installed_ring(now),
            State::Gather(_) => self.update_proposal(now),
            State::Commit(_) | State::Recovery(_) => self.review_new_ring(now),
        }
    }

    fn review_installed_ring(&mut self, now: Time) {
        if self.register.has_device_changed_verdict() {
            self.enter_gather(now);
            return;
        }

        let assessment = self.assess(now);
        if assessment.is_ring_intact {
            self.consider_merge(assessment.topology.best_ring(), now);
        } else {
            self.enter_gather(now);
        }
    }

    /// Proposes `best` if it differs from the installed ring, which stays Operational meanwhile.
    fn consider_merge(&mut self, best: NodeSet, now: Time) {
        if best == self.members() {
            self.can_merge_since = None;
            self.withdraw_proposal(now);
            return;
        }

        // A short wait lets nodes that return together join in one view. It is pointless if no node is missing, or if
        // the negotiation has already begun.
        let since = *self.can_merge_since.get_or_insert(now);
        let has_waited = now.since(since) >= self.config.timing.settle * 2;
        let has_all_nodes = best == self.roster.all();

        if has_waited
            || has_all_nodes
            || self.proposal.is_some()
            || self.is_proposed_by_newcomer(best, now)
        {
            self.propose(best, now);
        }
    }

    /// Abandons the ring that is being formed if it has lost a member, or if the quorum of the old view is in doubt.
    fn review_new_ring(&mut self, now: Time) {
        let Some((_, new_members)) = self.new_ring() else { return };

        if !self.is_new_ring_intact(new_members, now) || self.is_quorum_in_doubt(new_members, now) {
            self.abandon_new_ring(now);
        }
    }

    /// Whether all members of the ring that is being formed still run, and hear each other.
    fn is_new_ring_intact(&self, new_members: NodeSet, now: Time) -> bool {
        let (entered_at, restarted) = match &self.state {
            State::Commit(commit) => (commit.entered_at, NodeSet::default()),
            State::Recovery(recovery) => {
                (recovery.entered_at, self.restarted(&recovery.incarnations()))
            }
            State::Operational | State::Gather(_) => return true,
        };
        if !restarted.is_empty() {
            return false;
        }

        // The failure timeout of an old member keeps running. That of a newcomer starts with this state.
        let old_members = self.members();
        let member_since =
            |node: usize| if old_members.contains(node) { self.installed_at } else { entered_at };
        self.detector.are_all_connected(new_members, member_since, now)
    }

    /// The ID and the members of the ring that is being formed, in Commit and Recovery.
    pub(super) fn new_ring(&self) -> Option<(RingId, NodeSet)> {
        match &self.state {
            State::Operational | State::Gather(_) => None,
            State::Commit(commit) => {
                Some((commit.token.ring, self.roster.set(&commit.token.members())))
            }
            State::Recovery(recovery) => {
                Some((recovery.new_ring.id, self.roster.set(&recovery.new_ring.members)))
            }
        }
    }

    /// Asks the failure detector about the installed ring, and about who could be in the next one.
    pub(super) fn assess(&mut self, now: Time) -> Assessment {
        let local = self.update_accepted_nodes(now);
        self.detector.assess(&local, now)
    }

    /// Lets the failure detector decide which nodes this one accepts. Returns the state on which that is based.
    pub(super) fn update_accepted_nodes(&mut self, now: Time) -> LocalState {
        let highest_ring_seq = self.highest_probed_ring_seq.max(self.my_ring_seq);
        self.reserve_ahead(highest_ring_seq + SPARE_RING_SEQS);

        let ring_seq_limit = self.reserved.saturating_sub(SPARE_RING_SEQS);
        let can_enter_a_ring = self.my_ring_seq < ring_seq_limit && self.leave_deadline.is_none();

        let (given_up, is_restart_wait_over) = match &self.state {
            State::Gather(gather) => (gather.given_up, now >= self.awaits_restarts_until),
            State::Operational | State::Commit(_) | State::Recovery(_) => {
                (NodeSet::default(), false)
            }
        };

        let local = LocalState {
            ring: self.current.id,
            members: self.members(),
            restarted: self.restarted(&self.incarnations),
            installed_at: self.installed_at,
            operational: self.is_operational(),
            quorate: self.quorate,
            is_restart_wait_over,
            ring_seq_limit: if can_enter_a_ring { ring_seq_limit } else { 0 },
            fail_sets: self.fail_sets(now),
            given_up,
        };
        self.detector.update_accepted(&local, now);
        local
    }

    /// Whether this incarnation of a node is a member of the installed ring.
    pub(super) fn is_member(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.incarnations.get(&node) == Some(&incarnation)
    }

    /// Those of these members that have since been heard with another incarnation.
    pub(super) fn restarted(&self, members: &BTreeMap<NodeId, Incarnation>) -> NodeSet {
        let restarted = members.iter().filter(|(node, incarnation)| {
            self.detector.incarnation(**node).is_some_and(|latest| latest != **incarnation)
        });
        self.roster.set(restarted.map(|(node, _)| node))
    }

    /// Whether these nodes would have quorum, as far as this node knows before they have voted.
    pub(super) fn would_be_quorate(&self, members: NodeSet) -> bool {
        self.register.expects_quorum(&self.roster.nodes(members))
    }
}
