//! What one node knows about who counts, and how that changes without two groups ever acting.
//!
//! An electorate is replaced in two steps (as in dynamic voting: Jajodia and Mutchler, ACM TODS
//! 15(2), 1990; with the joint rule for the time in between). The lowest member of a quorate view
//! chooses a new one. Each member keeps it on disk and says so in its probes. From then on a view
//! with such a member must win both the old and the new one. Once a member has heard that all
//! members of the choosing view keep it, only the new one counts: no group can win the old one any
//! more without one of those members, and they all ask for the new one.
//!
//! **A node list that changes while the cluster runs** goes the same way ([`Register::set_list`]): the old
//! list becomes an electorate of its own, in force until the new one is on the disks of a view that
//! has won both.
//!
//! The register is a state machine: it is told views, the words of others, the time and what is on
//! disk, and reads neither clock nor disk.

mod device;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub use device::{Claim, DeviceVotes, Partition};

use super::electorate::MAX_CHOSEN;
use super::{
    ASSENT, Ballot, CLAIM, CONDITION, ChoiceId, Electorate, Electorates, NodeList, QuorumConfig,
    QuorumOptions, TieBreaker, VETO,
};
use crate::group::{Departure, ListId, NodeId, RingId, View};
use crate::invariant;
use crate::totem::Time;

/// The view this node is in.
#[derive(Clone, Debug)]
struct Current {
    ring: RingId,
    members: BTreeSet<NodeId>,
    quorate: bool,
    since: Time,
}

/// See the module.
#[derive(Clone, Debug)]
pub struct Register {
    me: NodeId,
    config: QuorumConfig,
    options: QuorumOptions,
    /// The number of the node list, and everybody's votes.
    list: ListId,
    listed: BTreeMap<NodeId, u32>,
    known: Electorates,
    /// What the disk has of it. Only that is said to others.
    on_disk: Electorates,
    /// What the disk was asked to store last.
    ordered: Option<Electorates>,
    /// All votes were seen together since this start. It is not kept over a restart: a node that
    /// was fenced and starts alone must wait for the others (`wait_for_all`).
    seen_all: bool,
    /// Nodes that an operator has confirmed as off, and that have not been in a view since. All others together may
    /// act without them. This is not stored: a new daemon does not know whether they are still off.
    off: BTreeSet<NodeId>,
    view: Option<Current>,
    /// Another electorate came into force since that view was formed.
    news: bool,
    /// Outdated nodes could have quorum without this one.
    yields: bool,
    /// What is on the disks of the others.
    others: BTreeMap<NodeId, Electorates>,
    /// Who left cleanly and did not come back.
    left: BTreeSet<NodeId>,
    device: device::Device,
    /// What others claim from the device.
    their_claims: BTreeMap<NodeId, device::TheirClaim>,
}

impl Register {
    /// For a cluster in which the node list says who counts.
    pub fn plain(me: NodeId, listed: BTreeMap<NodeId, u32>, config: QuorumConfig) -> Register {
        Register::new(me, listed, config, QuorumOptions::default(), None)
    }

    /// With the votes of the node list with which the cluster was first started, and what the disk has
    /// from an earlier start.
    pub fn new(
        me: NodeId,
        listed: BTreeMap<NodeId, u32>,
        config: QuorumConfig,
        options: QuorumOptions,
        on_disk: Option<Electorates>,
    ) -> Register {
        let list = NodeList { id: ListId::default(), votes: listed, config, options };
        Register::with_list(me, list, on_disk)
    }

