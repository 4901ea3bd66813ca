//! One simulated machine: the daemon's own code between sockets, a disk and a clock that can stop.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use crm_messaging::engine::{Outside, Station};
use crm_messaging::group::{ListId, NodeId};
use crm_messaging::totem::{Effect, Incarnation, Ring, Target, Time};

use super::network::Packet;
use crate::Rng;

/// As `engine/thread.rs`: reads from a socket before the others and the clock are looked at again.
const READS: usize = 32;
/// What one read can give.
const DATAGRAM: usize = 1 << 16;

/// What a node did in one turn.
#[derive(Default)]
pub(super) struct Done {
    /// Receiver, link and packet; without a receiver it goes by multicast.
    pub sent: Vec<(Option<NodeId>, usize, Vec<u8>)>,
    pub effects: Vec<Effect>,
    /// Who counts for quorum, to be stored.
    pub texts: Vec<String>,
    /// It has announced its address.
    pub has_announced: bool,
}

impl Outside for Done {
    fn send(&mut self, to: NodeId, link: usize, packets: &[u8], segment: usize) {
        self.sent.extend(packets.chunks(segment).map(|packet| (Some(to), link, packet.to_vec())));
    }

    fn multicast(&mut self, link: usize, packets: &[u8], segment: usize) {
        self.sent.extend(packets.chunks(segment).map(|packet| (None, link, packet.to_vec())));
    }

    fn restored(&mut self) {
        panic!("a node believes that it was restored from a snapshot");
    }

    fn refused(&mut self) {}

    fn announce(&mut self) {
        self.has_announced = true;
    }

    fn effect(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    fn store(&mut self, electorates: String) {
        self.texts.push(electorates);
    }

    fn counts(&mut self, _list: ListId) {}
}

/// A member that sends nonsense: in that percentage of its packets one byte is another.
pub(super) struct Nonsense<'a>(pub u64, pub &'a mut Rng);

impl Nonsense<'_> {
    fn spoil(&mut self, station: &mut Station, out: &mut Done) {
        if self.0 == 0 {
            return;
        }
        if station.ring.deadline() <= station.now() {
            let now = station.now();
            station.ring.tick(now);
        }
        let spoilt = station.ring.take_effects().into_iter().map(|effect| match effect {
            Effect::Send { to, body } => self.send(to, body),
            other => other,
        });
        let spoilt = spoilt.collect();
        station.carry_out(spoilt, out);
    }

    fn send(&mut self, to: Target, body: Bytes) -> Effect {
        let rng = &mut self.1;
        if body.is_empty() || !rng.percent(self.0) {
            return Effect::Send { to, body };
        }
        let mut bytes = body.to_vec();
        let place = rng.below(bytes.len() as u64) as usize;
        let values = [0, 1, 0x7f, 0xff, rng.bits() as u8];
        bytes[place] = values[rng.below(5) as usize];
        Effect::Send { to, body: bytes.into() }
    }
}

/// A running process.
pub struct Node {
    /// The daemon's ring thread, without its system calls.
    pub station: Station,
    /// Identifies this start.
    pub incarnation: Incarnation,
    /// When it started.
    pub begun: Duration,
    /// How far its clock has jumped ahead since then.
    pub jumped: Duration,
    /// When it continues, if it is stopped.
    pub paused_until: Option<Duration>,
    /// What lies in the socket of each link.
    pub(super) sockets: Vec<VecDeque<Packet>>,
    /// How many packets a socket holds.
    pub room: usize,
    /// What the disk is about to have stored: ring numbers, and who counts for quorum.
    pub(super) stores: Vec<(Duration, u64)>,
    pub(super) writes: Vec<(Duration, String)>,
    /// Packets of which there are copies, and that were taken.
    pub taken: BTreeSet<u64>,
    /// When it must be looked at next.
    pub next: Duration,
}

impl Node {
    pub(super) fn arrive(&mut self, packet: Packet, now: Duration) {
        let socket = &mut self.sockets[packet.link];
        if socket.len() < self.room {
            socket.push_back(packet);
        }
        if self.paused_until.is_none() {
            self.next = now;
        }
    }

    /// One turn of the ring's thread; `act` is what the layer above wants.
    pub(super) fn turn(
        &mut self,
        now: Duration,
        nonsense: &mut Nonsense<'_>,
        act: impl FnOnce(&mut Ring, Time),
    ) -> Done {
        let mut out = Done::default();
        if self.station.wake(now - self.begun + self.jumped) {
            self.sockets.iter_mut().for_each(VecDeque::clear);
        }
        for link in 0..self.sockets.len() {
            for _ in 0..READS {
                if !self.read(link, &mut out) {
                    break;
                }
                nonsense.spoil(&mut self.station, &mut out);
                self.station.perform(&mut out);
            }
        }
        let at = self.station.now();
        act(&mut self.station.ring, at);
        nonsense.spoil(&mut self.station, &mut out);
        self.station.turn(&mut out);
        let rest = self.station.rest(None, &mut out);
        self.plan(now, rest);
        out
    }

    fn plan(&mut self, now: Duration, rest: Duration) {
        let disk =
            self.stores.iter().map(|(at, _)| *at).chain(self.writes.iter().map(|(at, _)| *at));
        let unread = self.sockets.iter().any(|socket| !socket.is_empty());
        let wake = if unread { now } else { now + rest };
        self.next = disk.fold(wake, Duration::min).max(now);
    }

    /// Reads from a socket what the kernel would hand over at once: packets of one size from one
    /// sender, the last maybe shorter.
    fn read(&mut self, link: usize, out: &mut Done) -> bool {
        let socket = &mut self.sockets[link];
        let Some(first) = socket.pop_front() else { return false };
        let (segment, mut bytes) = (first.bytes.len(), first.bytes);
        if first.multicast {
            self.station.receive_multicast(link, &mut bytes, segment);
            return true;
        }
        if first.copied {
            let before = self.station.counts.opened;
            self.station.receive(link, &mut bytes, segment, out);
            if self.station.counts.opened > before {
                assert!(self.taken.insert(first.number), "one packet was taken twice");
            }
            return true;
        }
        while bytes.len().is_multiple_of(segment)
            && let Some(next) = socket.front()
            && next.from == first.from
            && !next.copied
            && !next.multicast
            && next.bytes.len() <= segment
            && bytes.len() + segment <= DATAGRAM
        {
            bytes.extend_from_slice(&next.bytes);
            socket.pop_front();
        }
        self.station.receive(link, &mut bytes, segment, out);
        true
    }
}
