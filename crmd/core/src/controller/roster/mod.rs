//! Who this node is, and which nodes the cluster has.
//!
//! The roster only holds the node list. The protocol that changes it is in
//! [`reconfiguration`](super::reconfiguration).

mod listing;
pub mod removed;

use std::collections::BTreeMap;

use crm_messaging::config::ClusterConf;
use crm_messaging::group::{ListId, NodeId, View};

use super::outbox::Outbox;
use super::{LastRun, Listing};
use crate::nodelist::with_listing;

/// The identity of this daemon, and the nodes of its cluster.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The cluster's name.
    pub cluster_name: String,
    /// This node.
    pub local: NodeId,
    /// Every node of the node list.
    pub nodes: BTreeMap<NodeId, String>,
    /// The votes of each node; 1 if it is missing here.
    pub votes: BTreeMap<NodeId, u32>,
    /// Identifies this start of the daemon, as a UUID of 36 characters.
    pub incarnation: String,
    /// The kernel's boot id.
    pub boot: String,
    /// The machine's SMBIOS UUID, if it has one.
    pub machine: Option<String>,
    /// The latest time at which this boot can have begun, on the controller's monotonic clock, which may start later.
    pub booted_by_ms: Option<i64>,
    /// Version of the daemon.
    pub version: String,
    /// Seconds east of UTC, for rules with dates.
    pub utc_offset_s: i32,
    /// Number of the newest transition input that this node has kept.
    pub last_input: u64,
    /// cluster.conf, with the newest node list.
    pub conf: ClusterConf,
    /// How the previous daemon ended.
    pub last_run: LastRun,
}

impl Settings {
    /// What cluster.conf determines. The caller adds what describes this machine and this start.
    pub fn new(conf: &ClusterConf, local: NodeId) -> Settings {
        Settings {
            cluster_name: conf.totem.cluster_name.clone(),
            local,
            nodes: conf.nodes.iter().map(|node| (node.id, node.name.clone())).collect(),
            votes: conf.nodes.iter().map(|node| (node.id, node.votes)).collect(),
            incarnation: String::new(),
            boot: String::new(),
            machine: None,
            booted_by_ms: None,
            version: String::new(),
            utc_offset_s: 0,
            last_input: 0,
            conf: conf.clone(),
            last_run: LastRun::default(),
        }
    }
}

/// The settings, kept up to date with the node list.
#[derive(Clone, Debug)]
pub struct Roster {
    settings: Settings,
    newest: Listing,
    /// The newest list that is in effect: no partition can gain quorum by an older one.
    in_effect: ListId,
    /// The newest list that all members know to be in effect. Unlike `in_effect`, it changes at the same position in the
    /// message order on each of them.
    agreed: ListId,
    /// `two_node` applies under some node list that may be in effect.
    two_node: bool,
}

impl Roster {
    pub fn new(settings: Settings) -> Roster {
        let conf = &settings.conf;
        Roster {
            newest: Listing::of(conf),
            in_effect: conf.list,
            agreed: conf.list,
            two_node: conf.quorum.two_node,
            settings,
        }
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub fn local(&self) -> NodeId {
        self.settings.local
    }

    pub fn name_of(&self, node: NodeId) -> String {
        self.settings.nodes.get(&node).cloned().unwrap_or_else(|| format!("node{node}"))
    }

    /// The names of some nodes, separated by commas.
    pub fn names_of<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
        self.names(nodes).join(", ")
    }

    /// The names of some nodes.
    pub fn names<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> Vec<String> {
        nodes.into_iter().map(|node| self.name_of(*node)).collect()
    }

    /// The node with this name or number.
    pub fn node_named(&self, name: &str) -> Option<NodeId> {
        crm_rules::nodes::find(&self.settings.nodes, name)
    }

    /// The sum of the votes of some nodes.
    pub fn votes<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> u32 {
        let votes = |node| self.settings.votes.get(node).copied().unwrap_or(1);
        nodes.into_iter().map(votes).fold(0, u32::saturating_add)
    }

    /// Whether some nodes have more than half of the votes of all nodes.
    pub fn is_majority<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> bool {
        self.votes(nodes) > self.votes(self.settings.nodes.keys()) / 2
    }

