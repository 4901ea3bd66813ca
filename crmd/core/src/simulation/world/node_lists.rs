//! cluster.conf of each machine, and how it follows the node list: what the daemon's driver does with files.

use crm_messaging::config::{ClusterConf, NodeConf, with_nodes};
use crm_messaging::engine::Nodes;
use crm_messaging::group::ListId;
use crm_messaging::quorum::Electorates;

use super::*;
use crate::controller::{LastRun, Listing};
use crate::nodelist::{Recovery, recovery, with_listing};

/// How often a daemon without quorum asks the others for a newer node list.
const NEWS_AFTER: Ms = 5_000;

/// What a machine has outside the store.
pub(super) struct Files {
    pub conf: ClusterConf,
    /// A node list that does not count yet.
    next: Option<ClusterConf>,
    /// The ring has been told of it.
    is_told: bool,
    /// The newest list that the daemon knows to count.
    counts: ListId,
    asks_at: Ms,
    /// Lost with a reboot.
    pub last_run: LastRun,
}

impl Files {
    fn new(conf: ClusterConf) -> Files {
        let (counts, last_run) = (conf.list, LastRun::Left);
        Files { conf, next: None, is_told: false, counts, asks_at: 0, last_run }
    }

    /// The node list in effect, and the one that is about to replace it.
    pub fn lists(&self) -> impl Iterator<Item = &ClusterConf> {
        std::iter::once(&self.conf).chain(&self.next)
    }
}

fn node_conf(node: NodeId, votes: u32) -> NodeConf {
    NodeConf {
        id: node,
        name: World::name(node),
        addresses: vec![format!("127.0.0.{node}")],
        votes,
    }
}

/// A cluster.conf for nodes with these votes, and with this content of the section `quorum`.
pub fn cluster_conf(votes: &[u32], quorum: &str) -> ClusterConf {
    let nodes: Vec<NodeConf> =
        (1..).zip(votes).map(|(n, votes)| node_conf(NodeId(n), *votes)).collect();
    let text = format!("totem {{\ncluster_name: sim\n}}\nquorum {{\n{quorum}\n}}\n");
    let text = with_nodes(&text, &nodes, ListId::default()).unwrap();
    ClusterConf::parse("cluster.conf", &text).unwrap()
}

impl World {
    /// Gives each node of this cluster.conf a copy of it.
    pub fn install(&mut self, conf: &ClusterConf) {
        self.files = conf.nodes.iter().map(|node| (node.id, Files::new(conf.clone()))).collect();
        self.witness = witness::Witness::of(conf);
    }

    /// Gives one node another cluster.conf, which its next daemon reads.
    pub fn edit_conf(&mut self, node: NodeId, conf: ClusterConf) {
        self.files.get_mut(&node).unwrap().conf = conf;
    }

    /// The newest cluster.conf that counts on any machine.
    pub fn conf(&self) -> &ClusterConf {
        self.files.values().map(|files| &files.conf).max_by_key(|conf| conf.list).unwrap()
    }

    /// The nodes that it lists.
    pub fn listed(&self) -> Vec<NodeId> {
        match self.files.is_empty() {
            true => (1..=self.count).map(NodeId).collect(),
            false => self.conf().nodes.iter().map(|node| node.id).collect(),
        }
    }

    /// What a daemon that starts now reads: cluster.conf, and a list that it has agreed to. Nothing if it is not listed.
    pub(super) fn read_conf(&mut self, node: NodeId) -> Option<(ClusterConf, Option<ClusterConf>)> {
        if self.files.is_empty() {
            let two_node = if self.two_node { "two_node: 1\n" } else { "" };
            let waits = if self.waits_for_all { "" } else { "wait_for_all: 0\n" };
            self.install(&cluster_conf(
                &vec![1; self.count as usize],
                &format!("{two_node}{waits}"),
            ));
        }
        // An administrator starts no machine that has been removed. A new one gets the file when it joins.
        let newest = Some(self.conf().clone()).filter(|conf| conf.node(node).is_some())?;
        let stored = self.wires.as_ref().and_then(|rings| rings.electorates.get(&node));
        let stored: Electorates = stored
            .map(|text| text.parse().unwrap_or_else(|_| panic!("{text:?}")))
            .unwrap_or_default();
        let files = self.files.entry(node).or_insert_with(|| Files::new(newest));
        files.counts = stored.in_force.as_ref().map_or(ListId::default(), |e| e.list);
        (files.is_told, files.asks_at) = (false, self.now + NEWS_AFTER);
        if let Some(next) = files.next.take() {
            let agreed = stored.knows(next.list) || self.corosync.is_some();
            match recovery(files.conf.list, next.list, files.counts, agreed) {
                Recovery::Finish => files.conf = next,
                Recovery::Continue => files.next = Some(next),
                Recovery::Discard => {}
            }
        }
        files.conf.node(node).map(|_| (files.conf.clone(), files.next.clone()))
    }

    pub(super) fn set_nodes(&mut self, node: NodeId, list: &Listing) {
        let files = self.files.get_mut(&node).unwrap();
        let conf = with_listing(&files.conf, list).unwrap();
        let rings = self.wires.as_mut().expect("the node list changes only with the real ring");
        let list = Nodes::new(&conf).unwrap().list;
        if self.corosync.is_none() {
            rings.set_list(node, &list);
        }
        if let Some(n) = self.nodes.get_mut(&node) {
            n.controller.follow_conf(&conf);
        }
        (files.next, files.is_told) = (Some(conf), true);
        self.with_adapter(node, |adapter| adapter.set_list(list));
    }

