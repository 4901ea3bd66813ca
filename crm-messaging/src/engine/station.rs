//! A node's part in the conversation of the cluster: the ring with its sessions, its choice of links,
//! its batches of packets, and the clock that leaves out pauses.
//!
//! This is everything that the ring's thread does but sockets, disk and the layer above. Those are an
//! [`Outside`], so that the simulation in `crm_sim::ring` runs the same code as the daemon.

mod batch;
mod copies;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::{Bytes, BytesMut};

pub(super) use self::batch::BATCH;
use self::batch::{Batch, Route};
use self::copies::Announcer;
use super::clock::Clock;
use super::stats::PeerStats;
use super::troubles::Trouble;
use crate::group::{ListId, NodeId};
use crate::link::{ASK_EVERY, Content, Echoes, Listeners, Paths, Reject, Sessions};
use crate::quorum::Register;
use crate::totem::wire::Packet;
use crate::totem::{Effect, Incarnation, Ring, RingConfig, Target, Time};

/// A link that was silent for so many probes is taken for broken.
const PROBES_MISSED: u32 = 4;

/// What a station acts on.
pub trait Outside {
    /// Sends sealed packets to a node over a link. Each has `segment` bytes, the last maybe fewer.
    fn send(&mut self, to: NodeId, link: usize, packets: &[u8], segment: usize);
    /// Sends them to the multicast or broadcast address of a link.
    fn multicast(&mut self, link: usize, packets: &[u8], segment: usize);
    /// This node's memory was restored from a snapshot. No peer will listen to it before it has started anew.
    fn restored(&mut self);
    /// A peer has refused this node as a copy of another machine. The view without quorum follows.
    fn refused(&mut self);
    /// Tells the network that this node's addresses belong to this machine.
    fn announce(&mut self);
    /// Does what the ring asks for; [`Effect::Send`] never comes here.
    fn effect(&mut self, effect: Effect);
    /// Stores who counts for quorum. When that is done, the ring's register is to be told.
    fn store(&mut self, electorates: String);
    /// Tells the layer above that this node list counts.
    fn counts(&mut self, list: ListId);
}

/// Packets, by what became of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Sealed and sent, whatever the number of receivers.
    pub packets_out: u64,
    /// All that came in.
    pub packets_in: u64,
    /// Those of them that were opened: their sender is who it says, and they were not seen before.
    pub opened: u64,
    /// None of this protocol.
    pub foreign: u64,
    /// Not sealed with the cluster's key.
    pub unauthentic: u64,
    /// Of another cluster's name.
    pub other_cluster: u64,
    /// Of another version of the protocol.
    pub other_version: u64,
    /// From or for a node that is not listed.
    pub unlisted: u64,
    /// Seen before, or of a session that has not proved to be of now.
    pub replayed: u64,
    /// Authentic and without sense.
    pub malformed: u64,
}

/// The links of a node.
#[derive(Clone, Debug)]
pub struct Wiring {
    /// How many this node has.
    pub links: usize,
    /// Everybody else, with the links of each.
    pub peers: Vec<(NodeId, usize)>,
    /// Every packet goes over all links, not only over the first that works.
    pub every_link: bool,
    /// The links that have a multicast or broadcast address.
    pub multicast: Vec<usize>,
}

/// See the module.
#[derive(Debug)]
pub struct Station {
    /// The protocol itself.
    pub ring: Ring,
    /// See [`Counts`].
    pub counts: Counts,
    pub(super) clock: Clock,
    sessions: Sessions,
    peers: Vec<NodeId>,
    paths: Paths,
    echoes: Echoes,
    links: usize,
    every_link: bool,
    multicast: Vec<usize>,
    listeners: Listeners,
    batch: Batch,
    announcer: Announcer,
    /// When the thread woke up last.
    now: Time,
    /// The node list of which the layer above knows that it counts.
    counts_by: ListId,
    /// When peers are told next on which links they are heard; not with one link.
    tell_at: Time,
    /// When links are measured next.
    ask_at: Time,
    /// The latest probe of each peer: its start and the number of the packet.
    probes: BTreeMap<NodeId, (Incarnation, u64)>,
    /// How often each was noticed since it was last asked for.
    troubles: BTreeMap<(NodeId, Trouble), u32>,
}

