//! `ticket_changes`: the last change of each ticket attribute, with a stamp that decides when replicas are merged.
//! Clients do not see this section.

use super::tickets::{self, GRANTED, Switch, TicketChange};
use super::{StatusMut, entries, part};
use crate::cib::Element;

pub(super) const SECTION: &str = "ticket_changes";
/// The oldest records are dropped beyond this number.
const MAX_RECORDS: usize = 4096;

/// Records from another replica, or from disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Records(pub(super) Element);

fn stamp(record: &Element) -> u64 {
    record.attr("stamp").and_then(|stamp| stamp.parse().ok()).unwrap_or(0)
}

fn key(record: &Element) -> (Option<&str>, Option<&str>) {
    (record.attr("ticket"), record.attr("name"))
}

fn switch(record: &Element) -> Option<Switch> {
    Switch::of(record.attr("name")?, record.attr("value"))
}

fn is_revocation(record: &Element) -> bool {
    switch(record) == Some(Switch::Revoke)
}

/// The newest stamp in a document.
pub fn newest_stamp(cib: &Element) -> u64 {
    entries(cib, SECTION).map(stamp).max().unwrap_or(0)
}

/// The records that are kept on disk, if there are any.
pub fn revocations(cib: &Element) -> Option<Records> {
    let mut section = part(cib, SECTION)?.clone();
    section.retain(is_revocation);
    Some(Records(section)).filter(|records| records.0.children().next().is_some())
}

impl StatusMut<'_> {
    fn put_ticket_record(&mut self, record: Element) {
        let section = self.section().child_or_insert(SECTION);
        section.retain(|other| key(other) != key(&record));
        section.push(record);
        if section.nodes().len() > MAX_RECORDS {
            section.nodes_mut().remove(0);
        }
    }

    /// Changes a ticket, and records that with a stamp no earlier than `time_ms`. Returns the stamp if the change revokes
    /// the ticket.
    pub fn record_ticket_change(&mut self, change: &TicketChange<'_>, time_ms: u64) -> Option<u64> {
        let state = |cib: &Element| tickets::find(cib, change.ticket).map(|it| it.xml().clone());
        let before = state(self.cib);
        self.change_ticket(change);
        let after = state(self.cib);
        let value =
            |state: &Option<Element>, name: &str| Some(state.as_ref()?.attr(name)?.to_string());
        let attributes = before.iter().chain(&after).flat_map(Element::attrs).map(|(name, _)| name);
        let changed = attributes.filter(|name| value(&before, name) != value(&after, name));
        // An attribute that already has the value here may have another one in another partition.
        let named = change.set.iter().map(|(name, _)| *name).chain(change.unset.iter().copied());
        let names = changed.chain(named).chain(change.forget.then_some(GRANTED));
        let stamp = time_ms.max(newest_stamp(self.cib).saturating_add(1));
        let mut revokes = false;
        for name in names.filter(|name| *name != "id") {
            let mut record =
                Element::new("change").with("ticket", change.ticket).with("name", name);
            value(&after, name).into_iter().for_each(|value| record.set_attr("value", value));
            record.set_attr("stamp", stamp.to_string());
            revokes |= is_revocation(&record);
            self.put_ticket_record(record);
        }
        revokes.then_some(stamp)
    }

    /// Applies the records that are newer than those here. Grants are taken only from a replica that `is_current`: a
    /// ticket may have moved to another site while a node was cut off. Returns the tickets that changed.
    pub fn merge_ticket_changes(&mut self, other: &Records, is_current: bool) -> Vec<String> {
        let mut changed = Vec::new();
        for record in other.0.children() {
            let (Some(ticket), Some(name)) = key(record) else { continue };
            let is_known = entries(self.cib, SECTION)
                .any(|own| key(own) == key(record) && stamp(own) >= stamp(record));
            let is_stale_grant = switch(record).is_some_and(Switch::enables) && !is_current;
            if is_known || name == "id" || is_stale_grant {
                continue;
            }
            self.put_ticket_record(record.clone());
            let (state, value) = (tickets::find(self.cib, ticket), record.attr("value"));
            if state
                .map_or(is_revocation(record) || value.is_none(), |s| s.attribute(name) == value)
            {
                continue;
            }
            let state = self.ticket(ticket);
            match value {
                Some(value) => state.set_attr(name, value),
                None => _ = state.remove_attr(name),
            }
            if state.attrs().len() == 1 {
                self.forget_ticket(ticket);
            }
            changed.push(ticket.to_string());
        }
        changed.dedup();
        changed
    }
}
