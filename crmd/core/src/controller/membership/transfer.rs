//! State transfer in parts: a [`State`] or [`Rejoin`] may be larger than a message of the ring.
//!
//! The sender cuts the encoded message into [`Part`]s and ends with a trailer: an otherwise empty message of the same
//! type that states the length. Only a few parts are in flight, so a new view cancels the rest, and other messages are
//! not queued behind them.
//!
//! Older releases ignore parts, so they get a single message whenever it fits. If it does not, an older member that is
//! in sync takes the trailer for the state, which it does not need. An older member that does need the state cannot
//! read the trailer and excludes itself. The others exclude it too and keep working.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crm_core::cib::Element;
use crm_core::model::status;
use crm_messaging::engine::MAX_MESSAGE;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Part, Rejoin, Secret, State};
use prost::Message;

use super::Capabilities;
use super::resolution::Resolution;
use crate::controller::cib::replica::{Replica, mark_to_wire};
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_to_wire;

/// Bytes of one part.
const PART: usize = 1 << 20;
/// Parts in flight.
pub const WINDOW: usize = 4;
/// The largest message that is transferred in parts.
const MAX_TRANSFER: usize = 1024 << 20;

/// Sizes in bytes. Tests use smaller ones.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    pub part: usize,
    /// What fits one message of the ring, with room for the envelope.
    pub single: usize,
    pub transfer: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { part: PART, single: MAX_MESSAGE - 1024, transfer: MAX_TRANSFER }
    }
}

/// What this member still has to send.
#[derive(Clone, Debug)]
struct Outgoing {
    rest: Bytes,
    offset: usize,
    trailer: Body,
}

/// The circumstances of a transfer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sending {
    pub(super) ring: RingId,
    /// Some member cannot receive parts.
    pub(super) single_message: bool,
}

/// The transfers of the current view.
#[derive(Clone, Debug, Default)]
pub(super) struct Transfer {
    sizes: Sizes,
    outgoing: Option<Outgoing>,
    incoming: BTreeMap<NodeId, Vec<u8>>,
    /// Members that are excluded because the state could not be transferred to them.
    unreached: BTreeSet<NodeId>,
}

impl Transfer {
    #[cfg(test)]
    pub(super) fn with_sizes(sizes: Sizes) -> Transfer {
        Transfer { sizes, ..Transfer::default() }
    }

    /// Cancels what this member is sending.
    pub(super) fn cancel(&mut self) {
        self.outgoing = None;
    }

    /// Cancels all transfers, because a new view begins.
    pub(super) fn cancel_all(&mut self) {
        self.cancel();
        self.incoming.clear();
    }

    /// An exchange begins.
    pub(super) fn begin(&mut self) {
        self.cancel();
        self.unreached.clear();
    }

    pub(super) fn needs_single_message(&self, capabilities: &Capabilities) -> bool {
        !capabilities.without_parts().is_subset(&self.unreached)
    }

    pub(super) fn is_unreached(&self, node: NodeId) -> bool {
        self.unreached.contains(&node)
    }

    /// Adds a part to what has arrived from a member.
    pub(super) fn receive(&mut self, from: NodeId, part: &Part) {
        let received = self.incoming.entry(from).or_default();
        if part.offset == 0 {
            received.clear();
        }
        let fits = received.len() + part.data.len() <= self.sizes.transfer;
        if fits && part.offset == received.len() as u64 {
            received.extend_from_slice(&part.data);
        }
    }

    /// The message that a trailer announces as `bytes` long, if it is a trailer and all parts have arrived.
    pub(super) fn assemble<M: Message + Default>(&mut self, from: NodeId, bytes: u64) -> Option<M> {
        let received = self.incoming.remove(&from)?;
        (bytes > 0 && received.len() as u64 == bytes).then(|| M::decode(&received[..]).ok())?
    }

    /// Excludes the members that cannot have received a state of `bytes` bytes in parts.
    pub(super) fn exclude_unreached(
        &mut self,
        capabilities: &Capabilities,
        resolution: &mut Resolution,
        bytes: u64,
    ) {
        let older = capabilities.without_parts();
        // An older holder would not do the same, and all must agree on who is a member.
        if bytes == 0 || !resolution.holders.is_disjoint(&older) {
            return;
        }
        let is_reached =
            |node: &NodeId| bytes <= self.sizes.transfer as u64 && !older.contains(node);
        let (reached, unreached): (BTreeSet<NodeId>, _) =
            resolution.receivers.iter().copied().partition(is_reached);
        resolution.receivers = reached;
        resolution.excluded.extend(&unreached);
        if resolution.coordinator.is_some_and(|node| unreached.contains(&node)) {
            resolution.coordinator = resolution.holders.first().copied();
        }
        self.unreached = unreached;
    }

