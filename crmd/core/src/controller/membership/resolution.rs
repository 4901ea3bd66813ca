//! Decides whose replica wins after a node has joined, and which member coordinates.
//!
//! Each member reports the position of its replica in a [`Hello`]. From the same set of them, every member computes the
//! same [`Resolution`]. The *holders* already have the winning replica, and the *receivers* adopt it.
//!
//! If all positions are equal, nothing more is needed. Otherwise the *first holder*, the one with the lowest
//! node ID, sends its replica. The receivers send what only they know: their own operation history and transient
//! attributes.
//!
//! - A *position* is a ring and the number of messages applied in it. Equal positions mean equal replicas.
//! - An *era* is a period in which one view may commit, like a term in Raft. See [`crate::replication`].
//! - A [`Claim`] is what a member reports about its replica: its log of commits, and a [`Mark`] with its latest era.
//! - A *provisional* commit is one that a partition has applied although it could not acknowledge it.
//! - A *branch* is a losing replica with commits that must not be lost, and so are merged into the winning one.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Version;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Hello, Position};

use crate::controller::cib::replica::{head, links_from_wire, mark_from_wire};
use crate::controller::wire::activity_of;
use crate::replication::{self, Claim, NO_ERA};

/// What the members of a view conclude from each other's [`Hello`]s.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolution {
    /// Members whose replica wins.
    pub holders: BTreeSet<NodeId>,
    /// Members that adopt the holders' replica.
    pub receivers: BTreeSet<NodeId>,
    /// Receivers whose own commits the first holder merges into its replica.
    pub branches: BTreeSet<NodeId>,
    /// Members that cannot receive the state. They are known only after the transfer.
    pub excluded: BTreeSet<NodeId>,
    /// The coordinator of this view, if any member can be.
    pub coordinator: Option<NodeId>,
    /// No member has had quorum since it started.
    pub is_cold_start: bool,
}

impl Resolution {
    /// Whether a member is the one that merges the branches and sends the winning replica.
    pub(super) fn is_first_holder(&self, node: NodeId) -> bool {
        self.holders.first() == Some(&node)
    }

    /// Whether a member replaces its replica by the one that the first holder sends. After a merge, all do.
    pub fn adopts(&self, node: NodeId) -> bool {
        self.receivers.contains(&node) || !self.branches.is_empty()
    }
}

/// What the members report about their replicas.
pub fn claims(hellos: &BTreeMap<NodeId, Hello>) -> BTreeMap<NodeId, Claim> {
    let mut claims = BTreeMap::new();
    for (&node, hello) in hellos {
        let claim = Claim {
            mark: hello.copy.as_ref().map(mark_from_wire).unwrap_or_default(),
            log: links_from_wire(&hello.links).map(head).collect(),
            preference: hello.last_quorate,
            // Absent nodes that cannot have newer commits. They are unrelated to `Resolution::excluded`.
            excluded: hello.excluded.iter().map(|&id| NodeId(id)).collect(),
            activity: activity_of(hello),
        };
        claims.insert(node, claim);
    }
    claims
}

/// Decides whose replica wins, whose commits are merged into it, and which member coordinates.
pub fn resolve(hellos: &BTreeMap<NodeId, Hello>) -> Resolution {
    let mut resolution = Resolution {
        holders: BTreeSet::new(),
        receivers: BTreeSet::new(),
        branches: BTreeSet::new(),
        excluded: BTreeSet::new(),
        coordinator: None,
        is_cold_start: true,
    };

    let claims = claims(hellos);
    let Some(winner) = winner(hellos, &claims) else { return resolution };
    let Some(winner_hello) = hellos.get(&winner) else { return resolution };

    for (&node, hello) in hellos {
        // A daemon that has just started has no position, so the winner may not even match itself.
        if node == winner || same_position(winner_hello.position.as_ref(), hello.position.as_ref())
        {
            resolution.holders.insert(node);
            continue;
        }

        resolution.receivers.insert(node);
        if replication::has_to_merge(&claims, winner, node) {
            resolution.branches.insert(node);
        }
    }

    // If the winner knew no coordinator, this is 0, which is the ID of no member.
    let incumbent = NodeId(winner_hello.coordinator);
    resolution.coordinator = choose_coordinator(hellos, &resolution, incumbent);
    resolution.is_cold_start = hellos.values().all(|hello| hello.last_quorate == 0);
    resolution
}

