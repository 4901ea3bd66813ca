//! One node in trouble, or a few: what the others notice of it has a bound.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_messaging::group::{Departure, NodeId};
use crm_messaging::totem::Timing;
use crm_sim::ring::World;
use crm_sim::{ms, seeds};

fn nodes(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn cut(world: &mut World, a: u32, b: u32) {
    world.network.cut.insert((NodeId(a), NodeId(b)));
    world.network.cut.insert((NodeId(b), NodeId(a)));
}

fn quorate(world: &World, id: u32) -> bool {
    world.record.view(NodeId(id)).is_some_and(|view| view.quorate)
}

/// A ring of all, at any moment of its life.
fn together(seed: u64, count: u32) -> World {
    let mut world = World::new(seed, count);
    settle(&mut world);
    world
}

fn settle(world: &mut World) {
    let ids = world.ids();
    world.until_together(&ids, Duration::from_secs(2));
    let wait = world.rng.below(1000);
    world.run(ms(1000 + wait));
}

#[test]
fn a_pause_of_any_length_is_seen_as_one_departure_and_one_return() {
    seeds::run(0..60, 15, |seed| {
        let mut world = World::new(seed, 4);
        let token = [1000, 3000][seed as usize % 2];
        world.restart_with(Timing::scaled(ms(token)));
        settle(&mut world);
        let dead_after = Timing::scaled(ms(token)).dead_after;
        let victim = NodeId(1 + seed as u32 % 4);
        let rest: Vec<NodeId> = world.ids().into_iter().filter(|id| *id != victim).collect();
        for _ in 0..3 {
            // From a millisecond to a minute, every order of magnitude as often as the others.
            let most = 1u64 << world.rng.below(17);
            let pause = ms(1 + world.rng.below(most));
            let views: u64 = rest.iter().map(|id| world.record.views_of(*id)).sum();
            world.pause(victim, pause);
            let end = world.now + pause;
            while world.now < end {
                world.run(ms(20).min(end - world.now));
                assert!(
                    rest.iter().all(|id| quorate(&world, id.0)),
                    "quorum is lost: {}",
                    world.picture()
                );
                for id in &rest {
                    world.submit(*id, 50);
                }
            }
            let ids = world.ids();
            world.until_together(&ids, Duration::from_secs(10));
            world.run(Duration::from_secs(1));
            let more = rest.iter().map(|id| world.record.views_of(*id)).sum::<u64>() - views;
            let changes = if pause + ms(60) < dead_after { 0 } else { 2 * rest.len() as u64 };
            assert!(more <= changes, "{more} views for {pause:?}: {}", world.picture());
        }
    });
}

#[test]
fn a_pause_of_an_hour_is_no_different() {
    let mut world = together(1, 4);
    let views = world.record.views_of(NodeId(1));
    world.pause(NodeId(4), Duration::from_secs(3600));
    world.run(Duration::from_secs(3600));
    let ids = world.ids();
    world.until_together(&ids, Duration::from_secs(2));
    world.run(Duration::from_secs(2));
    assert_eq!(world.record.views_of(NodeId(1)), views + 2, "{}", world.picture());
}

#[test]
fn a_stopped_member_does_nothing_in_its_old_view() {
    seeds::run(0..60, 15, |seed| {
        let mut world = together(seed, 3);
        let pause = 900 + world.rng.below(3000);
        world.pause(NodeId(1), ms(pause));
        world.run(ms(pause - 1));
        assert_eq!(world.members(NodeId(2)).len(), 2);
        let before = world.record.delivered;
        // As soon as it runs it has something to say.
        for _ in 0..5000 {
            if !quorate(&world, 1) {
                return;
            }
            world.submit(NodeId(1), 10);
            world.run(Duration::from_micros(200));
            let old = quorate(&world, 1) && world.members(NodeId(2)).len() == 2;
            assert!(!old || world.record.delivered == before, "{}", world.picture());
        }
        panic!("it believes in its view for ever: {}", world.picture());
    });
}

/// What lay in its sockets is thrown away unread, so a copy of that is new to it. The invariants judge.
#[test]
fn a_member_that_wakes_delivers_no_late_copy_of_what_it_has_missed() {
    seeds::run(0..300, 75, |seed| {
        let mut world = together(seed, 3);
        world.network.replays = 100;
        let wait = world.rng.below(1000);
        world.run(ms(wait));
        let (node, pause) = (NodeId(1 + world.rng.below(3) as u32), 700 + world.rng.below(300));
        world.pause(node, ms(pause));
        world.ids().into_iter().for_each(|id| world.submit(id, 10));
        world.run(ms(pause + 1000));
    });
}

#[test]
fn the_minority_of_a_partition_knows_it_as_soon_as_the_majority() {
    seeds::run(0..120, 30, |seed| {
        let mut world = together(seed, 5);
        world.network.loss = [0, 20][seed as usize % 2];
        let wait = world.rng.below(300);
        world.run(ms(300 + wait));
        let views = [1, 2].map(|id| world.record.view(NodeId(id)).cloned());
        assert!(views.iter().flatten().all(|view| view.quorate));
        world.partition(&[nodes(&[1, 2]), nodes(&[3, 4, 5])]);
        let begun = world.now;
        let majority: BTreeSet<NodeId> = nodes(&[3, 4, 5]).into_iter().collect();
        let mut formed = None;
        while quorate(&world, 1) || quorate(&world, 2) {
            world.run(ms(5));
            if formed.is_none() && majority.iter().any(|id| world.members(*id) == majority) {
                formed = Some(world.now);
            }
            assert!(world.now - begun <= ms(700), "{}", world.picture());
        }
        let late = formed.map_or(Duration::ZERO, |formed| world.now - formed);
        assert!(late <= ms(250), "{late:?} after the majority's view");
    });
}

#[test]
fn a_joining_node_with_a_hung_disk_delays_only_itself() {
    let mut world = together(1, 3);
    // Every start takes a thousand numbers; node 3 has started once.
    for _ in 0..2 {
        world.crash(NodeId(1));
        world.run(ms(20));
        world.start(NodeId(1));
        world.run(ms(20));
    }
    world.slow_disk = (NodeId(3), Duration::from_secs(30));
    world.run(Duration::from_secs(2));
    assert!(world.members(NodeId(1)).contains(&NodeId(2)), "{}", world.picture());
    for _ in 0..25 {
        let before = world.record.delivered;
        world.submit(NodeId(2), 100);
        world.run(ms(500));
        assert!(world.record.delivered >= before + 2, "{}", world.picture());
    }
    let all = world.ids();
    world.until_together(&all, Duration::from_secs(40));
}

#[test]
fn a_node_that_crashes_in_a_loop_is_damped() {
    let mut world = together(1, 3);
    let before = world.record.views_of(NodeId(1));
    for _ in 0..300 {
        world.crash(NodeId(3));
        world.run(ms(100));
        world.start(NodeId(3));
        world.run(ms(900));
        assert!(quorate(&world, 1));
    }
    let views = world.record.views_of(NodeId(1)) - before;
    assert!(views <= 6, "{views} views in five minutes");
    let all = world.ids();
    world.until_together(&all, Duration::from_secs(70));
}

/// A power switch resets a machine and the daemon is there again before anybody has missed it. The
/// written `token` is for silence: nobody may wait for it then.
#[test]
fn who_is_back_at_once_is_taken_in_at_once() {
    seeds::run(0..60, 15, |seed| {
        let mut world = World::new(seed, 2 + seed as u32 % 4);
        world.restart_with(Timing::tolerating(Duration::from_secs(20)));
        settle(&mut world);
        world.network.loss = [0, 0, 10][seed as usize % 3];
        for _ in 0..3 {
            let ids = world.ids();
            let victim = ids[world.rng.below(ids.len() as u64) as usize];
            for _ in 0..world.rng.below(4) {
                let from = ids[world.rng.below(ids.len() as u64) as usize];
                world.submit(from, 500);
            }
            let wait = world.rng.below(30);
            world.run(ms(wait));
            world.crash(victim);
            let off = Duration::from_micros(world.rng.below(100_000));
            let told = Duration::from_micros(world.rng.below(150_000));
            let begun = world.now;
            world.run(off.min(told));
            let tell = |world: &mut World| {
                for id in ids.iter().filter(|id| **id != victim) {
                    world.with(*id, |ring, _| ring.declare_dead(victim));
                }
            };
            if told < off {
                tell(&mut world);
                world.run_until(begun + off);
                world.start(victim);
            } else {
                world.start(victim);
                world.run_until(begun + told);
                tell(&mut world);
            }
            // One that was lost before has to stay for a moment first.
            world.until_together(&ids, Duration::from_secs(8));
            let wait = world.rng.below(3000);
            world.run(ms(wait));
        }
    });
}

#[test]
fn sixty_four_nodes_need_no_ip_fragments() {
    let mut world = World::new(1, 64);
    let ids = world.ids();
    ids.iter().for_each(|id| world.crash(*id));
    // 1280 bytes without the headers of IPv6, UDP and the seal.
    world.max_packet = 1176;
    world.network.mtu = 1176;
    ids.iter().for_each(|id| world.start(*id));
    let time = world.until_together(&ids, Duration::from_secs(5));
    assert!(time < Duration::from_secs(2), "{time:?}");
}

#[test]
fn a_node_far_away_comes_back_without_tearing_the_others_apart() {
    seeds::run(0..48, 12, |seed| {
        let mut world = together(seed, 3);
        let delay = [10, 30, 60, 120, 180, 250][seed as usize % 6];
        world.network.slow = (NodeId(2), ms(delay));
        let wait = world.rng.below(3000);
        world.run(ms(2000 + wait));
        world.crash(NodeId(2));
        world.until_together(&nodes(&[1, 3]), Duration::from_secs(3));
        world.start(NodeId(2));
        let begun = world.now;
        let mut outage = Duration::ZERO;
        while world.ids().iter().any(|id| world.members(*id).len() < 3) {
            world.run(ms(20));
            let ring = world.ring(NodeId(1));
            let together = world.members(NodeId(1)).contains(&NodeId(3));
            if ring.state_name() != "operational" || !together {
                outage += ms(20);
            }
            let time = world.now - begun;
            assert!(time < Duration::from_secs(10), "{delay} ms away: {}", world.picture());
        }
        // The agreement and two rounds of the token at that distance.
        assert!(outage <= ms(200 + 16 * delay), "{delay} ms away: {outage:?}");
    });
}

#[test]
fn who_hears_only_one_of_the_others_takes_nobody_along() {
    seeds::run(0..30, 7, |seed| {
        let mut world = together(seed, 4);
        world.network.cut.insert((NodeId(2), NodeId(4)));
        world.network.cut.insert((NodeId(3), NodeId(4)));
        world.until_together(&nodes(&[1, 2, 3]), Duration::from_secs(2));
        assert!(quorate(&world, 1));
        let ring = world.ring(NodeId(1)).id();
        world.run(Duration::from_secs(30));
        assert_eq!(world.ring(NodeId(1)).id(), ring, "{}", world.picture());
    });
}

#[test]
fn a_partition_that_heals_but_for_one_pair_gives_a_majority() {
    let mut world = together(1, 4);
    world.partition(&[nodes(&[1, 2]), nodes(&[3, 4])]);
    world.run(Duration::from_secs(5));
    assert!((1..=4).all(|id| !quorate(&world, id)));
    world.heal();
    cut(&mut world, 1, 3);
    world.until_together(&nodes(&[1, 2, 4]), Duration::from_secs(2));
    assert!(quorate(&world, 1));
}

#[test]
fn a_death_elsewhere_leaves_a_majority_alone() {
    seeds::run(0..20, 5, |seed| {
        let mut world = together(seed, 5);
        for left in [1, 2] {
            for right in [4, 5] {
                cut(&mut world, left, right);
            }
        }
        world.until_together(&nodes(&[1, 2, 3]), Duration::from_secs(2));
        world.run(Duration::from_secs(2));
        let ring = world.record.view(NodeId(1)).expect("it runs").ring;
        world.crash(NodeId(5));
        world.run(Duration::from_secs(20));
        assert_eq!(world.record.view(NodeId(1)).expect("it runs").ring, ring);
    });
}

/// A departure as `Left` would spare the node its fencing.
#[test]
fn a_new_daemon_that_stops_does_not_make_the_crash_of_the_old_one_a_clean_stop() {
    seeds::run(0..20, 10, |seed| {
        let (mut world, victim) = (together(seed, 3), NodeId(3));
        world.crash(victim);
        world.start(victim);
        let end = world.now + ms(200);
        while world.ring(NodeId(1)).state_name() == "operational" {
            assert!(world.now < end, "the restart goes unnoticed");
            world.run(Duration::from_micros(20));
        }
        world.leave(victim);
        world.until_together(&nodes(&[1, 2]), Duration::from_secs(2));
        assert_eq!(world.record.view(NodeId(1)).unwrap().departed, [(victim, Departure::Lost)]);
    });
}