    /// As [`Register::new`], with any node list.
    ///
    /// An administrator who has removed nodes from the list while the cluster was stopped says that
    /// they are gone for good. That does not concern who counted before this list.
    pub fn with_list(me: NodeId, list: NodeList, on_disk: Option<Electorates>) -> Register {
        let mut known = on_disk.clone().unwrap_or_default();
        known.keep_listed(list.id, &list.votes);
        Register {
            me,
            config: list.config,
            options: list.options,
            list: list.id,
            listed: list.votes,
            known,
            on_disk: on_disk.unwrap_or_default(),
            ordered: None,
            seen_all: false,
            off: BTreeSet::new(),
            view: None,
            news: false,
            yields: false,
            others: BTreeMap::new(),
            left: BTreeSet::new(),
            device: device::Device::default(),
            their_claims: BTreeMap::new(),
        }
    }

    /// The cluster has another node list from now on. Who counted so far still does until the members
    /// of a quorate view have agreed on the new list and have it on disk. An older list than the
    /// present one changes nothing, and is answered by `false`.
    pub fn set_list(&mut self, list: &NodeList) -> bool {
        if list.id <= self.list {
            return false;
        }
        if self.known.in_force.is_none() {
            self.known.in_force = Some(self.node_list());
        }
        self.list = list.id;
        self.listed.clone_from(&list.votes);
        self.config = list.config;
        self.options = list.options.clone();
        true
    }

    /// No group can act any more by an older node list than this.
    pub fn counts(&self) -> ListId {
        let list =
            |known: &Electorates| known.in_force.as_ref().map_or(ListId::default(), |e| e.list);
        let own = list(&self.on_disk);
        if self.listed.contains_key(&self.me) {
            return own;
        }
        // A removed node ends when it hears this. If nobody else knew yet, the others would go on
        // waiting for its vote.
        let others = self.others.iter().filter(|(node, _)| self.listed.contains_key(node));
        own.min(others.map(|(_, known)| list(known)).max().unwrap_or_default())
    }

    /// Everybody who has a vote by some electorate that may be in force.
    pub fn voters(&self) -> impl Iterator<Item = (NodeId, u32)> {
        self.known.all().flat_map(|e| e.voters.iter().map(|(node, votes)| (*node, *votes)))
    }

    /// Whether the present view may not act, and would if it were formed again: once for each change
    /// of who counts.
    pub fn wants_another_vote(&mut self) -> bool {
        let Some(view) = self.view.as_ref().filter(|view| !view.quorate && self.news) else {
            return false;
        };
        let wants = self.expects_quorum(&view.members);
        self.news &= !wants;
        wants
    }

    /// Ends `wait_for_all`: an operator has confirmed that the missing nodes are off.
    pub fn stop_waiting(&mut self) {
        self.news |= !self.seen_all;
        self.seen_all = true;
    }

    /// Lets all other nodes together act without these, which an operator has confirmed as off.
    pub fn continue_without(&mut self, nodes: BTreeSet<NodeId>) {
        if !invariant!(!nodes.contains(&self.me), "this node is confirmed as off") {
            return;
        }
        self.off = nodes;
        (self.seen_all, self.news) = (true, true);
    }

    /// Sets the running nodes that are too old for a common ring. They may know neither electorates nor the quorum
    /// device, so this node forbids every view while they could win the plain node list.
    pub fn set_outdated_nodes(&mut self, nodes: &BTreeSet<NodeId>) {
        let plain = || Electorate { device: 0, ..self.node_list() };
        let yields = !nodes.is_empty() && plain().is_won_by(nodes, false);

        self.news |= yields != self.yields;
        self.yields = yields;
    }

    /// Whether this node forbids every view; see [`Register::set_outdated_nodes`].
    pub fn yields_to_outdated_nodes(&self) -> bool {
        self.yields
    }

    /// Whether these nodes win an electorate, or lack only voters that are confirmed as off.
    fn wins(&self, electorate: &Electorate, members: &BTreeSet<NodeId>, claimed: bool) -> bool {
        let is_accounted_for = |node| members.contains(node) || self.off.contains(node);
        electorate.is_won_by(members, claimed)
            || (!self.off.is_empty() && electorate.voters.keys().all(is_accounted_for))
    }

