//! How releases up to 0.4 choose the winning replica. All members use these rules while one runs such a release.
//! Newer clusters use only [`winner_without_eras`], as long as no member has been in an era.
//!
//! Those releases merge only provisional commits, and exclude a member with an acknowledged commit that the winner
//! lacks. An *era* corresponds to a term in Raft, and a [`Claim`] is what a member reports about its replica.
//!
//! [`winner`] takes the *newest* replica: that with the latest era, and then the longest log. Since release 0.3, a
//! *rival* wins instead in two cases in which the newest replica lacks acknowledged commits. If some member knows no
//! eras, [`winner_without_eras`] and [`is_forked`] apply.
//!
//! - A commit is *acknowledged* once enough disks have it. A *provisional* one was applied although that was
//!   impossible.
//! - The *mark* of a claim has the replica's latest era and newest acknowledged commit. See [`crate::replication`].
//! - A *link* is the version of one commit, with a digest of the history up to it (its *chain*). A `Hello` has the
//!   sender's most recent links, newest first.

use std::collections::BTreeMap;

use crm_core::cib::Version;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use super::capabilities;
use crate::controller::cib::replica::{Chain, links_from_wire};
use crate::replication::{Claim, Head, NO_ERA, best};

/// How a replica ranks without eras: by its latest quorum, then by its newest configuration.
fn rank_without_eras(hello: &Hello) -> (u64, Version) {
    let newest_link = links_from_wire(&hello.links).next();
    let newest_version = newest_link.map_or(Version::default(), |(version, _)| version);
    (hello.last_quorate, newest_version)
}

/// Whether any member has been in an era.
pub(super) fn has_era(claims: &BTreeMap<NodeId, Claim>) -> bool {
    claims.values().any(|claim| claim.mark.era != NO_ERA)
}

/// The member whose replica wins. `claims` is none if some member does not support eras.
pub(super) fn winner(
    hellos: &BTreeMap<NodeId, Hello>,
    claims: Option<&BTreeMap<NodeId, Claim>>,
) -> Option<NodeId> {
    let Some(claims) = claims.filter(|claims| has_era(claims)) else {
        return winner_without_eras(hellos);
    };

    let newest = best(claims)?;
    let all_know_rivals = hellos.values().all(capabilities::is_release_03);
    if !all_know_rivals {
        return Some(newest);
    }

    let rival = lone_rival(claims, newest).or_else(|| active_rival(claims, newest));
    Some(rival.unwrap_or(newest))
}

/// The member with the best rank, and among equals the one with the lowest ID.
fn winner_without_eras(hellos: &BTreeMap<NodeId, Hello>) -> Option<NodeId> {
    let best_rank = hellos.values().map(rank_without_eras).max()?;
    hellos.iter().find(|(_, hello)| rank_without_eras(hello) == best_rank).map(|(&node, _)| node)
}

/// A member that wins instead of `newest` because it has continued alone.
///
/// For example, an operator confirms B and C as off, and A commits alone. B and C then start without reaching A, and
/// open a later era, but change nothing. Their replica is the newest, yet only A's has all commits. A wins if:
///
/// - `newest` has not continued alone as well;
/// - A was the only member of its era, and its disk is undamaged (`is_last`);
/// - A has acknowledged commits that `newest` lacks; and
/// - A has every commit that another member has acknowledged.
fn lone_rival(claims: &BTreeMap<NodeId, Claim>, newest: NodeId) -> Option<NodeId> {
    let newest_claim = &claims[&newest];
    if newest_claim.mark.alone {
        return None;
    }

    let mut rivals = claims.clone();
    rivals.retain(|_, rival| {
        rival.mark.is_last()
            && newest_claim.lacks_acknowledged_entry_of(rival)
            && has_all_acknowledged(rival, claims)
    });
    best(&rivals)
}

/// Whether the log of `claim` contains the newest acknowledged commit of every member.
fn has_all_acknowledged(claim: &Claim, claims: &BTreeMap<NodeId, Claim>) -> bool {
    claims
        .values()
        .map(|other| other.mark.acknowledged)
        // The default stands for a member that has acknowledged nothing.
        .all(|head| head == Head::default() || claim.log.contains(&head))
}

/// A member of the running cluster that wins instead of `newest`.
///
/// That applies if `newest` has just started, and lacks a commit that the running cluster has acknowledged. An
/// administrator has then continued without `newest`, whose later era shows only how often it had formed a ring.
fn active_rival(claims: &BTreeMap<NodeId, Claim>, newest: NodeId) -> Option<NodeId> {
    // The preference is the last ring with quorum, which is 0 for a daemon that has just started.
    let mut running = claims.clone();
    running.retain(|_, claim| claim.preference > 0);

    let rival = best(&running)?;
    claims[&newest].lacks_acknowledged_entry_of(&claims[&rival]).then_some(rival)
}

/// Whether `other` has commits that conflict with the winner's history, by the rule from before eras.
///
/// The *tail* is the commits that `other` has after the last common one. It is a fork unless it may be dropped.
pub(super) fn is_forked(winner: &Hello, other: &Hello) -> bool {
    let winner_links: BTreeMap<Version, Chain> = links_from_wire(&winner.links).collect();
    // Newest first.
    let other_links: Vec<(Version, Chain)> = links_from_wire(&other.links).collect();

    let Some(&(other_version, other_chain)) = other_links.first() else { return false };
    let has_no_commits = other_version == Version::default() && other_chain == Chain::default();
    if has_no_commits {
        return false;
    }

    let last_common =
        other_links.iter().position(|(version, chain)| winner_links.get(version) == Some(chain));
    let Some(tail_length) = last_common else {
        // A `Hello` has only recent links. If `other` is older than all of the winner's, the two cannot be compared,
        // and it is assumed to be merely behind. Otherwise a common commit would have been found.
        let is_too_old_to_compare =
            winner_links.first_key_value().is_some_and(|(oldest, _)| other_version < *oldest);
        return !is_too_old_to_compare;
    };
    if tail_length == 0 {
        return false;
    }

    // A winner that has had quorum has every acknowledged commit. Without that, the tail may have been acknowledged.
    let winner_has_had_quorum = winner.last_quorate != 0;
    if !winner_has_had_quorum {
        return true;
    }

    // The tail was never acknowledged. If it only extends the winner's history, it is dropped at any length.
    let (common_version, _) = other_links[tail_length];
    let winner_version = winner_links.last_key_value().map(|(version, _)| *version);
    if winner_version == Some(common_version) {
        return false;
    }

    // Both sides have commits of their own. These releases then drop a single commit at most.
    tail_length > 1
}
