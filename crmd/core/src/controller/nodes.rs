//! The cluster's node list, and how it changes while the cluster runs.
//!
//! A change is one ordered message with the whole new list. From there on a commit is kept only if
//! majorities of the old *and* of the new list have it on disk. Once that holds for everything that
//! was there before, the ring is told ([`Effect::SetNodes`]). It sees to it that nobody can act by the
//! old list any more and then says so ([`Input::Counts`](super::Input::Counts)): the old list is over,
//! cluster.conf has the new one, and the client gets its answer.
//!
//! `docs/design/messaging.md` says why two sides never count differently meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Version;
use crm_messaging::config::{ClusterConf, NodeConf};
use crm_messaging::group::{ListId, NodeId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Answer, Hello, ListedNode, NodeList, ask};

use super::replica::version_at;
use super::{Controller, Effect, Listing, Refusal, Reply, RequestId};
use crate::nodelist::with_listing;

const OLDER: &str = "a member has an older release, or this node has not synchronized with the others yet: \
                     the node list cannot change while the cluster runs";

const ONLY_WATCHDOGS: &str = "this would leave two nodes with two_node and no fencing but their watchdogs: both would \
    keep quorum in a partition, and neither would be reset. Add a fence device, an sbd disk or a quorum device first";

/// The node list as this member knows it.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// The newest list.
    newest: Listing,
    /// The newest list by which nobody can be outvoted any more.
    counts: ListId,
    /// The ring is told of the newest list when its majority has the configuration up to here.
    due: Option<Version>,
    /// Clients that wait until it counts, if this member coordinates.
    waiting: Vec<(NodeId, u64)>,
    /// Clients of this node whose list counts in the cluster, but is not known to do so here yet.
    clients: Vec<RequestId>,
    /// Which list the members of the view had when it began.
    of_members: BTreeMap<NodeId, ListId>,
}

impl Roster {
    pub(super) fn new(conf: &ClusterConf) -> Roster {
        Roster { newest: Listing::of(conf), counts: conf.list, ..Roster::default() }
    }
}

impl Listing {
    fn of(conf: &ClusterConf) -> Listing {
        Listing {
            id: conf.list,
            nodes: conf.nodes.clone(),
            name: conf.totem.cluster_name.clone(),
            founded_as: conf.totem.first_name().to_owned(),
        }
    }

