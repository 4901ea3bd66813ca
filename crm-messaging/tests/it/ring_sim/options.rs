//! What cluster.conf promises about times and quorum, kept by whole rings.

use std::collections::BTreeSet;

use crm_messaging::config::Profile;
use crm_messaging::group::NodeId;
use crm_messaging::quorum::{QuorumOptions, TieBreaker};
use crm_messaging::totem::{CHANGE, Timing};
use crm_sim::ms;
use crm_sim::ring::{World, timing};

fn set_timing(world: &mut World, timing: Timing) {
    for id in world.ids() {
        world.with(id, |ring, now| ring.set_timing(timing, now));
    }
    world.run(CHANGE * 2);
}

/// A ring whose nodes change who counts.
fn with_options(seed: u64, nodes: u32, options: &QuorumOptions) -> World {
    let mut world = World::new(seed, nodes);
    world.options = options.clone();
    world.restart_with(timing());
    world
}

fn quorate(world: &World, id: u32) -> bool {
    world.record.view(NodeId(id)).unwrap().quorate
}

fn group(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

#[test]
fn one_of_two_halves_goes_on_with_a_tie_breaker() {
    let options =
        QuorumOptions { tie_breaker: Some(TieBreaker::Highest), ..QuorumOptions::default() };
    for seed in 1..=20 {
        let mut world = with_options(seed, 4, &options);
        world.network.loss = seed % 3 * 5;
        world.run(ms(4000));
        world.partition(&[group(&[1, 2]), group(&[3, 4])]);
        world.run(ms(2500));
        assert!(quorate(&world, 3) && quorate(&world, 4) && !quorate(&world, 1), "seed {seed}");
        world.heal();
        world.run(ms(4000));
        world.partition(&[group(&[1, 4]), group(&[2, 3])]);
        world.run(ms(2500));
        assert!(quorate(&world, 4) && !quorate(&world, 2), "seed {seed}");
    }
}

#[test]
fn the_last_nodes_go_on_after_the_window() {
    let options = QuorumOptions { last_man_standing: Some(ms(1000)), ..QuorumOptions::default() };
    let mut world = with_options(1, 6, &options);
    world.run(ms(3000));
    for left in [4, 3, 2] {
        (left + 1..=6).for_each(|id| world.crash(NodeId(id)));
        world.run(ms(3500));
        assert!(quorate(&world, 1) && quorate(&world, 2), "{left} are left");
    }
    world.crash(NodeId(2));
    world.run(ms(3000));
    assert!(!quorate(&world, 1));
}

#[test]
fn the_fast_profile_finds_a_crash_in_200_ms_and_bears_pauses_and_loss() {
    for seed in 1..=10 {
        let mut world = World::new(seed, 3);
        world.run(ms(2000));
        set_timing(&mut world, Timing::of_profile(Profile::Fast));
        let views = world.record.views_installed;
        world.network.loss = 20;
        for round in 0..60 {
            world.pause(NodeId(1 + round % 3), ms(80));
            world.submit(NodeId(1 + (round + 1) % 3), 300);
            world.run(ms(500));
        }
        assert_eq!(world.record.views_installed, views, "seed {seed}: {}", world.picture());
        world.network.loss = 0;
        world.run(ms(500));
        world.crash(NodeId(3));
        let took = world.until_together(&group(&[1, 2]), ms(1000));
        assert!(took <= ms(200), "seed {seed}: {took:?}");
    }
}

#[test]
fn who_is_silent_for_less_than_the_written_token_is_not_lost() {
    let mut world = World::new(7, 3);
    world.run(ms(2000));
    set_timing(&mut world, Timing::tolerating(ms(3000)));
    let views = world.record.views_installed;
    for id in 1..=3 {
        world.partition(&[world.ids().into_iter().filter(|other| other.0 != id).collect()]);
        world.run(ms(2800));
        world.heal();
        world.run(ms(2000));
    }
    let all: BTreeSet<NodeId> = world.ids().into_iter().collect();
    assert_eq!(world.record.views_installed, views, "{}", world.picture());
    assert_eq!(world.members(NodeId(1)), all);
}
