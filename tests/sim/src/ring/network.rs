//! What happens to packets between nodes, each sealed as on a real network.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::time::Duration;

use crm_messaging::group::NodeId;
use crm_messaging::link::OVERHEAD;

use crate::{Rng, ms};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Packet {
    pub to: NodeId,
    pub from: NodeId,
    pub link: usize,
    pub multicast: bool,
    /// Copies have the number of their original.
    pub number: u64,
    /// There are others with this number.
    pub copied: bool,
    pub bytes: Vec<u8>,
}

/// The packets in flight, and the faults that they meet.
pub struct Network {
    /// Percent of packets that are lost.
    pub loss: u64,
    /// Percent of packets that arrive twice.
    pub duplicates: u64,
    /// The shortest and the longest delay, in microseconds.
    pub delay: (u64, u64),
    /// Directed pairs that carry nothing.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// The same on single links.
    pub broken: BTreeSet<(usize, NodeId, NodeId)>,
    /// Nodes to which the switch forwards no multicast.
    pub no_multicast: BTreeSet<NodeId>,
    /// What has left all nodes together, in bytes; a multicast counts once.
    pub bytes: usize,
    /// Percent of packets of which one byte is another on arrival.
    pub damage: u64,
    /// Percent of packets that somebody has recorded and sends again within ten seconds.
    pub replays: u64,
    /// Larger packets from that node get lost. Sizes are those of what is sealed.
    pub largest: (NodeId, usize),
    /// Larger packets from anybody get lost: there are no IP fragments.
    pub mtu: usize,
    /// To and from that node everything takes so much longer.
    pub slow: (NodeId, Duration),
    /// By the nanosecond of their arrival, and then in the order in which they were sent.
    wire: BinaryHeap<Reverse<(u64, u64, Box<Packet>)>>,
    sent: u64,
}

impl Default for Network {
    fn default() -> Network {
        Network {
            loss: 0,
            duplicates: 0,
            delay: (50, 150),
            cut: BTreeSet::new(),
            broken: BTreeSet::new(),
            no_multicast: BTreeSet::new(),
            bytes: 0,
            damage: 0,
            replays: 0,
            largest: (NodeId(0), 0),
            mtu: usize::MAX,
            slow: (NodeId(0), Duration::ZERO),
            wire: BinaryHeap::new(),
            sent: 0,
        }
    }
}

impl Network {
    /// A packet leaves its sender.
    pub(super) fn carry(&mut self, mut packet: Packet, now: Duration, rng: &mut Rng) {
        let size = packet.bytes.len() - OVERHEAD;
        let stuck = packet.from == self.largest.0 && size > self.largest.1;
        let dropped = packet.multicast && self.no_multicast.contains(&packet.to);
        if stuck || dropped || size > self.mtu {
            return;
        }
        self.sent += 1;
        packet.number = self.sent;
        let duplicated = self.duplicates > 0 && rng.percent(self.duplicates);
        let replayed = self.replays > 0 && rng.percent(self.replays);
        packet.copied = duplicated || replayed;
        if replayed {
            let later = now + ms(rng.below(10_000));
            self.put(packet.clone(), later, rng);
        }
        if duplicated {
            self.put(packet.clone(), now, rng);
        }
        self.put(packet, now, rng);
    }

    fn put(&mut self, mut packet: Packet, now: Duration, rng: &mut Rng) {
        if self.loss > 0 && rng.percent(self.loss) {
            return;
        }
        let (low, high) = self.delay;
        let mut delay = Duration::from_micros(low + rng.below(high - low + 1));
        if [packet.from, packet.to].contains(&self.slow.0) {
            delay += self.slow.1;
        }
        if self.damage > 0 && rng.percent(self.damage) {
            let place = rng.below(packet.bytes.len() as u64) as usize;
            packet.bytes[place] ^= 1 << rng.below(8);
        }
        self.sent += 1;
        self.wire.push(Reverse(((now + delay).as_nanos() as u64, self.sent, Box::new(packet))));
    }

    /// When the next packet arrives somewhere.
    pub(super) fn next(&self) -> Option<Duration> {
        self.wire.peek().map(|Reverse((time, ..))| Duration::from_nanos(*time))
    }

    /// A packet that arrives now.
    pub(super) fn arrival(&mut self, now: Duration) -> Option<Packet> {
        while self.next()? <= now {
            let Reverse((_, _, packet)) = self.wire.pop()?;
            let (from, to) = (packet.from, packet.to);
            let broken = &self.broken;
            if !self.cut.contains(&(from, to)) && !broken.contains(&(packet.link, from, to)) {
                return Some(*packet);
            }
        }
        None
    }
}