impl Station {
    /// A ring of this node alone. `ring.incarnation` is that of the sessions.
    pub fn new(
        ring: RingConfig,
        register: Register,
        sessions: Sessions,
        wiring: Wiring,
    ) -> Station {
        let Wiring { links, peers, every_link, multicast } = wiring;
        let timing = ring.timing;
        Station {
            counts_by: register.list_in_force(),
            ring: Ring::with_register(ring, register, Time::default()),
            counts: Counts::default(),
            clock: Clock::start(timing.dead_after),
            sessions,
            paths: Paths::new(peers.iter().copied(), timing.probe * PROBES_MISSED),
            peers: peers.into_iter().map(|(node, _)| node).collect(),
            echoes: Echoes::default(),
            links,
            every_link,
            multicast,
            listeners: Listeners::default(),
            batch: Batch::default(),
            announcer: Announcer::default(),
            now: Time::default(),
            tell_at: Time::default(),
            ask_at: Time::default(),
            probes: BTreeMap::new(),
            troubles: BTreeMap::new(),
        }
    }

    /// The time at which the thread woke up last.
    pub fn now(&self) -> Time {
        self.now
    }

    // --- the turns of the thread ---

    /// Does what is left to do before the thread sleeps. Returns for how long there is nothing then,
    /// at most `limit`.
    pub fn rest(&mut self, limit: Option<Duration>, out: &mut dyn Outside) -> Duration {
        let is_refused = self.ring.is_refused();
        let hello_at = if is_refused { None } else { self.sessions.tick(self.now) };
        self.send_hellos(out);
        self.perform(out);
        self.tell_who_counts(out);
        let tell_at = (self.links > 1 && !is_refused).then_some(self.tell_at);
        // Links are measured when the thread is awake for something else, such as the next probe.
        let others = hello_at.into_iter().chain(tell_at);
        let rest = others.fold(self.ring.deadline(), Time::min).since(self.now);
        let rest = limit.map_or(rest, |limit| limit.min(rest));
        self.clock.sleep(rest);
        rest
    }

    /// The thread runs again, so long after it has started. `true`: it did not run for so long that
    /// what lies in the sockets must be thrown away unread.
    pub fn wake(&mut self, elapsed: Duration) -> bool {
        let (now, pause) = self.clock.now(elapsed);
        self.now = now;
        pause.is_some_and(|pause| self.ring.resumed(pause, now))
    }

    /// Takes what was read from a link's socket: packets of `segment` bytes, the last maybe shorter.
    /// [`Station::perform`] is to follow.
    pub fn receive(
        &mut self,
        link: usize,
        packets: &mut [u8],
        segment: usize,
        out: &mut dyn Outside,
    ) {
        // Packets that come together are delivered and forgotten together, so they share an allocation.
        let mut memory = BytesMut::with_capacity(packets.len());
        for packet in packets.chunks_mut(segment.max(1)) {
            self.packet(link, packet, &mut memory, out);
        }
    }

    /// As [`Station::receive`], for what has come to the multicast or broadcast address of a link.
    pub fn receive_multicast(&mut self, link: usize, packets: &mut [u8], segment: usize) {
        if self.ring.is_refused() {
            return;
        }
        for packet in packets.chunks_mut(segment.max(1)) {
            // Own packets come back here, and other clusters may use the address: that is no trouble.
            let Ok(Some(opened)) = self.sessions.open(packet, self.now) else { continue };
            self.counts.packets_in += 1;
            self.counts.opened += 1;
            match opened.content {
                Content::Beacon(listed) => {
                    self.listeners.beacon(opened.from, link, listed, self.now)
                }
                Content::Ring(body) => {
                    let taken = self.ring.multicast_packet(Bytes::copy_from_slice(body));
                    self.counts.malformed += u64::from(taken.is_err());
                }
                Content::Links(_)
                | Content::Ask(_)
                | Content::Answer(_)
                | Content::Restored
                | Content::Refused => {}
            }
        }
    }

