//! A network, disks and clocks for several rings, all from one seed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_messaging::config::AuthKey;
use crm_messaging::engine::{Station, Wiring};
use crm_messaging::group::NodeId;
use crm_messaging::link::{Boot, Sessions};
use crm_messaging::quorum::{NodeList, QuorumConfig, QuorumOptions, Register};
use crm_messaging::totem::{Effect, RESERVE, Ring, RingConfig, Time, Timing};

use super::copies::Twin;
use super::invariants::Record;
use super::network::{Network, Packet};
use super::node::{Done, Node, Nonsense};
use crate::{Rng, ms, seeds};

/// Machines that run the ring, and the network between them.
pub struct World {
    /// The simulated time.
    pub now: Duration,
    /// For the test's own choices. Nothing else draws from it, so its faults do not depend on what the nodes send.
    pub rng: Rng,
    /// For the fate of packets, and for corrupting them.
    pub(super) packet_rng: Rng,
    /// For the delays of disks.
    pub(crate) disk_rng: Rng,
    /// Every machine, with its process if that runs.
    pub nodes: BTreeMap<NodeId, Option<Node>>,
    /// Second machines with the ID and the address of a node.
    pub copies: BTreeMap<NodeId, Twin>,
    /// Every start from now on is in a new boot, instead of a restart of the daemon.
    pub reboots: bool,
    /// The packets in flight, and the faults that they meet.
    pub network: Network,
    /// How many links each node has.
    pub links: usize,
    /// Nodes that start from now on use multicast.
    pub multicast: bool,
    /// Percent of packets of which one byte is another before it is sealed: what a member with errors
    /// might send.
    pub nonsense: u64,
    /// Packets that a socket holds.
    pub room: usize,
    /// What the nodes have delivered, for the invariants.
    pub record: Record,
    /// What each disk has of ring numbers.
    disks: BTreeMap<NodeId, u64>,
    /// Who counts for quorum, as each disk has it.
    pub electorates: BTreeMap<NodeId, String>,
    /// The node list that each node starts with; all nodes with one vote where there is none.
    pub lists: BTreeMap<NodeId, NodeList>,
    /// The quorum options of nodes without an entry in `lists`.
    pub options: QuorumOptions,
    seed: u64,
    starts: u64,
    /// Their expected votes, `two_node` and `wait_for_all`.
    pub quorum: QuorumConfig,
    /// Who is told by the hosts of nodes without a process that there is none.
    pub refuse: BTreeSet<NodeId>,
    /// The disk of that node takes so much longer.
    pub slow_disk: (NodeId, Duration),
    /// Ring numbers that a start stores ahead.
    pub ahead: u64,
    /// The largest packet that rings send.
    pub max_packet: usize,
    /// The timeouts of rings that start from now on.
    pub timing: Timing,
    /// What a layer above has to take, if there is one.
    pub heard: Option<Vec<(NodeId, Effect)>>,
    /// Packets were changed on their way, or before they were sealed.
    tampered: bool,
    /// A single seed is replayed: say what happens.
    pub log: bool,
}

/// The timeouts that simulated rings start with: those of `token: 1000`, which give up on a silent node after 600 ms.
pub fn timing() -> Timing {
    Timing::scaled(Duration::from_secs(1))
}

fn is_for_above(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Deliver { .. }
            | Effect::Gap
            | Effect::View(_)
            | Effect::Silence(_)
            | Effect::Stopped
    )
}

impl World {
    /// Starts so many nodes with one link.
    pub fn new(seed: u64, nodes: u32) -> World {
        World::with_links(seed, nodes, 1)
    }

