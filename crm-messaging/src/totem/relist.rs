//! Changing the node list of a running ring.
//!
//! This module only decides which nodes have an index in the roster, and so may be members. The
//! [`Register`](crate::quorum::Register) decides whose votes count. A removed node keeps its index while it is a member,
//! so that it can hand over its resources, and while it is a voter, since the new list may need its vote to take effect.

use std::collections::BTreeMap;

use super::nodeset::{Reindexing, Roster};
use super::ring::Ring;
use super::state::ReceivedJoin;
use super::types::Time;
use super::wire::MAX_NODES;
use crate::group::NodeId;
use crate::invariant;
use crate::quorum::NodeList;

impl Ring {
    /// Adopts a node list, unless it is older than the present one.
    pub fn set_list(&mut self, list: &NodeList, now: Time) {
        if self.register.set_list(list) {
            self.listed.clone_from(&list.votes);
            self.update_roster(now);
        }
    }

    /// Whether a node is listed, or is still a member or a voter.
    pub fn has(&self, node: NodeId) -> bool {
        // A node that is added during a membership change is listed before it is in the roster.
        self.listed.contains_key(&node) || self.config.nodes.contains_key(&node)
    }

    /// Brings the roster up to date. That waits during a membership change, whose state refers to nodes by index.
    pub(super) fn update_roster(&mut self, now: Time) {
        if !self.is_operational() {
            return;
        }

        // A roster that is too large would drop members. New nodes wait until the removed ones have freed their indices.
        let nodes = self.nodes_for_roster();
        if nodes == self.config.nodes || nodes.len() > MAX_NODES {
            return;
        }

        let roster = Roster::new(nodes.keys().copied());
        let Some(me) = roster.index(self.config.me) else {
            _ = invariant!(false, "this node is not a member of its own ring");
            return self.fail();
        };
        self.withdraw_proposal(now);

        let reindexing = Reindexing::between(&self.roster, &roster);
        for join in &mut self.joins {
            join.members = reindexing.set(join.members);
        }
        self.joins = reindexing.list(std::mem::take(&mut self.joins), ReceivedJoin::default);

        let votes = nodes.values().copied().collect();
        self.detector.reindex(me, &reindexing, roster.clone(), votes);
        self.me = me;
        self.roster = roster;
        self.config.nodes = nodes;

        self.hurry(now);
    }

    /// The listed nodes, the voters and the members, with their votes.
    fn nodes_for_roster(&self) -> BTreeMap<NodeId, u32> {
        let mut nodes = self.listed.clone();

        for (voter, votes) in self.register.voters() {
            nodes.entry(voter).or_insert(votes);
        }
        for &member in &self.current.members {
            nodes.entry(member).or_insert(0);
        }
        nodes
    }
}
