//! Corosync's rings, process group and votequorum, as a client sees them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use crm_corosync_engine::{CorosyncRing, Notice, Process, Timing};
use crm_messaging::group::NodeId;
use crm_messaging::quorum::NodeList;

use crate::{Rng, ms};

type Nodes = BTreeSet<NodeId>;

/// How long rings take to find each other.
const MERGE: Duration = Duration::from_millis(60);

/// What a ring orders.
#[derive(Clone)]
pub enum Entry {
    /// A multicast to the process group.
    Message(Process, Bytes),
    /// A process joins the group.
    Join(Process),
    /// A process leaves it, or exits.
    End(Process),
}

/// The Corosync of one node.
#[derive(Default)]
struct Node {
    ring: u64,
    queue: VecDeque<Entry>,
    /// The connected client, and the process that the group knows.
    client: Option<Process>,
    joined: Option<Process>,
    /// The beginning and end of a pause.
    pause: Option<(Duration, Duration)>,
    /// How much of its broken ring's tail it has delivered.
    delivered: usize,
    seen_all: bool,
    /// Verdicts on their way to the client.
    verdicts: VecDeque<(Duration, CorosyncRing, bool)>,
}

/// A ring that has lost a member and not noticed yet.
struct Fault {
    since: Duration,
    /// Until then the token still goes round, although messages get lost.
    orders_until: Duration,
    /// The side that misses nothing.
    lucky: NodeId,
    /// What was ordered since, and who has received it.
    tail: Vec<(Process, Bytes, Nodes)>,
}

struct Ring {
    id: CorosyncRing,
    members: Nodes,
    group: BTreeSet<Process>,
    fault: Option<Fault>,
    quorate: bool,
}

/// The Corosync of all nodes.
pub struct Corosync {
    /// The simulated time.
    pub now: Duration,
    /// The timeouts of corosync.conf.
    pub timing: Timing,
    /// Percent of accepted messages that are dropped without an error.
    pub loss: u64,
    /// How often each weakness has shown.
    pub weaknesses: BTreeMap<&'static str, u64>,
    rng: Rng,
    list: NodeList,
    cut: BTreeSet<(NodeId, NodeId)>,
    nodes: BTreeMap<NodeId, Node>,
    rings: BTreeMap<u64, Ring>,
    ring_count: u64,
    /// The files `ringid_N`, and the highest number that each node has ever had.
    ring_files: BTreeMap<NodeId, (u64, u64)>,
    /// The sets of nodes that reach each other.
    partitions: Vec<Nodes>,
    /// Those that are not one intact ring, and when each forms one.
    forming: BTreeMap<Nodes, Duration>,
    token_at: Option<Duration>,
    notices: Vec<(NodeId, Notice)>,
}

impl Corosync {
    pub(super) fn new(seed: u64, timing: Timing, list: NodeList) -> Corosync {
        Corosync {
            now: Duration::ZERO,
            timing,
            loss: 0,
            weaknesses: BTreeMap::new(),
            rng: Rng::derive(seed, "corosync"),
            list,
            cut: BTreeSet::new(),
            nodes: BTreeMap::new(),
            rings: BTreeMap::new(),
            ring_count: 0,
            ring_files: BTreeMap::new(),
            partitions: Vec::new(),
            forming: BTreeMap::new(),
            token_at: None,
            notices: Vec::new(),
        }
    }

