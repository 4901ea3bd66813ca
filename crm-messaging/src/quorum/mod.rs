//! Decides whether a view has quorum, with the options of votequorum(5).
//!
//! While a ring is formed, every member enters a [`Ballot`] for exactly its members in the commit token. [`count`]
//! computes the verdict from the ballots, so all members reach the same one.
//!
//! A majority of the node list, `two_node` and `wait_for_all` need nothing else. `auto_tie_breaker`,
//! `last_man_standing`, `allow_downscale`, a quorum device and a change of the node list alter whose votes count. The
//! voters and their rules are then an [`Electorate`]. Each node keeps the electorates that may be in force in its
//! [`Register`], and overrides the plain count by adding large weights to its ballot; see [`Register::ballot`].

mod electorate;
mod register;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use electorate::{ChoiceId, Electorate, Electorates};
pub use register::{Claim, DeviceVotes, Partition, Register};

use crate::group::{ListId, NodeId};

// A view has quorum if the sum of its ballots' votes is more than half of the highest expected votes among them. The
// weights are multiples of `ASSENT`, which exceeds any real count. Each overrides those before it:
//
// - A condition (82) raises the threshold to 41 assents. Those of 40 members do not reach it, but one claim (42) does.
// - A veto (3400) raises it to 1700, which the claims of 40 members (1680) do not reach.
//
// The options that need these weights are therefore limited to clusters of 40 nodes.

/// Added to [`Ballot::votes`]: the view has quorum, even without a majority of the node list.
const ASSENT: u32 = 1 << 20;
/// Added to [`QuorumConfig::expected_votes`]: the view has quorum only with the vote of the quorum device.
const CONDITION: u32 = 82 * ASSENT;
/// Added to [`Ballot::votes`]: this member has the device's vote for the view.
const CLAIM: u32 = 42 * ASSENT;
/// Added to [`QuorumConfig::expected_votes`]: the view has no quorum.
const VETO: u32 = 3400 * ASSENT;

/// The part of the configuration that every node announces when it joins a ring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuorumConfig {
    /// Sum of the votes of the whole cluster; in a ballot possibly with the weight of a condition or a veto.
    pub expected_votes: u32,
    /// Two nodes of which each is quorate alone.
    pub two_node: bool,
    /// Not quorate for the first time until all votes were seen together.
    pub wait_for_all: bool,
}

/// The options that change who counts while the cluster runs. The default is that nothing does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumOptions {
    /// `auto_tie_breaker` and `auto_tie_breaker_node`: who decides between two halves.
    pub tie_breaker: Option<TieBreaker>,
    /// `last_man_standing` with its window: after it, lost nodes count no longer.
    pub last_man_standing: Option<Duration>,
    /// `allow_downscale` with `expected_votes`: nodes that left cleanly count no longer, as long
    /// as this many votes remain.
    pub downscale_to: Option<u32>,
    /// `device`: a witness has votes, too. Not together with the others.
    pub device: Option<DeviceVotes>,
    /// `device` with `model: ping`: the tie-breaker decides only where the ping nodes are reached.
    pub ping: bool,
}

/// What the configuration says about who counts, and the number of its node list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeList {
    /// Orders it among the lists that the running cluster has had.
    pub id: ListId,
    /// Every node with its votes.
    pub votes: BTreeMap<NodeId, u32>,
    /// How votes count.
    pub config: QuorumConfig,
    /// What changes who counts.
    pub options: QuorumOptions,
}

impl NodeList {
    /// The electorate of a cluster that has quorum with these members, from which its tie-breaker is chosen.
    /// Every listed node counts.
    pub fn electorate(&self, members: &BTreeSet<NodeId>) -> Electorate {
        let has_votes = |node: &NodeId| members.contains(node) && self.votes.get(node) > Some(&0);
        let tie_breaker = self.options.tie_breaker.as_ref().and_then(|rule| match rule {
            TieBreaker::Lowest => members.iter().copied().find(has_votes),
            TieBreaker::Highest => members.iter().copied().rfind(has_votes),
            TieBreaker::FirstOf(list) => list.iter().copied().find(has_votes),
        });

        let plain = Electorate::of(self.votes.clone());
        let total = self.config.expected_votes.max(plain.total);
        Electorate {
            total,
            tie_breaker,
            either: self.config.two_node && total == 2 && self.votes.len() == 2,
            list: self.id,
            device: self.options.device.map_or(0, |device| device.votes),
            ping: self.options.ping,
            ..plain
        }
    }

    /// The same once `last_man_standing` or `allow_downscale` has stopped counting the absent nodes.
    pub fn settled_electorate(&self, members: &BTreeSet<NodeId>) -> Electorate {
        let mut electorate = self.electorate(members);
        let least = self.options.last_man_standing.map(|_| 0).or(self.options.downscale_to);
        if let Some(least) = least.filter(|_| self.votes.keys().any(|node| !members.contains(node)))
        {
            electorate.total = least.max(electorate.votes_of(members));
            electorate.either &= electorate.total == 2;
        }
        electorate
    }
}

/// Which member of the last quorate view decides between two halves of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TieBreaker {
    /// The one with the lowest number.
    Lowest,
    /// The one with the highest number.
    Highest,
    /// The first of this list that was there.
    FirstOf(Vec<NodeId>),
}

