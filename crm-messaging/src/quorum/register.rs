//! One node's record of the electorates, and the protocol that replaces them without two groups ever having quorum.
//!
//! An *electorate* is the set of nodes whose votes count, with the rules by which a group of them *wins*, or has quorum.
//! Without the options that change it, it is simply the node list.
//!
//! The protocol is dynamic voting (Jajodia and Mutchler, ACM TODS 15(2), 1990) with a joint phase:
//!
//! 1. The representative of a quorate view *chooses* a new electorate.
//! 2. Each member stores it, and then announces it in the *statement* in its probes. From then on, a view with such a
//!    member must win both the old and the new electorate.
//! 3. Once a node has heard that all members of the choosing view have stored it, the new electorate is *in force*, and
//!    counts alone. No group can win the old one without one of those members, and they all require the new one.
//!
//! A change of the node list takes the same steps ([`Register::set_list`]), with the old list as the old electorate.
//!
//! The register is a state machine, which reads neither a clock nor the disk. This file computes ballots, and
//! `change` has the three steps.

mod change;
mod device;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub use device::{Claim, DeviceVotes, Partition};

use super::{
    ASSENT, Ballot, CLAIM, CONDITION, Electorate, Electorates, NodeList, QuorumConfig,
    QuorumOptions, VETO,
};
use crate::group::{Departure, ListId, NodeId, RingId, View};
use crate::invariant;
use crate::totem::Time;

/// The installed view.
#[derive(Clone, Debug)]
struct InstalledView {
    ring: RingId,
    members: BTreeSet<NodeId>,
    quorate: bool,
    since: Time,
}

/// What one node knows about whose votes count.
#[derive(Clone, Debug)]
pub struct Register {
    me: NodeId,

    // The configuration.
    config: QuorumConfig,
    options: QuorumOptions,
    list: ListId,
    /// The votes of each node of that list.
    listed: BTreeMap<NodeId, u32>,

    // The electorates.
    known: Electorates,
    /// Those that are stored. Only these are announced.
    on_disk: Electorates,
    /// Those that are being written.
    storing: Option<Electorates>,
    /// Those that each other node has announced.
    others: BTreeMap<NodeId, Electorates>,

    // The membership.
    view: Option<InstalledView>,
    /// The rules have changed since that view was formed, so another vote might have another verdict.
    rules_changed: bool,
    /// All votes have been in one view since this daemon started. This is not stored: a node that was fenced and starts
    /// alone must wait for the others (`wait_for_all`).
    seen_all: bool,
    /// Nodes that an operator has confirmed as off, and that have not been in a view since. All others together may
    /// act without them. This is not stored: a new daemon does not know whether they are still off.
    off: BTreeSet<NodeId>,
    /// The nodes that have left cleanly, and have not returned.
    left: BTreeSet<NodeId>,
    /// Outdated nodes could have quorum without this one.
    yields_to_outdated: bool,
    /// This node is refused as a copy of another machine.
    is_refused: bool,

    // The quorum device.
    device: device::Device,
    peer_claims: BTreeMap<NodeId, device::PeerClaim>,
}

impl Register {
    /// A register without options, in which the node list decides.
    pub fn plain(me: NodeId, listed: BTreeMap<NodeId, u32>, config: QuorumConfig) -> Register {
        Register::new(me, listed, config, QuorumOptions::default(), None)
    }