    /// A number below `bound`.
    pub(super) fn random(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    fn up_to(&mut self, time: Duration) -> Duration {
        ms(self.random(time.as_millis() as u64))
    }

    fn note(&mut self, weakness: &'static str) {
        *self.weaknesses.entry(weakness).or_default() += 1;
    }

    /// Starts Corosync on a node, unless it runs.
    pub fn start(&mut self, node: NodeId) {
        // Rings are numbered from 1.
        if self.nodes.entry(node).or_default().ring == 0 {
            self.form(&[node].into());
        }
    }

    /// As by a power loss, which may empty the file with the ring number.
    pub fn stop(&mut self, node: NodeId) {
        if self.nodes.remove(&node).is_some() && self.random(2) == 0 {
            self.ring_files.entry(node).or_default().0 = 0;
        }
        self.survey();
    }

    /// Stops Corosync's process for a time.
    pub fn pause(&mut self, node: NodeId, time: Duration) {
        if let Some(paused) = self.nodes.get_mut(&node).filter(|paused| paused.pause.is_none()) {
            paused.pause = Some((self.now, self.now + time));
            self.survey();
        }
    }

    /// When that began, if it lasts.
    pub fn paused_since(&self, node: NodeId) -> Option<Duration> {
        self.nodes.get(&node)?.pause.map(|(since, _)| since)
    }

    /// Whether every partition is one intact ring, and no Corosync is paused.
    pub fn is_stable(&self) -> bool {
        self.forming.is_empty() && self.nodes.values().all(|node| node.pause.is_none())
    }

    /// Whether the partition of a node has yet to form its ring.
    pub fn is_forming(&self, node: NodeId) -> bool {
        self.forming.keys().any(|partition| partition.contains(&node))
    }

    /// Sets the directed pairs that carry nothing.
    pub fn set_cut(&mut self, cut: BTreeSet<(NodeId, NodeId)>) {
        self.cut = cut;
        self.survey();
    }

    /// corosync.conf is changed and reloaded on all nodes.
    pub fn reload(&mut self, list: NodeList) {
        self.list = list;
        self.judge_all();
    }

    /// The node list of corosync.conf.
    pub fn node_list(&self) -> &NodeList {
        &self.list
    }

    /// `quorum.cancel_wait_for_all`
    pub fn stop_waiting(&mut self, node: NodeId) {
        self.nodes.entry(node).and_modify(|node| node.seen_all = true);
        self.judge_all();
    }

    pub(super) fn connect(&mut self, process: Process) {
        let Some(node) = self.nodes.get_mut(&process.node) else { return };
        node.client = Some(process);
        let ring = &self.rings[&node.ring];
        node.verdicts.push_back((self.now, ring.id, ring.quorate));
        self.submit(process.node, Entry::Join(process));
    }

    pub(super) fn disconnect(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        // The next client may have the same process ID, and must get nothing before it has joined.
        (node.joined, node.verdicts) = (None, VecDeque::new());
        self.notices.retain(|(to, _)| *to != id);
        if let Some(process) = node.client.take() {
            self.submit(id, Entry::End(process));
        }
    }

    /// Queues an entry for the node's ring. A message may be dropped.
    pub fn submit(&mut self, node: NodeId, entry: Entry) {
        if matches!(entry, Entry::Message(..)) && self.loss > 0 && self.random(100) < self.loss {
            return self.note("dropped message");
        }
        self.nodes.entry(node).and_modify(|node| node.queue.push_back(entry));
        self.token_at.get_or_insert(self.now + ms(1));
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let of_node = |node: &Node| match node.pause {
            Some((_, until)) => Some(until),
            None => node.verdicts.front().map(|(at, ..)| *at),
        };
        let notices = (!self.notices.is_empty()).then_some(self.now);
        self.nodes
            .values()
            .filter_map(of_node)
            .chain(self.forming.values().copied())
            .chain(self.token_at)
            .chain(notices)
            .min()
    }

    /// Does what is due, and returns what the clients are told.
    pub(super) fn step(&mut self) -> Vec<(NodeId, Notice)> {
        let now = self.now;
        if self
            .nodes
            .values_mut()
            .filter_map(|node| node.pause.take_if(|(_, until)| *until <= now))
            .count()
            > 0
        {
            self.survey();
        }
        while let Some(nodes) =
            self.forming.iter().find(|(_, at)| **at <= now).map(|(nodes, _)| nodes.clone())
        {
            self.form(&nodes);
        }
        if self.token_at.take_if(|at| *at <= now).is_some() {
            let mut senders: Vec<NodeId> = self.nodes.keys().copied().collect();
            let first = self.random(senders.len() as u64) as usize;
            senders.rotate_left(first);
            senders.into_iter().for_each(|sender| while self.order_one(sender) {});
        }
        for (id, node) in self.nodes.iter_mut().filter(|(_, node)| node.pause.is_none()) {
            while let Some((_, ring, quorate)) = node.verdicts.pop_front_if(|(at, ..)| *at <= now) {
                self.notices.push((*id, Notice::Verdict { ring, quorate }));
            }
        }
        std::mem::take(&mut self.notices)
    }

    fn tell(&mut self, node: NodeId, notice: Notice) {
        if self.nodes.get(&node).is_some_and(|node| node.joined.is_some()) {
            self.notices.push((node, notice));
        }
    }

    fn partition_of(&self, node: NodeId) -> Nodes {
        self.partitions.iter().find(|nodes| nodes.contains(&node)).cloned().unwrap_or_default()
    }

    /// The members of a ring that have not moved on, and are not paused.
    fn active_in(&self, ring: u64) -> Nodes {
        self.nodes
            .iter()
            .filter(|(_, node)| node.ring == ring && node.pause.is_none())
            .map(|(id, _)| *id)
            .collect()
    }

    /// Orders the next entry of a node, if its ring can.
    fn order_one(&mut self, sender: NodeId) -> bool {
        let node = self.nodes.get_mut(&sender).unwrap();
        let (number, ring) = (node.ring, self.rings.get_mut(&node.ring).unwrap());
        let can_order = |entry: &mut Entry| {
            ring.fault.as_ref().is_none_or(|fault| {
                self.now < fault.orders_until && matches!(entry, Entry::Message(..))
            })
        };
        let Some(entry) =
            node.pause.is_none().then(|| node.queue.pop_front_if(can_order)).flatten()
        else {
            return false;
        };
        let notice = match entry {
            Entry::Message(from, data) if ring.fault.is_some() => {
                self.order_in_tail(number, from, data);
                return true;
            }
            Entry::Message(from, data) => Notice::Message { from, data },
            Entry::Join(process) => {
                ring.group.insert(process);
                // A later client with the same process ID has its own entries in the queue.
                let is_current = !node.queue.iter().any(|entry| matches!(entry, Entry::End(_)));
                node.joined = is_current.then_some(process);
                Notice::Group { members: ring.group.clone(), ended: Vec::new() }
            }
            Entry::End(process) => {
                ring.group.remove(&process);
                Notice::Group { members: ring.group.clone(), ended: vec![process] }
            }
        };
        let (id, members) = (ring.id, ring.members.clone());
        members.iter().for_each(|member| self.tell(*member, notice.clone()));
        if matches!(notice, Notice::Group { ended, .. } if ended.is_empty()) {
            self.tell(sender, Notice::Ring { id, nodes: members });
        }
        true
    }

    /// In a broken ring, a message reaches its sender's side, the lucky side, and each other side by chance.
    fn order_in_tail(&mut self, ring: u64, from: Process, data: Bytes) {
        let lucky = self.rings[&ring].fault.as_ref().unwrap().lucky;
        let (mut holders, active) = (Nodes::new(), self.active_in(ring));
        for side in self.partitions.clone() {
            if side.contains(&from.node) || side.contains(&lucky) || self.random(2) == 0 {
                holders.extend(side.intersection(&active));
            }
        }
        let tail = &mut self.rings.get_mut(&ring).unwrap().fault.as_mut().unwrap().tail;
        let position = tail.len();
        tail.push((from, data.clone(), holders.clone()));
        for holder in holders {
            let node = self.nodes.get_mut(&holder).unwrap();
            if node.delivered == position {
                node.delivered += 1;
                self.tell(holder, Notice::Message { from, data: data.clone() });
            }
        }
    }

    /// Nodes that stay together deliver all of the tail that any of them has, and skip the rest without a word.
    fn deliver_tail(&mut self, ring: u64, together: &Nodes) {
        let tail = self
            .rings
            .get(&ring)
            .and_then(|ring| ring.fault.as_ref())
            .map(|fault| fault.tail.clone());
        for id in together {
            let delivered = std::mem::take(&mut self.nodes.get_mut(id).unwrap().delivered);
            let mut has_skipped = false;
            for (from, data, holders) in tail.iter().flatten().skip(delivered) {
                if holders.is_disjoint(together) {
                    has_skipped = true;
                    continue;
                }
                if std::mem::take(&mut has_skipped) {
                    self.note("silent gap");
                }
                self.tell(*id, Notice::Message { from: *from, data: data.clone() });
            }
        }
    }

    /// Finds the partitions, the rings that are broken or whole again, and when new rings form.
    fn survey(&mut self) {
        self.partitions.clear();
        for (id, _) in self.nodes.iter().filter(|(_, node)| node.pause.is_none()) {
            let reaches = |other: &NodeId| {
                !self.cut.contains(&(*id, *other)) && !self.cut.contains(&(*other, *id))
            };
            match self.partitions.iter_mut().find(|nodes| nodes.iter().all(reaches)) {
                Some(nodes) => _ = nodes.insert(*id),
                None => self.partitions.push([*id].into()),
            }
        }
        self.rings.retain(|number, _| self.nodes.values().any(|node| node.ring == *number));
        self.rings
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|ring| self.examine(ring));
        let known = std::mem::take(&mut self.forming);
        for nodes in self.partitions.clone() {
            let rings: Vec<&Ring> =
                nodes.iter().map(|node| &self.rings[&self.nodes[node].ring]).collect();
            if rings[0].fault.is_none() && rings[0].members == nodes {
                continue;
            }
            let Timing { token, consensus, .. } = self.timing;
            let noticed = |ring: &&Ring| {
                let wait = if ring.members.is_subset(&nodes) { token } else { token + consensus };
                Some(ring.fault.as_ref()?.since + wait)
            };
            let mut at = rings.iter().filter_map(noticed).fold(self.now + MERGE, Duration::max);
            // A node that hears but is not heard takes longer.
            if 2 * nodes.len() < rings[0].members.len() && self.random(3) == 0 {
                at += self.up_to(consensus);
            }
            self.forming.insert(nodes.clone(), known.get(&nodes).copied().unwrap_or(at));
        }
        self.token_at.get_or_insert(self.now + ms(1));
        self.judge_all();
    }

