//! The received packets of one ring, which are kept until they are delivered and no member can request them.

use std::collections::VecDeque;

use bytes::Bytes;

use super::types::Seq;
use crate::group::{NodeId, RingId};

/// How far beyond the aru packets are kept. Flow control lets no sender get that far ahead.
const MAX_SPAN: u64 = 16_384;

/// A data packet without its ring and sequence number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPacket {
    /// The node whose messages it carries.
    pub sender: NodeId,
    /// Its old ring and its sequence number there, if Recovery has retransmitted it.
    pub recovered: Option<(RingId, Seq)>,
    /// Chunks of messages.
    pub payload: Bytes,
}

/// The packets from the first that a member may still need to the highest received.
#[derive(Clone, Debug, Default)]
pub struct PacketBuffer {
    /// The packets up to this one have been discarded.
    discarded: Seq,
    /// The packets after `discarded`.
    slots: VecDeque<Option<StoredPacket>>,
    aru: Seq,
}

impl PacketBuffer {
    /// This node's aru: it has received all packets up to this one.
    pub fn aru(&self) -> Seq {
        self.aru
    }

    /// The highest sequence number received.
    pub fn high_seq(&self) -> Seq {
        Seq(self.discarded.0 + self.slots.len() as u64)
    }

    /// Stores a packet. Returns `false` for a duplicate, and for one that is too far ahead.
    pub fn insert(&mut self, seq: Seq, packet: StoredPacket) -> bool {
        if seq <= self.discarded || seq.0.saturating_sub(self.aru.0) > MAX_SPAN {
            return false;
        }

        let index = (seq.0 - self.discarded.0 - 1) as usize;
        if index >= self.slots.len() {
            self.slots.resize(index + 1, None);
        }
        if self.slots[index].is_some() {
            return false;
        }

        self.slots[index] = Some(packet);
        while self.get(self.aru.next()).is_some() {
            self.aru = self.aru.next();
        }
        true
    }

    /// The packet with this sequence number, if it is stored.
    pub fn get(&self, seq: Seq) -> Option<&StoredPacket> {
        let index = seq.0.checked_sub(self.discarded.0 + 1)?;
        self.slots.get(usize::try_from(index).ok()?)?.as_ref()
    }

    /// The stored packets above `after`, up to and including `through`.
    pub fn range(&self, after: Seq, through: Seq) -> impl Iterator<Item = (Seq, &StoredPacket)> {
        let last = through.min(self.high_seq());
        (after.0 + 1..=last.0).map(Seq).filter_map(|seq| Some((seq, self.get(seq)?)))
    }

    /// Discards the packets up to `through`, but none beyond the aru.
    pub fn discard(&mut self, through: Seq) {
        while self.discarded < through.min(self.aru) && self.slots.pop_front().is_some() {
            self.discarded = self.discarded.next();
        }
    }

    /// The first `limit` sequence numbers up to `through` that have not been received.
    pub fn missing(&self, through: Seq, limit: usize) -> Vec<Seq> {
        (self.aru.0 + 1..=through.0)
            .map(Seq)
            .filter(|seq| self.get(*seq).is_none())
            .take(limit)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet() -> StoredPacket {
        StoredPacket { sender: NodeId(1), recovered: None, payload: Bytes::new() }
    }

    #[test]
    fn gaps_hold_the_aru_back_and_are_listed() {
        let mut buffer = PacketBuffer::default();
        assert!(buffer.insert(Seq(1), packet()) && buffer.insert(Seq(4), packet()));
        assert_eq!((buffer.aru(), buffer.high_seq()), (Seq(1), Seq(4)));
        assert_eq!(buffer.missing(Seq(6), 10), [Seq(2), Seq(3), Seq(5), Seq(6)]);
        assert!(buffer.insert(Seq(3), packet()) && buffer.insert(Seq(2), packet()));
        assert!(!buffer.insert(Seq(2), packet()));
        assert_eq!(buffer.aru(), Seq(4));
    }

    #[test]
    fn nothing_is_discarded_before_it_was_received() {
        let mut buffer = PacketBuffer::default();
        buffer.insert(Seq(1), packet());
        buffer.insert(Seq(3), packet());
        buffer.discard(Seq(3));
        assert!(buffer.get(Seq(1)).is_none() && buffer.get(Seq(3)).is_some());
        assert!(!buffer.insert(Seq(1), packet()));
        assert!(buffer.insert(Seq(2), packet()));
        assert_eq!(buffer.aru(), Seq(3));
    }

    #[test]
    fn a_packet_far_ahead_costs_nothing() {
        let mut buffer = PacketBuffer::default();
        assert!(!buffer.insert(Seq(u64::MAX), packet()));
        assert!(!buffer.insert(Seq(MAX_SPAN + 1), packet()));
        assert_eq!(buffer.high_seq(), Seq(0));
    }
}
