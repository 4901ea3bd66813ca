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

use crm_api::proto::TicketUpdate;
use crm_core::cib::Element;
use crm_core::cib::tickets::{TicketChange, change_ticket, ticket_state};
use crm_core::scalar::is_true;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::TicketChange as Message;
use crm_messaging::proto::peer::envelope::Body;

use super::commits::COMMIT_PATIENCE;
use super::features::Feature;
use super::receipts::Receipts;
use super::{Controller, Refusal, Reply, RequestId};

/// The section of the status with the records.
pub(crate) const SECTION: &str = super::status::TICKET_CHANGES;
/// The oldest records are dropped beyond this number.
const MAX_RECORDS: usize = 4096;
/// Changes of local clients that may be in progress.
const MAX_PENDING: usize = 1024;

/// The changes of local clients that have not been answered.
#[derive(Debug, Default)]
pub(super) struct Tickets {
    pending: BTreeMap<u64, Pending>,
    /// The newest stamp on the local disk.
    pub(super) stored: u64,
}

#[derive(Debug)]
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
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.pending.values().map(|pending| pending.until).min()
    }
}

/// Whether this value of an attribute can let resources start.
fn enables(name: &str, value: Option<&str>) -> bool {
    match name {
        "granted" => is_true(value),
        "standby" => !is_true(value),
        _ => false,
    }
}

fn needs_quorum(message: &Message) -> bool {
    let set = message.set.iter().map(|(name, value)| (name, Some(value.as_str())));
    let mut values = set.chain(message.unset.iter().map(|name| (name, None)));
    !message.forget && values.any(|(name, value)| enables(name, value))
}

fn records(cib: &Element) -> impl Iterator<Item = &Element> {
    cib.at(&["status", SECTION]).into_iter().flat_map(Element::children)
}

fn stamp(record: &Element) -> u64 {
    record.attr("stamp").and_then(|stamp| stamp.parse().ok()).unwrap_or(0)
}

fn key(record: &Element) -> (Option<&str>, Option<&str>) {
    (record.attr("ticket"), record.attr("name"))
}

fn is_revocation(record: &Element) -> bool {
    record.attr("name") == Some("granted") && !is_true(record.attr("value"))
}

/// The newest stamp in a document.
pub(crate) fn newest_stamp(cib: &Element) -> u64 {
    records(cib).map(stamp).max().unwrap_or(0)
}

/// The part of the section that is kept on disk.
pub(crate) fn revocations(cib: &Element) -> Option<Element> {
    let mut section = cib.at(&["status", SECTION])?.clone();
    section.retain(is_revocation);
    Some(section).filter(|section| section.children().next().is_some())
}

fn put_record(cib: &mut Element, record: Element) {
    let section = cib.child_or_insert("status").child_or_insert(SECTION);
    section.retain(|other| key(other) != key(&record));
    section.push(record);
    if section.nodes().len() > MAX_RECORDS {
        section.nodes_mut().remove(0);
    }
}

/// Applies a change and records it. Returns the stamp if the change revokes the ticket.
fn apply(cib: &mut Element, message: &Message, is_recorded: bool) -> Option<u64> {
    let before = ticket_state(cib, &message.ticket).cloned();
    let change = TicketChange {
        ticket: &message.ticket,
        set: message.set.iter().map(|(name, value)| (&**name, &**value)).collect(),
        unset: message.unset.iter().map(String::as_str).collect(),
        forget: message.forget,
        now: message.time_s,
    };
    change_ticket(cib, &change);
    if !is_recorded {
        return None;
    }
    let after = ticket_state(cib, &message.ticket).cloned();
    let value = |state: &Option<Element>, name: &str| Some(state.as_ref()?.attr(name)?.to_string());
    let attributes = before.iter().chain(&after).flat_map(Element::attrs).map(|(name, _)| name);
    let changed = attributes.filter(|name| value(&before, name) != value(&after, name));
    // An attribute that already has the value here may have another one in another partition.
    let named = change.set.iter().map(|(name, _)| *name).chain(change.unset.iter().copied());
    let names = changed.chain(named).chain(message.forget.then_some("granted"));
    let stamp = message.time_ms.max(newest_stamp(cib).saturating_add(1));
    let mut revokes = false;
    for name in names.filter(|name| *name != "id") {
        let mut record = Element::new("change").with("ticket", &message.ticket).with("name", name);
        value(&after, name).into_iter().for_each(|value| record.set_attr("value", value));
        record.set_attr("stamp", stamp.to_string());
        revokes |= is_revocation(&record);
        put_record(cib, record);
    }
    revokes.then_some(stamp)
}