/// One member's vote on the view that is being formed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ballot {
    /// Its own votes, possibly with the weight of an assent or a claim.
    pub votes: u32,
    /// Its quorum configuration.
    pub config: QuorumConfig,
    /// It has been in a view with all votes since it started.
    pub seen_all: bool,
}

/// The outcome for a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The view may act.
    pub quorate: bool,
    /// Votes of the members.
    pub votes: u32,
    /// The highest that any member expects: a node with an old, smaller list cannot lower it.
    pub expected_votes: u32,
    /// What members remember as [`Ballot::seen_all`] from now on.
    pub seen_all: bool,
}

/// Counts the ballots of a view's members.
pub fn count(ballots: &BTreeMap<NodeId, Ballot>) -> Verdict {
    let ballots = || ballots.values();

    // These sums include the weights.
    let votes = ballots().map(|it| it.votes).fold(0, u32::saturating_add);
    let expected = ballots().map(|it| it.config.expected_votes).fold(votes, u32::max);

    // With `two_node`, one vote is enough, and fencing decides between the two nodes.
    let is_pair = expected <= 2 && ballots().all(|it| it.config.two_node);
    let needed = if is_pair { 1 } else { expected / 2 + 1 };

    // A member that still waits for all does not assent, so a weight cannot end the wait early.
    let seen_all = votes >= expected || ballots().any(|it| it.seen_all);
    let is_waiting = !seen_all && ballots().any(|it| it.config.wait_for_all);

    // The view shows the numbers without the weights.
    let plain_votes = ballots().map(|it| it.votes % ASSENT).fold(0, u32::saturating_add);
    let plain_expected = ballots().map(|it| it.config.expected_votes % ASSENT);

    Verdict {
        quorate: votes >= needed && !is_waiting,
        votes: plain_votes,
        expected_votes: plain_expected.fold(plain_votes, u32::max),
        seen_all,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(expected: u32, two_node: bool, wait: bool, members: &[(u32, bool)]) -> Verdict {
        let config = QuorumConfig { expected_votes: expected, two_node, wait_for_all: wait };
        let ballots = members.iter().enumerate().map(|(i, (votes, seen_all))| {
            (NodeId(i as u32 + 1), Ballot { votes: *votes, config, seen_all: *seen_all })
        });
        count(&ballots.collect())
    }

    #[test]
    fn a_majority_is_more_than_half() {
        for (expected, members, quorate) in
            [(1, 1, true), (2, 1, false), (3, 2, true), (4, 2, false), (4, 3, true), (5, 2, false)]
        {
            let ballots = vec![(1, false); members];
            assert_eq!(verdict(expected, false, false, &ballots).quorate, quorate, "{expected}");
        }
    }

    #[test]
    fn votes_weigh() {
        assert!(verdict(5, false, false, &[(3, false)]).quorate);
        assert!(!verdict(5, false, false, &[(1, false), (1, false)]).quorate);
    }

    #[test]
    fn one_of_two_nodes_suffices_once_both_were_seen() {
        assert!(!verdict(2, true, true, &[(1, false)]).quorate);
        let both = verdict(2, true, true, &[(1, false), (1, false)]);
        assert!(both.quorate && both.seen_all);
        assert!(verdict(2, true, true, &[(1, true)]).quorate);
        assert!(verdict(2, true, false, &[(1, false)]).quorate);
    }

    #[test]
    fn a_restarted_node_believes_a_member_that_saw_all() {
        assert!(verdict(3, false, true, &[(1, true), (1, false)]).quorate);
        assert!(!verdict(3, false, true, &[(1, false), (1, false)]).quorate);
    }

    #[test]
    fn a_smaller_expectation_does_not_lower_the_bar() {
        let small = QuorumConfig { expected_votes: 1, two_node: false, wait_for_all: false };
        let large = QuorumConfig { expected_votes: 5, ..small };
        let ballot = |config| Ballot { votes: 1, config, seen_all: false };
        let both = [(NodeId(1), ballot(small)), (NodeId(2), ballot(large))];
        assert!(!count(&both.into()).quorate);
    }

    fn says(votes: u32, expected_votes: u32) -> Ballot {
        let config = QuorumConfig { expected_votes, two_node: false, wait_for_all: false };
        Ballot { votes, config, seen_all: false }
    }

    /// The weights, as any number of members up to 40 may use them.
    #[test]
    fn a_claim_meets_a_condition_and_nothing_outweighs_a_veto() {
        for members in 2..=40u32 {
            let quorate = |mut odd: Vec<Ballot>, others: Ballot| {
                odd.resize(members as usize, others);
                let numbered = odd.into_iter().enumerate();
                let numbered = numbered.map(|(i, ballot)| (NodeId(i as u32 + 1), ballot));
                count(&numbered.collect()).quorate
            };
            let (assents, claims) = (says(1000 + ASSENT, 40_000), says(1000 + CLAIM, 40_000));
            let condition = says(1000, 40_000 + CONDITION);
            assert!(!quorate(vec![condition], assents), "{members}");
            assert!(quorate(vec![claims], condition), "{members}");
            assert!(!quorate(vec![says(1000, 40_000 + VETO)], claims), "{members}");
            assert!(quorate(vec![assents], says(0, 40_000)), "{members}");
        }
    }
}
