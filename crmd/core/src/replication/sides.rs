//! Whose copy wins if the nodes have been apart, and the eras cannot tell.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_messaging::group::{NodeId, RingId};

use super::{Claim, Head, best};

/// The point from which a partition has served although absent nodes could have newer entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Parting {
    /// The ring in which it began to serve. It identifies the side.
    pub ring: RingId,
    /// The newest entry at that time.
    pub head: Head,
}

/// What a member's partition is doing for clients. The greater one has the better claim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Activity {
    /// The partition may run services, and has one on this member.
    pub runs_services: bool,
    /// It is serving with a majority of all votes.
    pub is_majority: bool,
    /// For how long it has been serving, if it is.
    pub serving_for: Option<Duration>,
}

impl Claim {
    /// What serves now outranks what has served before. The clocks decide only if no side is serving. If none has
    /// served apart either, the one that has had quorum last knows more about the cluster.
    fn service(&self) -> (Activity, u64, u64) {
        (self.activity, self.mark.served_at_ms, self.preference)
    }

    /// Whether the eras say nothing about this copy and `other`: one of them has parted, `other` lacks an acknowledged
    /// entry, or they differ only in their branches.
    fn is_rival_of(&self, other: &Claim) -> bool {
        let has_other_branch = (self.mark.era, self.head()) == (other.mark.era, other.head())
            && self.log.first() != other.log.first();
        let is_apart = self.mark.parting != other.mark.parting || other.excludes(self);

        !self.is_blank() && (is_apart || has_other_branch)
    }

    /// Whether this copy has parted together with `other`, or has all its entries.
    fn is_on_side_of(&self, other: &Claim) -> bool {
        let has_all = other.log.first().is_some_and(|newest| self.log.contains(newest));
        self.mark.parting == other.mark.parting && (self.mark.parting.is_some() || has_all)
    }
}

/// The member whose copy all others adopt: the newest copy of the side that has been serving.
pub fn winner(claims: &BTreeMap<NodeId, Claim>) -> Option<NodeId> {
    let newest = best(claims)?;
    let (mut rivals, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
        claims.clone().into_iter().partition(|(_, claim)| claim.is_rival_of(&claims[&newest]));

    let service_of_others = others.values().map(Claim::service).max();
    let strongest = rivals.values().max_by_key(|claim| claim.service()).cloned();
    let Some(strongest) = strongest.filter(|claim| Some(claim.service()) > service_of_others)
    else {
        return Some(newest);
    };

    rivals.retain(|_, claim| claim.is_on_side_of(&strongest));
    best(&rivals).or(Some(newest))
}

/// Whether the copy of `node` may have entries that the winner lacks and that must not be dropped, or its side may have
/// served beside the winner's.
pub fn has_to_merge(claims: &BTreeMap<NodeId, Claim>, winner: NodeId, node: NodeId) -> bool {
    let (Some(winning), Some(losing)) = (claims.get(&winner), claims.get(&node)) else {
        return false;
    };
    let is_overruled = best(claims) != Some(winner) && !losing.is_blank();

    is_overruled || winning.must_merge(losing) || losing.is_rival_of(winning)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replication::{Index, Mark};

    const N1: NodeId = NodeId(1);
    const N2: NodeId = NodeId(2);

    fn ring(seq: u64) -> RingId {
        RingId { seq, representative: N1 }
    }

    /// A copy whose entries are all acknowledged, and that has last served at this time.
    fn claim(era: u64, entries: &[u8], served_at_ms: u64) -> Claim {
        let head = |(at, digest): (usize, &u8)| Head {
            index: Index(0, at as u64 + 1),
            digest: [*digest; 32],
        };
        let log: Vec<Head> = entries.iter().enumerate().rev().map(head).collect();
        let mark = Mark { era: ring(era), acknowledged: log[0], served_at_ms, ..Mark::default() };
        Claim { mark, log, ..Claim::default() }
    }

    fn parted(claim: Claim) -> Claim {
        let parting = Some(Parting { ring: claim.mark.era, head: claim.log[0] });
        Claim { mark: Mark { parting, ..claim.mark }, ..claim }
    }

    fn serving(claim: Claim, seconds: u64) -> Claim {
        let serving_for = Some(Duration::from_secs(seconds));
        Claim {
            activity: Activity { runs_services: true, is_majority: false, serving_for },
            ..claim
        }
    }

    fn winner_of(first: Claim, second: Claim) -> Option<NodeId> {
        winner(&[(N1, first), (N2, second)].into())
    }

    #[test]
    fn no_clock_overrules_an_era_unless_a_side_has_parted() {
        assert_eq!(winner_of(claim(4, &[1], 900), claim(7, &[1, 2], 100)), Some(N2));
        assert_eq!(winner_of(parted(claim(4, &[1], 900)), claim(7, &[1, 2], 100)), Some(N1));
        assert_eq!(winner_of(parted(claim(4, &[1], 100)), claim(7, &[1, 2], 900)), Some(N2));
    }

    #[test]
    fn the_side_that_serves_wins_whatever_the_clocks_say() {
        let returning = claim(7, &[1, 2], 900);
        assert_eq!(winner_of(serving(parted(claim(4, &[1, 3], 1)), 1), returning), Some(N1));
    }

    #[test]
    fn of_two_sides_that_serve_the_longer_one_wins() {
        let late = serving(claim(7, &[1, 2], 900), 5);
        assert_eq!(winner_of(serving(parted(claim(4, &[1], 1)), 3600), late), Some(N1));
    }

    #[test]
    fn a_fork_of_release_0_4_has_no_parting_and_is_merged() {
        let claims = [(N1, serving(claim(4, &[1, 3], 0), 1)), (N2, claim(7, &[1, 2], 0))].into();
        assert_eq!(winner(&claims), Some(N1));
        assert!(has_to_merge(&claims, N1, N2));
    }

    #[test]
    fn a_copy_that_is_only_behind_is_not_merged() {
        let claims = [(N1, claim(4, &[1], 0)), (N2, claim(7, &[1, 2], 0))].into();
        assert!(!has_to_merge(&claims, N2, N1));
    }
}
