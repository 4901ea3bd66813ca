//! The configuration that clients can query.

use std::net::IpAddr;

use crm_messaging::config::{ClusterConf, NodeConf};
use crm_messaging::engine::Peer;
use crm_messaging::group::NodeId;
use crm_messaging::quorum::QuorumConfig;

/// A node of the node list.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its entry in cluster.conf.
    pub conf: NodeConf,
    /// Its resolved address on each link.
    pub addresses: Vec<IpAddr>,
}

/// The cluster as cluster.conf describes it.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// `totem.cluster_name`.
    pub name: String,
    /// This node.
    pub local: NodeId,
    /// The node list.
    pub nodes: Vec<Node>,
    /// How votes are counted.
    pub quorum: QuorumConfig,
}

impl Cluster {
    /// Combines cluster.conf with the addresses that the engine has resolved.
    pub fn new(conf: &ClusterConf, local: NodeId, peers: &[Peer]) -> Cluster {
        let node = |conf: &NodeConf| {
            let addresses =
                peers.iter().filter(|peer| peer.id == conf.id).flat_map(|peer| &peer.addresses);
            Node { conf: conf.clone(), addresses: addresses.map(|address| address.ip()).collect() }
        };
        Cluster {
            name: conf.totem.cluster_name.clone(),
            local,
            nodes: conf.nodes.iter().map(node).collect(),
            quorum: conf.quorum,
        }
    }

    /// The node that a request names; 0 means this node.
    pub(crate) fn node(&self, id: u32) -> Option<&Node> {
        let id = if id == 0 { self.local } else { NodeId(id) };
        self.nodes.iter().find(|node| node.conf.id == id)
    }
}
