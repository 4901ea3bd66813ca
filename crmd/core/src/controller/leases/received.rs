//! Records the [terms](super::terms) that a member publishes, and confirms them once they are on the local disk.
//!
//! A member's *terms* are its lease and the unmanaged resources that it would leave running without quorum. It sends
//! them as an *offer*, and relies on them when a majority has answered with a [receipt](crate::controller::receipts).

use std::collections::BTreeMap;

use crm_core::model::status::holds::Lease;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::LeaseTerms;

use super::holds;
use crate::controller::context::{Context, StatusWriter};
use crate::controller::outbox::Outbox;
use crate::controller::receipts;

/// The offers of other members that this one has not confirmed yet. Their terms have to survive a power loss here, so a
/// receipt waits for the disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Unconfirmed(BTreeMap<NodeId, ReceivedOffer>);

#[derive(Clone, Copy, Debug)]
struct ReceivedOffer {
    /// The ring in which the offer was delivered. It is not confirmed in any other.
    ring: RingId,
    request: u64,
}

impl Unconfirmed {
    /// Records the terms that a member has published.
    pub(super) fn on_terms(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        message: &LeaseTerms,
        out: &mut Outbox,
    ) {
        // A member may set only its own entry. Any other terms, such as empty ones, remove that entry.
        let entry = Lease::parse(&message.terms).filter(|entry| entry.member() == Some(from.0));
        let is_changed = cx.update(|status| holds::put(status, from, entry));
        // Unchanged terms may still be on their way to the disk.
        let must_store = is_changed || !cx.cib.has_stored_lease(from);
        if must_store {
            cx.persist(out);
        }

        // The receipt waits for the disk, except for this node's own terms and those that are already stored.
        if must_store && from != cx.local() {
            self.0.insert(from, ReceivedOffer { ring: cx.ring(), request: message.request });
        } else {
            self.0.remove(&from);
            receipts::confirm(cx, from, message.request, out);
        }
    }

    /// A write to the disk has ended. Confirms the offers that are stored, and drops those of earlier rings.
    pub(super) fn on_written(&mut self, cx: &Context, out: &mut Outbox) {
        self.0.retain(|&from, offer| {
            if offer.ring != cx.ring() {
                return false;
            }

            let is_stored = cx.cib.has_stored_lease(from);
            if is_stored {
                receipts::confirm(cx, from, offer.request, out);
            }
            !is_stored
        });
    }
}
