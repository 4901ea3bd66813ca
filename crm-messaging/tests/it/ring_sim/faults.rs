//! Random faults, then peace: in the end everybody is together and has everything.

use std::time::Duration;

use crm_messaging::group::NodeId;
use crm_sim::ring::{World, timing};
use crm_sim::{ms, seeds};

/// So much later than others act without it a node may learn that it does not. Without fencing the daemon
/// stops services within 500 ms, and the others wait for 1 s before they start them.
const LATE: Duration = Duration::from_millis(500);

fn random_fault(world: &mut World) {
    let ids = world.ids();
    let node = ids[world.rng.below(ids.len() as u64) as usize];
    match world.rng.below(20) {
        0..=1 => {
            let side: Vec<NodeId> = ids.iter().copied().filter(|_| world.rng.percent(50)).collect();
            let other = ids.iter().copied().filter(|id| !side.contains(id)).collect();
            world.partition(&[side, other]);
        }
        2..=3 => world.heal(),
        4 => world.crash(node),
        5..=6 => {
            for id in ids {
                world.start(id);
            }
        }
        7 => {
            let time = ms(world.rng.below(2000));
            world.pause(node, time);
        }
        8 => world.leave(node),
        9 => {
            let other = ids[world.rng.below(ids.len() as u64) as usize];
            world.network.cut.insert((node, other));
        }
        10 => world.network.loss = world.rng.below(25),
        11 => world.network.duplicates = world.rng.below(30),
        12 => {
            // Wide enough that packets overtake each other.
            world.network.delay = (50, 100 + world.rng.below(20_000));
        }
        13 => world.slow_disk = (node, ms(world.rng.below(2000))),
        14 => world.network.replays = world.rng.below(10),
        15 => {
            let other = ids[world.rng.below(ids.len() as u64) as usize];
            let link = world.rng.below(world.links as u64) as usize;
            world.network.broken.insert((link, node, other));
        }
        16 => drop(world.network.no_multicast.insert(node)),
        17 => world.network.damage = world.rng.below(3),
        _ => {
            world.crash(node);
            world.start(node);
        }
    }
}

fn traffic(world: &mut World) {
    for _ in 0..world.rng.below(12) {
        let ids = world.ids();
        let node = ids[world.rng.below(ids.len() as u64) as usize];
        let size = match world.rng.below(20) {
            0 => 20_000,
            1..=5 => 700,
            _ => world.rng.below(60),
        };
        world.submit(node, size as usize);
    }
}

/// Waits until members bring each other up to date: a change then is the hardest.
fn until_recovery(world: &mut World) {
    let recovers = |world: &World| {
        world.nodes.values().flatten().any(|node| node.station.ring.state_name() == "recovery")
    };
    for _ in 0..800 {
        if recovers(world) {
            break;
        }
        world.run(ms(1));
    }
    let more = world.rng.below(30);
    world.run(ms(more));
}

/// A node that has just entered a new ring while others are still being brought up to date.
fn first_in_its_ring(world: &World) -> Option<NodeId> {
    let view = |id: &NodeId| world.record.view(*id);
    let behind = |ring| move |id: &NodeId| view(id).is_some_and(|view| view.ring < ring);
    let first = |id: &NodeId| view(id).is_some_and(|v| v.members.iter().any(behind(v.ring)));
    world.ids().into_iter().find(first)
}

/// What the first one in a ring has delivered, the others must deliver, too, whatever happens to it.
fn the_first_vanishes(world: &mut World) {
    for _ in 0..20_000 {
        if let Some(first) = first_in_its_ring(world) {
            if world.rng.percent(50) {
                world.crash(first);
            } else {
                let rest = world.ids().into_iter().filter(|id| *id != first).collect();
                world.partition(&[rest]);
            }
            return;
        }
        world.run(Duration::from_micros(50));
    }
}

fn run_seed(seed: u64, reboots: bool) {
    let mut world =
        World::with_links(seed, [5, 3, 5, 7, 2][seed as usize % 5], 1 + seed as usize / 5 % 2);
    world.record.late = Some(LATE);
    world.reboots = reboots;
    // Nodes that have started already go on with unicast.
    world.multicast = world.rng.percent(40);
    if world.rng.percent(30) {
        world.ahead = 1 + world.rng.below(40);
        world.restart_with(timing());
    }
    for id in world.ids() {
        if world.rng.percent(40) {
            world.refuse.insert(id);
        }
    }
    world.quorum.wait_for_all = world.rng.percent(30);
    let calm = world.rng.below(1000);
    for _ in 0..25 {
        let wait = world.rng.below(300 + calm);
        world.run(ms(wait));
        traffic(&mut world);
        if world.rng.percent(30) {
            until_recovery(&mut world);
        }
        random_fault(&mut world);
    }
    peace(&mut world);
}

