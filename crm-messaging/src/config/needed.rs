//! Whether a node can stop without costing the others their quorum.

use std::collections::BTreeMap;

use super::{ClusterConf, NodeConf};
use crate::quorum::{self, Ballot};

impl ClusterConf {
    /// Whether these nodes, if there are any, would have no quorum on their own. A working quorum device gives them
    /// its votes.
    pub fn lacks_quorum(&self, remaining: &[&str], device_works: bool) -> bool {
        let stays = |node: &&NodeConf| remaining.contains(&node.name.as_str());
        let device = self.device.as_ref().map_or(0, |device| device.votes);
        let mut counted = self.quorum;
        counted.expected_votes += device;
        let ballot = |n: &NodeConf| Ballot { votes: n.votes, config: counted, seen_all: true };
        let mut others: BTreeMap<_, _> =
            self.nodes.iter().filter(stays).map(|n| (n.id, ballot(n))).collect();
        if let Some(first) = others.values_mut().next().filter(|_| device_works) {
            first.votes += device;
        }
        !others.is_empty() && !quorum::count(&others).quorate
    }
}