/// The member whose replica wins.
fn winner(hellos: &BTreeMap<NodeId, Hello>, claims: &BTreeMap<NodeId, Claim>) -> Option<NodeId> {
    if claims.values().any(|claim| claim.mark.era != NO_ERA) {
        return replication::winner(claims);
    }

    // The cluster is new, or all its replicas come from store format 1. Among equals, the lowest ID wins.
    let best_rank = hellos.values().map(rank_without_eras).max()?;
    hellos.iter().find(|(_, hello)| rank_without_eras(hello) == best_rank).map(|(&node, _)| node)
}

/// How a replica ranks that has never been in an era: by its latest quorum, then by its newest configuration.
fn rank_without_eras(hello: &Hello) -> (u64, Version) {
    let newest_link = links_from_wire(&hello.links).next();
    let newest_version = newest_link.map_or(Version::default(), |(version, _)| version);
    (hello.last_quorate, newest_version)
}

/// The `incumbent` stays if it is a holder and can coordinate. Otherwise the first member that can coordinate follows,
/// holders before receivers. If none can, the first of them coordinates anyway. A node that is being fenced is the last
/// choice, because it does not know of the order.
fn choose_coordinator(
    hellos: &BTreeMap<NodeId, Hello>,
    resolution: &Resolution,
    incumbent: NodeId,
) -> Option<NodeId> {
    if resolution.holders.contains(&incumbent) && can_coordinate(hellos, incumbent) {
        return Some(incumbent);
    }

    let candidates = || resolution.holders.iter().chain(&resolution.receivers).copied();
    candidates()
        .find(|&node| can_coordinate(hellos, node))
        .or_else(|| candidates().find(|&node| !is_being_fenced(hellos, node)))
        .or_else(|| candidates().next())
}

fn can_coordinate(hellos: &BTreeMap<NodeId, Hello>, node: NodeId) -> bool {
    let Some(hello) = hellos.get(&node) else { return false };
    hello.storage_ok && !hello.leaving && !is_being_fenced(hellos, node)
}

/// Whether a member is running a fence agent against `node`, or has yet to report its success. The node may lose power
/// at any moment.
fn is_being_fenced(hellos: &BTreeMap<NodeId, Hello>, node: NodeId) -> bool {
    hellos.values().any(|hello| hello.fence_targets.contains(&node.0))
}

