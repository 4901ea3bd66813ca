//! Whether a node may stop without taking the quorum from the others.

use std::collections::BTreeMap;

use super::{ClusterConf, NodeConf};
use crate::proto::StateReply;
use crate::quorum::{self, Ballot};

impl ClusterConf {
    /// Whether the other members of a daemon's quorate view would have no quorum without it.
    pub fn needs_for_quorum(&self, state: &StateReply) -> bool {
        let stays = |node: &&NodeConf| {
            let online = state.members.iter().any(|m| m.name == node.name && m.online);
            online && node.name != state.local_node
        };
        // A quorum device that works gives its votes to those who stay.
        let device = self.device.as_ref().map_or(0, |device| device.votes);
        let works = state.device.as_ref().is_some_and(|device| !device.in_trouble);
        let mut counted = self.quorum;
        counted.expected_votes += device;
        let ballot = |n: &NodeConf| Ballot { votes: n.votes, config: counted, seen_all: true };
        let mut others: BTreeMap<_, _> =
            self.nodes.iter().filter(stays).map(|n| (n.id, ballot(n))).collect();
        if let Some(first) = others.values_mut().next().filter(|_| works) {
            first.votes += device;
        }
        state.quorate && !others.is_empty() && !quorum::count(&others).quorate
    }
}
