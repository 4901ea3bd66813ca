//! Assigning a leaf (a primitive, wherever it is): its colocations, its next role, its node (P-94
//! to P-96), and what the assignment of a connection means for its node (P-141).

use std::sync::Arc;

use crate::Score;
use crate::scheduler::model::{Cause, Fact, NO_QUORUM, NodeIx, QuorumPolicy, Role, RscIx, View};

use super::colocation::has_influence;
use super::{Host, Placing, ScoreLine, ban_everywhere};

impl Placing<'_> {
    /// Assigns a leaf (P-94).
    pub(super) fn assign_leaf(&mut self, leaf: RscIx, preferred: Option<NodeIx>) -> Option<NodeIx> {
        if let Some(parent) = self.c[leaf].parent.filter(|&p| !self.c[p].in_progress) {
            self.assign(parent, preferred);
        }
        if self.c[leaf].decided {
            return self.c[leaf].assigned;
        }
        if self.c[leaf].in_progress {
            return None;
        }
        self.c[leaf].in_progress = true;
        self.complete_table(leaf);
        self.limit_next_role(leaf);
        self.show_scores("pcmk__primitive_assign", leaf, false);
        self.decide(leaf, preferred);
        self.c[leaf].in_progress = false;
        if self.c[leaf].is_remote_connection {
            self.connection_assigned(leaf);
        }
        self.show_bundle_colocations(leaf);
        self.c[leaf].assigned
    }

    /// Applies what the leaf follows, then merges what follows it (P-94, 3 and 4).
    fn complete_table(&mut self, leaf: RscIx) {
        if !self.c.release.mandatory_first() {
            self.follow_primaries(leaf, |_| true);
            self.ask_dependents(leaf, |_| true);
            return;
        }
        let mandatory = |score: Score| score.is_infinite() || score.is_forbidden();
        self.follow_primaries(leaf, mandatory);
        self.ask_dependents(leaf, mandatory);
        self.follow_primaries(leaf, |score| !mandatory(score));
        self.ask_dependents(leaf, |score| !mandatory(score));
    }

    /// Assigns what the leaf follows, and applies the colocation.
    fn follow_primaries(&mut self, leaf: RscIx, wanted: impl Fn(Score) -> bool) {
        for ix in self.c[leaf].this_with.clone() {
            if !wanted(self.c[ix].score) {
                continue;
            }
            let colocation = &self.c[ix];
            let (primary, score) = (colocation.primary, colocation.score);
            let optional = colocation.dependent_role == Some(Role::Promoted)
                || (score < Score::ZERO && !score.is_forbidden());
            let before = optional.then(|| self.c[leaf].allowed.clone());
            if !self.c[primary].decided || !self.c.release.assigns_once() {
                self.assign_anew(primary, None, false);
            }
            self.apply_this_with(leaf, ix);
            if let Some(before) = before
                && !self.any_usable(&self.c[leaf].allowed)
            {
                self.c[leaf].allowed = before;
            }
        }
    }

    /// Merges what those would like that follow the leaf.
    fn ask_dependents(&mut self, leaf: RscIx, wanted: impl Fn(Score) -> bool) {
        for ix in self.c[leaf].with_this.clone() {
            if wanted(self.c[ix].score) && has_influence(self.c, ix, self.c[ix].primary) {
                let mut how = self.merging(leaf, ix);
                how.active = true;
                self.merge_into(self.c[ix].dependent, &how);
            }
        }
    }

    /// A leaf that is to be stopped may run nowhere; without quorum, `freeze` keeps roles
    /// (P-94 step 5, P-17).
    fn limit_next_role(&mut self, leaf: RscIx) {
        let r = &self.c[leaf];
        if r.next_role == Role::Stopped {
            ban_everywhere(self.c, leaf, Cause::NextRoleStopped);
        } else if r.next_role > r.role && self.frozen() {
            self.set_next_role(leaf, self.c[leaf].role);
            self.c.run.journal.resource(leaf, Fact::NextRole, NO_QUORUM);
        }
    }

    /// True if there is no quorum and the policy is to keep what runs as it is.
    pub(super) fn frozen(&self) -> bool {
        let options = &self.c.options;
        !options.have_quorum && options.quorum_policy == QuorumPolicy::Freeze
    }

    /// Decides whether the resource moves at all: not if it is not managed, if there is no fence
    /// device, or if everything stops (P-94, steps 7 to 10).
    fn decide(&mut self, leaf: RscIx, preferred: Option<NodeIx>) {
        let options = &self.c.options;
        let stop_all = options.stop_all;
        if options.fencing && !options.have_fence_device && self.c[leaf].managed {
            self.c[leaf].managed = false;
            self.pass_over_member(leaf);
        }
        if !self.c[leaf].managed {
            self.set_next_role(leaf, self.c[leaf].role);
            let stay = self.c.current_node(leaf).map(|node| (node, self.c[node].score));
            self.finish(leaf, stay, true);
        } else if stop_all {
            self.finish(leaf, None, true);
        } else if !self.c[leaf].decided {
            self.choose_node(leaf, preferred);
        }
    }

    /// Makes an assignment final (P-96); `forced` whatever the node is like.
    pub(super) fn finish(&mut self, leaf: RscIx, chosen: Option<(NodeIx, Score)>, forced: bool) {
        let acceptable = |&(node, score): &(NodeIx, Score)| {
            let usable = self.c[node].available() || self.c.is_guest(node);
            forced || (score >= Score::ZERO && usable)
        };
        let chosen = chosen.filter(acceptable);
        self.unassign(leaf);
        self.c[leaf].decided = true;
        let Some((node, score)) = chosen else {
            if self.tentative {
                return;
            }
            self.set_next_role(leaf, Role::Stopped);
            self.c[leaf].left_out = true;
            return;
        };
        self.c[leaf].assigned = Some(node);
        self.assigned_score[leaf.ix()] = score;
        self.c[node].assigned.push(leaf);
        self.consume(leaf, node);
        if self.c.show_utilization {
            self.lines.push(ScoreLine::Utilization { rsc: leaf, node });
        }
    }

    /// Makes the same assignment final for everything below a resource.
    pub(super) fn finish_everywhere(&mut self, rsc: RscIx, chosen: Option<(NodeIx, Score)>) {
        let tentative = std::mem::take(&mut self.tentative);
        for leaf in self.c.leaves(rsc) {
            self.finish(leaf, chosen, true);
        }
        self.tentative = tentative;
    }

    /// Undoes an assignment to a node, so that the leaf can be assigned anew.
    pub(super) fn unassign(&mut self, leaf: RscIx) {
        let utilization = self.c[leaf].utilization.clone();
        if let Some(node) = self.c[leaf].assigned.take() {
            leave(&mut self.c[node], leaf, &utilization);
            self.c[leaf].decided = false;
        }
    }

    /// The node of a connection is expected to come up, or goes down, with it (P-141).
    fn connection_assigned(&mut self, connection: RscIx) {
        let Some(node) = self.c[connection].remote_node else { return };
        let r = &self.c[connection];
        if r.assigned.is_some() && r.next_role != Role::Stopped {
            self.c[node].online = true;
            if self.c[node].unseen {
                self.c[node].unclean = false;
            }
        } else {
            self.c[node].shutdown = true;
        }
    }
}

/// Takes a leaf off a node, which has room for others then.
pub fn leave(host: &mut Host, leaf: RscIx, utilization: &[(Arc<str>, i64)]) {
    host.assigned.retain(|&r| r != leaf);
    for (name, amount) in utilization {
        if let Some(left) = host.capacity.get_mut(name) {
            *left = left.saturating_add(*amount);
        }
    }
}
