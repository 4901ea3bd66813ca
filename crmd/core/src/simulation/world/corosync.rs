//! The Corosync engine below the controllers: real adapters on a model of Corosync.
//!
//! The ring's simulation stays in place with all its nodes off, and only describes the network.

use crm_corosync_engine::{Adapter, Timing};
use crm_messaging::config::ClusterConf;
use crm_messaging::engine::Nodes;
use crm_messaging::group::{Event, ListId};
use crm_messaging::quorum::{NodeList, QuorumConfig};
use crm_messaging::totem::Effect as RingEffect;
pub use crm_sim::corosync::Flaw;
use crm_sim::corosync::Model;
use crm_sim::ms;
use crm_sim::ring::HEAD;

use super::*;

pub(super) struct Engine {
    model: Model,
    /// The newest node list that each adapter has reported as in effect.
    in_effect: BTreeMap<NodeId, ListId>,
}

fn node_list(conf: &ClusterConf) -> NodeList {
    Nodes::new(conf).unwrap().list
}

impl World {
    /// Selects the engine, before any node has started.
    pub fn use_corosync(&mut self, timing: Timing, flaw: Option<Flaw>) {
        let text = format!("{}system {{\nengine: corosync\n}}\n", self.conf().text());
        self.install(&ClusterConf::parse("cluster.conf", &text).unwrap());
        // The quorum device is Corosync's.
        self.witness = None;
        let mut model = Model::new(self.draw("corosync", u64::MAX), timing, node_list(self.conf()));
        model.corosync.now = self.mono();
        model.flaw = flaw;
        model.watchdog = self.self_fencing.watchdogs.then_some(ms(WATCHDOG));
        self.corosync = Some(Box::new(Engine { model, in_effect: BTreeMap::new() }));
    }

    /// The model, if this engine is selected.
    pub(super) fn model(&mut self) -> Option<&mut Model> {
        self.corosync.as_mut().map(|engine| &mut engine.model)
    }

    pub fn withholds_view(&self, node: NodeId) -> bool {
        let adapter = self.corosync.as_ref().and_then(|corosync| corosync.model.adapter(node));
        adapter.is_some_and(Adapter::withholds_view)
    }

    /// Calls the adapter of a node. False if this engine is not selected.
    pub(super) fn with_adapter(&mut self, node: NodeId, call: impl FnOnce(&mut Adapter)) -> bool {
        self.model().map(|model| model.with(node, call)).is_some()
    }

    /// False if this engine is not selected.
    pub(super) fn start_adapter(&mut self, node: NodeId, config: QuorumConfig) -> bool {
        let Some(engine) = &mut self.corosync else { return false };
        let conf = &self.files[&node].conf;
        engine.in_effect.insert(node, conf.list);
        engine.model.start(node, NodeList { config, ..node_list(conf) });
        true
    }

    /// The newest node list that the engine of a running daemon knows to be in effect.
    pub(super) fn list_in_effect(&mut self, node: NodeId) -> Option<ListId> {
        if let Some(engine) = &self.corosync {
            return engine.in_effect.get(&node).copied();
        }
        Some(
            self.wires
                .as_mut()?
                .nodes
                .get_mut(&node)?
                .as_mut()?
                .station
                .ring
                .register()
                .list_in_force(),
        )
    }

    /// Lets Corosync run up to this time, or until it has something for a daemon.
    pub(super) fn run_corosync(&mut self, until: Ms) -> bool {
        // The administrator keeps corosync.conf in line with the node list.
        let is_behind = |engine: &Engine| engine.model.corosync.node_list().id < self.conf().list;
        let list = self.corosync.as_deref().is_some_and(is_behind).then(|| node_list(self.conf()));
        let (Some(engine), Some(rings)) = (&mut self.corosync, &self.wires) else { return false };
        list.into_iter().for_each(|list| engine.model.corosync.reload(list));
        // Corosync retransmits lost packets, but under such pressure it also drops messages.
        engine.model.corosync.loss = rings.network.loss / 4;
        engine.model.run_until(ms(until));
        self.now = self.now.max(supervisors::ms(engine.model.now()));
        self.distribute()
    }

    /// What the adapters have passed up, in the form in which the ring's simulation does.
    pub(super) fn heard_from_corosync(&mut self) -> Vec<(NodeId, RingEffect)> {
        let Some(engine) = &mut self.corosync else { return Vec::new() };
        let convert = |(node, event)| {
            let effect = match event {
                Some(Event::View(view)) => RingEffect::View(view),
                Some(Event::Message { from, data }) => {
                    RingEffect::Deliver { from, data: [&[0; HEAD][..], &data].concat().into() }
                }
                Some(Event::Gap) => RingEffect::Gap,
                Some(Event::Silence(silence)) => RingEffect::Silence(silence),
                Some(Event::ListInForce(list)) => {
                    return engine.in_effect.insert(node, list).and(None);
                }
                Some(Event::Failed(why)) => panic!("the engine of {node} has failed: {why}"),
                None => RingEffect::Stopped,
            };
            Some((node, effect))
        };
        engine.model.events.drain(..).filter_map(convert).collect()
    }

    /// How much later than on the ring the loss of a node may be reported.
    pub fn engine_delay(&self) -> Ms {
        let Some(Engine { model, .. }) = self.corosync.as_deref() else { return 0 };
        let timing = model.corosync.timing;
        let detection = timing.token + timing.consensus + timing.token / 4;
        // With a quorum device, the wait for leases begins with the verdict.
        let has_device = self.conf().quorum_options.device.is_some();
        let lease = timing.lease() + if has_device { detection } else { Duration::ZERO };
        supervisors::ms(model.watchdog.map_or(detection, |timeout| lease + timeout))
    }

    /// Corosync is stopped by a signal, and the daemon above it is not.
    pub fn pause_corosync(&mut self, node: NodeId, time: Ms) {
        self.trace(node, format_args!("its Corosync is stopped for {time} ms"));
        self.model().unwrap().corosync.pause(node, ms(time));
    }

    /// Whether the engine delivers nothing to a node until a view change that it has not reported yet.
    pub fn awaits_corosync(&self, node: NodeId) -> bool {
        let Some(Engine { model, .. }) = self.corosync.as_deref() else { return false };
        model.corosync.paused_since(node).is_some()
            || model.corosync.is_forming(node)
            || self.withholds_view(node)
    }

    /// Corosync dies, and the daemon exits with an error. Its resources keep running.
    pub fn crash_corosync(&mut self, node: NodeId) {
        self.model().unwrap().power_off(node);
        if self.is_up(node) {
            self.frozen.remove(&node);
            self.stopped.remove(&node);
            self.kill_daemon(node);
            self.daemon_ended(node, End::Exited(1));
        }
    }

    /// Whether the controllers' views are about to change: a Corosync is paused or forms a ring, or a view is withheld.
    pub(super) fn is_corosync_busy(&self) -> bool {
        let Some(Engine { model, .. }) = self.corosync.as_deref() else { return false };
        let mut adapters = self.nodes.keys().filter_map(|node| model.adapter(*node));
        !model.corosync.is_stable()
            || adapters.any(|adapter| adapter.stats(model.now()).withheld_for.is_some())
    }

    /// Runs until that is over, and counts the weaknesses that have shown so far.
    pub fn await_corosync(&mut self) {
        self.run_while(120_000, World::is_corosync_busy);
        for weakness in std::mem::take(&mut self.model().unwrap().corosync.weaknesses).into_keys() {
            self.seen.note(format!("corosync: {weakness}"));
        }
    }
}