    fn examine(&mut self, number: u64) {
        let (active, ring) = (self.active_in(number), &self.rings[&number]);
        let members = ring.members.clone();
        let is_whole =
            active == members && members.is_subset(&self.partition_of(*members.first().unwrap()));
        match ring.fault.as_ref().map(|fault| fault.since) {
            Some(since) if is_whole && self.now < since + self.timing.token => {
                self.deliver_tail(number, &members);
                self.rings.get_mut(&number).unwrap().fault = None;
            }
            None if !is_whole => {
                let lucky =
                    *members.iter().nth(self.random(members.len() as u64) as usize).unwrap();
                let orders_until = self.now + self.up_to(self.timing.token / 2);
                let fault = Fault { since: self.now, orders_until, lucky, tail: Vec::new() };
                self.rings.get_mut(&number).unwrap().fault = Some(fault);
            }
            _ => {}
        }
    }

    fn form(&mut self, members: &Nodes) {
        let mut by_origin: BTreeMap<u64, Nodes> = BTreeMap::new();
        members
            .iter()
            .for_each(|id| _ = by_origin.entry(self.nodes[id].ring).or_default().insert(*id));
        let kept =
            |rings: &BTreeMap<u64, Ring>, origin: u64, together: &Nodes| -> BTreeSet<Process> {
                let group = rings.get(&origin).into_iter().flat_map(|ring| &ring.group);
                group.filter(|process| together.contains(&process.node)).copied().collect()
            };
        let group: BTreeSet<Process> =
            by_origin.iter().flat_map(|(ring, nodes)| kept(&self.rings, *ring, nodes)).collect();
        let seq = members
            .iter()
            .map(|id| self.ring_files.get(id).map_or(0, |file| file.0))
            .max()
            .unwrap()
            + 4;
        let id = CorosyncRing { representative: members.first().unwrap().0, seq };
        self.ring_count += 1;
        for (origin, together) in &by_origin {
            self.deliver_tail(*origin, together);
            let stays = kept(&self.rings, *origin, together);
            let has_lost = self.rings.get(origin).is_some_and(|ring| ring.group != stays);
            for node in together {
                for (is_change, members) in [(has_lost, &stays), (stays != group, &group)] {
                    if is_change {
                        self.tell(
                            *node,
                            Notice::Group { members: members.clone(), ended: Vec::new() },
                        );
                    }
                }
                self.tell(*node, Notice::Ring { id, nodes: members.clone() });
                self.nodes.get_mut(node).unwrap().ring = self.ring_count;
                let highest = self.ring_files.get(node).map_or(0, |file| file.1);
                self.ring_files.insert(*node, (seq, highest.max(seq)));
                if seq <= highest {
                    self.note("ring ID went back");
                }
            }
        }
        self.rings.insert(
            self.ring_count,
            Ring { id, members: members.clone(), group, fault: None, quorate: false },
        );
        self.forming.remove(members);
        self.judge(self.ring_count, true);
        self.survey();
    }

