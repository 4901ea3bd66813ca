//! Adapters on a model of Corosync that has its weaknesses: silent gaps, dropped messages, ring IDs that go back, and
//! verdicts that are late or never come. Everything follows from a seed.

mod contract;
mod service;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
pub use crm_corosync_engine::{Adapter, Process, Timing};
use crm_corosync_engine::{Config, CorosyncRing, Notice, Output};
use crm_messaging::config::{AuthKey, Keyring};
use crm_messaging::group::{Event, NodeId, RingId};
use crm_messaging::quorum::{DeviceVotes, NodeList};
use crm_messaging::totem::RESERVE;

use crate::ms;
use contract::Contract;
pub use service::{Corosync, Entry};

/// A quorum device with one vote.
pub fn device() -> DeviceVotes {
    DeviceVotes { votes: 1, patience: Duration::ZERO }
}

/// A key that consists of this byte.
pub fn keyring(byte: u8) -> Keyring {
    Keyring { current: AuthKey::new(vec![byte; 32]).unwrap(), others: Vec::new() }
}

/// A remedy that is switched off, by falsifying what goes into the adapter or comes out of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// Gaps stay silent.
    NoEcho,
    /// Views are numbered by Corosync's rings.
    CorosyncRingIds,
    /// Quorum lasts until Corosync ends it.
    NoLease,
    /// Views are not withheld for the watchdogs of absent nodes.
    NoWait,
    /// The last verdict is taken for that of a new ring.
    StaleVerdict,
    /// Corosync's verdict is enough, however few daemons run.
    VerdictAlone,
}

struct Daemon {
    process: Process,
    adapter: Adapter,
    inbox: VecDeque<Notice>,
    paused_until: Duration,
    /// When the disk will have stored which bound.
    storing: VecDeque<(Duration, u64)>,
    ring: Option<CorosyncRing>,
    last_verdict: bool,
    /// The rings for which it was really told that they have quorum.
    quorate_rings: Vec<CorosyncRing>,
    views: u64,
}

/// Corosync, and the adapter of each daemon that runs.
pub struct Model {
    /// The Corosync of all nodes.
    pub corosync: Corosync,
    /// The remedy that is switched off, if any.
    pub flaw: Option<Flaw>,
    /// The timeout of every node's watchdog.
    pub watchdog: Option<Duration>,
    /// How long a disk takes to store a ring number.
    pub disk_time: BTreeMap<NodeId, Duration>,
    /// What the adapters have passed up. `None` is the end of a daemon.
    pub events: Vec<(NodeId, Option<Event>)>,
    daemons: BTreeMap<NodeId, Daemon>,
    ring_numbers: BTreeMap<NodeId, u64>,
    contract: Contract,
}

impl Model {
    /// A cluster in which nothing runs yet.
    pub fn new(seed: u64, timing: Timing, list: NodeList) -> Model {
        Model {
            corosync: Corosync::new(seed, timing, list),
            flaw: None,
            watchdog: None,
            disk_time: BTreeMap::new(),
            events: Vec::new(),
            daemons: BTreeMap::new(),
            ring_numbers: BTreeMap::new(),
            contract: Contract::default(),
        }
    }

    /// The simulated time.
    pub fn now(&self) -> Duration {
        self.corosync.now
    }

    /// The adapter of a daemon that runs.
    pub fn adapter(&self, node: NodeId) -> Option<&Adapter> {
        self.daemons.get(&node).map(|daemon| &daemon.adapter)
    }

    /// Starts a daemon, and Corosync before it if that does not run.
    pub fn start(&mut self, node: NodeId, mut list: NodeList) {
        self.kill(node);
        self.corosync.start(node);
        let stored = self.ring_numbers.entry(node).or_insert(1);
        let numbers = *stored..*stored + RESERVE;
        *stored = numbers.end;
        let mut timing = self.corosync.timing;
        match self.flaw {
            Some(Flaw::NoLease) => timing.device = Duration::from_secs(3600),
            Some(Flaw::VerdictAlone) => {
                list.options.device = Some(DeviceVotes { votes: 1000, ..device() })
            }
            _ => {}
        }
        // Process IDs repeat, as after a reboot.
        let process = Process { node, pid: 100 + self.corosync.random(2) as u32 };
        let incarnation = self.corosync.random(u64::MAX);
        let config = Config {
            local: process,
            incarnation,
            keys: keyring(1),
            cluster_name: "model".into(),
            list,
            timing,
            numbers,
        };
        let mut adapter = Adapter::new(config, self.now());
        adapter.set_watchdog(
            self.watchdog.filter(|_| !matches!(self.flaw, Some(Flaw::NoWait | Flaw::NoLease))),
        );
        let daemon = Daemon {
            process,
            adapter,
            inbox: VecDeque::new(),
            paused_until: Duration::ZERO,
            storing: VecDeque::new(),
            ring: None,
            last_verdict: false,
            quorate_rings: Vec::new(),
            views: 0,
        };
        self.daemons.insert(node, daemon);
        self.contract.start(node);
        self.corosync.connect(process);
    }

    /// The daemon dies, and its Corosync keeps running.
    pub fn kill(&mut self, node: NodeId) {
        if self.daemons.remove(&node).is_some() {
            self.corosync.disconnect(node);
        }
        self.events.retain(|(of, _)| *of != node);
    }

    /// Corosync and the daemon die together.
    pub fn power_off(&mut self, node: NodeId) {
        self.kill(node);
        self.corosync.stop(node);
    }

    /// Stops a daemon for a time, while its Corosync keeps running.
    pub fn pause_daemon(&mut self, node: NodeId, time: Duration) {
        let until = self.now() + time;
        self.daemons.entry(node).and_modify(|daemon| daemon.paused_until = until);
    }

