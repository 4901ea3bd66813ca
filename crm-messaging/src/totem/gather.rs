//! The Gather state: this node has stopped ordering messages, and decides which ring to propose.
//!
//! The application still has the old view meanwhile. If that view has quorum, it is a permission to act, and must end
//! promptly once the other nodes might act without this one. This node then installs a singleton ring first.

use std::time::Duration;

use super::nodeset::NodeSet;
use super::ring::Ring;
use super::state::{Gather, State};
use super::types::Time;
use crate::group::Takeover;
use crate::invariant;

/// Between two rings, a node relies on peers that it no longer hears for at most this long, unless [`Takeover`] allows more.
const MAX_SILENCE: Duration = Duration::from_millis(400);

impl Ring {
    /// Leaves the installed ring, or the one that is being formed, and looks for the next one.
    pub(super) fn enter_gather(&mut self, now: Time) {
        self.awaits_restarts_until = now + self.config.timing.settle * 2;
        self.enter_gather_without(NodeSet::default(), now);
    }

    /// Leaves the installed ring for a singleton ring, because this node blocks the other members.
    pub(super) fn exclude_self(&mut self, now: Time) {
        self.awaits_restarts_until = now;
        self.enter_gather_without(self.roster.all().without(self.me), now);
    }

    /// Returns from Commit or Recovery to Gather, because the new ring cannot be completed.
    pub(super) fn abandon_new_ring(&mut self, now: Time) {
        let Some((_, new_members)) = self.new_ring() else {
            _ = invariant!(false, "a new ring is abandoned in the state {}", self.state_name());
            return self.fail();
        };

        self.delay_newcomers(new_members, now);

        // In Commit, a node that has just restarted may still change its proposal while it discovers the others.
        // Continuing without it would have it fenced, so the wait for it goes on there.
        if matches!(self.state, State::Recovery(_)) {
            self.awaits_restarts_until = now;
        }
        self.enter_gather_without(NodeSet::default(), now);
    }

    fn enter_gather_without(&mut self, given_up: NodeSet, now: Time) {
        self.counters.gathers += 1;
        self.probe_at_full_rate(now);

        self.current.drop_token();
        self.can_merge_since = None;
        self.proposal = None;
        self.state = State::Gather(Gather { given_up });

        self.update_proposal(now);
    }

    /// Proposes the best ring that is possible now, unless the old view's quorum has to end first.
    pub(super) fn update_proposal(&mut self, now: Time) {
        let is_gathering = matches!(self.state, State::Gather(_));
        if !invariant!(is_gathering, "this node gathers in the state {}", self.state_name()) {
            return self.fail();
        }

        let best = self.assess(now).topology.best_ring();
        let is_in_doubt = self.is_quorum_in_doubt(best, now);
        let loses_quorum = self.quorate && !self.would_be_quorate(best);

        // A singleton ring needs no answer from any node, so its view ends the quorum at once.
        let singleton = NodeSet::one(self.me);

        if is_in_doubt && self.proposal.is_some() {
            // Other nodes may be about to agree to the previous proposal. This node therefore installs its singleton ring
            // without a join message, so that they keep that proposal, and then proposes again from there.
            self.propose_unannounced(singleton, now);
            if self.is_operational() {
                self.review_membership(now);
            }
        } else if is_in_doubt {
            self.propose(singleton, now);
        } else if loses_quorum {
            if !self.wait_for_device(best, now) {
                self.propose(singleton, now);
            }
        } else {
            self.propose(best, now);
        }
    }

    /// Whether other nodes may be acting without this one, although both its old view and `next` have quorum.
    ///
    /// There are two such cases:
    ///
    /// - This node *is left behind*: some old members have installed a later ring without it, and the reachable rest has
    ///   no quorum.
    /// - It *hears too few*: the reachable members of the old and the next ring together have no quorum.
    ///
    /// With a quorum device, the expiry of the claim decides instead.
    pub(super) fn is_quorum_in_doubt(&self, next: NodeSet, now: Time) -> bool {
        if !self.quorate || self.register.has_device() || !self.would_be_quorate(next) {
            return false;
        }

        let old_members = self.members();
        let in_later_ring = self.detector.in_later_ring(self.current.id, old_members);

        let reachable = match self.takeover {
            Takeover::AfterExclusion => self.recently_heard(now),
            // As in the Operational state, a member counts until its timeout expires, which removes it from `next`.
            Takeover::AfterTimeout | Takeover::AfterFencing => {
                let staying =
                    (old_members & next) - in_later_ring - self.restarted(&self.incarnations);
                self.recently_heard(now) | staying
            }
        };

        let reachable_rest = (old_members & reachable) - in_later_ring;
        let is_left_behind = !in_later_ring.is_empty() && !self.would_be_quorate(reachable_rest);
        let hears_too_few = !self.would_be_quorate((old_members | next) & reachable);
        is_left_behind || hears_too_few
    }

    /// This node, and those that it has heard recently enough for its old view to rely on them.
    pub(super) fn recently_heard(&self, now: Time) -> NodeSet {
        let max_silence = MAX_SILENCE.min(self.config.timing.dead_after * 3 / 4);
        self.detector.heard_within(max_silence, now)
    }

    /// Counts a failure against those of these nodes that are not members, which delays their next attempt to join.
    ///
    /// Only a quorate ring counts that. A node without quorum also gets no answer from healthy nodes that are waiting for
    /// their quorum device, and would keep them out once it has joined them.
    pub(super) fn delay_newcomers(&mut self, nodes: NodeSet, now: Time) {
        if !self.quorate {
            return;
        }

        let newcomers = nodes - self.members();
        for index in newcomers.iter() {
            self.detector.count_failure(self.roster.node(index), now);
        }
    }
}