    /// Does what is due by now, and all that the ring has asked for meanwhile.
    pub fn turn(&mut self, out: &mut dyn Outside) {
        self.follow_timing();
        if self.ring.deadline() <= self.now {
            self.ring.tick(self.now);
        }
        if self.ring.is_refused() {
            self.send_notices(out);
        } else {
            self.tell_links(out);
            self.ask_peers(out);
            self.announce(out);
        }
        self.perform(out);
    }

    /// Does what the ring asks for.
    pub fn perform(&mut self, out: &mut dyn Outside) {
        let effects = self.ring.take_effects();
        self.carry_out(effects, out);
    }

    /// Does all of this, in its order.
    pub fn carry_out(&mut self, effects: Vec<Effect>, out: &mut dyn Outside) {
        if effects.iter().any(|effect| matches!(effect, Effect::Send { .. })) {
            self.sessions.draw_salt();
        }
        for effect in effects {
            match effect {
                Effect::Send { .. } if self.ring.is_refused() => {}
                Effect::Send { to, body } => self.enqueue(&to, &body, out),
                effect => out.effect(effect),
            }
        }
        self.flush(out);
    }

    fn tell_who_counts(&mut self, out: &mut dyn Outside) {
        if let Some(electorates) = self.ring.register().to_store() {
            out.store(electorates);
        }
        let counts = self.ring.register().list_in_force();
        if counts > self.counts_by {
            self.counts_by = counts;
            out.counts(counts);
        }
    }

    // --- what is known and set from outside ---

    /// Listens to these peers from now on, and to no others.
    ///
    /// # Errors
    /// The system has no random bytes for a new one; nothing has changed.
    pub fn set_peers(&mut self, peers: &[(NodeId, usize)]) -> std::io::Result<()> {
        let nodes: BTreeSet<NodeId> = peers.iter().map(|(node, _)| *node).collect();
        self.sessions.listen_to(&nodes)?;
        self.paths.set_peers(peers.iter().copied());
        self.echoes.retain(|node| nodes.contains(&node));
        self.peers = nodes.into_iter().collect();
        Ok(())
    }

    /// Who is not listed and no member any more is not listened to.
    fn forget_strangers(&mut self) {
        let ring = &self.ring;
        if self.peers.iter().all(|node| ring.has(*node)) {
            return;
        }
        self.peers.retain(|node| ring.has(*node));
        self.paths.retain(|node| ring.has(node));
        self.echoes.retain(|node| ring.has(node));
        self.probes.retain(|node, _| ring.has(*node));
        // Nobody is new, so nothing can fail.
        let _ = self.sessions.listen_to(&self.peers.iter().copied().collect());
    }

    /// Uses other cluster keys from now on.
    pub fn set_keys(&mut self, keys: crate::config::Keyring) {
        self.sessions.set_keys(keys);
    }

    /// This node has so many links now.
    pub fn set_links(&mut self, links: usize) {
        self.links = links;
    }

    /// How a peer is reached.
    pub fn peer_stats(&self, node: NodeId) -> PeerStats {
        PeerStats {
            silent_for: self.ring.silence(node, self.now),
            links_up: self.paths.up(node, self.now),
            multicast: (0..self.links).map(|link| self.listeners.has(node, link)).collect(),
            links: (0..self.links).map(|link| self.echoes.quality(node, link)).collect(),
        }
    }

    /// Whether packets of a node are accepted at present.
    pub(super) fn hears(&self, node: NodeId) -> bool {
        let limit = self.ring.timing().dead_after;
        self.ring.silence(node, self.now).is_some_and(|silence| silence <= limit)
    }

    /// What is wrong with peers, and how often that was noticed since this was last asked.
    pub(super) fn take_troubles(&mut self) -> BTreeMap<(NodeId, Trouble), u32> {
        for node in self.sessions.take_twins() {
            self.notice(node, Trouble::Twin);
        }
        for node in self.ring.outdated_nodes() {
            self.notice(node, Trouble::Outdated);
        }
        for place in 0..self.peers.len() {
            let node = self.peers[place];
            if self.ring.hears_only_small(node, self.now) {
                self.notice(node, Trouble::Size);
            }
        }
        std::mem::take(&mut self.troubles)
    }