    fn judge_all(&mut self) {
        self.rings
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|ring| self.judge(ring, false));
    }

    /// Votequorum. The device of `ffsplit` votes for a half if no other intact ring has quorum.
    fn judge(&mut self, number: u64, is_new: bool) {
        let (ring, list) = (&self.rings[&number], &self.list);
        if ring.fault.is_some() {
            return;
        }
        let votes: u32 = ring.members.iter().filter_map(|node| list.votes.get(node)).sum();
        let expected = list.config.expected_votes;
        let seen_all = votes >= expected
            || ring.members.iter().any(|node| self.nodes.get(node).is_some_and(|n| n.seen_all));
        let has_rival = self
            .rings
            .iter()
            .any(|(other, ring)| *other != number && ring.quorate && ring.fault.is_none());
        let has_lowest = list.votes.keys().next().is_some_and(|node| ring.members.contains(node));
        let wins_tie = list.config.two_node
            || (list.options.tie_breaker.is_some() && has_lowest)
            || (list.options.device.is_some() && !has_rival);
        let quorate = (2 * votes > expected || (2 * votes == expected && wins_tie))
            && (seen_all || !list.config.wait_for_all);
        let (id, is_news) = (ring.id, is_new || ring.quorate != quorate);
        for member in ring.members.clone() {
            let is_late = is_news && self.random(3) == 0;
            let at =
                self.now + if is_late { self.up_to(self.timing.token / 4) } else { Duration::ZERO };
            if is_late {
                self.note("late verdict");
            }
            let Some(node) = self.nodes.get_mut(&member) else { continue };
            node.seen_all = seen_all;
            node.verdicts.extend((is_news && node.client.is_some()).then_some((at, id, quorate)));
        }
        self.rings.get_mut(&number).unwrap().quorate = quorate;
    }
}