    /// Sends this replica to the members that need it.
    pub(super) fn send_state(
        &mut self,
        sending: Sending,
        replica: &Replica,
        secrets: Vec<Secret>,
        out: &mut Outbox,
    ) {
        let cib = replica.cib().to_string();
        let room = match sending.single_message {
            // An eighth is left for the secrets.
            true => (self.sizes.single - self.sizes.single / 8).saturating_sub(cib.len()),
            false => usize::MAX,
        };
        let ring = Some(ring_to_wire(sending.ring));
        let state = State { ring, secrets, ..state_of(replica, cib, room) };
        let bytes = state.encoded_len();
        if bytes <= self.largest_single(sending) {
            return out.send(Body::State(state));
        }
        let trailer = State { ring, parts_bytes: bytes as u64, ..State::default() };
        self.send_in_parts(sending.ring, &state, Body::State(trailer), out);
    }

    /// Sends what only this member knows: its operation history, its transient attributes, its secrets, and a `branch` to be merged.
    pub(super) fn send_rejoin(
        &mut self,
        sending: Sending,
        node_state: Option<&Element>,
        branch: Option<&Replica>,
        secrets: Vec<Secret>,
        out: &mut Outbox,
    ) {
        let ring = Some(ring_to_wire(sending.ring));
        let node_state = node_state.map(ToString::to_string).unwrap_or_default();
        let branch = branch.map(|replica| {
            let mut cib = replica.cib().clone();
            status::remove_section(&mut cib);
            state_of(replica, cib.to_string(), usize::MAX)
        });
        let rejoin = Rejoin { ring, node_state, secrets, branch, parts_bytes: 0 };
        let bytes = rejoin.encoded_len();
        if bytes <= self.largest_single(sending) {
            return out.send(Body::Rejoin(rejoin));
        }
        let trailer = Body::Rejoin(Rejoin { ring, parts_bytes: bytes as u64, ..Rejoin::default() });
        match sending.single_message {
            // Every member must get the same. Without a history, the resources of this node are probed again.
            true => out.send(trailer),
            false => self.send_in_parts(sending.ring, &rejoin, trailer, out),
        }
    }

    fn largest_single(&self, sending: Sending) -> usize {
        if sending.single_message { self.sizes.single } else { self.sizes.part }
    }

    fn send_in_parts(
        &mut self,
        ring: RingId,
        message: &impl Message,
        trailer: Body,
        out: &mut Outbox,
    ) {
        if message.encoded_len() > self.sizes.transfer {
            return out.send(trailer);
        }
        self.outgoing = Some(Outgoing { rest: message.encode_to_vec().into(), offset: 0, trailer });
        (0..WINDOW).for_each(|_| self.send_part(ring, out));
    }

    /// Sends the next part, if there is one, and the trailer after the last.
    pub(super) fn send_part(&mut self, ring: RingId, out: &mut Outbox) {
        let Some(outgoing) = &mut self.outgoing else { return };
        let data = outgoing.rest.split_to(outgoing.rest.len().min(self.sizes.part));
        let offset = outgoing.offset as u64;
        outgoing.offset += data.len();
        out.send(Body::Part(Part { ring: Some(ring_to_wire(ring)), offset, data }));
        if let Some(finished) = self.outgoing.take_if(|outgoing| outgoing.rest.is_empty()) {
            out.send(finished.trailer);
        }
    }
}

/// A replica with the text `cib`, and with as many revisions as fit into `room` bytes.
fn state_of(replica: &Replica, cib: String, room: usize) -> State {
    State {
        revisions: replica.revisions().to_wire(room),
        cib,
        chain: replica.chain().0.to_vec().into(),
        links: replica.links_to_wire(),
        copy: Some(mark_to_wire(&replica.mark())),
        ..State::default()
    }
}

/// The warning for a member that is excluded because the state could not be transferred to it.
pub(super) fn warning(capabilities: &Capabilities, node: NodeId, name: &str) -> String {
    let remedy = match capabilities.without_parts().contains(&node) {
        true => "upgrade that node, or make the CIB smaller and restart its daemon",
        false => "make the CIB smaller, then restart the daemon on that node",
    };
    format!("{name} cannot join, because the CIB is too large to transfer to it: {remedy}")
}