    fn notice(&mut self, node: NodeId, trouble: Trouble) {
        // Anybody can claim to be anybody: nothing is kept for strangers.
        if self.peers.contains(&node) {
            *self.troubles.entry((node, trouble)).or_default() += 1;
        }
    }

    /// What depends on the ring's times, which may have changed.
    fn follow_timing(&mut self) {
        let timing = self.ring.timing();
        self.clock.judge_by(timing.dead_after);
        self.paths.judge_by(timing.probe * PROBES_MISSED);
    }

    // --- packets ---

    fn packet(
        &mut self,
        link: usize,
        packet: &mut [u8],
        memory: &mut BytesMut,
        out: &mut dyn Outside,
    ) {
        let now = self.now;
        self.counts.packets_in += 1;
        if self.ring.is_refused() {
            return;
        }
        match self.sessions.open(packet, now) {
            Ok(Some(opened)) => {
                self.counts.opened += 1;
                let (from, incarnation) = (opened.from, opened.incarnation);
                let number = opened.number;
                self.paths.heard(from, link, now);
                match opened.content {
                    Content::Links(links) => self.paths.report(from, links),
                    Content::Ask(number) => self.send_echo(from, link, true, number, out),
                    Content::Answer(number) => self.echoes.answered(from, link, number, now),
                    Content::Restored => out.restored(),
                    Content::Refused => {
                        self.ring.on_refused_as_copy(from, now);
                        if self.ring.is_refused() {
                            out.refused();
                        }
                    }
                    // It proves something only if it has come by multicast.
                    Content::Beacon(_) => {}
                    // It says how things stood before those that came already.
                    Content::Ring(body) if self.is_old_probe(from, incarnation, number, body) => {}
                    Content::Ring(body) => {
                        memory.extend_from_slice(body);
                        let body: Bytes = memory.split().freeze();
                        if self.ring.packet(from, incarnation, body, now).is_err() {
                            self.counts.malformed += 1;
                        }
                    }
                }
            }
            Ok(None) => {
                self.send_hellos(out);
                if self.sessions.take_acquainted() {
                    self.ring.hurry(now);
                }
            }
            Err(reject) => {
                self.rejected(reject);
                self.send_hellos(out);
            }
        }
    }

    fn is_old_probe(&mut self, from: NodeId, start: Incarnation, number: u64, body: &[u8]) -> bool {
        if !Packet::is_probe(body) {
            return false;
        }
        let latest = self.probes.entry(from).or_default();
        let old = latest.0 == start && latest.1 > number;
        if !old {
            *latest = (start, number);
        }
        old
    }

    fn rejected(&mut self, reject: Reject) {
        let counts = &mut self.counts;
        let (count, trouble) = match reject {
            Reject::Foreign => (&mut counts.foreign, None),
            Reject::Unlisted => (&mut counts.unlisted, None),
            Reject::Replayed => (&mut counts.replayed, None),
            Reject::Version(node, _) => (&mut counts.other_version, Some((node, Trouble::Version))),
            Reject::Cluster(node) => (&mut counts.other_cluster, Some((node, Trouble::Cluster))),
            Reject::Unauthentic(node) => (&mut counts.unauthentic, Some((node, Trouble::Key))),
        };
        *count += 1;
        // Of a peer that is heard these are forgeries.
        if let Some((node, trouble)) = trouble.filter(|(node, _)| !self.hears(*node)) {
            self.notice(node, trouble);
        }
    }

