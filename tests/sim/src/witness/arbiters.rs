//! The real arbiters of a quorum disk. The disk serves writes and reads in any order and may take its time; what it
//! was asked before it hung still lands.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crm_messaging::group::NodeId;
use crm_messaging::quorum::Claim;
use crm_witness::disk::{Arbiter, Block, Settings};

use crate::ms;
use crate::ring::World;

/// A round at the disk: what is to be written, then the nodes whose blocks are to be read, and when.
struct Round {
    write: Option<(Duration, Block)>,
    reads: BTreeMap<NodeId, Duration>,
    blocks: BTreeMap<NodeId, Block>,
}

struct Side {
    arbiter: Arbiter,
    round: Option<Round>,
    /// What the ring knows.
    claim: Option<Claim>,
}

/// A quorum disk, and the arbiter of each node.
pub struct Arbiters {
    start: Instant,
    disk: BTreeMap<NodeId, Block>,
    sides: BTreeMap<NodeId, Side>,
    /// Nodes whose disk hangs.
    pub cut: BTreeSet<NodeId>,
    /// The longest time for one thing.
    pub slow: u64,
}

impl Default for Arbiters {
    fn default() -> Arbiters {
        let (disk, sides, cut) = Default::default();
        Arbiters { start: Instant::now(), disk, sides, cut, slow: 10 }
    }
}

impl Arbiters {
    /// Gives a node that has just started its arbiter.
    pub fn equip(&mut self, world: &World, id: NodeId) {
        let (patient, brisk) = (Duration::from_secs(8), Duration::from_secs(1));
        let settings = Settings { node: id, patient, brisk, checks: false };
        let arbiter =
            Arbiter::new(settings, world.ring(id).partition().unwrap(), self.start + world.now);
        self.sides.insert(id, Side { arbiter, round: None, claim: None });
    }

    /// The disk and the arbiters do what is due.
    pub fn step(&mut self, world: &mut World) {
        self.sides.retain(|id, _| world.is_up(*id));
        for id in world.ids() {
            self.serve(world, id);
            self.follow(world, id);
        }
    }

    /// The disk does what is due for a node.
    fn serve(&mut self, world: &World, id: NodeId) {
        let (now, instant) = (world.now, self.start + world.now);
        let Some(side) = self.sides.get_mut(&id).filter(|_| !self.cut.contains(&id)) else {
            return;
        };
        let Some(round) = &mut side.round else { return };
        if let Some((_, block)) = round.write.take_if(|(at, _)| *at <= now) {
            self.disk.insert(id, block);
        }
        if round.write.is_some() {
            return;
        }
        let due: Vec<NodeId> =
            round.reads.iter().filter(|(_, at)| **at <= now).map(|(node, _)| *node).collect();
        for node in due {
            round.reads.remove(&node);
            round.blocks.insert(node, self.disk.get(&node).cloned().unwrap_or_default());
        }
        if round.reads.is_empty()
            && let Some(round) = side.round.take()
        {
            side.arbiter.finished(round.blocks, instant);
        }
    }

    /// What the daemon does around an arbiter.
    fn follow(&mut self, world: &mut World, id: NodeId) {
        let (now, at) = (self.start + world.now, world.now);
        let Some(side) = self.sides.get_mut(&id) else { return };
        // A node that is stopped does nothing.
        let Some(partition) = world.ring(id).partition().filter(|_| world.runs(id)) else { return };
        side.arbiter.stands(partition, now);
        side.arbiter.tick(now);
        if let Some(write) = side.arbiter.next_round(now) {
            let nodes = world.ids();
            let rng = &mut world.disk_rng;
            let landed = at + ms(rng.below(self.slow));
            let reads = nodes.iter().map(|node| (*node, landed + ms(rng.below(self.slow))));
            let reads = reads.collect();
            let write = write.map(|block| (landed, block));
            let round = Round { write, reads, blocks: BTreeMap::new() };
            if let Some(side) = self.sides.get_mut(&id) {
                side.round = Some(round);
            }
        }
        let Some(side) = self.sides.get_mut(&id) else { return };
        let claim = side.arbiter.claim();
        let same = |known: &Claim| (known.number, &known.members) == (claim.number, &claim.members);
        if !side.claim.as_ref().is_some_and(same) {
            side.claim = Some(claim.clone());
            world.with(id, |ring, now| ring.claim(claim, now));
        }
    }
}
