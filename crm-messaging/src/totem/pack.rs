//! Packing and fragmentation: small messages share a packet, and large ones are split.
//!
//! A payload is a sequence of *chunks*. Each has flags, its length, the total length of the message if it is the first
//! of several, and the bytes. Zeros end the payload. They pad the packets of a stream to one size, so that a single
//! system call can send them.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::group::NodeId;

const FIRST: u8 = 1;
const LAST: u8 = 2;
const LEAVE: u8 = 4;
/// The size of a chunk's flags and length.
const HEADER: usize = 3;
/// The size of the total length.
const TOTAL: usize = 4;
/// A smaller fragment is not worth its header.
const MIN_FRAGMENT: usize = 16;
/// A larger message begins only when the receivers have room for it; see [`Reassembly::has_room`].
const LARGE: usize = 1 << 20;
/// So many payloads share an allocation at most.
const SHARING: u32 = 32;

/// What a chunk completes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unpacked {
    /// A message.
    Message(Bytes),
    /// The sender announces that it leaves.
    Leave,
}

/// The messages that wait to be ordered: the paper's new message queue.
#[derive(Debug, Default)]
pub struct Outbox {
    queue: VecDeque<Bytes>,
    /// Bytes in `queue`.
    bytes: usize,
    /// How much of the first message is in packets already.
    begun: usize,
    /// This node leaves, and announces that after its last message.
    is_leaving: bool,
    has_announced: bool,
    /// Memory for the next payloads.
    spare: BytesMut,
}

/// A packet's payload, and what it completes.
#[derive(Debug)]
pub struct Packed {
    /// The chunks.
    pub payload: Bytes,
    /// Messages that end in it.
    pub messages: usize,
    /// Their bytes.
    pub bytes: usize,
}

impl Outbox {
    /// Queues a message.
    pub fn push(&mut self, data: Bytes) {
        self.bytes += data.len();
        self.queue.push_back(data);
    }

    /// Announces after all queued messages that this node leaves.
    pub fn leave(&mut self) {
        self.is_leaving = true;
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty() && !self.must_announce()
    }

    fn must_announce(&self) -> bool {
        self.is_leaving && !self.has_announced
    }

    /// Whether the next message is a large one that has not begun.
    pub fn needs_room(&self) -> bool {
        self.begun == 0 && self.queue.front().is_some_and(|message| message.len() > LARGE)
    }

    /// Roughly how many payloads of this size the queue will fill.
    pub fn packets(&self, size: usize) -> u32 {
        if self.needs_room() {
            // It must not take a share of the window from the messages that it waits for.
            return 1;
        }

        let bytes = self.bytes - self.begun + self.queue.len() * HEADER;
        let packets = bytes.div_ceil(size.max(1)).max(usize::from(self.must_announce()));
        u32::try_from(packets).unwrap_or(u32::MAX)
    }

    /// Starts a partly sent message again, and repeats the announcement of leaving, for the members of a new ring.
    pub fn rewind(&mut self) {
        self.begun = 0;
        self.has_announced = false;
    }

    /// Fills the next payload, at most `size` bytes. A large message begins only at the start of a payload, so
    /// the caller decides about it by looking at [`Outbox::needs_room`] first.
    pub fn pack(&mut self, size: usize) -> Option<Packed> {
        if self.is_empty() {
            return None;
        }

        let mut payload = self.allocate(size);
        let mut messages = 0;
        let mut bytes = 0;

        while payload.is_empty() || !self.needs_room() {
            let Some(is_complete) = self.put_chunk(&mut payload, size) else { break };

            if is_complete && let Some(message) = self.queue.pop_front() {
                self.bytes -= message.len();
                self.begun = 0;
                messages += 1;
                bytes += message.len();
            }
        }

        if !self.queue.is_empty() {
            payload.resize(size, 0);
        } else if self.must_announce() && size - payload.len() >= HEADER {
            payload.put_slice(&[FIRST | LAST | LEAVE, 0, 0]);
            self.has_announced = true;
        }
        Some(Packed { payload: payload.freeze(), messages, bytes })
    }

    /// An empty buffer for one payload.
    fn allocate(&mut self, size: usize) -> BytesMut {
        if self.spare.capacity() < size {
            let payloads = self.packets(size).clamp(1, SHARING) as usize;
            self.spare = BytesMut::with_capacity(size * payloads);
        }

        let rest = self.spare.split_off(size);
        std::mem::replace(&mut self.spare, rest)
    }

    /// Appends the next chunk of the first message, if there is one that fits. Returns whether it ends the message.
    fn put_chunk(&mut self, payload: &mut BytesMut, size: usize) -> Option<bool> {
        let message = self.queue.front()?;
        let unsent = &message[self.begun..];
        let room = size - payload.len();

        let is_first = self.begun == 0;
        let fits_whole = is_first && HEADER + unsent.len() <= room;
        let header = if is_first && !fits_whole { HEADER + TOTAL } else { HEADER };
        if !fits_whole && room < header + unsent.len().min(MIN_FRAGMENT) {
            return None;
        }

        let length = unsent.len().min(room - header).min(usize::from(u16::MAX));
        let is_last = length == unsent.len();
        let first_flag = if is_first { FIRST } else { 0 };
        let last_flag = if is_last { LAST } else { 0 };

        payload.put_u8(first_flag | last_flag);
        payload.put_u16_le(length as u16);
        if is_first && !is_last {
            payload.put_u32_le(message.len() as u32);
        }
        payload.put_slice(&unsent[..length]);

        self.begun += length;
        Some(is_last)
    }
}

