//! State transfer in parts: a [`State`] or [`Rejoin`] may be larger than a message of the ring.
//!
//! The sender cuts the encoded message into [`Part`]s and ends with a trailer: an otherwise empty message of the same
//! type that states the length. Only a few parts are in flight, so a new view cancels the rest, and other messages are
//! not queued behind them.
//!
//! The two messages belong to a [synchronization](super::sync). The *holders* have the winning replica, and the first
//! of them sends it as the `State`. The *receivers* adopt it, and each sends a `Rejoin` with what only it knows.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crm_core::cib::Element;
use crm_core::model::status;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Part, Rejoin, Secret, State};
use prost::Message;

use super::resolution::Resolution;
use crate::controller::cib::replica::{Replica, mark_to_wire};
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_to_wire;

/// The bytes of one part.
const PART: usize = 1 << 20;
/// How many parts are in flight at a time.
pub const WINDOW: usize = 4;
/// The largest message that is transferred in parts.
const MAX_TRANSFER: usize = 1024 << 20;

/// Sizes in bytes. Tests use smaller ones.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// The size of one part.
    pub part: usize,
    /// The largest message that is transferred in parts.
    pub transfer: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { part: PART, transfer: MAX_TRANSFER }
    }
}

/// What this member still has to send.
#[derive(Clone, Debug)]
struct Outgoing {
    /// The part of the encoded message that has not been sent yet.
    rest: Bytes,
    /// Where `rest` begins in the encoded message.
    offset: usize,
    trailer: Body,
}

/// The transfers of the current view.
#[derive(Clone, Debug, Default)]
pub(super) struct Transfer {
    sizes: Sizes,
    outgoing: Option<Outgoing>,
    /// The bytes that have arrived so far, by sender.
    incoming: BTreeMap<NodeId, Vec<u8>>,
    /// Members that are excluded because the state could not be transferred to them.
    unreached: BTreeSet<NodeId>,
}

impl Transfer {
    #[cfg(test)]
    pub(super) fn with_sizes(sizes: Sizes) -> Transfer {
        Transfer { sizes, ..Transfer::default() }
    }

    pub(super) fn cancel_outgoing(&mut self) {
        self.outgoing = None;
    }

    /// Cancels all transfers, because a new view begins.
    pub(super) fn cancel_all(&mut self) {
        self.cancel_outgoing();
        self.incoming.clear();
    }

    /// Prepares for a new exchange.
    pub(super) fn begin(&mut self) {
        self.cancel_outgoing();
        self.unreached.clear();
    }

    pub(super) fn has_failed_transfer(&self, node: NodeId) -> bool {
        self.unreached.contains(&node)
    }

    /// Adds a part to what has arrived from a member. A part that is out of sequence or over the limit is dropped, so
    /// that [`Self::assemble`] finds the message incomplete.
    pub(super) fn receive(&mut self, from: NodeId, part: &Part) {
        let received = self.incoming.entry(from).or_default();
        if part.offset == 0 {
            received.clear();
        }

        let fits = received.len() + part.data.len() <= self.sizes.transfer;
        let is_next_part = part.offset == received.len() as u64;
        if fits && is_next_part {
            received.extend_from_slice(&part.data);
        }
    }

    /// Decodes the parts that a member has sent, whose trailer announces `parts_bytes` bytes.
    ///
    /// Returns none if the message is no trailer (its `parts_bytes` is 0), or the parts are incomplete or unreadable.
    pub(super) fn assemble<M: Message + Default>(
        &mut self,
        from: NodeId,
        parts_bytes: u64,
    ) -> Option<M> {
        let received = self.incoming.remove(&from)?;
        if parts_bytes == 0 || received.len() as u64 != parts_bytes {
            return None;
        }
        M::decode(&received[..]).ok()
    }

