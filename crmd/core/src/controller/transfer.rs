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
use crm_messaging::engine::MAX_MESSAGE;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Part, Rejoin, State};
use prost::Message;

use super::Controller;
use super::features::Feature;
use super::join::Resolution;
use super::replica::mark_to_wire;
use super::status;
use super::wire::ring_to_wire;

/// Bytes of one part.
const PART: usize = 1 << 20;
/// Parts in flight.
const WINDOW: usize = 4;
/// The largest message that is transferred in parts.
const MAX_TRANSFER: usize = 1024 << 20;

/// Sizes in bytes. Tests use smaller ones.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    part: usize,
    /// What fits one message of the ring, with room for the envelope.
    single: usize,
    transfer: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { part: PART, single: MAX_MESSAGE - 1024, transfer: MAX_TRANSFER }
    }
}

/// What this member still has to send.
#[derive(Debug)]
struct Outgoing {
    rest: Bytes,
    offset: usize,
    trailer: Body,
}

/// The transfers of the current view.
#[derive(Debug, Default)]
pub(super) struct Transfer {
    sizes: Sizes,
    outgoing: Option<Outgoing>,
    incoming: BTreeMap<NodeId, Vec<u8>>,
    /// Members whose release cannot receive parts.
    outdated: BTreeSet<NodeId>,
    /// Members that are excluded because the state could not be transferred to them.
    excluded: BTreeSet<NodeId>,
}

impl Transfer {
    /// Cancels what this member is sending.
    pub(super) fn cancel(&mut self) {
        self.outgoing = None;
    }

    /// Cancels all transfers, because a view with these members begins.
    pub(super) fn enter(&mut self, members: &BTreeSet<NodeId>) {
        self.cancel();
        self.incoming.clear();
        self.outdated.retain(|node| members.contains(node));
    }

    /// The members have been compared, and an exchange begins.
    pub(super) fn begin(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        self.cancel();
        self.excluded.clear();
        let is_older =
            |(_, hello): &(&NodeId, &Hello)| hello.feature_level < Feature::Release02 as u32;
        self.outdated = hellos.iter().filter(is_older).map(|(&node, _)| node).collect();
    }

    /// Whether a member depends on the state fitting one message.
    pub(super) fn needs_single_message(&self) -> bool {
        !self.outdated.is_subset(&self.excluded)
    }

    /// Whether a member is excluded because the state could not be transferred to it.
    pub(super) fn is_excluded(&self, node: NodeId) -> bool {
        self.excluded.contains(&node)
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
    pub(super) fn exclude_unreached(&mut self, resolution: &mut Resolution, bytes: u64) {
        let is_reached =
            |node: &NodeId| bytes <= self.sizes.transfer as u64 && !self.outdated.contains(node);
        let (reached, unreached): (BTreeSet<NodeId>, _) =
            resolution.takers.iter().copied().partition(is_reached);
        // An older member would not do the same, and all must agree on who is a member.
        if bytes == 0 || resolution.holders.iter().any(|node| self.outdated.contains(node)) {
            return;
        }
        resolution.takers = reached;
        resolution.refused.extend(&unreached);
        if resolution.coordinator.is_some_and(|node| unreached.contains(&node)) {
            resolution.coordinator = resolution.holders.first().copied();
        }
        self.excluded = unreached;
    }
}

impl Controller {
    /// Sends this replica to the members that need it.
    pub(super) fn send_state(&mut self) {
        let cib = self.replica.cib().to_string();
        let single = self.transfer.sizes.single;
        let room = match self.transfer.needs_single_message() {
            // An eighth is left for the secrets.
            true => (single - single / 8).saturating_sub(cib.len()),
            false => usize::MAX,
        };
        let ring = Some(ring_to_wire(self.ring()));
        let state = State {
            ring,
            revisions: self.replica.revisions().to_wire(room),
            cib,
            chain: self.replica.chain().0.to_vec().into(),
            links: self.replica.links_to_wire(),
            secrets: self.vault.to_wire(),
            copy: Some(mark_to_wire(&self.replica.mark())),
            parts_bytes: 0,
        };
        let bytes = state.encoded_len();
        if bytes <= self.largest_single() {
            return self.send(Body::State(state));
        }
        let trailer = State { ring, parts_bytes: bytes as u64, ..State::default() };
        self.send_in_parts(&state, Body::State(trailer));
    }

    /// Sends what only this member knows: its operation history, its transient attributes and its secrets.
    pub(super) fn send_rejoin(&mut self) {
        let own = status::node_state(self.replica.cib(), self.settings.local);
        let node_state = own.filter(|_| self.position.is_some()).map(ToString::to_string);
        let ring = Some(ring_to_wire(self.ring()));
        let rejoin = Rejoin {
            ring,
            node_state: node_state.unwrap_or_default(),
            secrets: self.vault.to_wire(),
            parts_bytes: 0,
        };
        let bytes = rejoin.encoded_len();
        if bytes <= self.largest_single() {
            return self.send(Body::Rejoin(rejoin));
        }
        let trailer = Body::Rejoin(Rejoin { ring, parts_bytes: bytes as u64, ..Rejoin::default() });
        match self.transfer.needs_single_message() {
            // Every member must get the same. Without a history, the resources of this node are probed again.
            true => self.send(trailer),
            false => self.send_in_parts(&rejoin, trailer),
        }
    }

    fn largest_single(&self) -> usize {
        let sizes = self.transfer.sizes;
        if self.transfer.needs_single_message() { sizes.single } else { sizes.part }
    }

    fn send_in_parts(&mut self, message: &impl Message, trailer: Body) {
        if message.encoded_len() > self.transfer.sizes.transfer {
            return self.send(trailer);
        }
        let rest = message.encode_to_vec().into();
        self.transfer.outgoing = Some(Outgoing { rest, offset: 0, trailer });
        (0..WINDOW).for_each(|_| self.send_part());
    }

    /// Sends the next part, if there is one, and the trailer after the last.
    pub(super) fn send_part(&mut self) {
        let ring = Some(ring_to_wire(self.ring()));
        let Some(outgoing) = &mut self.transfer.outgoing else { return };
        let data = outgoing.rest.split_to(outgoing.rest.len().min(self.transfer.sizes.part));
        let offset = outgoing.offset as u64;
        outgoing.offset += data.len();
        self.send(Body::Part(Part { ring, offset, data }));
        if let Some(finished) = self.transfer.outgoing.take_if(|outgoing| outgoing.rest.is_empty())
        {
            self.send(finished.trailer);
        }
    }

    /// The warning for a member that is excluded because the state could not be transferred to it.
    pub(super) fn transfer_trouble(&self, node: NodeId) -> Option<String> {
        let remedy = match self.transfer.outdated.contains(&node) {
            true => "upgrade that node, or make the CIB smaller and restart its daemon",
            false => "make the CIB smaller, then restart the daemon on that node",
        };
        let name = self.name_of(node);
        let is_excluded = self.transfer.is_excluded(node) && self.refused.contains(&node);
        is_excluded.then(|| {
            format!("{name} cannot join, because the CIB is too large to transfer to it: {remedy}")
        })
    }
}

#[cfg(test)]
mod tests;
