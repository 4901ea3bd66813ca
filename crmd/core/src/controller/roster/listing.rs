//! Conversions and comparisons of node lists.

use crm_messaging::config::{ClusterConf, NodeConf};
use crm_messaging::group::{ListId, NodeId};
use crm_messaging::proto::peer::{ListedNode, NodeList};

use crate::controller::Listing;
use crate::controller::outbox::Outbox;

impl Listing {
    pub(crate) fn of(conf: &ClusterConf) -> Listing {
        Listing {
            id: conf.list,
            nodes: conf.nodes.clone(),
            name: conf.totem.cluster_name.clone(),
            founded_as: conf.totem.first_name().to_owned(),
        }
    }

    /// Whether two lists have the same nodes and cluster name, whatever their numbers.
    pub(crate) fn is_equivalent(&self, other: &Listing) -> bool {
        (&self.nodes, &self.name) == (&other.nodes, &other.name)
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.nodes.iter().any(|listed| listed.id == node)
    }
}

impl From<&Listing> for NodeList {
    fn from(list: &Listing) -> NodeList {
        let node = |n: &NodeConf| ListedNode {
            id: n.id.0,
            name: n.name.clone(),
            addresses: n.addresses.clone(),
            votes: n.votes,
        };
        NodeList {
            ring: list.id.ring,
            step: list.id.step,
            nodes: list.nodes.iter().map(node).collect(),
            cluster_name: list.name.clone(),
            founded_as: list.founded_as.clone(),
            in_effect: false,
        }
    }
}

impl From<&NodeList> for Listing {
    fn from(list: &NodeList) -> Listing {
        let node = |n: &ListedNode| NodeConf {
            id: NodeId(n.id),
            name: n.name.clone(),
            addresses: n.addresses.clone(),
            votes: n.votes,
        };
        Listing {
            id: ListId { ring: list.ring, step: list.step },
            nodes: list.nodes.iter().map(node).collect(),
            name: list.cluster_name.clone(),
            founded_as: list.founded_as.clone(),
        }
    }
}

pub(super) fn log_changes(old: &Listing, new: &Listing, out: &mut Outbox) {
    if new.name != old.name {
        out.log(
            "membership",
            "",
            "",
            format!("the cluster {} is called {} now", old.name, new.name),
        );
    }
    for node in &new.nodes {
        let text = match old.nodes.iter().find(|n| n.id == node.id) {
            None => format!("{} is a new node of the cluster", node.name),
            Some(known) if known != node => format!(
                "{} has {} of the votes and the address {}",
                node.name,
                node.votes,
                node.addresses.join(", ")
            ),
            Some(_) => continue,
        };
        out.log("membership", &node.name, "", text);
    }
    for node in old.nodes.iter().filter(|node| !new.contains(node.id)) {
        let text = format!("{} is removed from the cluster", node.name);
        out.log_action("membership", crm_api::proto::Event::REMOVED, &node.name, text, false);
    }
}
