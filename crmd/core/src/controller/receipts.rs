//! Receipts for status changes that the sender relies on.
//!
//! The delivery of a message does not prove that any other node has it: the sender may have been cut off a moment
//! before. Each member therefore confirms such a change, and the sender waits for a majority.

use std::collections::BTreeSet;

use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::Receipt;
use crm_messaging::proto::peer::envelope::Body;

use super::context::Context;
use super::events::Event;
use super::outbox::Outbox;
use super::wire::ring_from_wire;

/// The members that have applied one message in one ring.
#[derive(Clone, Debug)]
pub struct Receipts {
    ring: RingId,
    from: BTreeSet<NodeId>,
}

impl Receipts {
    pub fn new(ring: RingId) -> Receipts {
        Receipts { ring, from: BTreeSet::new() }
    }

    pub fn ring(&self) -> RingId {
        self.ring
    }

    /// Counts a receipt if it is addressed to this node and was sent in the same ring.
    pub fn add(&mut self, cx: &Context, from: NodeId, receipt: &Receipt) {
        if receipt.to == cx.local().0 && ring_from_wire(receipt.ring.as_ref()) == self.ring {
            self.from.insert(from);
        }
    }

    /// Whether a majority of all votes has confirmed, or every active member of a smaller view.
    pub fn are_sufficient(&self, cx: &Context) -> bool {
        let mut active = cx.membership.active_members();
        self.from.contains(&cx.local())
            && (cx.roster.is_majority(&self.from) || active.all(|node| self.from.contains(&node)))
    }
}

/// Confirms a message that has just been applied.
pub fn confirm(cx: &Context, to: NodeId, request: u64, out: &mut Outbox) {
    let receipt = Receipt { ring: cx.wire_ring(), to: to.0, request, ..Receipt::default() };
    match to == cx.local() {
        true => out.raise(Event::OwnReceipt(receipt)),
        false => out.send(Body::Receipt(receipt)),
    }
}
