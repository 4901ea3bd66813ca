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
//!
//! All members must decide alike, so they use the rules of the oldest release among them:
//!
//! | oldest member | the winner is chosen by | a loser with commits that the winner lacks |
//! | --- | --- | --- |
//! | 0.5 or later (today's rule) | [`replication::winner`] | is merged, if those commits have to be kept |
//! | up to 0.4, with eras | [`older_releases::winner`] | is excluded, or merged if they are provisional |
//! | without eras | [`older_releases::winner`] | is excluded, unless they can be dropped |

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Hello, Position};

use super::{capabilities, older_releases};
use crate::controller::cib::replica::{head, links_from_wire, mark_from_wire};
use crate::controller::wire::activity_of;
use crate::replication::{self, Claim, Mark};

/// What the members of a view conclude from each other's [`Hello`]s.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolution {
    /// Members whose replica wins.
    pub holders: BTreeSet<NodeId>,
    /// Members that adopt the holders' replica.
    pub receivers: BTreeSet<NodeId>,
    /// Receivers whose own commits the first holder merges into its replica.
    pub branches: BTreeSet<NodeId>,
    /// Members that cannot receive the state, or whose commits an older release cannot merge.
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

/// What the members that support eras report about their replicas.
pub fn claims(hellos: &BTreeMap<NodeId, Hello>) -> BTreeMap<NodeId, Claim> {
    let all_know_provisional_commits = hellos.values().all(capabilities::is_release_04);

    let mut claims = BTreeMap::new();
    for (&node, hello) in hellos {
        // A release without eras sends no mark.
        let Some(wire_mark) = &hello.copy else { continue };
        let mut mark = mark_from_wire(wire_mark);
        if !all_know_provisional_commits {
            // Provisional commits came with release 0.4. An older member cannot see them, so all members ignore the two
            // fields that describe them: the commit from which they branch off, and the newest of them.
            mark = Mark { branch: None, provisional: None, ..mark };
        }

        let claim = Claim {
            mark,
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

    let comparison = Comparison::new(hellos);
    let Some(winner) = comparison.winner() else { return resolution };
    let Some(winner_hello) = hellos.get(&winner) else { return resolution };

    for (&node, hello) in hellos {
        // A daemon that has just started has no position, so the winner may not even match itself.
        if node == winner || same_position(winner_hello.position.as_ref(), hello.position.as_ref())
        {
            resolution.holders.insert(node);
            continue;
        }

        match comparison.treatment(winner, node) {
            Treatment::Replace => {
                resolution.receivers.insert(node);
            }
            Treatment::Merge => {
                resolution.receivers.insert(node);
                resolution.branches.insert(node);
            }
            Treatment::Exclude => {
                resolution.excluded.insert(node);
            }
        }
    }

    // If the winner knew no coordinator, this is 0, which is the ID of no member.
    let incumbent = NodeId(winner_hello.coordinator);
    resolution.coordinator = comparison.choose_coordinator(&resolution, incumbent);
    resolution.is_cold_start = hellos.values().all(|hello| hello.last_quorate == 0);
    resolution
}

/// What happens to a replica that differs from the winning one.
enum Treatment {
    /// The winning replica replaces it.
    Replace,
    /// Its own commits are merged into the winning replica, which then replaces it.
    Merge,
    /// Its commits can be neither dropped nor merged, so its member is excluded.
    Exclude,
}

/// The members' reports, compared by the rules that the oldest release among them knows.
struct Comparison<'a> {
    hellos: &'a BTreeMap<NodeId, Hello>,
    /// None if some member does not support eras.
    claims: Option<BTreeMap<NodeId, Claim>>,
    /// No member runs release 0.4 or older.
    all_release_05: bool,
}

impl<'a> Comparison<'a> {
    fn new(hellos: &'a BTreeMap<NodeId, Hello>) -> Comparison<'a> {
        let claims = claims(hellos);
        let all_support_eras = claims.len() == hellos.len();
        Comparison {
            hellos,
            claims: all_support_eras.then_some(claims),
            all_release_05: hellos.values().all(capabilities::is_release_05),
        }
    }

    /// The member whose replica wins.
    fn winner(&self) -> Option<NodeId> {
        match &self.claims {
            // Today's rule compares eras, so it needs a member that has been in one.
            Some(claims) if self.all_release_05 && older_releases::has_era(claims) => {
                replication::winner(claims)
            }
            claims => older_releases::winner(self.hellos, claims.as_ref()),
        }
    }

    /// What happens to the replica of `node`, which differs from that of `winner`.
    fn treatment(&self, winner: NodeId, node: NodeId) -> Treatment {
        match &self.claims {
            Some(claims) if self.all_release_05 => {
                let must_merge = replication::has_to_merge(claims, winner, node);
                if must_merge { Treatment::Merge } else { Treatment::Replace }
            }
            Some(claims) => treatment_up_to_release_04(&claims[&winner], &claims[&node]),
            None => treatment_without_eras(&self.hellos[&winner], &self.hellos[&node]),
        }
    }

    /// The `incumbent` stays if it is a holder and can coordinate. Otherwise the first member that can coordinate
    /// follows, holders before receivers. If none can, the first of them coordinates anyway. A node that is being
    /// fenced is the last choice, because it does not know of the order.
    fn choose_coordinator(&self, resolution: &Resolution, incumbent: NodeId) -> Option<NodeId> {
        if resolution.holders.contains(&incumbent) && self.can_coordinate(incumbent) {
            return Some(incumbent);
        }

        let candidates = || resolution.holders.iter().chain(&resolution.receivers).copied();
        candidates()
            .find(|&node| self.can_coordinate(node))
            .or_else(|| candidates().find(|&node| !self.is_being_fenced(node)))
            .or_else(|| candidates().next())
    }

    fn can_coordinate(&self, node: NodeId) -> bool {
        let Some(hello) = self.hellos.get(&node) else { return false };
        hello.storage_ok && !hello.leaving && !self.is_being_fenced(node)
    }

    /// Whether a member is running a fence agent against `node`, or has yet to report its success. The node may lose
    /// power at any moment, and does not know of the order. Older releases do not consider this.
    fn is_being_fenced(&self, node: NodeId) -> bool {
        self.all_release_05
            && self.hellos.values().any(|hello| hello.fence_targets.contains(&node.0))
    }
}

/// Releases up to 0.4 can merge only provisional commits.
fn treatment_up_to_release_04(winner: &Claim, loser: &Claim) -> Treatment {
    if winner.lacks_acknowledged_entry_of(loser) {
        Treatment::Exclude
    } else if winner.must_merge(loser) {
        Treatment::Merge
    } else {
        Treatment::Replace
    }
}

/// Releases without eras can merge nothing.
fn treatment_without_eras(winner: &Hello, loser: &Hello) -> Treatment {
    if older_releases::is_forked(winner, loser) { Treatment::Exclude } else { Treatment::Replace }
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
        assert!(r.is_cold_start && r.excluded.is_empty());
        assert_eq!(r.coordinator, Some(NodeId(2)));
    }

    #[test]
    fn a_forked_history_is_refused() {
        let ours = [(1, 1), (2, 2), (3, 3)];
        let r = decide(vec![
            hello(3, Some((3, 0)), &ours),
            hello(0, None, &[(1, 1), (2, 8), (3, 9)]),
            hello(0, None, &[(1, 1), (2, 2)]),
            hello(0, None, &[(7, 7)]),
        ]);
        assert_eq!((ids(&r.excluded), ids(&r.receivers)), (vec![2, 4], vec![3]));
    }

    #[test]
    fn a_tail_that_was_never_acknowledged_is_dropped() {
        let r = decide(vec![
            hello(3, Some((3, 0)), &[(1, 1), (2, 2)]),
            hello(0, None, &[(1, 1), (2, 2), (3, 3), (4, 4)]),
            hello(0, None, &[(1, 1), (2, 9)]),
        ]);
        assert_eq!((ids(&r.holders), ids(&r.receivers)), (vec![1], vec![2, 3]));
        // Without quorum in memory nobody can say what was acknowledged.
        let r = decide(vec![hello(0, None, &[(1, 1), (2, 2)]), hello(0, None, &[(1, 1), (2, 9)])]);
        assert_eq!(ids(&r.excluded), [2]);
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

    /// Of a daemon that knows eras.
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
        assert!(r.excluded.is_empty(), "nothing of the first was acknowledged");
    }

    #[test]
    fn with_one_member_that_knows_no_eras_all_decide_as_it_does() {
        let old = |hello: Hello| Hello { copy: None, ..hello };
        let all = vec![
            new(4, &[(1, 1), (2, 2), (3, 3)]),
            new(7, &[(1, 1), (2, 2)]),
            old(new(0, &[(1, 1)])),
        ];
        let without = all.iter().cloned().map(old).collect();
        let r = decide(all);
        assert_eq!(r, decide(without));
        assert_eq!(ids(&r.holders), [1]);
    }

    #[test]
    fn in_a_fork_the_running_node_wins_over_one_that_has_just_started() {
        let mut running = Hello { last_quorate: 4, ..new(4, &[(1, 1), (2, 8)]) };
        running.copy.as_mut().unwrap().acknowledged = Some(running.links[0].clone());
        let both = [running, new(7, &[(1, 1)])];
        let at_level = |feature_level| {
            decide(both.iter().map(|hello| Hello { feature_level, ..hello.clone() }).collect())
        };
        let r = at_level(4);
        assert_eq!((ids(&r.holders), ids(&r.receivers)), (vec![1], vec![2]));
        assert_eq!(ids(&at_level(2).excluded), [1], "as release 0.2 decides");
    }

    #[test]
    fn in_release_0_4_a_lone_node_wins_unless_the_others_have_acknowledged_a_change() {
        let acknowledging = |era, alone, acknowledged: usize, chain: &[(u64, u8)]| {
            let mut hello = Hello { feature_level: 4, ..new(era, chain) };
            let copy = hello.copy.as_mut().unwrap();
            (copy.alone, copy.acknowledged) = (alone, Some(hello.links[acknowledged].clone()));
            hello
        };
        let excluded = |alone, acknowledged| {
            let lone = acknowledging(4, true, 0, &[(1, 1), (2, 8)]);
            let r = decide(vec![lone, acknowledging(7, alone, acknowledged, &[(1, 1), (2, 2)])]);
            (ids(&r.holders), ids(&r.excluded))
        };
        assert_eq!(excluded(false, 1), (vec![1], vec![]));
        assert_eq!(excluded(false, 0), (vec![2], vec![1]));
        assert_eq!(excluded(true, 1), (vec![2], vec![1]), "an operator has given up the first");
    }

    #[test]
    fn an_acknowledged_commit_that_the_winner_lacks_is_merged_unless_a_release_is_older() {
        let mut other = new(4, &[(1, 1), (2, 8)]);
        let newest = other.links[0].clone();
        other.copy.as_mut().unwrap().acknowledged = Some(newest);
        let all = vec![other, new(7, &[(1, 1), (2, 2)]), new(7, &[(1, 1), (2, 2)])];
        let r = decide(all.clone());
        assert_eq!((ids(&r.excluded), ids(&r.holders)), (vec![1], vec![2]));

        let current = |hello| Hello { feature_level: capabilities::LEVEL, ..hello };
        let r = decide(all.into_iter().map(current).collect());
        assert_eq!((ids(&r.excluded), ids(&r.branches)), (vec![], vec![1]));
    }
}
