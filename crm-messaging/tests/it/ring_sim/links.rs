//! Several links of which single ones come and go, and packets that come again or changed.

use std::time::Duration;

use crm_messaging::group::NodeId;
use crm_sim::ring::{World, timing};
use crm_sim::{ms, seeds};

/// A link that fails is noticed after four probes, and the peer is told with the next one.
const UNNOTICED: Duration = Duration::from_millis(300);

/// Every link works or does not, in each direction by itself, but one always works.
fn change_links(world: &mut World) {
    let ids = world.ids();
    for from in &ids {
        for to in ids.iter().filter(|to| *to != from) {
            let works = world.rng.below(world.links as u64) as usize;
            // What is to go on alone must have been there before the other one ends.
            let stood = !world.network.broken.contains(&(works, *from, *to));
            for link in 0..world.links {
                let breaks = stood && link != works && world.rng.percent(50);
                if breaks {
                    world.network.broken.insert((link, *from, *to));
                } else {
                    world.network.broken.remove(&(link, *from, *to));
                }
            }
        }
    }
}

#[test]
fn a_link_that_comes_and_goes_costs_nothing_while_another_stands() {
    seeds::run(0..60, 15, |seed| {
        let nodes = 2 + seed as u32 % 4;
        let mut world = World::with_links(seed, nodes, 2 + seed as usize % 2);
        let ids = world.ids();
        world.until_together(&ids, Duration::from_secs(2));
        world.run(Duration::from_secs(1));
        let views = world.record.views_installed;
        for _ in 0..20 {
            change_links(&mut world);
            let before = world.record.delivered;
            for id in &ids {
                world.submit(*id, 2000);
            }
            let wait = world.rng.below(400);
            world.run(UNNOTICED + ms(150 + wait));
            let delivered = world.record.delivered - before;
            assert_eq!(
                delivered,
                u64::from(nodes * nodes),
                "a message is delayed: {}",
                world.picture()
            );
        }
        assert_eq!(world.record.views_installed, views, "{}", world.picture());
    });
}

#[test]
fn recorded_and_changed_packets_do_nothing() {
    seeds::run(0..40, 10, |seed| {
        let mut world = World::with_links(seed, 3, 1 + seed as usize % 2);
        world.network.replays = 10;
        world.network.duplicates = 20;
        world.network.damage = [0, 3][seed as usize / 2 % 2];
        for _ in 0..12 {
            let ids = world.ids();
            ids.iter().for_each(|id| world.submit(*id, 700));
            let node = NodeId(1 + world.rng.below(3) as u32);
            if world.rng.percent(30) {
                world.crash(node);
                world.start(node);
            }
            let wait = world.rng.below(1500);
            world.run(ms(wait));
        }
        let ids = world.ids();
        world.until_together(&ids, Duration::from_secs(10));
        world.run(Duration::from_secs(12));
        let views = world.record.views_installed;
        world.run(Duration::from_secs(3));
        assert_eq!(world.record.views_installed, views, "{}", world.picture());
    });
}

#[test]
fn multicast_sends_a_message_once_and_its_failure_changes_no_view() {
    const SIZE: usize = 500_000;
    seeds::run(0..4, 1, |seed| {
        let mut world = World::with_links(seed, 5, 1 + seed as usize % 2);
        world.multicast = true;
        world.restart_with(timing());
        world.run(Duration::from_secs(3));
        let views = world.record.views_installed;
        // How often a message that all five deliver has been put on the network.
        let copies = |world: &mut World| {
            let (bytes, delivered) = (world.network.bytes, world.record.delivered);
            world.submit(NodeId(2), SIZE);
            world.run(ms(100));
            assert_eq!(world.record.delivered - delivered, 5, "{}", world.picture());
            (world.network.bytes - bytes) / SIZE
        };
        assert_eq!(copies(&mut world), 1);
        world.network.no_multicast.insert(NodeId(4));
        assert!(copies(&mut world) > 2, "what is missed is sent again by unicast");
        world.run(Duration::from_secs(5));
        assert_eq!(copies(&mut world), 2, "one node gets its own copy");
        world.network.no_multicast.clear();
        world.run(Duration::from_secs(3));
        assert_eq!(copies(&mut world), 1);
        assert_eq!(world.record.views_installed, views);
    });
}
