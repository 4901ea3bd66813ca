//! Which nodes are in a position to make progress.

use crm_messaging::config::ClusterConf;

use super::*;

/// The packet loss, in percent, at which a ring has to stay together.
const TOLERATED_LOSS: u64 = 5;

impl World {
    /// Reduces packet loss to a rate at which progress is required.
    pub fn limit_loss(&mut self) {
        if let Some(rings) = &mut self.wires {
            rings.network.loss = rings.network.loss.min(TOLERATED_LOSS);
        }
    }

    /// Whether a daemon runs, is not about to exit, and can write to its disk.
    fn is_healthy(&self, node: NodeId) -> bool {
        let n = &self.nodes[&node];
        let exits = n.inspect().is_stopping() || n.controller.back_within().is_some();
        !exits && !self.hangs(node) && !self.full_disk.contains(&node) && !self.disk_is_busy(node)
    }

    /// The newest node list, and all that one of these nodes has in effect or is changing to.
    fn lists_of<'a>(&'a self, nodes: &'a [NodeId]) -> impl Iterator<Item = &'a ClusterConf> {
        nodes.iter().flat_map(|node| self.files[node].lists()).chain([self.conf()])
    }

    /// Whether no node of those lists is missing.
    pub fn are_all_nodes(&self, nodes: &[NodeId]) -> bool {
        self.lists_of(nodes).flat_map(|conf| &conf.nodes).all(|node| nodes.contains(&node.id))
    }

    /// Whether a daemon has started with `wait_for_all`.
    pub fn waits_for_all_nodes(&self, node: NodeId) -> bool {
        self.nodes[&node].started_with.quorum.wait_for_all
    }

    /// Healthy daemons that reach each other, and have a majority of every node list that may be in effect.
    pub fn healthy_majority(&self) -> Option<Vec<NodeId>> {
        let is_able = |node: &NodeId| self.is_healthy(*node) && self.conf().node(*node).is_some();
        let healthy: Vec<NodeId> = self.nodes.keys().copied().filter(is_able).collect();
        let partition = |node: &NodeId| -> Vec<NodeId> {
            healthy.iter().copied().filter(|other| !self.is_cut(*node, *other)).collect()
        };
        // The disk of a new node is no evidence of past commits until it has taken part in an era.
        let wins = |members: &[NodeId], list: Vec<(NodeId, u32)>, expected: u32| {
            let counts =
                |node: &NodeId| members.contains(node) && self.safety.has_opened_era.contains(node);
            let own: u32 = list.iter().filter(|(node, _)| counts(node)).map(|it| it.1).sum();
            2 * own > expected.max(list.iter().map(|it| it.1).sum())
        };
        healthy.iter().map(partition).find(|members| {
            let wins_stored = |conf: &ClusterConf| {
                let list = conf.nodes.iter().map(|node| (node.id, node.votes)).collect();
                wins(members, list, conf.quorum.expected_votes)
            };
            let wins_adopted = |node: &NodeId| {
                wins(members, self.nodes[node].inspect().newest_votes().collect(), 0)
            };
            self.are_all_nodes(members)
                || (self.lists_of(members).all(wins_stored) && members.iter().all(wins_adopted))
        })
    }

    /// Whether the partition of these healthy daemons has another daemon.
    pub fn reaches_sick_daemon(&self, members: &[NodeId]) -> bool {
        self.nodes.keys().any(|node| !members.contains(node) && !self.is_cut(members[0], *node))
    }
}