    /// Starts so many nodes with several links.
    pub fn with_links(seed: u64, nodes: u32, links: usize) -> World {
        let mut world = World {
            now: Duration::ZERO,
            rng: Rng::new(seed),
            packet_rng: Rng::derive(seed, "ring packets"),
            disk_rng: Rng::derive(seed, "ring disks"),
            nodes: (1..=nodes).map(|id| (NodeId(id), None)).collect(),
            copies: BTreeMap::new(),
            reboots: false,
            network: Network::default(),
            links,
            multicast: false,
            nonsense: 0,
            room: 500,
            record: Record::default(),
            disks: BTreeMap::new(),
            electorates: BTreeMap::new(),
            lists: BTreeMap::new(),
            options: QuorumOptions::default(),
            seed,
            starts: 0,
            quorum: QuorumConfig { expected_votes: nodes, two_node: false, wait_for_all: false },
            refuse: BTreeSet::new(),
            slow_disk: (NodeId(0), Duration::ZERO),
            ahead: RESERVE,
            max_packet: 600,
            timing: timing(),
            heard: None,
            tampered: false,
            log: seeds::is_replay(),
        };
        for id in 1..=nodes {
            world.start(NodeId(id));
        }
        world
    }

    /// A line of the log of a replayed run.
    pub fn say(&self, line: impl FnOnce() -> String) {
        if self.log {
            println!("{:>12.6} {}", self.now.as_secs_f64(), line());
        }
    }

    /// All machines, whether they run or not.
    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    /// The ring of a node that runs.
    pub fn ring(&self, id: NodeId) -> &Ring {
        &self.nodes[&id].as_ref().expect("it runs").station.ring
    }

    /// Whether a node is there and not stopped.
    pub fn runs(&self, id: NodeId) -> bool {
        matches!(self.nodes.get(&id), Some(Some(node)) if node.paused_until.is_none())
    }

    /// Whether a node is there, stopped or not.
    pub fn is_up(&self, id: NodeId) -> bool {
        matches!(self.nodes.get(&id), Some(Some(_)))
    }

    /// All nodes start anew, with other times.
    pub fn restart_with(&mut self, timing: Timing) {
        self.timing = timing;
        let ids = self.ids();
        ids.iter().for_each(|id| self.crash(*id));
        ids.iter().for_each(|id| self.start(*id));
    }

    fn list(&self, id: NodeId) -> NodeList {
        self.lists.get(&id).cloned().unwrap_or_else(|| NodeList {
            votes: self.nodes.keys().map(|node| (*node, 1)).collect(),
            config: self.quorum,
            options: self.options.clone(),
            ..NodeList::default()
        })
    }

    /// Starts a node, unless it is up.
    pub fn start(&mut self, id: NodeId) {
        if self.nodes.get(&id).is_some_and(Option::is_some) {
            return;
        }
        let node = self.new_node(id, self.reboots);
        self.nodes.insert(id, Some(node));
        self.say(|| format!("{id:?} starts"));
        self.record.started(id);
        self.with(id, |_, _| ());
    }

    /// A new process with the disk of this node.
    pub(super) fn new_node(&mut self, id: NodeId, is_new_boot: bool) -> Node {
        let list = self.list(id);
        self.starts += 1;
        let boot = Boot(if is_new_boot { self.starts as u32 } else { 0 }.to_le_bytes());
        let random = Rng::new(self.seed ^ self.starts << 32).into_random();
        let peers = || list.votes.keys().copied().filter(|node| *node != id);
        let key = AuthKey::new(vec![1; 32]).expect("it is long enough");
        let sessions =
            Sessions::new(id, boot, "sim", key, peers(), random).expect("random never fails");
        let incarnation = sessions.incarnation();
        let first = self.disks.get(&id).copied().unwrap_or(1);
        self.disks.insert(id, first + self.ahead);
        let config = RingConfig {
            me: id,
            incarnation,
            nodes: list.votes.clone(),
            quorum: list.config,
            timing: self.timing,
            max_packet: self.max_packet,
            window: 40,
            first_ring: first,
            reserved: first + self.ahead,
        };
        let peers = peers().map(|node| (node, self.links)).collect();
        let multicast = (0..self.links).filter(|_| self.multicast).collect();
        let wiring = Wiring { links: self.links, peers, every_link: false, multicast };
        let known = self.electorates.get(&id).and_then(|text| text.parse().ok());
        let register = Register::with_list(id, list, known);
        Node {
            station: Station::new(config, register, sessions, wiring),
            incarnation,
            begun: self.now,
            jumped: Duration::ZERO,
            paused_until: None,
            sockets: vec![VecDeque::new(); self.links],
            room: self.room,
            stores: Vec::new(),
            writes: Vec::new(),
            taken: BTreeSet::new(),
            next: self.now,
        }
    }