    /// This node's ballot for a view of these members. What it depends on must not change from
    /// here until that view is installed or given up; see [`Register::told`].
    pub fn ballot(&mut self, members: &BTreeSet<NodeId>) -> Ballot {
        let mut votes = self.listed.get(&self.me).copied().unwrap_or(0);
        let mut config = self.config;
        // Larger numbers would be read as the weights that override the count.
        if !invariant!(votes < ASSENT && config.expected_votes < ASSENT, "too many votes") {
            let config = QuorumConfig { expected_votes: VETO, ..config };
            return Ballot { votes: 0, config, seen_all: self.seen_all };
        }
        if self.is_new() {
            // It neither helps nor hinders those who know who counts.
            let config = QuorumConfig { expected_votes: 1, ..config };
            return Ballot { votes: 0, config, seen_all: self.seen_all };
        }
        let needs_assent = !self.off.is_empty() && self.allows(members, false);
        if self.is_plain() && !self.has_device() && !needs_assent && !self.yields {
            return Ballot { votes, config, seen_all: self.seen_all };
        }
        let ready = self.seen_all || !config.wait_for_all;
        let (alone, with_device) = (self.allows(members, false), self.allows(members, true));
        let claims = !alone && with_device && ready && self.claims(members);
        let latest = self.latest();
        if alone && ready {
            votes += ASSENT;
            config.expected_votes = latest.total + latest.device;
        } else if !alone {
            let weight = if with_device { CONDITION } else { VETO };
            config.expected_votes = latest.total + latest.device + weight;
            votes += if claims { CLAIM } else { 0 };
        }
        self.balloted(claims);
        Ballot { votes, config, seen_all: self.seen_all }
    }