    /// The votes of the quorum device, if the nodes have `node_votes` together. With `lms` they follow the nodes.
    pub fn device_votes(&self, node_votes: u32) -> u32 {
        let device = self.settings.conf.quorum_options.device.map_or(0, |device| device.votes);
        if device > 1 { node_votes.saturating_sub(1) } else { device }
    }

    /// Whether each of two nodes can have quorum alone.
    pub fn is_two_node(&self, view: Option<&View>) -> bool {
        // The ring can learn a node list from its peers before the controller does.
        let options = &self.settings.conf.quorum_options;
        let is_plain = options.device.is_none() && options.tie_breaker.is_none();
        let by_half =
            |view: &View| view.quorate && is_plain && (view.votes, view.expected_votes) == (1, 2);
        self.two_node || view.is_some_and(by_half)
    }

    /// The newest node list, which may not be in effect yet.
    pub fn newest(&self) -> &Listing {
        &self.newest
    }

    /// The list in effect, if it has ever changed and no change is in progress.
    pub fn changed_list(&self) -> Option<&Listing> {
        let is_in_effect = |list: &Listing| self.is_stable() || self.agreed == list.id;
        Some(&self.newest).filter(|list| list.id != ListId::default() && is_in_effect(list))
    }

    /// The number of the newest list that all members know to be in effect.
    pub fn agreed(&self) -> ListId {
        self.agreed
    }

    /// Whether no change of the node list is in progress.
    pub fn is_stable(&self) -> bool {
        self.in_effect >= self.newest.id
    }

    /// The ring is about to count votes by this cluster.conf. The previous rules may apply until its list is in effect.
    pub fn follow_conf(&mut self, conf: ClusterConf) {
        self.two_node |= conf.quorum.two_node;
        self.settings.conf = conf;
    }

    /// Adopts a list if it is newer than the newest, and returns whether it was. Removed nodes stay known for now.
    pub fn adopt(&mut self, mut list: Listing, out: &mut Outbox) -> bool {
        if list.id <= self.newest.id {
            return false;
        }
        if list.name.is_empty() {
            (list.name, list.founded_as) =
                (self.newest.name.clone(), self.newest.founded_as.clone());
        }
        listing::log_changes(&self.newest, &list, out);
        for node in &list.nodes {
            self.settings.nodes.insert(node.id, node.name.clone());
            self.settings.votes.insert(node.id, node.votes);
        }
        self.settings.cluster_name.clone_from(&list.name);
        // The driver reports a list that does not fit the file, and does not pass it to the ring.
        if let Ok(conf) = with_listing(&self.settings.conf, &list) {
            self.follow_conf(conf);
        }
        self.newest = list;
        true
    }

    /// The ring reports that a list is in effect. Returns whether that completes a change.
    pub fn put_into_effect(&mut self, list: ListId) -> bool {
        if list < self.newest.id || list <= self.in_effect {
            return false;
        }
        self.in_effect = list;
        self.two_node = self.settings.conf.quorum.two_node;
        true
    }

    /// All members know that the newest list is in effect. Returns whether that is new.
    pub fn agree(&mut self) -> bool {
        std::mem::replace(&mut self.agreed, self.newest.id) != self.newest.id
    }

    /// The known nodes that the list in effect no longer has.
    pub fn removed_nodes(&self) -> Vec<NodeId> {
        if self.agreed < self.newest.id || self.settings.nodes.len() == self.newest.nodes.len() {
            return Vec::new();
        }
        self.settings.nodes.keys().copied().filter(|node| !self.newest.contains(*node)).collect()
    }

    /// Takes the vote of a removed node, and forgets the node unless it `stays_known`.
    pub fn retire(&mut self, node: NodeId, stays_known: bool) {
        if stays_known {
            self.settings.votes.insert(node, 0);
        } else {
            self.settings.nodes.remove(&node);
            self.settings.votes.remove(&node);
        }
    }

    /// Learns of removed nodes that have to stay known.
    pub fn keep_without_vote(&mut self, nodes: BTreeMap<NodeId, String>) {
        self.settings.votes.extend(nodes.keys().map(|node| (*node, 0)));
        self.settings.nodes.extend(nodes);
    }
}

#[cfg(test)]
mod tests;