    fn says_the_same(&self, other: &Listing) -> bool {
        (&self.nodes, &self.name) == (&other.nodes, &other.name)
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

impl Controller {
    /// With a list that this node has agreed to and that does not count yet.
    #[must_use]
    pub fn with_next_nodes(mut self, conf: &ClusterConf) -> Controller {
        self.take_list(Listing::of(conf));
        self.tell_ring();
        self
    }

    fn tell_ring(&mut self) {
        self.roster.due = None;
        self.out.push(Effect::SetNodes(Box::new(self.roster.newest.clone())));
    }

    /// The number of the node list, for those who come into step with this member.
    pub(super) fn list_id(&self) -> ListId {
        self.roster.newest.id
    }

    /// Whether the newest list is in force.
    fn is_settled(&self) -> bool {
        self.roster.counts >= self.roster.newest.id
    }

    /// A client wants the node list of this cluster.conf.
    pub(super) fn change_nodes(&mut self, id: RequestId, text: &str) {
        match ClusterConf::parse("cluster.conf", text) {
            Err(wrong) => self.refuse(id, Refusal::Invalid, wrong.to_string()),
            // Also a coordinator of a release that does not know the question may be there.
            Ok(conf)
                if Listing::of(&conf).says_the_same(&self.roster.newest) && self.is_settled() =>
            {
                self.reply(id, Reply::Done);
            }
            Ok(_) if !self.eras => self.refuse(id, Refusal::NotNow, OLDER.into()),
            Ok(conf) => self.ask(id, ask::What::Nodes((&Listing::of(&conf)).into())),
        }
    }

    /// A member's client wants another node list; this member coordinates.
    pub(super) fn ask_nodes(&mut self, from: NodeId, request: u64, wanted: &NodeList) {
        let wanted = Listing::from(wanted);
        if wanted.says_the_same(&self.roster.newest) {
            // Also if the coordinator before this one has ordered it.
            self.roster.waiting.push((from, request));
            return self.answer_nodes();
        }
        if let Err(message) = self.may_change_nodes(&wanted) {
            let answer = Answer { to: from.0, request, message, ..Answer::default() };
            return self.send(Body::Answer(answer));
        }
        let (ring, last) = (self.ring().seq, self.roster.newest.id);
        let step = if last.ring == ring { last.step + 1 } else { 1 };
        let founded_as = self.roster.newest.founded_as.clone();
        let list = Listing { id: ListId { ring, step }, founded_as, ..wanted };
        self.roster.waiting.push((from, request));
        self.send(Body::Nodes((&list).into()));
    }

    fn may_change_nodes(&self, wanted: &Listing) -> Result<(), String> {
        let nodes = &wanted.nodes;
        self.commit_allowed()?;
        if !self.eras {
            return Err(OLDER.into());
        }
        if !self.is_settled() || !self.roster.waiting.is_empty() {
            return Err("another change of the node list is under way: try again".into());
        }
        if wanted.id != self.roster.newest.id {
            return Err("the node list has changed meanwhile: make the change again".into());
        }
        let founded_as = self.roster.newest.founded_as.clone();
        let next = with_listing(&self.settings.conf, &Listing { founded_as, ..wanted.clone() })?;
        let is_removed = |old: &&NodeConf| nodes.iter().all(|node| node.id != old.id);
        let mut removed = self.roster.newest.nodes.iter().filter(is_removed);
        if let Some(obstacle) = removed.find_map(|node| self.removal_obstacle(node.id)) {
            return Err(obstacle);
        }
        if next.quorum.two_node && nodes.len() == 2 && self.has_only_watchdogs() {
            return Err(ONLY_WATCHDOGS.into());
        }
        let here = self.view.as_ref().map(|v| v.members.clone()).unwrap_or_default();
        let sum = |all: &mut dyn Iterator<Item = &NodeConf>| all.map(|n| n.votes).sum::<u32>();
        let all = sum(&mut nodes.iter());
        let present = sum(&mut nodes.iter().filter(|n| here.contains(&n.id)));
        let one_is_enough = next.quorum.two_node && nodes.len() == 2 && all == 2;
        let device = self.device_votes(all);
        if 2 * (present + device) > all + device || one_is_enough && present == 1 {
            return self.may_be_unknown(nodes, &here);
        }
        Err(format!(
            "with that node list the members that are here would have no quorum ({present} of {all} \
             votes): start the missing nodes first, or let a new one begin with `quorum_votes: 0`"
        ))
    }

    /// Votes of the device in a cluster of so many: with `lms` they follow the nodes.
    fn device_votes(&self, all: u32) -> u32 {
        let device = self.settings.conf.quorum_options.device.map_or(0, |device| device.votes);
        if device > 1 { all.saturating_sub(1) } else { device }
    }

    /// With a quorum device others may act after those who are here, and must not count otherwise then.
    fn may_be_unknown(&self, new: &[NodeConf], here: &BTreeSet<NodeId>) -> Result<(), String> {
        let old = &self.roster.newest.nodes;
        let votes = |nodes: &[NodeConf]| nodes.iter().map(|n| (n.id, n.votes)).collect::<Vec<_>>();
        let all: u32 = old.iter().map(|n| n.votes).sum();
        let device = self.device_votes(all);
        if device == 0 || votes(old) == votes(new) {
            return Ok(());
        }
        let away = |n: &&NodeConf| !here.contains(&n.id) && new.iter().any(|m| m.id == n.id);
        let away: Vec<&NodeConf> = old.iter().filter(away).collect();
        if 2 * (away.iter().map(|n| n.votes).sum::<u32>() + device) <= all + device {
            return Ok(());
        }
        let names: Vec<&str> = away.iter().map(|n| n.name.as_str()).collect();
        let names = names.join(", ");
        Err(format!(
            "{names} could get the vote of the quorum device later and would count votes differently: start each \
             missing node first, or remove it ('crm cluster remove')"
        ))
    }

    /// Another node list, from the coordinator or from a member that had a newer one than others.
    pub(super) fn deliver_nodes(&mut self, list: &NodeList) {
        self.take_list(list.into());
    }

    fn take_list(&mut self, mut list: Listing) {
        if list.id <= self.roster.newest.id {
            return;
        }
        if list.name.is_empty() {
            let Listing { name, founded_as, .. } = self.roster.newest.clone();
            (list.name, list.founded_as) = (name, founded_as);
        }
        self.tell_of_nodes(&list);
        for node in &list.nodes {
            self.settings.nodes.insert(node.id, node.name.clone());
            self.settings.votes.insert(node.id, node.votes);
        }
        self.protocol.add_votes(list.nodes.iter().map(|n| (n.id, n.votes)).collect());
        self.settings.cluster_name.clone_from(&list.name);
        // The driver reports a list that does not fit the file, and does not pass it to the ring.
        if let Ok(conf) = with_listing(&self.settings.conf, &list) {
            self.follow_conf(&conf);
        }
        self.roster.newest = list;
        self.roster.due = Some(self.replica.version().configuration());
    }

    /// This node was away while the node list changed, and the others have told it so.
    pub(super) fn on_news(&mut self, conf: &ClusterConf) {
        if !self.quorate {
            self.adopt_effective(Listing::of(conf));
        }
    }

    /// The node list for a `Hello`, if it has ever changed and no change is in progress.
    pub(super) fn effective_list(&self) -> Option<NodeList> {
        let has_changed = self.roster.newest.id != ListId::default();
        (has_changed && self.is_settled()).then(|| (&self.roster.newest).into())
    }

    /// All members must count by the same list when they decide whether the view opens an era.
    pub(super) fn adopt_members_lists(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let lists = hellos.values().filter_map(|hello| hello.effective_list.as_ref());
        if let Some(list) = lists.map(Listing::from).max_by_key(|list| list.id) {
            self.adopt_effective(list);
        }
    }

    /// Takes a list that is in effect on another node. No acknowledgement under the old list is awaited: its nodes
    /// may be gone.
    fn adopt_effective(&mut self, list: Listing) {
        if list.id < self.roster.newest.id {
            return;
        }
        if list.id > self.roster.newest.id {
            let votes = list.nodes.iter().map(|node| (node.id, node.votes)).collect();
            self.take_list(list);
            self.protocol.adopt_votes(votes);
        } else {
            self.protocol.settle_votes();
        }
        if self.roster.due.is_some() {
            self.tell_ring();
        }
    }

    fn tell_of_nodes(&mut self, list: &Listing) {
        let (old, new) = (self.roster.newest.nodes.clone(), &list.nodes);
        if list.name != self.roster.newest.name {
            let text =
                format!("the cluster {} is called {} now", self.roster.newest.name, list.name);
            self.event("membership", "", "", text);
        }
        for node in new {
            let text = match old.iter().find(|n| n.id == node.id) {
                None => format!("{} is a new node of the cluster", node.name),
                Some(known) if known != node => format!(
                    "{} has {} of the votes and the address {}",
                    node.name,
                    node.votes,
                    node.addresses.join(", ")
                ),
                Some(_) => continue,
            };
            self.event("membership", &node.name, "", text);
        }
        for node in old.iter().filter(|n| new.iter().all(|m| m.id != n.id)) {
            let text = format!("{} is removed from the cluster", node.name);
            self.event("membership", &node.name, "", text);
        }
    }

    /// Tells the ring of a new list in time, and forgets nodes that are removed and gone.
    pub(super) fn follow_nodes(&mut self) {
        if let Some(due) = self.roster.due
            && self.is_in_step()
            && self.protocol.acknowledged().map(version_at) >= Some(due)
        {
            self.tell_ring();
        }
        if !self.is_settled() || self.settings.nodes.len() == self.roster.newest.nodes.len() {
            return;
        }
        let is_removed = |node: &NodeId| self.roster.newest.nodes.iter().all(|n| n.id != *node);
        let removed: Vec<NodeId> = self.settings.nodes.keys().copied().filter(is_removed).collect();
        for node in removed {
            if self.is_member(node) || self.must_keep(node) {
                self.settings.votes.insert(node, 0);
            } else {
                self.settings.nodes.remove(&node);
                self.settings.votes.remove(&node);
            }
        }
    }

    /// Nobody can act by an older list than this any more, and cluster.conf has it.
    pub(super) fn on_counts(&mut self, list: ListId) {
        if list < self.roster.newest.id || list <= self.roster.counts {
            return;
        }
        self.roster.counts = list;
        self.protocol.settle_votes();
        self.settle_authority();
        let votes = self.protocol.votes();
        let device = self.device_votes(votes);
        if let Some(view) = &mut self.view {
            view.expected_votes = votes + device;
        }
        // Watchdogs and leases depend on the number of nodes.
        self.replan("the node list has changed");
        self.event(
            "membership",
            "",
            "",
            format!("the node list {list} is in effect ({votes} votes)"),
        );
        self.answer_nodes();
        for id in std::mem::take(&mut self.roster.clients) {
            self.answer_when_settled(id);
        }
        if self.roster.newest.nodes.iter().all(|n| n.id != self.settings.local) {
            let text =
                "this node was removed from the cluster: it hands over its services and exits";
            self.tell("membership", "", "", text.into(), true);
            self.on_stop();
        }
    }

    /// The cluster has the node list that a client of this node wants. It is told once the cluster.conf of this node
    /// has it, too: a new machine gets that file.
    pub(super) fn answer_when_settled(&mut self, id: RequestId) {
        match self.is_settled() {
            true => self.reply(id, Reply::Done),
            false => self.roster.clients.push(id),
        }
    }

    fn answer_nodes(&mut self) {
        if !self.is_settled() {
            return;
        }
        for (to, request) in std::mem::take(&mut self.roster.waiting) {
            let answer = Answer { to: to.0, request, success: true, ..Answer::default() };
            self.send(Body::Answer(answer));
        }
    }

    /// What the members of a new view have said about their lists.
    pub(super) fn note_lists(&mut self, lists: BTreeMap<NodeId, ListId>) {
        self.roster.of_members = lists;
        // Clients ask a new coordinator again.
        self.roster.waiting.clear();
    }

    /// In step: whoever has missed a change is told, by the lowest member that has the newest list.
    pub(super) fn share_nodes(&mut self) {
        let lists = std::mem::take(&mut self.roster.of_members);
        let newest = lists.values().max().copied().unwrap_or_default();
        let first = lists.iter().find(|(_, list)| **list == newest).map(|(node, _)| *node);
        let missed = lists.values().any(|list| *list < newest);
        if missed && first == Some(self.settings.local) && newest == self.roster.newest.id {
            self.send(Body::Nodes((&self.roster.newest).into()));
        }
    }
}
