//! The `ticket_changes` section of the status: the last change of each ticket attribute, with its stamp.

use crm_core::cib::Element;
use crm_core::cib::tickets::{TicketChange, change_ticket, ticket_state};
use crm_core::scalar::is_true;
use crm_messaging::proto::peer::TicketChange as Message;

/// The name of the section.
pub(crate) const SECTION: &str = crate::controller::status::TICKET_CHANGES;
/// The oldest records are dropped beyond this number.
const MAX_RECORDS: usize = 4096;

/// Whether this value of an attribute can let resources start.
fn enables(name: &str, value: Option<&str>) -> bool {
    match name {
        "granted" => is_true(value),
        "standby" => !is_true(value),
        _ => false,
    }
}

pub(super) fn needs_quorum(message: &Message) -> bool {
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
pub(super) fn apply(cib: &mut Element, message: &Message, is_recorded: bool) -> Option<u64> {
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
pub fn merge(cib: &mut Element, other: &Element, is_current: bool) -> Vec<String> {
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