/// Everything is repaired: one ring of all, and every message of those who run is everywhere
/// it belongs.
fn peace(world: &mut World) {
    world.heal();
    world.network.loss = 0;
    world.network.duplicates = 0;
    world.network.replays = 0;
    world.network.damage = 0;
    world.network.broken.clear();
    world.network.delay = (50, 150);
    world.slow_disk = (NodeId(0), Duration::ZERO);
    // Whoever was told to leave shall have gone before it is started again, and whoever is stopped runs.
    let ids = world.ids();
    let stopped = |world: &World| ids.iter().any(|id| !world.runs(*id) && world.is_up(*id));
    let busy = |world: &World| world.record.somebody_leaves() || stopped(world);
    world.run_while(Duration::from_secs(3), busy);
    // A ring that has lost somebody a moment ago does not know it yet.
    world.run(Duration::from_secs(1));
    for id in &ids {
        world.start(*id);
    }
    world.until_together(&ids, Duration::from_secs(40));
    let started =
        |world: &World, id: &NodeId| world.nodes[id].as_ref().expect("all run").incarnation;
    for id in &ids {
        world.submit(*id, 100);
        world.submit(*id, 10_000);
    }
    let lacks_its_own =
        |world: &World, id: &NodeId| !world.record.has_all_of(*id, *id, started(world, id));
    world.run_while(Duration::from_secs(2), |world| ids.iter().any(|id| lacks_its_own(world, id)));
    // One speaks for long, the others only listen.
    let speaker = ids[world.rng.below(ids.len() as u64) as usize];
    for _ in 0..400 {
        world.submit(speaker, 550);
    }
    let spoken = started(world, &speaker);
    let missed = |world: &World, at: &NodeId| world.record.missed_lately(*at, speaker, spoken, 400);
    world.run_while(Duration::from_secs(2), |world| ids.iter().any(|at| missed(world, at)));
    for id in &ids {
        assert!(!missed(world, id), "{id:?} waits for {speaker:?}: {}", world.picture());
        assert!(
            !lacks_its_own(world, id),
            "{id:?} misses messages of its own: {}",
            world.picture()
        );
    }
}

#[test]
fn rings_survive_random_faults() {
    seeds::run(0..100, 25, |seed| run_seed(seed, false));
}

/// Each start is a new boot, often at the very moment at which the previous one has ended.
#[test]
fn no_reboot_is_taken_for_a_copy() {
    seeds::run(100..140, 5, |seed| run_seed(seed, true));
}

/// Many messages, some of which only few have; their sender dies, and then the first of the others that
/// is in the next ring is gone, too.
#[test]
fn who_enters_a_ring_first_may_vanish() {
    seeds::run(0..100, 25, |seed| {
        let mut world = World::new(seed, 4 + seed as u32 % 3);
        let ids = world.ids();
        world.until_together(&ids, Duration::from_secs(2));
        world.network.loss = 10 + world.rng.below(30);
        let speaker = ids[world.rng.below(ids.len() as u64) as usize];
        for _ in 0..3 {
            for _ in 0..world.rng.below(30) {
                world.submit(speaker, 500);
            }
            let wait = Duration::from_micros(world.rng.below(3000));
            world.run(wait);
            world.crash(speaker);
            the_first_vanishes(&mut world);
            world.run(ms(900));
        }
        peace(&mut world);
    });
}

/// A ring as large as clusters get.
fn run_large_seed(seed: u64) {
    let mut world = World::new(seed, 16 + (seed * 7 % 17) as u32);
    for _ in 0..6 {
        let wait = world.rng.below(800);
        world.run(ms(wait));
        traffic(&mut world);
        random_fault(&mut world);
        random_fault(&mut world);
    }
    peace(&mut world);
}

#[test]
fn large_rings_survive_random_faults() {
    seeds::run(0..1, 1, run_large_seed);
}

/// A restarted node sends the parts of an agreement with a high number, and that ring does not come about.
#[test]
fn a_large_agreement_that_fails_does_not_hide_later_ones() {
    let mut world = World::new(1, 32);
    let ids = world.ids();
    world.until_together(&ids, Duration::from_secs(5));
    world.crash(ids[0]);
    world.until_together(&ids[1..], Duration::from_secs(5));
    world.start(ids[0]);
    let has_agreement = |world: &World, id| world.ring(id).state_name() == "commit";
    let end = world.now + Duration::from_secs(20);
    while !(has_agreement(&world, ids[0]) && has_agreement(&world, ids[3])) {
        assert!(world.now < end, "the agreement never travels: {}", world.picture());
        world.run(Duration::from_micros(100));
    }
    world.crash(ids[0]);
    world.crash(ids[31]);
    world.until_together(&ids[1..31], Duration::from_secs(10));
}

/// Members are trusted with the order, but not with this process's life.
#[test]
fn nonsense_from_a_member_is_survived() {
    for seed in 0..15 {
        let mut world = World::new(seed, 3);
        world.record.off = true;
        world.run(ms(300));
        world.nonsense = 5;
        for _ in 0..20 {
            traffic(&mut world);
            world.run(ms(100));
        }
    }
}
