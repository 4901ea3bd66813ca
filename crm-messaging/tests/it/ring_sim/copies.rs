//! A second machine boots with the ID, the disk and the address of a member.

use std::time::Duration;

use crm_messaging::group::{NodeId, RingId};
use crm_messaging::totem::Timing;
use crm_sim::ring::World;
use crm_sim::{ms, seeds};

const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);
const LIMIT: Duration = Duration::from_secs(10);

/// A calm ring with the default timeouts. Each node of a pair has quorum alone, even after a boot.
fn calm_world(seed: u64, nodes: u32, links: usize) -> World {
    let mut world = World::with_links(seed, nodes, links);
    world.quorum.two_node = nodes == 2;
    world.record.allows_rivals = nodes == 2;
    world.multicast = world.rng.percent(30);
    world.restart_with(Timing::default());

    world.until_together(&world.ids(), LIMIT);
    let wait = ms(4000 + world.rng.below(200));
    world.run(wait);
    world
}

fn rings(world: &World) -> Vec<RingId> {
    world.ids().into_iter().map(|id| world.ring(id).id()).collect()
}

fn assert_copy_is_refused(world: &World, id: NodeId) {
    let copy = &world.copies[&id];
    assert!(copy.node.station.ring.is_refused(), "{}", world.picture());
    assert!(copy.views.iter().all(|view| view.members.len() == 1), "{:?}", copy.views);
    assert!(copy.views.last().is_some_and(|view| !view.quorate), "{:?}", copy.views);
}

#[test]
fn copies_are_refused_and_change_no_view() {
    seeds::run(0..100, 12, |seed| {
        let mut world = calm_world(seed, [2, 3, 5][seed as usize % 3], 1 + seed as usize / 3 % 2);
        let ids = world.ids();
        let before = rings(&world);
        world.network.loss = world.rng.below(3);
        world.network.duplicates = world.rng.below(30);
        world.network.replays = world.rng.below(10);
        world.network.delay = (50, 100 + world.rng.below(20_000));

        for _ in 0..3 {
            let original = ids[world.rng.below(ids.len() as u64) as usize];
            let has_address = world.rng.percent(70);
            world.start_copy(original, has_address);
            world.submit(original, 20_000);
            world.run(ms(2500));
            assert_copy_is_refused(&world, original);

            // The copy's kernel takes the address again whenever it resolves that of a peer.
            world.copies.get_mut(&original).unwrap().has_address = true;
            world.run(ms(1000));
            assert!(!world.copies[&original].has_address);
        }
        world.run(ms(4000));
        assert_eq!(rings(&world), before);
    });
}

#[test]
fn a_copy_stays_out_while_the_original_pauses_and_while_any_node_reboots() {
    for nodes in [2, 3] {
        let mut world = calm_world(1, nodes, 1);
        world.start_copy(FIRST, true);
        world.run(ms(2000));

        let before = rings(&world);
        world.pause(FIRST, ms(2000));
        world.run(ms(5000));
        assert_eq!(rings(&world), before);

        world.reboots = true;
        for id in [FIRST, SECOND] {
            world.crash(id);
            world.run(ms(5000));
            world.copies.get_mut(&FIRST).unwrap().has_address = true;
            world.start(id);
            world.until_together(&world.ids(), LIMIT);
        }
        assert_copy_is_refused(&world, FIRST);
    }
}

#[test]
fn an_original_that_was_replaced_during_its_pause_is_refused_and_never_acts_alone() {
    let mut world = calm_world(1, 2, 1);
    world.pause(FIRST, ms(2000));
    world.run(ms(1000));
    world.start_copy(FIRST, true);
    world.run(ms(500));
    assert_eq!(world.copies[&FIRST].views.last().unwrap().members.len(), 2);

    let replaced_in = world.ring(SECOND).id();
    for _ in 0..1000 {
        world.run(ms(10));
        let view = world.record.view(FIRST).unwrap();
        assert!(view.members.len() == 2 || !view.quorate, "{view:?}");
    }
    assert!(world.ring(FIRST).is_refused() && world.members(FIRST).len() == 1);
    assert_eq!(world.ring(SECOND).id(), replaced_in);
}

/// The time from the start of a node that has been down for so long until it is in a new ring with the others.
fn time_to_rejoin(is_reboot: bool, down_for: Duration) -> Duration {
    let mut world = calm_world(1, 3, 1);
    world.reboots = is_reboot;
    world.crash(FIRST);
    world.run(down_for);
    world.start(FIRST);
    world.until_together(&world.ids(), LIMIT)
}

#[test]
fn a_reboot_is_as_fast_as_a_restart_unless_it_takes_no_time() {
    for down_for in [ms(300), ms(1000), ms(5000)] {
        assert_eq!(time_to_rejoin(true, down_for), time_to_rejoin(false, down_for));
    }

    // The peers wait for 300 ms of silence, and then for the next full-size probe.
    let restart = time_to_rejoin(false, ms(0));
    let reboot = time_to_rejoin(true, ms(0));
    assert!(restart < reboot && reboot <= restart + ms(300 + 200), "{restart:?}, {reboot:?}");
}