    /// Whether a view of these members would be quorate, as far as this node knows.
    pub fn expects_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        self.allows(members, self.has_claim(members))
            && (self.seen_all || !self.config.wait_for_all)
    }

    /// Whether these nodes win every electorate that may be in force.
    fn allows(&self, members: &BTreeSet<NodeId>, claimed: bool) -> bool {
        // `two_node` relies on `wait_for_all`, which a node applies only once it has the list of two nodes.
        let is_premature = |e: &Electorate| {
            e.either && members.len() == 1 && e.list > self.list && !self.config.two_node
        };
        let wins = |e: Cow<'_, Electorate>| self.wins(&e, members, claimed) && !is_premature(&e);
        !self.is_new() && !self.yields && self.may_be_in_force().all(wins)
    }

    fn may_be_in_force(&self) -> impl Iterator<Item = Cow<'_, Electorate>> {
        let default = self.known.in_force.is_none().then(|| Cow::Owned(self.node_list()));
        default.into_iter().chain(self.known.all().map(Cow::Borrowed))
    }

    /// Whether the node list alone says who counts, so that counting ballots is enough. Once there
    /// has been an electorate it is not, even if that is the list: a member that knows only an older
    /// one may assent, and somebody has to object.
    fn is_plain(&self) -> bool {
        self.known.chosen.is_empty() && self.known.in_force.is_none() && !self.is_new()
    }

    /// This node has come to a running cluster and has not heard yet who counts there. The node list
    /// need not be in force: several new nodes could have a majority of it.
    fn is_new(&self) -> bool {
        self.list != ListId::default() && self.known.in_force.is_none()
    }

    /// Whether nobody who is listed has heard who counts: each machine is new and has the file of a cluster whose
    /// node list was changed while it ran. Only all of them together can know that.
    fn all_are_new(&self) -> bool {
        let mut others = self.listed.keys().filter(|node| **node != self.me);
        let knows_nothing = |node: &NodeId| {
            self.others.get(node).is_some_and(|known| *known == Electorates::default())
        };
        let listed = self.listed.contains_key(&self.me);
        let is_new = self.is_new() && self.known == Electorates::default();
        is_new && listed && others.all(knows_nothing)
    }

    /// The electorate of the configuration.
    fn node_list(&self) -> Electorate {
        Electorate {
            id: ChoiceId { ring: RingId { seq: 0, representative: NodeId(0) }, step: 0 },
            chosen_by: self.listed.keys().copied().collect(),
            voters: self.listed.clone(),
            total: self.config.expected_votes,
            tie_breaker: None,
            either: self.is_enough_for_either(self.config.expected_votes),
            list: self.list,
            device: self.options.device.map_or(0, |device| device.votes),
            ping: self.options.ping,
        }
    }

    fn is_enough_for_either(&self, total: u32) -> bool {
        self.config.two_node && total == 2 && self.listed.len() == 2
    }

    fn latest(&self) -> Electorate {
        self.known.in_force.clone().unwrap_or_else(|| self.node_list())
    }

    /// A view was installed.
    pub fn installed(&mut self, view: &View, seen_all: bool, now: Time) {
        self.seen_all |= seen_all;
        self.watch_claims(now);
        let left = view.departed.iter().filter(|(_, why)| *why == Departure::Left);
        self.left.extend(left.map(|(node, _)| *node));
        self.left.retain(|node| !view.members.contains(node));
        self.off.retain(|node| !view.members.contains(node));
        self.news = false;
        self.view = Some(Current {
            ring: view.ring,
            members: view.members.clone(),
            quorate: view.quorate,
            since: now,
        });
    }

    /// What this node says to the others with its probes.
    pub fn statement(&self) -> String {
        self.on_disk.to_string() + &self.claim_statement()
    }

    /// Another node has spoken. `working`: the ring in which this node works, and in which it has
    /// not begun to agree on another one. Only there it takes part in a choice, since its ballot for
    /// another view would not know of it.
    pub fn told(&mut self, from: NodeId, statement: &[u8], working: Option<RingId>) {
        // Most probes say nothing about it.
        let Ok(statement) = std::str::from_utf8(statement) else { return };
        if statement.is_empty() {
            return;
        }
        let Ok(theirs) = self.told_claim(from, statement).parse() else { return };
        let theirs: Electorates = theirs;
        if let Some(newer) = theirs.in_force.as_ref().filter(|e| self.is_news(e.id)) {
            self.enforce(newer.clone());
        }
        if let Some(view) = self.view.clone().filter(|v| v.quorate && working == Some(v.ring)) {
            for choice in &theirs.chosen {
                let made_here = choice.id.ring == view.ring && view.ring.representative == from;
                let known = self.known.chosen.iter().any(|e| e.id == choice.id);
                // A voter must have the node list first: the nodes that could send it later may be leaving.
                let has_list = choice.list <= self.list || !choice.voters.contains_key(&self.me);
                if made_here && !known && has_list && self.is_news(choice.id) {
                    self.choose(choice.clone(), &view.members);
                }
            }
        }
        self.others.insert(from, theirs);
        self.settle();
    }

    fn is_news(&self, id: ChoiceId) -> bool {
        self.known.in_force.as_ref().is_none_or(|e| id > e.id)
    }

    fn enforce(&mut self, electorate: Electorate) {
        self.news = true;
        self.known.chosen.retain(|e| e.id > electorate.id);
        self.known.in_force = Some(electorate);
    }

    /// Takes part in a choice, if the view may make one.
    fn choose(&mut self, choice: Electorate, members: &BTreeSet<NodeId>) {
        // Another partition may have put a later choice in force. An earlier one behind it would make the file invalid.
        let latest = self.known.all().all(|e| e.id < choice.id);
        let room = self.known.chosen.len() < MAX_CHOSEN;
        // Whoever has missed the last change of the node list does not undo it.
        let latest = latest && self.known.in_force.as_ref().is_none_or(|e| choice.list >= e.list);
        let claimed = self.has_claim(members);
        let wins = self.allows(members, claimed) && self.wins(&choice, members, claimed);
        if latest && room && wins && self.binds_all(&choice, members) {
            self.known.chosen.push(choice);
        }
    }

    /// Whether nobody can act by what counted so far without one of these nodes, who will know of the
    /// choice. A majority binds all. Nodes that have won by the word of a quorum device do not: others may
    /// get it after them. What was removed from the node list meanwhile is gone for good, an administrator
    /// says; and with `two_node` the others are fenced.
    fn binds_all(&self, choice: &Electorate, members: &BTreeSet<NodeId>) -> bool {
        self.may_be_in_force().all(|e| {
            let others =
                e.voters.keys().filter(|node| !members.contains(node) && !self.off.contains(node));
            let others = others.filter(|node| self.listed.contains_key(node)).copied().collect();
            e.either || choice.counts_like(&e) || !e.is_won_by(&others, true)
        })
    }

    /// The latest choice that all who made it keep on disk is in force.
    fn settle(&mut self) {
        let keeps = |node: &NodeId, id: ChoiceId| {
            let kept = if *node == self.me { Some(&self.on_disk) } else { self.others.get(node) };
            kept.is_some_and(|kept| kept.all().any(|e| e.id == id))
        };
        let everywhere = |e: &&Electorate| e.chosen_by.iter().all(|node| keeps(node, e.id));
        if let Some(agreed) = self.known.chosen.iter().rev().find(everywhere).cloned() {
            self.enforce(agreed);
        }
    }

    /// The lowest member of a quorate ring makes a choice when the options ask for one. `working`
    /// as in [`Register::told`].
    pub fn tick(&mut self, working: Option<RingId>, now: Time) {
        self.watch_claims(now);
        if self.all_are_new() {
            self.enforce(self.node_list());
        }
        let Some(view) = self.view.clone().filter(|v| v.quorate && working == Some(v.ring)) else {
            return;
        };
        let undecided = self.known.chosen.iter().any(|e| e.id.ring == view.ring);
        if view.ring.representative != self.me || undecided {
            return;
        }
        let wanted = self.wanted(&view, now);
        if !self.known.chosen.is_empty() || !wanted.says_the_same(&self.latest()) {
            self.choose(wanted, &view.members);
        }
    }

    /// The electorate that the options ask for in this view.
    fn wanted(&self, view: &Current, now: Time) -> Electorate {
        let latest = self.latest();
        let votes = |node: &NodeId| self.listed.get(node).copied().unwrap_or(0);
        let sum = |voters: &BTreeSet<NodeId>| voters.iter().map(votes).sum::<u32>();
        let QuorumOptions { last_man_standing, downscale_to, .. } = &self.options;
        let mut voters: BTreeSet<NodeId> = self.listed.keys().copied().collect();
        if last_man_standing.is_some() || downscale_to.is_some() {
            let counted = |node: &NodeId| latest.voters.contains_key(node);
            voters.retain(|node| counted(node) || view.members.contains(node));
        }
        if last_man_standing.is_some_and(|window| now.since(view.since) >= window) {
            voters.clone_from(&view.members);
        }
        for node in &self.left {
            let rest = sum(&voters).saturating_sub(votes(node));
            if downscale_to.is_some_and(|least| rest >= least) {
                voters.remove(node);
            }
        }
        let all = voters.len() == self.listed.len();
        let total = if all { self.config.expected_votes } else { sum(&voters) };
        let step = if latest.id.ring == view.ring { latest.id.step + 1 } else { 1 };
        Electorate {
            id: ChoiceId { ring: view.ring, step },
            chosen_by: view.members.clone(),
            total,
            voters: voters.iter().map(|node| (*node, votes(node))).collect(),
            tie_breaker: self.tie_breaker(&view.members),
            either: all && self.is_enough_for_either(total),
            list: self.list,
            device: self.options.device.map_or(0, |device| device.votes),
            ping: self.options.ping,
        }
    }

    /// Which of these nodes decides between two halves. With `model: ping` it is one that reaches the ping
    /// nodes, if there is any.
    fn tie_breaker(&self, members: &BTreeSet<NodeId>) -> Option<NodeId> {
        let has_votes = |node: &NodeId| self.listed.get(node).is_some_and(|votes| *votes > 0);
        let mut candidates: BTreeSet<NodeId> = members.iter().copied().filter(has_votes).collect();
        if self.options.ping && candidates.iter().any(|node| self.reaches(*node)) {
            candidates.retain(|node| self.reaches(*node));
        } else if let Some(present) = self.latest().tie_breaker
            && self.options.ping
            && candidates.contains(&present)
        {
            return Some(present);
        }
        match self.options.tie_breaker.as_ref()? {
            TieBreaker::Lowest => candidates.pop_first(),
            TieBreaker::Highest => candidates.pop_last(),
            TieBreaker::FirstOf(list) => {
                let first = list.iter().copied().find(|node| candidates.contains(node));
                // With nobody of the list there nobody decides, but for those who reach the ping nodes.
                first.or_else(|| candidates.pop_first().filter(|_| self.options.ping))
            }
        }
    }

    /// What is to be stored now, if anything. Call [`Register::stored`] when it is.
    pub fn to_store(&mut self) -> Option<String> {
        if self.ordered.is_some() || self.known == self.on_disk {
            return None;
        }
        // An unreadable file would keep the next daemon from starting. What is not stored is not advertised either.
        let text = self.known.to_string();
        if !invariant!(text.parse::<Electorates>().is_ok(), "unreadable electorates: {text}") {
            return None;
        }
        self.ordered = Some(self.known.clone());
        Some(text)
    }

    /// The disk has what [`Register::to_store`] gave.
    pub fn stored(&mut self) {
        if let Some(stored) = self.ordered.take() {
            self.on_disk = stored;
            self.settle();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::count;

    fn nodes(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// The verdict on a view, if only this member has been told of nodes that are off.
    fn is_quorate(register: &mut Register, members: &[u32]) -> bool {
        let members = nodes(members);
        let mut ballots = BTreeMap::from([(register.me, register.ballot(&members))]);
        for &node in &members {
            let mut other = Register::plain(node, register.listed.clone(), register.config);
            ballots.entry(node).or_insert_with(|| other.ballot(&members));
        }
        count(&ballots).quorate
    }

    #[test]
    fn an_electorate_stays_readable_when_all_who_chose_it_are_removed() {
        let stored = "electorates 1\nin-force 5.1.1 3 0 1,2 1:1,2:1,3:1\n".parse().ok();
        let config = QuorumConfig { expected_votes: 1, ..QuorumConfig::default() };
        let (listed, options) = ([(NodeId(3), 1)].into(), QuorumOptions::default());
        let mut register = Register::new(NodeId(3), listed, config, options, stored);
        let read: Electorates = register.to_store().unwrap().parse().unwrap();
        assert!(read.in_force.unwrap().is_won_by(&nodes(&[3]), false));
    }

    #[test]
    fn a_minority_acts_only_while_all_other_nodes_are_confirmed_as_off() {
        let config = QuorumConfig { expected_votes: 5, two_node: false, wait_for_all: true };
        let listed = (1..=5).map(|node| (NodeId(node), 1)).collect();
        let mut register = Register::plain(NodeId(1), listed, config);
        assert!(!is_quorate(&mut register, &[1]));
        register.continue_without(nodes(&[2, 3, 4, 5]));
        assert!(is_quorate(&mut register, &[1]) && is_quorate(&mut register, &[1, 2]));
        let view = View {
            ring: RingId { seq: 2, representative: NodeId(1) },
            members: nodes(&[1, 2]),
            joined: nodes(&[2]),
            departed: Default::default(),
            quorate: true,
            votes: 2,
            expected_votes: 5,
        };
        register.installed(&view, true, Time::default());
        assert!(is_quorate(&mut register, &[1, 2]));
        assert!(!is_quorate(&mut register, &[1]), "node 2 has returned, so it counts again");
    }
}
