//! Ticket changes that outlive partitions and restarts.
//!
//! A ticket that is revoked here may be granted at another site, so an acknowledged revocation must never be undone by
//! accident. Only a partition with quorum may grant or activate a ticket; any partition may revoke one.
//!
//! The status has a record of the last change of each ticket attribute, with a stamp that is later than every stamp
//! known when the change was made. When replicas are merged, the later record wins. Revocations are also written to
//! disk. Grants are not, because they end when the whole cluster stops.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::proto::TicketUpdate;
use crm_core::model::status::tickets::{self, Switch, TicketChange};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Receipt, TicketChange as Message};

use super::commits::COMMIT_TIMEOUT;
use super::context::{Context, StatusWriter};
use super::outbox::Outbox;
use super::receipts::{self, Receipts};
use super::{Refusal, Reply, RequestId};

/// Changes of local clients that may be in progress.
const MAX_PENDING: usize = 1024;

/// The changes of local clients that have not been answered.
#[derive(Clone, Debug, Default)]
pub struct Tickets {
    pending: BTreeMap<u64, Pending>,
}

#[derive(Clone, Debug)]
struct Pending {
    client: RequestId,
    message: Message,
    until: Duration,
    /// Set while the change is applied here and awaits confirmation.
    receipts: Option<Receipts>,
    /// It has been applied here at least once.
    was_applied: bool,
    /// The stamp that the disk must have.
    stamp: u64,
}

impl Tickets {
    pub fn wake_at(&self) -> Option<Duration> {
        self.pending.values().map(|pending| pending.until).min()
    }

    /// A local client changes a ticket.
    pub fn update(
        &mut self,
        cx: &Context,
        client: RequestId,
        update: TicketUpdate,
        out: &mut Outbox,
    ) {
        if self.pending.len() >= MAX_PENDING {
            return out.refuse(client, Refusal::NotNow, "too many requests are waiting");
        }
        if !cx.roster.newest().contains(cx.local()) {
            let text = "this node has been removed from the cluster: change the ticket on a member";
            return out.refuse(client, Refusal::NotNow, text);
        }
        let request = out.next_request();
        let message = Message {
            request,
            ticket: update.ticket,
            set: update.set,
            unset: update.unset,
            forget: update.forget,
            time_s: cx.moment().epoch,
            time_ms: cx.now.wall_ms,
        };
        if needs_quorum(&message) && cx.view().is_some_and(|view| !view.quorate) {
            return out.refuse(client, Refusal::NotNow, no_quorum(&message.ticket));
        }
        out.send(Body::Ticket(message.clone()));
        let until = cx.now.mono + COMMIT_TIMEOUT;
        self.pending.insert(
            request,
            Pending { client, message, until, receipts: None, was_applied: false, stamp: 0 },
        );
    }

    /// A change has been delivered.
    pub fn on_change(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        message: &Message,
        out: &mut Outbox,
    ) {
        let is_refused = !cx.has_quorum() && needs_quorum(message);
        let mut revoked = None;
        if !is_refused {
            let change = TicketChange {
                ticket: &message.ticket,
                set: message.set.iter().map(|(name, value)| (&**name, &**value)).collect(),
                unset: message.unset.iter().map(String::as_str).collect(),
                forget: message.forget,
                now: message.time_s,
            };
            let before = cx.document().clone();
            cx.update(|status| revoked = status.record_ticket_change(&change, message.time_ms));
            if tickets::find(cx.document(), change.ticket) != tickets::find(&before, change.ticket)
            {
                let text = format!("the ticket {} has changed", message.ticket);
                out.record(Entry::new(Code::TicketChanged, "", text.clone()));
                out.replan(text);
            }
        }
        if revoked.is_some() {
            cx.persist(out);
        }
        if from == cx.local()
            && let Some(mut pending) = self.pending.remove(&message.request)
        {
            if is_refused && pending.was_applied {
                out.refuse(pending.client, Refusal::Unknown, unconfirmed(&message.ticket));
            } else if is_refused {
                out.refuse(pending.client, Refusal::NotNow, no_quorum(&message.ticket));
            } else {
                pending.receipts = Some(Receipts::new(cx.ring()));
                (pending.was_applied, pending.stamp) = (true, revoked.unwrap_or(0));
                self.pending.insert(message.request, pending);
            }
        }
        if !is_refused {
            receipts::confirm(cx, from, message.request, out);
        }
    }

    pub fn on_receipt(&mut self, cx: &Context, from: NodeId, receipt: &Receipt) {
        if let Some(Pending { receipts: Some(receipts), .. }) =
            self.pending.get_mut(&receipt.request)
        {
            receipts.add(cx, from, receipt);
        }
    }

    /// Answers the clients whose changes are safe, and repeats changes that a new view has left unconfirmed.
    pub fn answer_clients(&mut self, cx: &Context, out: &mut Outbox) {
        self.pending.retain(|_, pending| {
            if pending.receipts.take_if(|receipts| receipts.ring() != cx.ring()).is_some() {
                out.send(Body::Ticket(pending.message.clone()));
            }
            let is_confirmed = pending.receipts.as_ref().is_some_and(|receipts| receipts.are_sufficient(cx));
            let is_stored = cx.cib.stored_ticket_stamp() >= pending.stamp;
            let ticket = &pending.message.ticket;
            match cx.cib.disk_error() {
                error if is_confirmed && (is_stored || (error.is_some() && cx.has_quorum())) => {
                    out.reply(pending.client, Reply::Done);
                }
                Some(error) if is_confirmed => {
                    let text = format!(
                        "ticket {ticket} is revoked in this partition, but the revocation cannot be written to disk \
                         ({error}) and may be lost; revoke it again on a node that has quorum"
                    );
                    out.refuse(pending.client, Refusal::Unknown, text);
                }
                _ if cx.now.mono >= pending.until => out.refuse(pending.client, Refusal::Unknown, unconfirmed(ticket)),
                _ => return true,
            }
            false
        });
    }
}

fn needs_quorum(message: &Message) -> bool {
    let set = message.set.iter().map(|(name, value)| Switch::of(name, Some(value)));
    let switches = set.chain(message.unset.iter().map(|name| Switch::of(name, None)));
    !message.forget && switches.flatten().any(Switch::enables)
}

fn no_quorum(ticket: &str) -> String {
    format!(
        "ticket {ticket} cannot be granted or activated because this partition has no quorum; use a node that has quorum"
    )
}

fn unconfirmed(ticket: &str) -> String {
    format!(
        "the cluster has not confirmed the change of ticket {ticket}, so it may or may not take effect; check with \
         'crm_ticket --info' on a node that has quorum"
    )
}

#[cfg(test)]
mod tests;