    /// A register for the cluster's first node list, with the electorates that an earlier daemon has stored.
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
    /// Nodes that an administrator has removed from this list while the cluster was stopped lose their votes at once.
    /// The electorates of earlier lists are not affected.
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
            storing: None,
            seen_all: false,
            off: BTreeSet::new(),
            view: None,
            rules_changed: false,
            yields_to_outdated: false,
            is_refused: false,
            others: BTreeMap::new(),
            left: BTreeSet::new(),
            device: device::Device::default(),
            peer_claims: BTreeMap::new(),
        }
    }

    /// Adopts a node list, and returns whether it is newer than the present one. The old electorate stays in force until
    /// the members of a quorate view have chosen and stored the new one.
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

    /// The node list that is in force: no group can have quorum by an older one.
    pub fn list_in_force(&self) -> ListId {
        let own = self.on_disk.list_in_force();
        if self.listed.contains_key(&self.me) {
            return own;
        }

        // A removed node exits when it learns this. If no listed node knew it yet, they would keep waiting for its vote.
        let listed = self.others.iter().filter(|(node, _)| self.listed.contains_key(node));
        let known_to_others = listed.map(|(_, theirs)| theirs.list_in_force()).max();
        own.min(known_to_others.unwrap_or_default())
    }

    /// The voters of all electorates that may be in force.
    pub fn voters(&self) -> impl Iterator<Item = (NodeId, u32)> {
        self.known.all().flat_map(|it| it.voters.iter().map(|(node, votes)| (*node, *votes)))
    }

    /// Whether the installed view has no quorum, but would have it if it were formed again. This is true only once for
    /// each change of the rules.
    pub fn wants_another_vote(&mut self) -> bool {
        let Some(view) = &self.view else { return false };

        let would_gain_quorum =
            self.rules_changed && !view.quorate && self.expects_quorum(&view.members);
        if would_gain_quorum {
            self.rules_changed = false;
        }
        would_gain_quorum
    }

    /// Ends `wait_for_all`: an operator has confirmed that the missing nodes are off.
    pub fn stop_waiting(&mut self) {
        self.rules_changed |= !self.seen_all;
        self.seen_all = true;
    }

    /// Lets all other nodes together act without these, which an operator has confirmed as off.
    pub fn continue_without(&mut self, nodes: BTreeSet<NodeId>) {
        if !invariant!(!nodes.contains(&self.me), "this node is confirmed as off") {
            return;
        }
        self.off = nodes;
        self.seen_all = true;
        self.rules_changed = true;
    }

    /// Sets the running nodes that are too old for a common ring. They may know neither electorates nor the quorum
    /// device, so this node vetoes quorum in every view while they could win the plain node list.
    pub fn set_outdated_nodes(&mut self, nodes: &BTreeSet<NodeId>) {
        let plain = || Electorate { device: 0, ..self.node_list() };
        let yields_to_outdated = !nodes.is_empty() && plain().is_won_by(nodes, false);

        self.rules_changed |= yields_to_outdated != self.yields_to_outdated;
        self.yields_to_outdated = yields_to_outdated;
    }

    /// Whether this node vetoes quorum in every view; see [`Register::set_outdated_nodes`].
    pub fn yields_to_outdated_nodes(&self) -> bool {
        self.yields_to_outdated
    }

    /// Vetoes quorum in every later view, because another machine has this node's vote.
    pub fn refuse(&mut self) {
        self.is_refused = true;
    }

    /// See [`Register::refuse`].
    pub fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Whether these nodes win an electorate, or lack only voters that are confirmed as off.
    fn wins(&self, electorate: &Electorate, members: &BTreeSet<NodeId>, claimed: bool) -> bool {
        let is_accounted_for = |node| members.contains(node) || self.off.contains(node);
        electorate.is_won_by(members, claimed)
            || (!self.off.is_empty() && electorate.voters.keys().all(is_accounted_for))
    }

    /// This node's ballot for a view of these members. What it depends on must not change until that view is installed
    /// or abandoned; see [`Register::on_statement`].
    ///
    /// | the members | the ballot adds |
    /// | --- | --- |
    /// | are judged by the plain node list, or must wait for all nodes | nothing |
    /// | win every electorate without the device | an assent |
    /// | win only with the device | a condition, and a claim if this node has the device's vote |
    /// | cannot win | a veto |
    pub fn ballot(&mut self, members: &BTreeSet<NodeId>) -> Ballot {
        let votes = self.votes_of_node(self.me);
        let expected = self.config.expected_votes;

        // Larger numbers would be read as the weights that override the count.
        if !invariant!(votes < ASSENT && expected < ASSENT, "too many votes") {
            return self.ballot_of(0, VETO);
        }

        if self.is_refused {
            return self.ballot_of(votes, expected + VETO);
        }

        // A new node abstains, and so leaves the decision to the members that know the electorate.
        if self.is_new() {
            return self.ballot_of(0, 1);
        }

        let wins_without_device = self.wins_all(members, false);
        let needs_assent = wins_without_device && !self.off.is_empty();
        if self.is_plain() && !self.has_device() && !needs_assent && !self.yields_to_outdated {
            return self.ballot_of(votes, expected);
        }

        let is_waiting = self.is_waiting_for_all();
        let needs_device = !wins_without_device && self.wins_all(members, true);
        let has_claim = needs_device && !is_waiting && self.has_own_claim(members);
        self.set_relied_on_device(has_claim);

        let in_force = self.in_force();
        let total = in_force.total + in_force.device;
        if wins_without_device && is_waiting {
            self.ballot_of(votes, expected)
        } else if wins_without_device {
            self.ballot_of(votes + ASSENT, total)
        } else if has_claim {
            self.ballot_of(votes + CLAIM, total + CONDITION)
        } else if needs_device {
            self.ballot_of(votes, total + CONDITION)
        } else {
            self.ballot_of(votes, total + VETO)
        }
    }

    fn ballot_of(&self, votes: u32, expected_votes: u32) -> Ballot {
        let config = QuorumConfig { expected_votes, ..self.config };
        Ballot { votes, config, seen_all: self.seen_all }
    }

    /// Whether a view of these members would be quorate, as far as this node knows.
    pub fn expects_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        self.wins_all(members, self.has_claim(members)) && !self.is_waiting_for_all()
    }

    fn is_waiting_for_all(&self) -> bool {
        self.config.wait_for_all && !self.seen_all
    }

    /// Whether these nodes win every electorate that may be in force. `claimed`: they have the device's vote.
    fn wins_all(&self, members: &BTreeSet<NodeId>, claimed: bool) -> bool {
        if self.is_new() || self.yields_to_outdated || self.is_refused {
            return false;
        }

        self.may_be_in_force().all(|electorate| {
            // `two_node` relies on `wait_for_all`, which a node applies only once it has the list of two nodes.
            let lacks_list = electorate.list > self.list && !self.config.two_node;
            let is_premature = electorate.either && members.len() == 1 && lacks_list;

            self.wins(&electorate, members, claimed) && !is_premature
        })
    }

    fn may_be_in_force(&self) -> impl Iterator<Item = Cow<'_, Electorate>> {
        let default = self.known.in_force.is_none().then(|| Cow::Owned(self.node_list()));
        default.into_iter().chain(self.known.all().map(Cow::Borrowed))
    }

    /// Whether the node list alone decides, so that ballots need no weights. That ends with the first electorate, even if
    /// it equals the list: a member that knows only an older one may assent, and another has to veto that.
    fn is_plain(&self) -> bool {
        self.known.chosen.is_empty() && self.known.in_force.is_none() && !self.is_new()
    }

    /// Whether this node was added to a running cluster, and has not received its electorate yet. It cannot use its
    /// node list instead: that need not be in force, and several new nodes could have a majority of it.
    fn is_new(&self) -> bool {
        self.list != ListId::default() && self.known.in_force.is_none()
    }

    /// The electorate of the configuration.
    fn node_list(&self) -> Electorate {
        Electorate {
            chosen_by: self.listed.keys().copied().collect(),
            total: self.config.expected_votes,
            either: self.is_enough_for_either(self.config.expected_votes),
            list: self.list,
            device: self.options.device.map_or(0, |device| device.votes),
            ping: self.options.ping,
            ..Electorate::of(self.listed.clone())
        }
    }

    /// The votes that the node list gives to a node.
    fn votes_of_node(&self, node: NodeId) -> u32 {
        self.listed.get(&node).copied().unwrap_or(0)
    }

    fn votes_of(&self, nodes: &BTreeSet<NodeId>) -> u32 {
        nodes.iter().map(|node| self.votes_of_node(*node)).sum()
    }

    /// Whether `two_node` applies to an electorate with so many votes.
    fn is_enough_for_either(&self, total: u32) -> bool {
        self.config.two_node && total == 2 && self.listed.len() == 2
    }

    fn in_force(&self) -> Electorate {
        self.known.in_force.clone().unwrap_or_else(|| self.node_list())
    }

    /// Records an installed view. `seen_all` is from its verdict.
    pub fn installed(&mut self, view: &View, seen_all: bool, now: Time) {
        self.seen_all |= seen_all;
        self.advance_claim_clock(now);

        let left = view.departed.iter().filter(|(_, why)| *why == Departure::Left);
        self.left.extend(left.map(|(node, _)| *node));
        self.left.retain(|node| !view.members.contains(node));
        self.off.retain(|node| !view.members.contains(node));

        self.rules_changed = false;
        self.view = Some(InstalledView {
            ring: view.ring,
            members: view.members.clone(),
            quorate: view.quorate,
            since: now,
        });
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