    /// Ends a node's process without warning.
    pub fn crash(&mut self, id: NodeId) {
        self.say(|| format!("{id:?} ends"));
        self.nodes.insert(id, None);
        self.record.stopped(id);
    }

    /// Stops a node's process for a time.
    pub fn pause(&mut self, id: NodeId, time: Duration) {
        let until = self.now + time;
        if let Some(Some(node)) = self.nodes.get_mut(&id)
            && node.paused_until.is_none()
        {
            node.paused_until = Some(until);
            node.next = until;
            self.record.pauses(id, self.now, time);
            self.say(|| format!("{id:?} is stopped for {time:?}"));
        }
    }

    /// The clock of a node jumps ahead, while no time passes for the others.
    pub fn jump_clock(&mut self, id: NodeId, time: Duration) {
        if let Some(Some(node)) = self.nodes.get_mut(&id) {
            node.jumped += time;
            self.say(|| format!("the clock of {id:?} jumps by {time:?}"));
            self.with(id, |_, _| ());
        }
    }

    /// Asks a node to leave cleanly. A stopped process accepts no request.
    pub fn leave(&mut self, id: NodeId) {
        if !self.runs(id) {
            return;
        }
        self.say(|| format!("{id:?} is to leave"));
        self.record.leaves(id, self.now);
        self.with(id, |ring, now| ring.leave(now));
    }

    /// Sends a message of this size.
    pub fn submit(&mut self, id: NodeId, size: usize) {
        self.send(id, &vec![size as u8; size]);
    }

    /// Sends a message, if the node runs and is not leaving.
    pub fn send(&mut self, id: NodeId, content: &[u8]) {
        let Some(Some(node)) = self.nodes.get(&id) else { return };
        // Nothing is accepted after a leave.
        if node.paused_until.is_some() || self.record.is_leaving(id) {
            return;
        }
        let data = self.record.message(id, node.incarnation, content);
        self.with(id, |ring, now| {
            ring.submit(data);
            ring.flush(now);
        });
    }

    /// A node is told that the cluster has another node list.
    pub fn set_list(&mut self, id: NodeId, list: &NodeList) {
        let links = self.links;
        let Some(Some(node)) = self.nodes.get_mut(&id) else { return };
        let ring = &node.station.ring;
        let peers = self.record.nodes().filter(|n| ring.has(*n) || list.votes.contains_key(n));
        let new = list.votes.keys().copied();
        let peers: BTreeSet<NodeId> = peers.chain(new).filter(|node| *node != id).collect();
        let peers: Vec<(NodeId, usize)> = peers.into_iter().map(|node| (node, links)).collect();
        node.station.set_peers(&peers).expect("random never fails");
        self.with(id, |ring, now| ring.set_list(list, now));
    }

    /// The layer above wants something of a node's ring: the thread takes a turn.
    pub fn with(&mut self, id: NodeId, act: impl FnOnce(&mut Ring, Time)) {
        let now = self.now;
        let Some(Some(node)) = self.nodes.get_mut(&id) else { return };
        if node.paused_until.is_some() {
            return;
        }
        let stored: Vec<u64> =
            node.stores.extract_if(.., |(at, _)| *at <= now).map(|(_, upto)| upto).collect();
        let written: Vec<String> =
            node.writes.extract_if(.., |(at, _)| *at <= now).map(|(_, text)| text).collect();
        let disk = self.disks.entry(id).or_default();
        *disk = stored.iter().copied().fold(*disk, u64::max);
        let standing = |ring: &Ring| self.log.then(|| (ring.state_name(), ring.proposed_members()));
        let before = standing(&node.station.ring);
        let done =
            node.turn(now, &mut Nonsense(self.nonsense, &mut self.packet_rng), |ring, at| {
                stored.iter().for_each(|upto| ring.reserved(*upto, at));
                written.iter().for_each(|_| ring.electorates_stored(at));
                act(ring, at);
            });
        let after = standing(&node.station.ring);
        let is_refused = node.station.ring.is_refused();
        assert!(!is_refused || self.copies.contains_key(&id), "{id:?} is refused, but has no copy");
        self.tampered |= self.nonsense > 0 || self.network.damage > 0;
        let counts = &node.station.counts;
        let strange = counts.foreign + counts.unauthentic + counts.malformed + counts.other_cluster;
        assert!(self.tampered || strange == 0, "{id:?} does not understand others: {counts:?}");
        if let Some(text) = written.into_iter().last() {
            self.electorates.insert(id, text);
        }
        if let (Some(before), Some(after)) = (before, after) {
            if before.0 != after.0 {
                self.say(|| format!("{id:?} goes from {} to {}", before.0, after.0));
            }
            if let Some(chosen) = after.1.as_ref().filter(|_| before.1 != after.1) {
                self.say(|| format!("{id:?} chooses {chosen:?}"));
            }
        }
        self.follow(id, done);
    }

