//! Networks that stay as they are: whoever hears whom, a majority that hears itself goes on.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_messaging::group::{NodeId, RingId};
use crm_sim::ring::World;
use crm_sim::{ms, seeds};

/// From the last change of the network to a view that stays.
const BOUND: Duration = Duration::from_secs(2);

/// What there is when the network becomes what it then stays.
#[derive(Clone, Copy, Debug)]
enum Before {
    /// One ring of all.
    Together,
    /// Several rings, from an earlier partition.
    Scattered,
    /// Nothing: the nodes start within a moment.
    Nothing,
}

type Cut = BTreeSet<(NodeId, NodeId)>;

/// Whether more than half of the nodes all hear each other.
fn has_majority(nodes: &[NodeId], cut: &Cut) -> bool {
    let linked = |a: NodeId, b: NodeId| !cut.contains(&(a, b)) && !cut.contains(&(b, a));
    (0u32..1 << nodes.len()).any(|set| {
        let in_set = |(place, _): &(usize, &NodeId)| set >> place & 1 == 1;
        let chosen: Vec<NodeId> =
            nodes.iter().enumerate().filter(in_set).map(|(_, n)| *n).collect();
        chosen.len() * 2 > nodes.len()
            && chosen
                .iter()
                .enumerate()
                .all(|(i, a)| chosen[i + 1..].iter().all(|b| linked(*a, *b)))
    })
}

/// The quorate ring that works at all its members.
fn quorate(world: &World) -> Option<RingId> {
    let views = world.ids().into_iter().filter_map(|id| world.record.view(id).cloned());
    let works = |ring: RingId, members: &BTreeSet<NodeId>| {
        members.iter().all(|id| world.record.view(*id).is_some_and(|view| view.ring == ring))
    };
    views.into_iter().find(|v| v.quorate && works(v.ring, &v.members)).map(|v| v.ring)
}

fn prepare(seed: u64, count: u32, before: Before, cut: &Cut) -> World {
    let mut world = World::new(seed, count);
    let ids = world.ids();
    match before {
        Before::Together => {
            world.until_together(&ids, Duration::from_secs(1));
            // About half of the rings are calm by then, and probe more seldom.
            let wait = world.rng.below(1000);
            world.run(ms(200 + wait));
        }
        Before::Scattered => {
            let side: Vec<NodeId> = ids.iter().copied().filter(|_| world.rng.percent(50)).collect();
            let other = ids.iter().copied().filter(|id| !side.contains(id)).collect();
            world.partition(&[side, other]);
            let wait = world.rng.below(500);
            world.run(ms(900 + wait));
        }
        Before::Nothing => {
            ids.iter().for_each(|id| world.crash(*id));
            world.network.cut.clone_from(cut);
            for id in &ids {
                let wait = world.rng.below(30);
                world.run(ms(wait));
                world.start(*id);
            }
        }
    }
    world.network.cut.clone_from(cut);
    world
}

/// The claim itself, for one network and one past.
fn goes_on(seed: u64, count: u32, before: Before, cut: &Cut) {
    let mut world = prepare(seed, count, before, cut);
    let has_majority = has_majority(&world.ids(), cut);
    // Without such a majority a view may go round for a while among nodes that do not all hear each other.
    world.run(if has_majority { BOUND } else { BOUND * 2 });
    let ring = quorate(&world);
    let say = |world: &World| format!("{before:?}, cut {cut:?}:\n{}", world.picture());
    assert_eq!(ring.is_some(), has_majority, "{}", say(&world));
    // A few runs look for longer whether it stays so, and whether the others come to rest, too.
    let steps = if seed.is_multiple_of(31) { 60 } else { 1 };
    let mut views = 0;
    for step in 0..steps {
        world.run(ms(500));
        assert_eq!(quorate(&world), ring, "the view changed; {}", say(&world));
        if step < 6 {
            views = world.record.views_installed;
        }
        assert_eq!(world.record.views_installed, views, "no rest; {}", say(&world));
    }
}

const PASTS: [Before; 3] = [Before::Together, Before::Scattered, Before::Nothing];

/// Every way in which pairs of 2 to 5 nodes can have lost each other, from every past: 3294 runs,
/// of which the fixed seeds take every nineteenth, and `CRM_SEEDS=0..3294` all.
#[test]
fn every_small_network_with_a_majority_has_a_quorate_view() {
    // Coprime to the number of runs, so that consecutive seeds reach each of them once.
    const STEP: u64 = 19;
    let sizes = [(2u32, 1u64), (3, 3), (4, 6), (5, 10)];
    let total: u64 = sizes.iter().map(|(_, pairs)| 3 << pairs).sum();
    seeds::run(0..total / STEP, 60, |seed| {
        let mut number = seed * STEP % total;
        for (count, pairs) in sizes {
            if number >= 3 << pairs {
                number -= 3 << pairs;
                continue;
            }
            let mut graph = number / 3;
            let mut cut = Cut::new();
            for a in 1..=count {
                for b in a + 1..=count {
                    if graph & 1 == 1 {
                        cut.extend([(NodeId(a), NodeId(b)), (NodeId(b), NodeId(a))]);
                    }
                    graph >>= 1;
                }
            }
            goes_on(seed, count, PASTS[number as usize % 3], &cut);
            return;
        }
    });
}

/// Networks of 4 to 9 nodes in which single directions fail, each from every past; `CRM_SEEDS=0..300000`
/// for a proof with 100,000 of them.
#[test]
fn random_one_way_networks_with_a_majority_have_a_quorate_view() {
    seeds::run(0..100, 25, |seed| {
        let mut world = World::new(seed / 3, 1);
        let rng = &mut world.rng;
        let count = 4 + rng.below(6) as u32;
        let (one_way, pairs) = (rng.below(30), rng.below(30));
        let mut cut = Cut::new();
        for a in 1..=count {
            for b in 1..=count {
                if a != b && rng.percent(one_way) {
                    cut.insert((NodeId(a), NodeId(b)));
                }
                if a < b && rng.percent(pairs) {
                    cut.extend([(NodeId(a), NodeId(b)), (NodeId(b), NodeId(a))]);
                }
            }
        }
        goes_on(seed, count, PASTS[seed as usize % 3], &cut);
    });
}
