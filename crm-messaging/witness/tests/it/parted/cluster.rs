//! Rings, the clients of their device, and its server in one simulated world.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_messaging::group::{ListId, NodeId};
use crm_messaging::quorum::{DeviceVotes, NodeList, QuorumConfig, QuorumOptions};
use crm_sim::ring::{World, timing};
use crm_sim::witness::{Judge, Qnetd, acting, nodes};
use crm_witness::wire::Algorithm;

/// How often clients and server look at what has come.
const STEP: Duration = Duration::from_millis(5);

pub struct Cluster {
    pub world: World,
    pub device: Qnetd,
    /// Node lists that it has had since its start.
    lists: u64,
    pub judge: Judge,
}

impl Cluster {
    pub fn new(seed: u64, count: u32, algorithm: Algorithm) -> Cluster {
        let mut world = World::new(seed, count);
        world.options = options(algorithm, count);
        world.restart_with(timing());
        let mut device = Qnetd::new(algorithm);
        world.ids().into_iter().for_each(|id| device.equip(&world, id));
        Cluster { world, device, lists: 0, judge: Judge::default() }
    }

    /// The cluster has another node list. Who is new starts when it counts.
    pub fn relist(&mut self, ids: &[u32]) {
        self.lists += 1;
        let count = ids.len() as u32;
        let list = NodeList {
            id: ListId { ring: self.lists, step: 1 },
            votes: ids.iter().map(|id| (NodeId(*id), 1)).collect(),
            config: QuorumConfig { expected_votes: count, ..QuorumConfig::default() },
            options: options(self.device.algorithm, count),
        };
        for id in self.world.ids() {
            self.world.lists.insert(id, list.clone());
            self.world.set_list(id, &list);
        }
        self.run(Duration::from_secs(1));
        let known: BTreeSet<NodeId> = self.world.ids().into_iter().collect();
        for id in nodes(ids).into_iter().filter(|id| !known.contains(id)) {
            self.world.nodes.entry(id).or_insert(None);
            self.world.lists.insert(id, list.clone());
            self.restart(id);
        }
    }

    /// Whether a node knows that nobody can act by an older node list than the last one.
    pub fn counts(&mut self, id: u32) -> bool {
        let mut counts = ListId::default();
        self.world.with(NodeId(id), |ring, _| counts = ring.register().list_in_force());
        counts.ring == self.lists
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

    pub fn quorate(&self, id: u32) -> bool {
        self.acting().contains(&NodeId(id))
    }

    /// Nodes with quorum.
    pub fn acting(&self) -> BTreeSet<NodeId> {
        acting(&self.world)
    }
}

fn options(algorithm: Algorithm, count: u32) -> QuorumOptions {
    let votes = if algorithm == Algorithm::Lms { count - 1 } else { 1 };
    let device = Some(DeviceVotes { votes, patience: Duration::from_secs(30) });
    QuorumOptions { device, ..QuorumOptions::default() }
}
