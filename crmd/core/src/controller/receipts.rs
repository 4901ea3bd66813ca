//! Receipts for status changes that the sender relies on.
//!
//! The delivery of a message does not prove that any other node has it: the sender may have been cut off a moment
//! before. Each member therefore confirms such a change, and the sender waits for a majority.

use std::collections::BTreeSet;

use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::Receipt;
use crm_messaging::proto::peer::envelope::Body;

use super::Controller;
use super::wire::{ring_from_wire, ring_to_wire};

/// The members that have applied one message in one ring.
#[derive(Debug)]
pub(super) struct Receipts {
    ring: RingId,
    from: BTreeSet<NodeId>,
}

impl Receipts {
    pub(super) fn new(ring: RingId) -> Receipts {
        Receipts { ring, from: BTreeSet::new() }
    }

    pub(super) fn ring(&self) -> RingId {
        self.ring
    }
}

impl Controller {
    /// Confirms a message that has just been applied.
    pub(super) fn send_receipt(&mut self, to: NodeId, request: u64) {
        let receipt = Receipt { ring: Some(ring_to_wire(self.ring())), to: to.0, request };
        if to == self.settings.local {
            self.deliver_receipt(to, &receipt);
        } else {
            self.send(Body::Receipt(receipt));
        }
    }

    pub(super) fn deliver_receipt(&mut self, from: NodeId, receipt: &Receipt) {
        if receipt.to != self.settings.local.0 {
            return;
        }
        let ring = ring_from_wire(receipt.ring.as_ref());
        let note = |receipts: Option<&mut Receipts>| {
            receipts.filter(|r| r.ring == ring).into_iter().for_each(|r| _ = r.from.insert(from));
        };
        note(self.receipts_of_terms(receipt.request));
        note(self.receipts_of_ticket(receipt.request));
    }

    /// Whether a majority of all votes has confirmed, or every active member of a smaller view.
    pub(super) fn is_acknowledged(&self, receipts: &Receipts) -> bool {
        let votes = |node: &NodeId| self.settings.votes.get(node).copied().unwrap_or(1);
        let all: u32 = self.settings.nodes.keys().map(votes).sum();
        let members = self.view.iter().flat_map(|view| &view.members);
        let mut active = members.filter(|node| !self.refused.contains(node));
        receipts.from.contains(&self.settings.local)
            && (receipts.from.iter().map(votes).sum::<u32>() * 2 > all
                || active.all(|node| receipts.from.contains(node)))
    }
}