/// Applies the records of another replica that are newer than those here. Grants are taken only from a replica that
/// `is_current`: a ticket may have moved to another site while a node was cut off. Returns the tickets that changed.
pub(super) fn merge(cib: &mut Element, other: &Element, is_current: bool) -> Vec<String> {
    let mut changed = Vec::new();
    for record in other.children() {
        let (Some(ticket), Some(name)) = key(record) else { continue };
        let value = record.attr("value");
        let is_known =
            records(cib).any(|own| key(own) == key(record) && stamp(own) >= stamp(record));
        if is_known || name == "id" || (enables(name, value) && !is_current) {
            continue;
        }
        put_record(cib, record.clone());
        let state = ticket_state(cib, ticket);
        if state.map_or(is_revocation(record) || value.is_none(), |s| s.attr(name) == value) {
            continue;
        }
        let tickets = cib.child_or_insert("status").child_or_insert("tickets");
        if tickets.position(|state| state.id() == Some(ticket)).is_none() {
            tickets.push(Element::new("ticket_state").with("id", ticket));
        }
        if let Some(state) = tickets.find_child_mut(|state| state.id() == Some(ticket)) {
            match value {
                Some(value) => state.set_attr(name, value),
                None => _ = state.remove_attr(name),
            }
        }
        tickets.retain(|state| state.id() != Some(ticket) || state.attrs().len() > 1);
        changed.push(ticket.to_string());
    }
    changed.dedup();
    changed
}

impl Controller {
    /// A local client changes a ticket.
    pub(super) fn update_ticket(&mut self, client: RequestId, update: TicketUpdate) {
        if self.tickets.pending.len() >= MAX_PENDING {
            return self.refuse(client, Refusal::NotNow, "too many requests are waiting".into());
        }
        self.requests += 1;
        let message = Message {
            request: self.requests,
            ticket: update.ticket,
            set: update.set,
            unset: update.unset,
            forget: update.forget,
            time_s: i64::try_from(self.now.wall_ms / 1000).unwrap_or(i64::MAX),
            time_ms: self.now.wall_ms,
        };
        if needs_quorum(&message) && self.view.as_ref().is_some_and(|view| !view.quorate) {
            return self.refuse(client, Refusal::NotNow, no_quorum(&message.ticket));
        }
        self.send(Body::Ticket(message.clone()));
        let until = self.now.mono + COMMIT_PATIENCE;
        let pending =
            Pending { client, message, until, receipts: None, was_applied: false, stamp: 0 };
        self.tickets.pending.insert(self.requests, pending);
    }

    pub(super) fn deliver_ticket(&mut self, from: NodeId, message: &Message) {
        let is_supported = self.all_support(Feature::Release02);
        let is_refused = is_supported && !self.quorate && needs_quorum(message);
        let mut revoked = None;
        if !is_refused {
            let before = ticket_state(self.replica.cib(), &message.ticket).cloned();
            self.replica.update_status(|cib| revoked = apply(cib, message, is_supported));
            if ticket_state(self.replica.cib(), &message.ticket) != before.as_ref() {
                let text = format!("the ticket {} has changed", message.ticket);
                self.event("ticket", "", "", text.clone());
                self.replan(&text);
            }
        }
        if revoked.is_some() {
            self.write_mark();
        }
        let is_own = from == self.settings.local;
        if let Some(mut pending) =
            is_own.then(|| self.tickets.pending.remove(&message.request)).flatten()
        {
            if is_refused && pending.was_applied {
                self.refuse(pending.client, Refusal::Unknown, unconfirmed(&message.ticket));
            } else if is_refused {
                self.refuse(pending.client, Refusal::NotNow, no_quorum(&message.ticket));
            } else if is_supported {
                pending.receipts = Some(Receipts::new(self.ring()));
                (pending.was_applied, pending.stamp) = (true, revoked.unwrap_or(0));
                self.tickets.pending.insert(message.request, pending);
            } else {
                self.reply(pending.client, Reply::Done);
            }
        }
        if is_supported && !is_refused {
            self.send_receipt(from, message.request);
        }
    }

    /// The receipts for the change that was sent with this request.
    pub(super) fn receipts_of_ticket(&mut self, request: u64) -> Option<&mut Receipts> {
        self.tickets.pending.get_mut(&request)?.receipts.as_mut()
    }

    /// Answers the clients whose changes are safe, and repeats changes that a new view has left unconfirmed.
    pub(super) fn follow_tickets(&mut self) {
        for (request, mut pending) in std::mem::take(&mut self.tickets.pending) {
            if pending.receipts.take_if(|receipts| receipts.ring() != self.ring()).is_some() {
                self.send(Body::Ticket(pending.message.clone()));
            }
            let is_confirmed = pending.receipts.as_ref().is_some_and(|r| self.is_acknowledged(r));
            let is_stored = self.tickets.stored >= pending.stamp;
            let ticket = &pending.message.ticket;
            match &self.storage_error {
                error if is_confirmed && (is_stored || (error.is_some() && self.quorate)) => {
                    self.reply(pending.client, Reply::Done);
                }
                Some(error) if is_confirmed => {
                    let text = format!(
                        "ticket {ticket} is revoked in this partition, but the revocation cannot be written to disk \
                         ({error}) and may be lost; revoke it again on a node that has quorum"
                    );
                    self.refuse(pending.client, Refusal::Unknown, text);
                }
                _ if self.now.mono >= pending.until => {
                    self.refuse(pending.client, Refusal::Unknown, unconfirmed(ticket));
                }
                _ => _ = self.tickets.pending.insert(request, pending),
            }
        }
    }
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
