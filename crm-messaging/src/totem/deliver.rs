//! Receiving data packets, and delivering their messages to the application in the agreed order.

use bytes::Bytes;

use super::buffer::StoredPacket;
use super::pack::{Packed, Unpacked};
use super::ring::Ring;
use super::state::{Confirmation, State};
use super::types::Effect;
use super::wire::Data;
use crate::group::NodeId;
use crate::invariant;

impl Ring {
    pub(super) fn on_data(&mut self, data: Data) {
        let Data { ring, seq, sender, recovered, payload } = data;
        let packet = StoredPacket { sender, recovered, payload };

        match &mut self.state {
            State::Operational if ring == self.current.id => {
                if self.current.receive(seq, packet) {
                    self.deliver();
                }
            }
            // The packet is delivered at the end of Recovery.
            State::Gather(_) if ring == self.current.id => {
                self.current.packets.insert(seq, packet);
            }
            State::Recovery(recovery) if ring == recovery.new_ring.id => {
                // The new ring's token has started, so the commit token has completed its rotations.
                recovery.commit_retransmission = None;

                if let Some((old_ring, old_seq)) = recovered
                    && old_ring == self.current.id
                {
                    let original = StoredPacket { recovered: None, ..packet.clone() };
                    self.current.packets.insert(old_seq, original);
                }
                recovery.new_ring.receive(seq, packet);
            }
            // From Commit on, the old ring's own packets are ignored. The commit token lists what this node has, and
            // the other members rely on that.
            State::Operational | State::Gather(_) | State::Commit(_) | State::Recovery(_) => {}
        }
    }

    /// Delivers the installed ring's packets, up to the first gap.
    pub(super) fn deliver(&mut self) {
        if self.confirmation != Confirmation::Confirmed {
            return;
        }

        while let Some(packet) = self.current.packets.get(self.delivered.next()) {
            self.delivered = self.delivered.next();

            // A recovered packet belongs to an old ring, and was delivered with that.
            if packet.recovered.is_none() {
                self.deliver_payload(packet.sender, packet.payload.clone());
            }
        }
    }

    /// Delivers the messages that end in this payload.
    pub(super) fn deliver_payload(&mut self, from: NodeId, payload: Bytes) {
        let mut completed = Vec::new();
        self.reassembly.unpack(from, payload, &mut completed);

        for item in completed {
            match item {
                Unpacked::Message(data) => {
                    self.counters.delivered += 1;
                    self.effects.push(Effect::Deliver { from, data });
                }
                Unpacked::Leave => {
                    self.left.insert(from);
                    if from == self.config.me {
                        self.leave_seq = Some(self.delivered);
                    }
                }
            }
        }
    }

    /// Orders and delivers the queued messages of a singleton ring, which needs no token.
    pub(super) fn deliver_own_messages(&mut self) {
        if !invariant!(self.current.is_singleton(), "messages are ordered without the token") {
            return self.fail();
        }
        if self.congested {
            return;
        }

        while let Some(packed) = self.outbox.pack(self.max_payload()) {
            self.delivered = self.delivered.next();
            self.report_ordered(&packed);
            self.deliver_payload(self.config.me, packed.payload);
        }
    }

    /// Reports the messages that have left the queue with this payload.
    pub(super) fn report_ordered(&mut self, packed: &Packed) {
        if packed.messages > 0 {
            self.counters.sent += packed.messages as u64;
            self.effects.push(Effect::Ordered { messages: packed.messages, bytes: packed.bytes });
        }
    }
}