/// Whether both positions are known and equal.
fn same_position(first: Option<&Position>, second: Option<&Position>) -> bool {
    first.is_some() && first == second
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_messaging::proto::peer::{self, Link, Ring};

    fn hello(last_quorate: u64, position: Option<(u64, u64)>, chain: &[(u64, u8)]) -> Hello {
        Hello {
            last_quorate,
            position: position.map(|(seq, applied)| Position {
                ring: Some(Ring { seq, representative: 1 }),
                applied,
            }),
            links: chain
                .iter()
                .rev()
                .map(|&(epoch, c)| Link { admin_epoch: 0, epoch, chain: vec![c; 32].into() })
                .collect(),
            storage_ok: true,
            ..Hello::default()
        }
    }

    fn decide(hellos: Vec<Hello>) -> Resolution {
        let hellos = (1..).map(NodeId).zip(hellos).collect();
        resolve(&hellos)
    }

    fn ids(set: &BTreeSet<NodeId>) -> Vec<u32> {
        set.iter().map(|n| n.0).collect()
    }

    #[test]
    fn the_partition_that_had_quorum_wins_over_a_newer_looking_copy() {
        let r = decide(vec![
            hello(4, Some((9, 2)), &[(5, 5), (6, 6)]),
            hello(8, Some((8, 3)), &[(5, 5), (6, 6)]),
            Hello { coordinator: 3, ..hello(8, Some((8, 3)), &[(5, 5), (6, 6)]) },
        ]);
        assert_eq!((ids(&r.holders), ids(&r.receivers)), (vec![2, 3], vec![1]));
        assert_eq!(r.coordinator, Some(NodeId(2)), "the coordinator that the winner names");
        assert!(!r.is_cold_start);
    }

    #[test]
    fn at_a_cold_start_the_newest_configuration_wins() {
        let r = decide(vec![
            hello(0, None, &[(1, 1)]),
            hello(0, None, &[(1, 1), (2, 2)]),
            hello(0, None, &[]),
        ]);
        assert_eq!((ids(&r.holders), ids(&r.receivers)), (vec![2], vec![1, 3]));
        assert!(r.is_cold_start && r.branches.is_empty());
        assert_eq!(r.coordinator, Some(NodeId(2)));
    }

    #[test]
    fn who_leaves_or_has_a_broken_disk_does_not_coordinate() {
        let mut hellos: BTreeMap<_, _> =
            (1..4).map(|n| (NodeId(n), hello(2, Some((2, 7)), &[(1, 1)]))).collect();
        hellos.get_mut(&NodeId(1)).unwrap().coordinator = 1;
        assert_eq!(resolve(&hellos).coordinator, Some(NodeId(1)));
        hellos.get_mut(&NodeId(1)).unwrap().leaving = true;
        assert_eq!(resolve(&hellos).coordinator, Some(NodeId(2)));
        hellos.get_mut(&NodeId(2)).unwrap().storage_ok = false;
        assert_eq!(resolve(&hellos).coordinator, Some(NodeId(3)));
        hellos.get_mut(&NodeId(3)).unwrap().leaving = true;
        assert_eq!(resolve(&hellos).coordinator, Some(NodeId(1)), "better than none");
    }

    /// Of a replica that has been in an era.
    fn new(era: u64, chain: &[(u64, u8)]) -> Hello {
        let ring = Ring { seq: era, representative: 1 };
        let copy = peer::Copy { era: Some(ring), ..peer::Copy::default() };
        Hello { copy: Some(copy), ..hello(0, None, chain) }
    }

    #[test]
    fn the_latest_era_wins_over_a_longer_log() {
        let r = decide(vec![
            new(4, &[(1, 1), (2, 8), (3, 9)]),
            new(7, &[(1, 1), (2, 2)]),
            new(7, &[(1, 1)]),
        ]);
        assert_eq!((ids(&r.holders), ids(&r.receivers)), (vec![2], vec![1, 3]));
        assert!(r.branches.is_empty(), "nothing of the first was acknowledged");
    }

    #[test]
    fn in_a_fork_the_running_node_wins_over_one_that_has_just_started() {
        let mut running = Hello { last_quorate: 4, ..new(4, &[(1, 1), (2, 8)]) };
        running.copy.as_mut().unwrap().acknowledged = Some(running.links[0].clone());
        let r = decide(vec![running, new(7, &[(1, 1)])]);
        assert_eq!((ids(&r.holders), ids(&r.receivers)), (vec![1], vec![2]));
    }

    #[test]
    fn an_acknowledged_commit_that_the_winner_lacks_is_merged() {
        let mut other = new(4, &[(1, 1), (2, 8)]);
        let newest = other.links[0].clone();
        other.copy.as_mut().unwrap().acknowledged = Some(newest);
        let all = vec![other, new(7, &[(1, 1), (2, 2)]), new(7, &[(1, 1), (2, 2)])];
        let r = decide(all);
        assert_eq!((ids(&r.holders), ids(&r.branches)), (vec![2], vec![1]));
    }
}
