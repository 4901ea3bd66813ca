//! A minority is in trouble that lasts, each node in its own way. The healthy majority goes on all the while.

use std::time::Duration;

use crm_messaging::group::NodeId;
use crm_sim::ring::{World, timing};
use crm_sim::{ms, seeds};

/// How long the majority may be without deliveries for one node that gets into trouble.
const BOUND: Duration = Duration::from_secs(2);
/// How long the trouble is watched.
const WATCHED: Duration = Duration::from_secs(8);
const STEP: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    /// It crashes and starts again, over and over.
    Restarts,
    /// It is stopped again and again, and its sockets run full.
    Pauses,
    /// Its clock jumps ahead again and again, by up to an hour.
    ClockJumps,
    /// It starts with a disk that hangs or is full: nothing that it wants to store gets there.
    DeadDisk,
    /// Its packets take up to 180 ms, and it restarts from time to time.
    FarAway,
    /// It does not hear some of the others, or they do not hear it.
    HalfDeaf,
}

const TROUBLES: [Trouble; 6] = [
    Trouble::Restarts,
    Trouble::Pauses,
    Trouble::ClockJumps,
    Trouble::DeadDisk,
    Trouble::FarAway,
    Trouble::HalfDeaf,
];

struct Outsider {
    id: NodeId,
    trouble: Trouble,
    /// When its trouble strikes next.
    next: Duration,
}

/// A time of up to `2^bits` ms, in which every order of magnitude is as likely as the others.
fn any_time(world: &mut World, bits: u64) -> Duration {
    let most = 1 << world.rng.below(bits + 1);
    ms(1 + world.rng.below(most))
}

impl Outsider {
    fn begin(id: NodeId, trouble: Trouble, world: &mut World) -> Outsider {
        world.say(|| format!("{id:?} gets into trouble: {trouble:?}"));
        match trouble {
            Trouble::DeadDisk => world.slow_disk = (id, WATCHED),
            Trouble::FarAway => world.network.slow = (id, ms(world.rng.below(181))),
            Trouble::HalfDeaf => {
                for other in world.ids() {
                    let pairs = [(id, other), (other, id)].into_iter();
                    world.network.cut.extend(pairs.filter(|_| world.rng.percent(40)));
                }
            }
            Trouble::Restarts | Trouble::Pauses | Trouble::ClockJumps => {}
        }
        Outsider { id, trouble, next: world.now }
    }

    fn strike(&mut self, world: &mut World) {
        let id = self.id;
        let rest = match self.trouble {
            Trouble::Restarts | Trouble::DeadDisk | Trouble::FarAway if !world.is_up(id) => {
                world.start(id);
                any_time(world, 12)
            }
            Trouble::Restarts | Trouble::DeadDisk | Trouble::FarAway => {
                world.crash(id);
                any_time(world, 10)
            }
            Trouble::Pauses => {
                let pause = any_time(world, 12);
                world.pause(id, pause);
                pause + any_time(world, 11)
            }
            Trouble::ClockJumps => {
                let jump = any_time(world, 22);
                world.jump_clock(id, jump);
                any_time(world, 12)
            }
            Trouble::HalfDeaf => WATCHED,
        };
        self.next = world.now + rest;
    }
}

fn is_quorate(world: &World, id: NodeId) -> bool {
    world.record.view(id).is_some_and(|view| view.quorate)
}

fn has_own_messages(world: &World, id: NodeId) -> bool {
    let node = world.nodes[&id].as_ref().expect("healthy nodes run");
    world.record.has_all_of(id, id, node.incarnation)
}

fn majority_goes_on(seed: u64, count: u32) {
    let mut world = World::new(seed, count);
    world.room = 64 * count as usize;
    // Ring numbers run out soon, so that a disk is needed.
    world.ahead = 2 + world.rng.below(40);
    world.restart_with(timing());
    let mut healthy = world.ids();
    world.until_together(&healthy, Duration::from_secs(2));
    let wait = world.rng.below(1400);
    world.run(ms(wait));
    // In a storm all of them come and go at the same moments.
    let is_storm = world.rng.percent(15);
    let mut outsiders = Vec::new();
    for _ in 0..1 + world.rng.below(u64::from(count - 1) / 2) {
        let id = healthy.swap_remove(world.rng.below(healthy.len() as u64) as usize);
        let trouble = TROUBLES[if is_storm { 0 } else { world.rng.below(6) as usize }];
        outsiders.push(Outsider::begin(id, trouble, &mut world));
    }
    // A node that hears a majority may be chosen instead of a healthy one, which is then without quorum.
    let all_stay = outsiders.iter().all(|outsider| outsider.trouble != Trouble::HalfDeaf);
    // One that is far away takes long to come into the ring, and may crash at the end of that.
    let events = |outsider: &Outsider| if outsider.trouble == Trouble::FarAway { 2 } else { 1 };
    let bound = BOUND * if is_storm { 1 } else { outsiders.iter().map(events).sum() };
    let (end, mut worked) = (world.now + WATCHED, world.now);
    while world.now < end {
        let first = outsiders[0].next;
        for outsider in &mut outsiders {
            if world.now >= if is_storm { first } else { outsider.next } {
                outsider.strike(&mut world);
            }
        }
        world.run(STEP);
        let lost = healthy.iter().find(|id| all_stay && !is_quorate(&world, **id));
        assert_eq!(lost, None, "a healthy node has no quorum: {}", world.picture());
        // Five times a second, whoever has got its last message back sends another one.
        if world.now - worked >= STEP * 10 {
            for id in &healthy {
                if has_own_messages(&world, *id) {
                    worked = if is_quorate(&world, *id) { world.now } else { worked };
                    world.submit(*id, 50);
                }
            }
        }
        assert!(world.now - worked <= bound, "nothing is delivered: {}", world.picture());
    }
}

#[test]
fn a_healthy_majority_goes_on_while_trouble_lasts() {
    seeds::run(0..100, 25, |seed| majority_goes_on(seed, 3 + seed as u32 % 7));
}

#[test]
fn a_large_majority_goes_on_too() {
    seeds::run(0..1, 1, |seed| majority_goes_on(seed, 16 + (seed * 7 % 17) as u32));
}
