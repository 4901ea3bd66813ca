//! The real ring below the controllers, in the place of an ordered channel.

use crm_messaging::config::AuthKey;
use crm_messaging::engine::{EngineConfig, Nodes};
use crm_messaging::group::Takeover;
use crm_messaging::link::OVERHEAD;
use crm_messaging::quorum::{NodeList, QuorumConfig};
use crm_messaging::totem::Effect as RingEffect;
use crm_sim::ring::{HEAD, World as Rings};

use super::*;

/// As in a cloud network. Larger packets are lost.
const PATH_MTU: usize = 1450;
/// Of IPv6 and UDP.
const HEADERS: usize = 48;

/// The size of a daemon's IP packets, if cluster.conf does not set it.
fn default_mtu() -> usize {
    let (conf, key) = (cluster_conf(&[1], ""), AuthKey::new(vec![1; 32]).unwrap());
    EngineConfig::new(&conf, NodeId(1), key, Default::default()).unwrap().mtu.into()
}

impl World {
    /// A world of complete nodes.
    pub fn whole(count: u32, seed: u64) -> World {
        let mut world = World::new(count, seed);
        let mut rings = Rings::new(seed, count);
        // Every node is switched on when the test says so.
        rings.ids().into_iter().for_each(|node| rings.crash(node));
        rings.now = Duration::from_millis(world.now);
        rings.max_packet = default_mtu() - HEADERS - OVERHEAD;
        rings.network.mtu = PATH_MTU - HEADERS - OVERHEAD;
        rings.heard = Some(Vec::new());
        rings.log = world.log;
        world.wires = Some(Box::new(rings));
        world
    }

    pub fn has_wires(&self) -> bool {
        self.wires.is_some()
    }

    pub(super) fn start_ring(&mut self, node: NodeId, config: QuorumConfig) {
        if self.start_adapter(node, config) {
            return;
        }
        let Some(rings) = &mut self.wires else { return };
        let conf = &self.files[&node].conf;
        rings.record.allows_rivals |= conf.text().contains("two_node") || conf.device.is_some();
        rings.lists.insert(node, NodeList { config, ..Nodes::new(conf).unwrap().list });
        rings.start(node);
        self.equip_witness(node);
        self.distribute();
    }

    /// The ring of a node no longer waits for all nodes.
    pub fn stop_waiting(&mut self, node: NodeId) {
        if let Some(model) = self.model() {
            model.corosync.stop_waiting(node);
            return model.with(node, |adapter| adapter.stop_waiting());
        }
        match &mut self.wires {
            Some(rings) => rings.with(node, |ring, _| ring.stop_waiting()),
            None if self.seen_all.insert(node) => self.form(&[node], &BTreeSet::new()),
            None => {}
        }
    }

    /// The ring of a node counts without these nodes. The ideal ring has a fixed quorum, so it stays as it is.
    pub(super) fn continue_without(&mut self, node: NodeId, off: BTreeSet<NodeId>) {
        if let Some(model) = self.model() {
            model.continue_without(node, off);
        } else if let Some(rings) = &mut self.wires {
            // These nodes know nothing of it. If they are started again, they may have the votes for a quorum of their own.
            rings.record.allows_rivals = true;
            rings.with(node, |ring, _| ring.continue_without(off));
        }
    }

    pub(super) fn set_takeover(&mut self, node: NodeId, takeover: Takeover) {
        if let Some(it) = self.wires.as_mut().and_then(|rings| rings.nodes.get_mut(&node)?.as_mut())
        {
            it.station.ring.set_takeover(takeover);
        }
    }

    pub(super) fn end_ring(&mut self, node: NodeId) {
        if let Some(model) = self.model() {
            model.kill(node);
        } else if let Some(rings) = &mut self.wires {
            rings.crash(node);
        }
    }

    pub(super) fn send(&mut self, node: NodeId, message: Bytes) {
        if let Some(model) = self.model() {
            model.send(node, &message);
        } else if let Some(rings) = &mut self.wires {
            rings.send(node, &message);
        } else if let Some(n) = self.nodes.get_mut(&node) {
            n.unsent.push_back(message);
        }
    }

    /// The node goes when its ring has let it go.
    pub(super) fn leave_ring(&mut self, node: NodeId) -> bool {
        if self.with_adapter(node, |adapter| adapter.leave()) {
            return true;
        }
        let Some(rings) = &mut self.wires else { return false };
        rings.leave(node);
        true
    }

    pub(super) fn declare_dead(&mut self, node: NodeId, dead: NodeId) {
        if let (Some(rings), None) = (&mut self.wires, &self.corosync) {
            rings.with(node, |ring, _| ring.declare_dead(dead));
        }
    }