    /// Excludes the receivers if the state, whose trailer announces `parts_bytes` bytes, was too large to send.
    pub(super) fn exclude_unreached(&mut self, resolution: &mut Resolution, parts_bytes: u64) {
        if parts_bytes <= self.sizes.transfer as u64 {
            return;
        }

        let unreached = std::mem::take(&mut resolution.receivers);
        resolution.excluded.extend(&unreached);
        if resolution.coordinator.is_some_and(|node| unreached.contains(&node)) {
            resolution.coordinator = resolution.holders.first().copied();
        }
        self.unreached = unreached;
    }

    /// Sends this replica to the members that need it.
    pub(super) fn send_state(
        &mut self,
        ring: RingId,
        replica: &Replica,
        secrets: Vec<Secret>,
        out: &mut Outbox,
    ) {
        let wire_ring = Some(ring_to_wire(ring));
        let state = State { ring: wire_ring, secrets, ..state_of(replica, replica.cib()) };

        let bytes = state.encoded_len();
        if bytes <= self.sizes.part {
            out.send(Body::State(state));
            return;
        }

        let trailer = State { ring: wire_ring, parts_bytes: bytes as u64, ..State::default() };
        self.send_in_parts(ring, &state, Body::State(trailer), out);
    }

    /// Sends what only this member knows: its operation history and transient attributes (`node_state`), its secrets,
    /// and its replica if that is a `branch` whose commits have to be merged.
    pub(super) fn send_rejoin(
        &mut self,
        ring: RingId,
        node_state: Option<&Element>,
        branch: Option<&Replica>,
        secrets: Vec<Secret>,
        out: &mut Outbox,
    ) {
        let wire_ring = Some(ring_to_wire(ring));
        // On the wire, an empty string stands for no node state.
        let node_state = node_state.map(ToString::to_string).unwrap_or_default();
        let branch = branch.map(state_without_status);
        let rejoin = Rejoin { ring: wire_ring, node_state, secrets, branch, parts_bytes: 0 };

        let bytes = rejoin.encoded_len();
        if bytes <= self.sizes.part {
            out.send(Body::Rejoin(rejoin));
            return;
        }

        let trailer = Rejoin { ring: wire_ring, parts_bytes: bytes as u64, ..Rejoin::default() };
        self.send_in_parts(ring, &rejoin, Body::Rejoin(trailer), out);
    }

    /// Sends the first parts of a message. Of one that is too large even for that, only the trailer is sent.
    fn send_in_parts(
        &mut self,
        ring: RingId,
        message: &impl Message,
        trailer: Body,
        out: &mut Outbox,
    ) {
        if message.encoded_len() > self.sizes.transfer {
            out.send(trailer);
            return;
        }

        self.outgoing = Some(Outgoing { rest: message.encode_to_vec().into(), offset: 0, trailer });
        for _ in 0..WINDOW {
            self.send_part(ring, out);
        }
    }

    /// Sends the next part, if there is one, and the trailer after the last.
    pub(super) fn send_part(&mut self, ring: RingId, out: &mut Outbox) {
        let Some(outgoing) = &mut self.outgoing else { return };

        let length = outgoing.rest.len().min(self.sizes.part);
        let data = outgoing.rest.split_to(length);
        let offset = outgoing.offset as u64;
        outgoing.offset += data.len();
        out.send(Body::Part(Part { ring: Some(ring_to_wire(ring)), offset, data }));

        if let Some(finished) = self.outgoing.take_if(|outgoing| outgoing.rest.is_empty()) {
            out.send(finished.trailer);
        }
    }
}

/// The message for a replica's configuration and all of its revisions.
fn state_without_status(replica: &Replica) -> State {
    let mut cib = replica.cib().clone();
    status::remove_section(&mut cib);
    state_of(replica, &cib)
}

/// The message for a replica whose document is `cib`.
fn state_of(replica: &Replica, cib: &Element) -> State {
    State {
        revisions: replica.revisions().to_wire(),
        cib: cib.to_string(),
        chain: replica.chain().0.to_vec().into(),
        links: replica.links_to_wire(),
        copy: Some(mark_to_wire(&replica.mark())),
        ..State::default()
    }
}
