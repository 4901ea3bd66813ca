//! Whether a set of nodes has quorum by cluster.conf. [`Electorate::is_won_by`] has the rule.
//!
//! [`Electorate::is_won_by`]: crate::quorum::Electorate::is_won_by

use std::collections::BTreeSet;

use super::ClusterConf;
use crate::group::NodeId;
use crate::quorum::NodeList;

impl ClusterConf {
    /// The votes of the nodes, and how they count.
    pub fn node_list(&self) -> NodeList {
        NodeList {
            id: self.list,
            votes: self.nodes.iter().map(|node| (node.id, node.votes)).collect(),
            config: self.quorum,
            options: self.quorum_options.clone(),
        }
    }

    /// Whether the other members, if there are any, have no quorum once `leaving` has left. A working quorum device
    /// supports them.
    pub fn needs_for_quorum(
        &self,
        members: &BTreeSet<NodeId>,
        leaving: NodeId,
        device_works: bool,
    ) -> bool {
        let others = members - &BTreeSet::from([leaving]);
        !others.is_empty() && !self.node_list().electorate(members).is_won_by(&others, device_works)
    }

    /// The same by the names of the nodes.
    pub fn lacks_quorum_without(&self, leaving: &str, others: &[&str], device_works: bool) -> bool {
        let id = |name: &str| self.nodes.iter().find(|node| node.name == name).map(|node| node.id);
        // A node that is not listed has no votes.
        let leaving = id(leaving).unwrap_or(NodeId(0));
        let members = others.iter().filter_map(|name| id(name)).chain([leaving]).collect();
        self.needs_for_quorum(&members, leaving, device_works)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which nodes are needed while all are members.
    fn needed(votes: &[u32], quorum: &str, device_works: bool) -> Vec<u32> {
        let node = |(n, votes): (u32, &u32)| {
            format!("node {{\nnodeid: {n}\nring0_addr: 10.0.0.{n}\nquorum_votes: {votes}\n}}\n")
        };
        let nodes: String = (1..).zip(votes).map(node).collect();
        let text = format!(
            "totem {{\ncluster_name: t\n}}\nquorum {{\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n"
        );
        let conf = ClusterConf::parse("f", &text).unwrap();
        let members: BTreeSet<NodeId> = conf.nodes.iter().map(|node| node.id).collect();
        let is_needed = |node: &&NodeId| conf.needs_for_quorum(&members, **node, device_works);
        members.iter().filter(is_needed).map(|node| node.0).collect()
    }

    #[test]
    fn votes_tie_breakers_and_devices_decide_which_nodes_are_needed() {
        let device = "device {\nmodel: net\nvotes: 1\nnet {\nhost: 10.0.0.9\n}\n}";
        let table: [(&[u32], &str, bool, &[u32]); 9] = [
            (&[1], "", false, &[]),
            (&[1, 1, 1], "", false, &[]),
            (&[2, 1, 1], "", false, &[1]),
            (&[1, 1, 1], "expected_votes: 5", false, &[1, 2, 3]),
            (&[1, 1], "two_node: 1", false, &[]),
            (&[1, 1], "auto_tie_breaker: 1", false, &[1]),
            (&[1, 1], "auto_tie_breaker: 1\nauto_tie_breaker_node: highest", false, &[2]),
            (&[1, 1], device, true, &[]),
            (&[1, 1], device, false, &[1, 2]),
        ];
        for (votes, quorum, device_works, wanted) in table {
            assert_eq!(needed(votes, quorum, device_works), wanted, "{votes:?} {quorum}");
        }
    }
}