    /// What rings have delivered waits for the daemons' main loops. True if there was anything.
    pub(super) fn distribute(&mut self) -> bool {
        let heard = self.wires.as_mut().and_then(|rings| rings.heard.as_mut());
        let mut heard = heard.map(std::mem::take).unwrap_or_default();
        heard.extend(self.heard_from_corosync());
        let any = !heard.is_empty();
        for (node, effect) in heard {
            let Some(n) = self.nodes.get_mut(&node) else { continue };
            if let RingEffect::View(view) = &effect {
                n.quorate = view.quorate;
            }
            n.heard.push_back(effect);
        }
        any
    }

    /// Rings live up to this time, or until one of them has something for its daemon. True if it has.
    pub(super) fn run_rings(&mut self, until: Ms) -> bool {
        if self.corosync.is_some() {
            return self.run_corosync(until);
        }
        let Some(rings) = &mut self.wires else { return false };
        rings.run_until(Duration::from_millis(until));
        self.now = self.now.max(Ms::try_from(rings.now.as_millis()).unwrap());
        self.distribute()
    }

    /// Runs the rings, and nothing else, until one of them has left its view.
    pub fn run_until_ring_changes(&mut self) {
        let rings = self.wires.as_mut().unwrap();
        let is_working = |it: &crm_sim::ring::Node| it.station.ring.state_name() == "operational";
        let end = rings.now + Duration::from_secs(1);
        while rings.nodes.values().flatten().all(is_working) {
            assert!(rings.now < end, "no ring changes");
            rings.run(Duration::from_micros(20));
        }
        self.run_rings(self.now);
    }

    /// The main loop takes the next event of its ring.
    pub(super) fn take_heard(&mut self, node: NodeId) -> bool {
        let Some(heard) = self.nodes.get_mut(&node).and_then(|n| n.heard.pop_front()) else {
            return false;
        };
        match heard {
            RingEffect::View(view) => self.feed(node, Input::View(view)),
            RingEffect::Deliver { from, data } => {
                self.feed(node, Input::Message { from, data: data.slice(HEAD..) });
            }
            RingEffect::Gap => self.feed(node, Input::Gap),
            RingEffect::Silence(silence) => self.feed(node, Input::Silence(silence)),
            _ => {
                self.nodes.remove(&node);
                self.daemon_ended(node, End::Exited(0));
            }
        }
        true
    }

    /// Cuts all cables between nodes of which `apart` says so; others are plugged in.
    pub(super) fn cables(&mut self, apart: impl Fn(NodeId, NodeId) -> bool) -> bool {
        let Some(rings) = &mut self.wires else { return false };
        let ids = rings.ids();
        let pairs = ids.iter().flat_map(|a| ids.iter().map(move |b| (*a, *b)));
        self.unplugged = pairs.filter(|(a, b)| a != b && apart(*a, *b)).collect();
        self.connect();
        true
    }

    /// Only the packets from the first to the second node of these pairs are lost.
    pub fn cut_paths(&mut self, paths: &[(NodeId, NodeId)]) {
        self.cables(|from, to| paths.contains(&(from, to)));
    }

    /// Packets pass except where a cable is cut or a node is isolated by fencing.
    pub(super) fn connect(&mut self) {
        let Some(rings) = &mut self.wires else { return };
        let mut cut = self.unplugged.clone();
        for &node in &self.isolated {
            let others = rings.ids().into_iter().filter(|other| *other != node);
            cut.extend(others.flat_map(|other| [(node, other), (other, node)]));
        }
        if self.log {
            println!("{:>7} cut: {cut:?}", self.now);
        }
        rings.network.cut.clone_from(&cut);
        self.model().into_iter().for_each(|model| model.corosync.set_cut(cut.clone()));
    }

    pub(super) fn is_cut(&self, a: NodeId, b: NodeId) -> bool {
        let cut = |cut: &BTreeSet<(NodeId, NodeId)>| cut.contains(&(a, b)) || cut.contains(&(b, a));
        self.wires.as_ref().is_some_and(|rings| cut(&rings.network.cut))
    }

    /// The daemon's process is stopped for a time; its supervisor and its services are not.
    pub fn stop_process(&mut self, node: NodeId, time: Ms) {
        // The ring of a stopped process sleeps until the end of the first stop, and its main loop must not wake before.
        if self.stopped.contains_key(&node) {
            return;
        }
        self.trace(node, format_args!("its process is stopped for {time} ms"));
        if let Some(model) = self.model() {
            model.pause_daemon(node, Duration::from_millis(time));
        } else {
            let Some(rings) = &mut self.wires else { return };
            rings.pause(node, Duration::from_millis(time));
        }
        self.stopped.insert(node, self.now + time);
    }

    /// Packets get lost, come twice and take their time.
    pub fn disturb(&mut self, loss: u64, duplicates: u64, slowest_us: u64) {
        if let Some(rings) = &mut self.wires {
            rings.network.loss = loss;
            rings.network.duplicates = duplicates;
            rings.network.delay = (50, slowest_us);
        }
    }
}