    /// Writes lists that count into cluster.conf, and lets daemons without quorum ask for newer ones.
    pub(super) fn follow_lists(&mut self) {
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            let hangs = self.hangs(node);
            let Some(counts) = self.list_in_effect(node).filter(|_| !hangs) else { continue };
            let files = self.files.get_mut(&node).unwrap();
            files.counts = files.counts.max(counts);
            if let Some(next) =
                files.next.take_if(|next| files.is_told && next.list <= files.counts)
            {
                let list = next.list;
                let grows = next.nodes.len() > files.conf.nodes.len();
                self.seen.note(if grows { "node list: grown" } else { "node list: shrunk" });
                files.conf = next;
                self.feed(node, Input::ListInForce(list));
            } else if self.nodes.get(&node).is_some_and(|n| n.quorate) {
                files.asks_at = self.now + NEWS_AFTER;
            } else if self.now >= files.asks_at {
                files.asks_at = self.now + NEWS_AFTER;
                self.ask_for_news(node);
            }
        }
    }

    fn ask_for_news(&mut self, node: NodeId) {
        let own = &self.files[&node];
        let known = own.next.as_ref().unwrap_or(&own.conf);
        let answers = |other: &NodeId| self.is_up(*other) && !self.is_cut(node, *other);
        let others = known.nodes.iter().map(|other| other.id).filter(answers);
        let newest = others.map(|other| &self.files[&other].conf).max_by_key(|conf| conf.list);
        if let Some(conf) = newest.filter(|conf| conf.list > known.list).cloned() {
            let files = self.files.get_mut(&node).unwrap();
            files.counts = files.counts.max(conf.list);
            self.feed(node, Input::News(Box::new(conf)));
        }
    }

    /// If a removal has taken effect only on the removed node, the others lack its vote. The administrator powers it off,
    /// and runs `crm cluster continue`.
    pub(super) fn continue_without_removed_node(&mut self) {
        let (newest, listed) = (self.conf().list, self.listed());
        let has_it = |node: &NodeId| self.files.get(node).is_some_and(|f| f.conf.list == newest);
        if listed.iter().any(has_it) || self.nodes.values().any(|n| n.quorate) {
            return;
        }
        self.seen.note("documented repair of an interrupted removal");
        let has_finished = self.files.iter().filter(|(_, files)| files.conf.list == newest);
        for removed in has_finished.map(|(node, _)| *node).collect::<Vec<_>>() {
            self.confirm_off(removed);
        }
        self.run_for(1_000);
        let request = proto::FenceRequest { continue_without_absent: true, ..Default::default() };
        self.request(listed[0], Request::Fence(request));
    }

    /// `wait_for_all` includes a machine whose join was interrupted. The status says to confirm that it is off.
    pub(super) fn confirm_unfinished_join(&mut self) {
        if self.nodes.is_empty() || self.nodes.values().any(|n| n.quorate) {
            return;
        }
        let lists = self.files.values().filter_map(|files| files.next.as_ref());
        let mut nodes = lists.flat_map(|conf| &conf.nodes).map(|node| node.id);
        if let Some(new) = nodes.find(|node| !self.files.contains_key(node)) {
            self.seen.note("documented repair of an interrupted join");
            self.confirm_off(new);
        }
    }

    /// Whether every daemon that runs has the same node list, and it counts.
    pub fn lists_agree(&self) -> bool {
        let newest = self.conf().list;
        let agrees = |(id, n): (&NodeId, &Node)| {
            self.files[id].conf.list == newest && n.inspect().node_list() == newest
        };
        self.nodes.iter().all(agrees)
    }

    /// A machine that has never been in the cluster.
    pub fn spare(&self) -> Option<NodeId> {
        let listed = self.listed();
        (1..=self.count)
            .map(NodeId)
            .find(|new| !self.files.contains_key(new) && !listed.contains(new))
    }

    /// A client of `node` adds it.
    pub fn add_node(&mut self, node: NodeId) {
        let new = self.spare().unwrap();
        self.change_nodes(node, |nodes| nodes.push(node_conf(new, 1)));
    }

    /// A client of `node` takes another node out of the node list.
    pub fn remove_node(&mut self, node: NodeId, removed: NodeId) -> u64 {
        self.change_nodes(node, |nodes| nodes.retain(|known| known.id != removed))
    }

    fn change_nodes(&mut self, node: NodeId, edit: impl FnOnce(&mut Vec<NodeConf>)) -> u64 {
        let conf = &self.files[&node].conf;
        let mut nodes = conf.nodes.clone();
        edit(&mut nodes);
        let text = with_nodes(conf.text(), &nodes, conf.list).unwrap_or_default();
        self.request(node, Request::ChangeNodes(text))
    }

    /// A client of `node` erases what is known of a node and deletes its entry, as `crm node delete` does.
    pub fn delete_entry(&mut self, node: NodeId, deleted: NodeId) -> u64 {
        let name = World::name(deleted);
        let cleanup = proto::CleanupRequest { node: name.clone(), ..Default::default() };
        self.request(node, Request::Cleanup(cleanup));
        self.change(node, |configuration| {
            configuration
                .child_or_insert("nodes")
                .retain(|entry| entry.attr("uname") != Some(&name));
        })
    }
}
