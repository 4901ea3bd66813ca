//! What a quorum disk promises, in every partition of two to six nodes.

mod cluster;

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::Cluster;
use crm_messaging::group::NodeId;
use crm_sim::seeds;
use crm_sim::witness::{LATE, SETTLED, nodes, representative, set};

pub const TESTS: &[crate::Test] = tests![
    one_half_acts_if_it_reaches_the_disk,
    any_group_acts_with_as_many_votes_as_all_but_one,
    a_crash_is_decided_when_the_lease_is_over_and_services_go_on_meanwhile,
    a_disk_that_hangs_harms_nobody_while_the_nodes_are_together,
    the_vote_changes_sides_without_two_acting,
    random_trouble_never_lets_two_sides_act,
];

fn together(count: u32, votes: u32) -> Cluster {
    let mut cluster = Cluster::new(u64::from(count), count, votes);
    cluster.run(SETTLED);
    assert_eq!(cluster.acting().len() as u32, count);
    cluster
}

/// Splits a cluster in each way, with the disk reached by all, by one group, or by nobody. `wins`: whether a
/// group acts that reaches the disk while no other does.
fn every_partition(largest: u32, votes: impl Fn(u32) -> u32, wins: impl Fn(u32, u32) -> bool) {
    for count in 2..=largest {
        for groups in representative(count) {
            let all: BTreeSet<NodeId> = groups.iter().flatten().copied().collect();
            let mut reached = vec![all.clone(), BTreeSet::new()];
            reached.extend(groups.iter().map(|group| group.iter().copied().collect()));
            reached.dedup();
            for reached in reached {
                let mut cluster = together(count, votes(count));
                cluster.world.partition(&groups);
                cluster.device.cut = all.difference(&reached).copied().collect();
                cluster.run(SETTLED);
                let acting = cluster.acting();
                let picture = format!("{groups:?}, the disk reached by {reached:?}: {acting:?}");
                assert!(cluster.judge.overlap <= LATE, "{picture}: {:?}", cluster.judge.overlap);
                let size = |group: &Vec<NodeId>| group.len() as u32;
                let whole = groups.iter().any(|group| size(group) == count);
                let majority = votes(count) == 1 && groups.iter().any(|g| 2 * size(g) > count);
                let reaches =
                    |group: &&Vec<NodeId>| group.iter().any(|node| reached.contains(node));
                let with_disk = groups.iter().filter(reaches).map(size).max();
                let promised = whole || majority || with_disk.is_some_and(|size| wins(size, count));
                assert_eq!(!acting.is_empty(), promised, "{picture}");
                cluster.world.heal();
                cluster.device.cut.clear();
                cluster.run(SETTLED);
                assert_eq!(cluster.acting(), all, "healed after {picture}");
            }
        }
    }
}

fn one_half_acts_if_it_reaches_the_disk() {
    every_partition(seeds::size(4, 6), |_| 1, |size, count| 2 * size >= count);
}

fn any_group_acts_with_as_many_votes_as_all_but_one() {
    every_partition(seeds::size(3, 4), |count| count - 1, |_, _| true);
}

fn a_crash_is_decided_when_the_lease_is_over_and_services_go_on_meanwhile() {
    let mut cluster = together(2, 1);
    cluster.crash(NodeId(1));
    for _ in 0..50 {
        cluster.run(Duration::from_millis(50));
        assert_eq!(cluster.acting(), set(&[2]), "it keeps its view until the disk has decided");
    }
    assert_eq!(cluster.world.members(NodeId(2)), set(&[2]));
    // It may lose the disk for some seconds, not for long.
    cluster.device.cut = set(&[2]);
    cluster.run(Duration::from_millis(5500));
    assert_eq!(cluster.acting(), set(&[2]));
    cluster.run(Duration::from_millis(2700));
    assert_eq!(cluster.acting(), set(&[]));
    cluster.device.cut.clear();
    cluster.run(SETTLED);
    assert_eq!(cluster.acting(), set(&[2]));
}

fn a_disk_that_hangs_harms_nobody_while_the_nodes_are_together() {
    let mut cluster = together(2, 1);
    let views = cluster.world.record.views_installed;
    cluster.device.cut = set(&[1, 2]);
    cluster.run(Duration::from_secs(20));
    cluster.device.cut.clear();
    cluster.run(SETTLED);
    assert_eq!(cluster.world.record.views_installed, views);
}

/// The one that acts loses the disk; the other one comes back behind a cut cable and reaches it.
fn the_vote_changes_sides_without_two_acting() {
    for slow in [2, 40, 300] {
        let mut cluster = together(2, 1);
        cluster.device.slow = slow;
        cluster.crash(NodeId(2));
        cluster.run(SETTLED);
        cluster.world.partition(&[]);
        cluster.restart(NodeId(2));
        cluster.run(SETTLED);
        assert_eq!(cluster.acting(), set(&[1]), "who has the vote keeps it");
        cluster.device.cut = set(&[1]);
        cluster.run(Duration::from_secs(18));
        assert_eq!(cluster.acting(), set(&[2]), "{slow} ms");
        assert_eq!(cluster.judge.overlap, Duration::ZERO);
    }
}

fn random_trouble_never_lets_two_sides_act() {
    seeds::run(1..61, 8, |seed| {
        let count = 2 + (seed % 3) as u32 * 2;
        let votes = if seed % 4 == 0 { count - 1 } else { 1 };
        let mut cluster = Cluster::new(seed, count, votes);
        cluster.run(SETTLED);
        for _ in 0..14 {
            let ids = cluster.world.ids();
            let mut dice = |bound: usize| cluster.world.rng.below(bound as u64) as usize;
            let (what, who) = (dice(8), ids[dice(ids.len())]);
            let time = Duration::from_millis(dice(4000) as u64);
            let half: Vec<NodeId> = ids.iter().copied().filter(|_| dice(2) == 0).collect();
            let rest: Vec<NodeId> = ids.iter().copied().filter(|id| !half.contains(id)).collect();
            match what {
                0 => cluster.world.heal(),
                1 | 2 => cluster.world.partition(&[half, rest]),
                3 => cluster.device.cut = half.into_iter().collect(),
                4 => cluster.device.cut.clear(),
                5 => cluster.device.slow = [2, 10, 100, 600][time.as_millis() as usize % 4],
                _ if cluster.world.members(who).is_empty() => cluster.restart(who),
                _ => cluster.crash(who),
            }
            cluster.run(time);
            let overlap = cluster.judge.overlap;
            assert!(overlap <= LATE, "seed {seed}: late by {overlap:?}");
        }
        cluster.world.heal();
        cluster.device.cut.clear();
        cluster.device.slow = 10;
        for id in nodes(&(1..=count).collect::<Vec<_>>()) {
            if cluster.world.members(id).is_empty() {
                cluster.restart(id);
            }
        }
        cluster.run(Duration::from_secs(20));
        assert_eq!(
            cluster.acting().len() as u32,
            count,
            "seed {seed}: {}",
            cluster.world.picture()
        );
    });
}