    /// Packets of a node, or of its copy, enter the network.
    pub(super) fn transmit(&mut self, id: NodeId, sent: Vec<(Option<NodeId>, usize, Vec<u8>)>) {
        for (to, link, bytes) in sent {
            self.network.bytes += bytes.len();
            let multicast = to.is_none();
            let packet = |to, bytes| Packet {
                to,
                from: id,
                link,
                multicast,
                number: 0,
                copied: false,
                bytes,
            };
            if let Some(to) = to {
                self.refuse(id, to);
                self.network.carry(packet(to, bytes), self.now, &mut self.packet_rng);
                continue;
            }
            for to in self.nodes.keys().filter(|to| **to != id) {
                self.network.carry(packet(*to, bytes.clone()), self.now, &mut self.packet_rng);
            }
        }
    }

    /// What a node has done has its effects.
    fn follow(&mut self, id: NodeId, done: Done) {
        let Done { sent, effects, texts, has_announced } = done;
        if has_announced && let Some(copy) = self.copies.get_mut(&id) {
            copy.has_address = false;
        }
        self.transmit(id, sent);
        self.record.effects(id, &effects, self.now);
        let slow = if self.slow_disk.0 == id { self.slow_disk.1 } else { Duration::ZERO };
        for text in texts {
            let at = self.now + ms(1 + self.disk_rng.below(20)) + slow;
            self.on(id, |node| node.writes.push((at, text)));
        }
        for effect in effects {
            if let Some(heard) = self.heard.as_mut().filter(|_| is_for_above(&effect)) {
                heard.push((id, effect.clone()));
            }
            match effect {
                Effect::Reserve(upto) => {
                    let at = self.now + ms(1 + self.disk_rng.below(20)) + slow;
                    self.on(id, |node| node.stores.push((at, upto)));
                }
                Effect::Stopped => self.crash(id),
                Effect::View(view) => {
                    self.say(|| {
                        let verdict = if view.quorate { "acts" } else { "has no quorum" };
                        let (ring, members) = (view.ring.seq, &view.members);
                        format!("{id:?} is in ring {ring} of {members:?}, which {verdict}")
                    });
                    let stored = self.disks[&id];
                    assert!(view.ring.seq < stored, "{id:?} uses {:?} unstored", view.ring);
                }
                _ => {}
            }
        }
    }

    /// Something that is on its way to a node's disk.
    fn on(&mut self, id: NodeId, add: impl FnOnce(&mut Node)) {
        if let Some(Some(node)) = self.nodes.get_mut(&id) {
            add(node);
            let writes = node.writes.iter().map(|(at, _)| *at);
            let disk = node.stores.iter().map(|(at, _)| *at).chain(writes).min();
            node.next = disk.map_or(node.next, |disk| disk.min(node.next));
        }
    }

    /// The host of a node without a process answers that there is nobody.
    fn refuse(&mut self, from: NodeId, to: NodeId) {
        if self.refuse.contains(&from)
            && !self.network.cut.contains(&(from, to))
            && self.nodes.get(&to).is_some_and(Option::is_none)
            && let Some(Some(node)) = self.nodes.get_mut(&from)
        {
            node.station.ring.on_port_unreachable(to);
        }
    }

    /// When the next thing happens.
    fn next_event(&self) -> Duration {
        let copies = self.copies.values().map(|copy| &copy.node);
        let nodes = self.nodes.values().flatten().chain(copies).map(|node| node.next);
        nodes.chain(self.network.next()).min().unwrap_or(Duration::MAX).max(self.now)
    }

