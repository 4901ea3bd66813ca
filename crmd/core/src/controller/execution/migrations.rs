//! Holds back a live migration until its target has confirmed the order with a receipt.
//!
//! An *order* is the coordinator's broadcast request for an operation, here `migrate_to`. The source runs it, and the
//! target broadcasts a *receipt* for it. If the target is a remote node, the member that is connected to it does.
//!
//! The delivery of an order does not prove that any other node has it: this node may have been cut off a moment before,
//! while the hypervisors still reach each other. The other nodes would then fence this one, and start a second copy
//! beside the migrated one. That would violate invariant R1: a resource is active on at most one node.

use std::collections::BTreeMap;

use crm_messaging::proto::peer::{Order, Receipt};

use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::events::Event;
use crate::controller::facts::migrations::confirming_member;
use crate::controller::operations;
use crate::controller::outbox::Outbox;

/// The `migrate_to` orders that this member has not begun, by transition key.
#[derive(Clone, Debug, Default)]
pub struct HeldMigrations(BTreeMap<String, Order>);

impl HeldMigrations {
    /// Passes an order on for execution, unless this member has to run it and it needs a receipt.
    pub fn admit(&mut self, cx: &Context, order: Box<Order>, out: &mut Outbox) {
        let awaits_receipt = order.node == cx.local().0 && confirming_member(cx, &order).is_some();
        if awaits_receipt {
            self.0.insert(order.key.clone(), *order);
        } else {
            out.raise(Event::OrderDue(order));
        }
    }

    /// Passes on the order that a receipt confirms.
    pub fn on_receipt(&mut self, receipt: &Receipt, out: &mut Outbox) {
        if let Some(order) = self.0.remove(&receipt.order) {
            out.raise(Event::OrderDue(Box::new(order)));
        }
    }

    /// A view has ended, and its receipts may never come. The resources stay where they are until the next plan.
    pub fn abandon(&mut self, cx: &Context, out: &mut Outbox) {
        for order in std::mem::take(&mut self.0).into_values() {
            let resource = order.resource;
            let source = Host::of(cx.local(), &order.remote);
            let reason = format!(
                "the migration of {resource} was not begun, because the membership has changed"
            );
            // The order is on record as pending. This closes that entry, so that the resource is probed or stopped.
            operations::abandon(cx, &source, &resource, reason, out);
        }
    }
}