/// Reassembles the messages of all senders.
#[derive(Debug)]
pub struct Reassembly {
    partial: BTreeMap<NodeId, Partial>,
    limit: usize,
}

/// A message whose end has not come yet.
#[derive(Debug)]
struct Partial {
    bytes: BytesMut,
    total: usize,
}

impl Reassembly {
    /// Accepts messages of at most that size.
    pub fn new(limit: usize) -> Reassembly {
        Reassembly { partial: BTreeMap::new(), limit }
    }

    /// Drops the incomplete messages. Their senders start them again in the new ring.
    pub fn clear(&mut self) {
        self.partial.clear();
    }

    /// The bytes that are set aside for the unfinished messages of all senders.
    pub fn reserved(&self) -> usize {
        self.partial.values().map(|partial| partial.total).sum()
    }

    /// Whether another large message may begin at this point of the order. All members have the same unfinished
    /// messages there, so a sender that asks its own copy bounds the memory of everybody.
    pub fn has_room(&self) -> bool {
        self.reserved() < self.limit
    }

    /// Reads the chunks of a payload in order. A malformed chunk ends it, and those before it stay valid.
    pub fn unpack(&mut self, sender: NodeId, mut payload: Bytes, out: &mut Vec<Unpacked>) {
        while payload.len() >= HEADER {
            let flags = payload.get_u8();
            let length = usize::from(payload.get_u16_le());
            let first = flags & FIRST != 0;
            let last = flags & LAST != 0;

            if flags & LEAVE != 0 {
                out.push(Unpacked::Leave);
                continue;
            }
            if flags == 0 && length == 0 {
                return;
            }

            if first && !last {
                let Ok(total) = payload.try_get_u32_le() else { return };
                let total = total as usize;
                self.partial.remove(&sender);
                if total <= self.limit {
                    let bytes = BytesMut::with_capacity(total);
                    self.partial.insert(sender, Partial { bytes, total });
                }
            }

            if payload.len() < length {
                return;
            }
            let chunk = payload.split_to(length);
            if first && last {
                out.push(Unpacked::Message(chunk));
            } else {
                self.append(sender, &chunk, last, out);
            }
        }
    }

    fn append(&mut self, sender: NodeId, chunk: &[u8], last: bool, out: &mut Vec<Unpacked>) {
        // Without a first chunk, this is the rest of a message that was dropped.
        let Some(Partial { bytes, total }) = self.partial.get_mut(&sender) else { return };
        if bytes.len() + chunk.len() > *total {
            self.partial.remove(&sender);
            return;
        }

        bytes.extend_from_slice(chunk);
        if last
            && let Some(Partial { bytes, total }) = self.partial.remove(&sender)
            && bytes.len() == total
        {
            out.push(Unpacked::Message(bytes.freeze()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn roundtrip(messages: &[Vec<u8>], size: usize) -> Vec<Unpacked> {
        let mut outbox = Outbox::default();
        for message in messages {
            outbox.push(Bytes::copy_from_slice(message));
        }
        let mut reassembly = Reassembly::new(1 << 20);
        let mut out = Vec::new();
        while let Some(packed) = outbox.pack(size) {
            assert!(packed.payload.len() <= size);
            reassembly.unpack(NodeId(1), packed.payload, &mut out);
        }
        out
    }

    #[test]
    fn a_message_begins_again_after_a_change_of_members() {
        let mut outbox = Outbox::default();
        outbox.push(Bytes::from(vec![7; 100]));
        let mut reassembly = Reassembly::new(1000);
        let mut out = Vec::new();
        reassembly.unpack(NodeId(1), outbox.pack(64).unwrap().payload, &mut out);
        outbox.rewind();
        reassembly.clear();
        while let Some(packed) = outbox.pack(64) {
            reassembly.unpack(NodeId(1), packed.payload, &mut out);
        }
        assert_eq!(out, [Unpacked::Message(Bytes::from(vec![7; 100]))]);
    }

    #[test]
    fn leaving_comes_last() {
        let mut outbox = Outbox::default();
        outbox.leave();
        outbox.push(Bytes::from_static(b"x"));
        let mut out = Vec::new();
        Reassembly::new(10).unpack(NodeId(1), outbox.pack(64).unwrap().payload, &mut out);
        assert_eq!(out, [Unpacked::Message(Bytes::from_static(b"x")), Unpacked::Leave]);
        assert!(outbox.is_empty());
    }

    proptest! {
        #[test]
        fn what_goes_in_comes_out(
            messages in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..300), 0..20),
            size in 40usize..400,
        ) {
            let expected: Vec<Unpacked> =
                messages.iter().map(|m| Unpacked::Message(Bytes::copy_from_slice(m))).collect();
            prop_assert_eq!(roundtrip(&messages, size), expected);
        }

        #[test]
        fn no_payload_panics(payload in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut out = Vec::new();
            Reassembly::new(1000).unpack(NodeId(1), Bytes::from(payload), &mut out);
        }
    }
}