    /// Seals a packet into the batch; sends the batch first if it does not fit there.
    fn enqueue(&mut self, to: &Target, body: &[u8], out: &mut dyn Outside) {
        let route = match to {
            Target::All => Route::EveryLink,
            Target::Together(_) if !self.multicast.is_empty() => Route::Multicast,
            Target::Together(_) | Target::Each(_) | Target::One(_) => Route::Unicast,
        };
        if !self.batch.takes(receivers(&self.peers, to), route, body.len()) {
            self.flush(out);
        }
        let receivers = receivers(&self.peers, to);
        let single = if let [one] = receivers { Some(*one) } else { None };
        let packets = self.batch.begin(receivers, route, body.len());
        self.sessions.seal(single, body, packets);
        self.counts.packets_out += 1;
        // Only new data waits for further packets. A retransmission leaves alone, because its batch may have caused the
        // loss: virtual links carry a batch as one large packet, which a filter or a faulty offload can drop.
        if !matches!(to, Target::Together(_)) {
            self.flush(out);
        }
    }

    fn flush(&mut self, out: &mut dyn Outside) {
        if self.batch.packets.is_empty() {
            return;
        }
        let Batch { to, route, segment, packets } = &self.batch;
        for link in 0..self.links {
            let mut multicast = false;
            for node in to.iter().filter(|node| self.uses(**node, link, *route)) {
                if *route == Route::Multicast && self.listeners.has(*node, link) {
                    multicast = true;
                } else {
                    out.send(*node, link, packets, *segment);
                }
            }
            if multicast {
                out.multicast(link, packets, *segment);
            }
        }
        self.batch.packets.clear();
    }

    /// Whether packets for a node go over a link: over the first that works, or over all of them while none is
    /// known to.
    fn uses(&self, node: NodeId, link: usize, route: Route) -> bool {
        let all = self.links == 1 || self.every_link || route == Route::EveryLink;
        all || self.paths.best(node, self.now).is_none_or(|best| best == link)
    }

    /// Tells every peer on which links it is heard, on each link by a packet of its own, so that
    /// each proves that it carries something.
    fn tell_links(&mut self, out: &mut dyn Outside) {
        if self.links < 2 || self.now < self.tell_at {
            return;
        }
        self.tell_at = self.now + self.ring.timing().probe;
        for node in &self.peers {
            let heard = self.paths.heard_on(*node, self.now);
            for link in 0..self.links {
                let packet = self.sessions.seal_links(*node, heard);
                self.counts.packets_out += 1;
                out.send(*node, link, &packet, packet.len());
            }
        }
    }

    /// Once a second, finds out how long packets take on each link, and whom multicast reaches.
    fn ask_peers(&mut self, out: &mut dyn Outside) {
        if self.now < self.ask_at {
            return;
        }
        self.ask_at = self.now + ASK_EVERY;
        self.forget_strangers();
        for place in 0..self.peers.len() {
            let node = self.peers[place];
            let known = self.sessions.knows(node);
            for link in (0..self.links).filter(|_| known) {
                let number = self.echoes.ask(node, link, self.now);
                self.send_echo(node, link, false, number, out);
            }
            if !self.hears(node) {
                self.sessions.tell_counter(node);
            }
        }
        self.send_beacons(out);
    }

    fn send_beacons(&mut self, out: &mut dyn Outside) {
        self.listeners.expire(self.now);
        for link in self.multicast.iter().copied().filter(|link| *link < self.links) {
            let packet = self.sessions.seal_beacon(self.listeners.heard(link));
            self.counts.packets_out += 1;
            out.multicast(link, &packet, packet.len());
        }
    }

    fn send_echo(
        &mut self,
        to: NodeId,
        link: usize,
        answer: bool,
        number: u32,
        out: &mut dyn Outside,
    ) {
        let packet = self.sessions.seal_echo(to, answer, number);
        self.counts.packets_out += 1;
        out.send(to, link, &packet, packet.len());
    }

    fn send_hellos(&mut self, out: &mut dyn Outside) {
        for (node, packet) in self.sessions.take_hellos() {
            self.counts.packets_out += 1;
            (0..self.links).for_each(|link| out.send(node, link, &packet, packet.len()));
        }
    }
}

fn receivers<'a>(peers: &'a [NodeId], to: &'a Target) -> &'a [NodeId] {
    match to {
        Target::All => peers,
        Target::Each(nodes) | Target::Together(nodes) => nodes,
        Target::One(node) => std::slice::from_ref(node),
    }
}
