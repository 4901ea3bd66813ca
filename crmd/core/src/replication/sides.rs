//! Chooses the copy that wins when nodes meet again whose eras cannot be compared.
//!
//! A *side* is a group of nodes that have continued together. Normally the newest copy wins. A *rival* of that copy is
//! one that the eras do not rank against it, because the two have diverged. The side of a rival wins if it has the
//! higher [`ServiceRank`].
//!
//! For example, A and B are a pair. B commits alone in a later era, and is powered off. An operator confirms that B is
//! off, so A serves (runs resources) from its older copy. When B returns, it may have the newest copy. But A's is a
//! rival, and wins because A is serving. B's entries are then merged into A's copy.
//!
//! Terms of the [commit rule](super):
//!
//! - A [`Claim`] is a member's description of its *copy* of the log. The *newest* copy has the latest *era* (a term, in
//!   Raft), and then the longest log.
//! - A copy has *parted* if its partition began to serve although absent nodes could have newer entries. Copies with
//!   the same parting are on the same side.
//! - A *branch* consists of provisional entries that were added outside an era.
//! - A *blank* copy has never had an entry, nor been in an era.

use std::collections::BTreeMap;

use crm_messaging::group::NodeId;

use super::copy::{Activity, Claim, best};

/// Ranks the sides by their service to clients. The fields are in order of precedence, and the greater value wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ServiceRank {
    /// A side that is serving outranks one that has only served earlier.
    activity: Activity,
    /// When the side last served without some node. This decides if no side is serving, as after a power failure.
    served_at_ms: u64,
    /// The last tie-breaker prefers the side that had quorum last, which knows more about the cluster.
    preference: u64,
}

impl Claim {
    fn service_rank(&self) -> ServiceRank {
        ServiceRank {
            activity: self.activity,
            served_at_ms: self.mark.served_at_ms,
            preference: self.preference,
        }
    }

    /// Whether the eras cannot rank this copy against `other`.
    fn is_rival_of(&self, other: &Claim) -> bool {
        // A blank copy has nothing to lose.
        if self.is_blank() {
            return false;
        }
        // One of them has served without knowing the entries of the other.
        if self.mark.parting != other.mark.parting {
            return true;
        }
        // The commit rule has been overruled without a parting, for example by copying disks.
        if other.lacks_acknowledged_entry_of(self) {
            return true;
        }

        // Eras and lengths ignore branches, so they cannot rank copies that differ in nothing else.
        let is_equal_up_to_branch = self.mark.era == other.mark.era && self.head() == other.head();
        is_equal_up_to_branch && self.log.first() != other.log.first()
    }

    /// Whether this copy has continued together with `other`.
    fn is_on_side_of(&self, other: &Claim) -> bool {
        match (self.mark.parting, other.mark.parting) {
            // Without a parting to identify the side, this copy must have all entries of `other`.
            (None, None) => other.log.first().is_some_and(|newest| self.log.contains(newest)),
            (own_parting, other_parting) => own_parting == other_parting,
        }
    }
}

/// The member whose copy all others adopt: the newest copy of the side that has been serving.
pub fn winner(claims: &BTreeMap<NodeId, Claim>) -> Option<NodeId> {
    let newest = best(claims)?;
    let (mut rivals, comparable): (BTreeMap<_, _>, BTreeMap<_, _>) =
        claims.clone().into_iter().partition(|(_, claim)| claim.is_rival_of(&claims[&newest]));

    let Some(strongest_rival) = rivals.values().max_by_key(|claim| claim.service_rank()).cloned()
    else {
        return Some(newest);
    };
    // The comparable copies, which include the newest, form its side. That side also wins a tie.
    if comparable.values().any(|claim| claim.service_rank() >= strongest_rival.service_rank()) {
        return Some(newest);
    }

    // The rivals may belong to several sides. Within the strongest one's side, the eras can be compared again.
    rivals.retain(|_, claim| claim.is_on_side_of(&strongest_rival));
    best(&rivals).or(Some(newest))
}

/// Whether the copy of `node` has to be merged into the winner's: it may have entries that the winner lacks and that
/// must not be dropped, or its side may have served at the same time as the winner's.
pub fn has_to_merge(claims: &BTreeMap<NodeId, Claim>, winner: NodeId, node: NodeId) -> bool {
    let (Some(winning), Some(losing)) = (claims.get(&winner), claims.get(&node)) else {
        return false;
    };

    // Normally the winner is the newest copy, and the commit rule guarantees that it has all acknowledged entries. A
    // rival that has won may lack those of any copy that has entries.
    let is_overruled = best(claims) != Some(winner) && !losing.is_blank();

    is_overruled || winning.must_merge(losing) || losing.is_rival_of(winning)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crm_messaging::group::RingId;

    use super::*;
    use crate::replication::{Head, Index, Mark, Parting};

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
