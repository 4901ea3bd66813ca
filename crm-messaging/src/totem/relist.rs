//! The node list changes while the ring works.
//!
//! Who may be a member is nobody's vote: [`Register`](crate::quorum::Register) makes sure that two
//! sides never count differently. Here everybody only gets a place. A node that is no longer listed
//! keeps its own as long as it is a member, so that it can hand over its services and leave, and as long
//! as it may still count: the new list might need its vote to come into force.

use super::nodeset::{Moves, Roster};
use super::ring::{Ring, State};
use super::types::Time;
use super::wire::MAX_NODES;
use crate::group::NodeId;
use crate::invariant;
use crate::quorum::NodeList;

impl Ring {
    /// The cluster has another node list. An older one than the present changes nothing.
    pub fn set_list(&mut self, list: &NodeList, now: Time) {
        if self.register.set_list(list) {
            self.listed.clone_from(&list.votes);
            self.follow_list(now);
        }
    }

    /// Whether a node is listed, or still a member, or may still count.
    pub fn has(&self, node: NodeId) -> bool {
        // Who has been listed while a ring is being agreed on has no place yet.
        self.listed.contains_key(&node) || self.config.nodes.contains_key(&node)
    }

    /// Gives places to all of these. That waits while a ring is being agreed
    /// on, since what was said meanwhile names nodes by their places.
    pub(super) fn follow_list(&mut self, now: Time) {
        if !matches!(self.state, State::Operational) {
            return;
        }
        let mut nodes = self.listed.clone();
        for (node, votes) in self.register.voters() {
            nodes.entry(node).or_insert(votes);
        }
        for member in &self.circle.members {
            nodes.entry(*member).or_insert(0);
        }
        // A roster that is too large would drop members. New nodes wait until the removed ones have freed their places.
        if nodes == self.config.nodes || nodes.len() > MAX_NODES {
            return;
        }
        let roster = Roster::new(nodes.keys().copied());
        let Some(me) = roster.place(self.config.me) else {
            _ = invariant!(false, "this node is not a member of its own ring");
            return self.fail();
        };
        self.withdraw(now);
        let moves = Moves::between(&self.roster, &roster);
        self.me = me;
        for opinion in &mut self.opinions {
            opinion.relist(&moves);
        }
        let opinions = std::mem::take(&mut self.opinions);
        self.opinions = moves.list(opinions, Default::default);
        self.detector.relist(self.me, &moves, roster.clone(), nodes.values().copied().collect());
        self.roster = roster;
        self.config.nodes = nodes;
        // The others shall know at once whom this node hears now.
        self.hurry(now);
    }
}