    /// Queues a message, unless the daemon is leaving.
    pub fn send(&mut self, node: NodeId, message: &Bytes) {
        if self.daemons.get_mut(&node).is_some_and(|daemon| daemon.adapter.send(message).is_ok()) {
            self.contract.sent(node, message);
            self.serve(node);
        }
    }

    /// An operator has confirmed these nodes as off, and has told a daemon to continue without them.
    pub fn continue_without(&mut self, node: NodeId, off: BTreeSet<NodeId>) {
        self.contract.continue_without(node);
        self.with(node, |adapter| adapter.continue_without(off));
    }

    /// Calls the adapter of a daemon, if that runs.
    pub fn with(&mut self, node: NodeId, call: impl FnOnce(&mut Adapter)) {
        if let Some(daemon) = self.daemons.get_mut(&node) {
            call(&mut daemon.adapter);
            self.serve(node);
        }
    }

    /// Runs until this time, or until there are events.
    pub fn run_until(&mut self, until: Duration) {
        loop {
            for (node, notice) in self.corosync.step() {
                self.daemons.entry(node).and_modify(|daemon| daemon.inbox.push_back(notice));
            }
            let now = self.now();
            let due = self
                .daemons
                .iter()
                .filter(|(_, daemon)| daemon.wake_at().is_some_and(|at| at <= now));
            due.map(|(node, _)| *node)
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|node| self.serve(node));
            let next = self
                .daemons
                .values()
                .filter_map(Daemon::wake_at)
                .chain(self.corosync.wake_at())
                .min();
            if !self.events.is_empty() {
                return;
            }
            self.corosync.now = next.unwrap_or(until).min(until).max(now);
            if next.is_none_or(|next| next > until) {
                return;
            }
        }
    }

    /// Lets a daemon read its notices, and does what its adapter asks for.
    fn serve(&mut self, node: NodeId) {
        let now = self.now();
        let Some(daemon) = self.daemons.get_mut(&node).filter(|daemon| daemon.paused_until <= now)
        else {
            return;
        };
        while let Some((_, upto)) = daemon.storing.pop_front_if(|(at, _)| *at <= now) {
            self.ring_numbers.insert(node, upto);
            daemon.adapter.reserved(upto);
        }
        while let Some(notice) = daemon.inbox.pop_front() {
            daemon.read(now, notice, self.flaw);
        }
        let outputs = daemon.adapter.poll(now);
        if let Some(since) =
            self.corosync.paused_since(node).filter(|_| daemon.adapter.is_quorate())
        {
            // Without a watchdog, a lease runs only while the daemon does.
            let since =
                if self.watchdog.is_some() { since } else { since.max(daemon.paused_until) };
            assert!(
                now < since + self.corosync.timing.lease(),
                "stale quorum: Corosync on {node} is stopped"
            );
        }
        let (process, ring) = (daemon.process, daemon.ring);
        for output in outputs {
            match output {
                Output::Multicast(frame) => {
                    self.corosync.submit(node, Entry::Message(process, frame))
                }
                Output::Reserve(upto) => {
                    let done = now + self.disk_time.get(&node).copied().unwrap_or(ms(2));
                    self.daemons
                        .entry(node)
                        .and_modify(|daemon| daemon.storing.push_back((done, upto)));
                }
                Output::CancelWaitForAll => self.corosync.stop_waiting(node),
                Output::Event(Event::Gap) if self.flaw == Some(Flaw::NoEcho) => {}
                Output::Event(mut event) => {
                    if let (Event::View(view), Some(ring), Some(Flaw::CorosyncRingIds)) =
                        (&mut event, ring, self.flaw)
                    {
                        view.ring = RingId { seq: ring.seq << 32 | view.ring.seq, ..view.ring };
                    }
                    self.contract.check(node, &event);
                    self.events.push((node, Some(event)));
                }
                Output::Stopped => {
                    self.daemons.remove(&node);
                    self.corosync.disconnect(node);
                    self.events.push((node, None));
                }
            }
        }
    }
}

impl Daemon {
    fn wake_at(&self) -> Option<Duration> {
        let notices = (!self.inbox.is_empty()).then_some(Duration::ZERO);
        let times = [notices, self.adapter.wake_at(), self.storing.front().map(|(at, _)| *at)];
        times.into_iter().flatten().min().map(|at| at.max(self.paused_until))
    }

    fn read(&mut self, now: Duration, notice: Notice, flaw: Option<Flaw>) {
        match &notice {
            Notice::Ring { id, .. } => {
                self.ring = Some(*id);
                if flaw == Some(Flaw::StaleVerdict) {
                    self.adapter
                        .handle(now, Notice::Verdict { ring: *id, quorate: self.last_verdict });
                }
            }
            Notice::Verdict { ring, quorate } => {
                self.last_verdict = *quorate;
                self.quorate_rings.extend(quorate.then_some(*ring));
            }
            Notice::Message { .. } | Notice::Group { .. } => {}
        }
        self.adapter.handle(now, notice);
        let views = self.adapter.stats(now).views;
        if std::mem::replace(&mut self.views, views) != views && self.adapter.is_quorate() {
            let is_granted = self.ring.is_some_and(|ring| self.quorate_rings.contains(&ring));
            assert!(
                is_granted,
                "{:?} has quorum in a ring that Corosync has not given it",
                self.process.node
            );
        }
    }
}

/// Both directions between the nodes for which `apart` holds.
pub fn cables(nodes: u32, apart: impl Fn(NodeId, NodeId) -> bool) -> BTreeSet<(NodeId, NodeId)> {
    let all = || (1..=nodes).map(NodeId);
    all()
        .flat_map(|a| all().map(move |b| (a, b)))
        .filter(|(a, b)| a != b && apart(*a, *b))
        .collect()
}
