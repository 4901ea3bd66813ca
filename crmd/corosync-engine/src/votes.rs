//! Quorum by the cluster's own node list, which is required in addition to Corosync's verdict.
//!
//! Votequorum also counts nodes without a daemon, and `corosync-quorumtool -e` can lower its threshold. By its verdict
//! alone, two successive quorate views need not share a member.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::{ListId, NodeId};
use crm_messaging::quorum::{Electorate, NodeList, TieBreaker};

use crate::wire::{Ballot, Enter, List};

/// The result for a view, the same on all its members.
pub struct Count {
    pub quorate: bool,
    pub votes: u32,
    pub expected_votes: u32,
    /// A node list that has taken effect here.
    pub in_effect: Option<ListId>,
}

pub struct Votes {
    in_effect: NodeList,
    /// Newer lists, oldest first. Each may already be in effect elsewhere.
    pending: Vec<NodeList>,
    /// As when the daemon started; see `Controller::initial_quorum`.
    wait_for_all: bool,
    seen_all: bool,
    /// Nodes that an operator has confirmed as off, and that have not been in a view since.
    off: BTreeSet<NodeId>,
}

fn votes_of(list: &NodeList, members: &BTreeSet<NodeId>) -> u32 {
    members.iter().filter_map(|node| list.votes.get(node)).sum()
}

fn expected_votes(list: &NodeList) -> u32 {
    list.config.expected_votes.max(list.votes.values().sum())
}

/// Whether the members have enough votes. Which partition gets the vote of a device is left to Corosync.
fn is_enough(list: &NodeList, members: &BTreeSet<NodeId>) -> bool {
    // Unlike the ring, Corosync does not choose the tie-breaker from the members.
    let tie_breaker = list.options.tie_breaker.as_ref().and_then(|rule| match rule {
        TieBreaker::Lowest => list.votes.keys().next(),
        TieBreaker::Highest => list.votes.keys().next_back(),
        TieBreaker::FirstOf(nodes) => nodes.first(),
    });
    Electorate { tie_breaker: tie_breaker.copied(), ..list.electorate(members) }
        .is_won_by(members, true)
}

impl Votes {
    pub fn new(list: NodeList) -> Votes {
        Votes {
            wait_for_all: list.config.wait_for_all,
            in_effect: list,
            pending: Vec::new(),
            seen_all: false,
            off: BTreeSet::new(),
        }
    }

    fn lists(&self) -> impl Iterator<Item = &NodeList> {
        std::iter::once(&self.in_effect).chain(&self.pending)
    }

    pub fn newest(&self) -> &NodeList {
        self.pending.last().unwrap_or(&self.in_effect)
    }

    /// The nodes of every list that may be in effect.
    pub fn listed(&self) -> BTreeSet<NodeId> {
        self.lists().flat_map(|list| list.votes.keys()).copied().collect()
    }

    /// Returns whether the list is new.
    pub fn add_list(&mut self, list: NodeList) -> bool {
        let is_new = list.id > self.newest().id;
        self.pending.extend(is_new.then_some(list));
        is_new
    }

    /// Ends `wait_for_all`, and returns whether it applied.
    pub fn stop_waiting(&mut self) -> bool {
        !std::mem::replace(&mut self.seen_all, true) && self.wait_for_all
    }

    /// All other nodes together have enough votes without these.
    pub fn continue_without(&mut self, nodes: BTreeSet<NodeId>) {
        (self.off, self.seen_all) = (nodes, true);
    }

    /// Whether the members can have quorum only with the vote of a quorum device.
    pub fn needs_device(&self, members: &BTreeSet<NodeId>) -> bool {
        let is_majority = |list: &NodeList| 2 * votes_of(list, members) > list.votes.values().sum();
        self.lists().any(|list| list.options.device.is_some() && !is_majority(list))
    }

    pub fn ballot(&self, members: &BTreeSet<NodeId>) -> Ballot {
        let is_accounted_for = |node: &NodeId| members.contains(node) || self.off.contains(node);
        let lacks_none =
            |list: &NodeList| !self.off.is_empty() && list.votes.keys().all(is_accounted_for);
        Ballot {
            newest: self.newest().id.into(),
            in_effect: self.in_effect.id.into(),
            has_votes: self.lists().all(|list| is_enough(list, members) || lacks_none(list)),
            votes: votes_of(&self.in_effect, members),
            expected_votes: expected_votes(&self.in_effect),
            wait_for_all: self.wait_for_all,
            seen_all: self.seen_all,
        }
    }

    /// Counts the ballots of a view. A member that has missed a change of the node list does not decide.
    pub fn count(&mut self, entered: &BTreeMap<NodeId, Enter>) -> Count {
        self.off.retain(|node| !entered.contains_key(node));
        let ballots = || entered.values().map(|enter| enter.ballot);
        let current = ballots()
            .max_by_key(|ballot| (ballot.in_effect, ballot.expected_votes))
            .unwrap_or_default();
        let has_votes = ballots()
            .filter(|ballot| ballot.in_effect == current.in_effect)
            .all(|ballot| ballot.has_votes);
        let seen_all =
            current.votes >= current.expected_votes || ballots().any(|ballot| ballot.seen_all);
        self.seen_all |= seen_all;
        let waits = !seen_all && ballots().any(|ballot| ballot.wait_for_all);
        let quorate = has_votes && !waits && entered.values().all(|enter| enter.verdict);

        // A quorum under the old and the new list has the new one on disk, so no view can win by the old one alone.
        let newest = List::from(self.newest().id);
        let takes_effect = current.in_effect >= newest
            || (quorate && ballots().all(|ballot| ballot.newest == newest));
        let mut in_effect = None;
        if takes_effect && let Some(list) = std::mem::take(&mut self.pending).pop() {
            in_effect = Some(list.id);
            self.in_effect = list;
        }
        Count { quorate, votes: current.votes, expected_votes: current.expected_votes, in_effect }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minority_has_enough_votes_once_all_other_nodes_are_confirmed_as_off() {
        let listed = (1..=3).map(|node| (NodeId(node), 1)).collect();
        let mut votes = Votes::new(NodeList { votes: listed, ..NodeList::default() });
        let alone = BTreeSet::from([NodeId(1)]);
        votes.continue_without([NodeId(2)].into());
        assert!(!votes.ballot(&alone).has_votes);
        votes.continue_without([NodeId(2), NodeId(3)].into());
        assert!(votes.ballot(&alone).has_votes);
    }
}