    /// Runs until that time, or until the layer above hears something; invariants are checked after every step.
    pub fn run_until(&mut self, end: Duration) {
        let mut steps = 0;
        loop {
            let next = self.next_event();
            if next > end {
                break;
            }
            steps = if next == self.now { steps + 1 } else { 0 };
            assert!(steps < 10_000, "time stands still: {}", self.picture());
            self.now = next;
            self.step();
            self.record.check(next);
            if self.heard.as_ref().is_some_and(|heard| !heard.is_empty()) {
                return;
            }
        }
        self.now = end.max(self.now);
    }

    /// Runs for this time.
    pub fn run(&mut self, time: Duration) {
        self.run_until(self.now + time);
    }

    /// Runs for as long as something holds, at most for that time.
    pub fn run_while(&mut self, limit: Duration, holds: impl Fn(&World) -> bool) {
        let end = self.now + limit;
        while self.now < end && holds(self) {
            self.run(ms(20));
        }
    }

    fn step(&mut self) {
        let now = self.now;
        while let Some(packet) = self.network.arrival(now) {
            let Some(packet) = self.divert_to_copy(packet) else { continue };
            if let Some(Some(node)) = self.nodes.get_mut(&packet.to) {
                node.arrive(packet, now);
            }
        }
        self.step_copies();
        let due = |(id, node): (&NodeId, &Option<Node>)| {
            node.as_ref().filter(|node| node.next <= now).map(|_| *id)
        };
        let due: Vec<NodeId> = self.nodes.iter().filter_map(due).collect();
        for id in due {
            if let Some(Some(node)) = self.nodes.get_mut(&id)
                && node.paused_until.take_if(|until| *until <= now).is_some()
            {
                self.record.wakes(id);
            }
            self.with(id, |_, _| ());
        }
    }

    /// Cuts the network between these groups; nodes of no group are alone.
    pub fn partition(&mut self, groups: &[Vec<NodeId>]) {
        self.say(|| format!("the network falls apart into {groups:?}"));
        let group = |id: NodeId| groups.iter().position(|g| g.contains(&id));
        let ids = self.ids();
        self.network.cut.clear();
        for a in &ids {
            for b in &ids {
                if a != b && (group(*a).is_none() || group(*a) != group(*b)) {
                    self.network.cut.insert((*a, *b));
                }
            }
        }
    }

    /// Ends all partitions.
    pub fn heal(&mut self) {
        self.say(|| "the network is whole".into());
        self.network.cut.clear();
    }

    /// The view of a node that runs.
    pub fn members(&self, id: NodeId) -> BTreeSet<NodeId> {
        self.record.view(id).map(|view| view.members.clone()).unwrap_or_default()
    }

    /// Runs until the given nodes are one ring; how long that took.
    pub fn until_together(&mut self, ids: &[NodeId], limit: Duration) -> Duration {
        let start = self.now;
        let wanted: BTreeSet<NodeId> = ids.iter().copied().collect();
        while !ids.iter().all(|id| self.members(*id) == wanted) {
            assert!(self.now - start < limit, "no ring of {wanted:?}: {}", self.picture());
            self.run(ms(1));
        }
        self.now - start
    }

    /// The state of every node, for the message of a failure.
    pub fn picture(&self) -> String {
        let near = |node: &Node, id: &NodeId| {
            let silence = node.station.ring.silence(*id, node.station.now());
            silence.is_some_and(|silence| silence < ms(300))
        };
        let one = |(id, node): (&NodeId, &Option<Node>)| match node {
            Some(node) => {
                let hears: Vec<NodeId> =
                    self.ids().into_iter().filter(|other| near(node, other)).collect();
                let (ring, members) = (&node.station.ring, self.members(*id));
                let unread: usize = node.sockets.iter().map(VecDeque::len).sum();
                let (state, ring) = (ring.state_name(), ring.id());
                let packets = &node.station.counts;
                format!(
                    "{id:?}: {state} {ring:?} {members:?}, hears {hears:?}, {unread} unread, {packets:?}"
                )
            }
            None => format!("{id:?}: down"),
        };
        self.nodes.iter().map(one).collect::<Vec<_>>().join("\n")
    }
}
