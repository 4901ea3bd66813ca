//! Rings and their arbiters with one disk.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_messaging::group::NodeId;
use crm_messaging::quorum::{DeviceVotes, QuorumOptions};
use crm_sim::ring::{World, timing};
use crm_sim::witness::{Arbiters, Judge, acting};

/// How often arbiters look at what has come.
const STEP: Duration = Duration::from_millis(5);

pub struct Cluster {
    pub world: World,
    pub device: Arbiters,
    pub judge: Judge,
}

impl Cluster {
    pub fn new(seed: u64, count: u32, votes: u32) -> Cluster {
        let mut world = World::new(seed, count);
        let device = Some(DeviceVotes { votes, patience: Duration::from_secs(30) });
        world.options = QuorumOptions { device, ..QuorumOptions::default() };
        world.restart_with(timing());
        let mut device = Arbiters::default();
        world.ids().into_iter().for_each(|id| device.equip(&world, id));
        Cluster { world, device, judge: Judge::default() }
    }

    pub fn crash(&mut self, id: NodeId) {
        self.world.crash(id);
    }

    pub fn restart(&mut self, id: NodeId) {
        self.world.start(id);
        self.device.equip(&self.world, id);
    }

    pub fn run(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            self.world.run(STEP);
            self.device.step(&mut self.world);
            self.judge.look(&self.world);
        }
    }

    /// Nodes with quorum.
    pub fn acting(&self) -> BTreeSet<NodeId> {
        acting(&self.world)
    }
}
