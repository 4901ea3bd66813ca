//! Tickets in the document: `status/tickets/ticket_state`, where the sites' arbitrator leaves them.

use super::{StatusMut, part};
use crate::cib::Element;
use crate::scalar::is_true;

pub(super) const SECTION: &str = "tickets";
const TAG: &str = "ticket_state";
pub(super) const GRANTED: &str = "granted";
pub(super) const STANDBY: &str = "standby";
const LAST_GRANTED: &str = "last-granted";

/// The changes that the cluster acts on. A ticket can have any other attributes, such as those of booth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// This site has the ticket.
    Grant,
    /// It does not.
    Revoke,
    /// Dependent resources stop in an orderly way.
    Standby,
    /// The standby ends.
    Activate,
}

impl Switch {
    /// The attribute and the value that record it.
    pub fn pair(self) -> (&'static str, &'static str) {
        match self {
            Switch::Grant => (GRANTED, "true"),
            Switch::Revoke => (GRANTED, "false"),
            Switch::Standby => (STANDBY, "true"),
            Switch::Activate => (STANDBY, "false"),
        }
    }

    /// The meaning of an attribute that is set to a value, or deleted.
    pub fn of(name: &str, value: Option<&str>) -> Option<Switch> {
        match (name, is_true(value)) {
            (GRANTED, true) => Some(Switch::Grant),
            (GRANTED, false) => Some(Switch::Revoke),
            (STANDBY, true) => Some(Switch::Standby),
            (STANDBY, false) => Some(Switch::Activate),
            _ => None,
        }
    }

    /// Whether it can let resources start.
    pub fn enables(self) -> bool {
        matches!(self, Switch::Grant | Switch::Activate)
    }
}

/// One change of one ticket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TicketChange<'a> {
    /// The ticket's id.
    pub ticket: &'a str,
    /// Attributes and their new values.
    pub set: Vec<(&'a str, &'a str)>,
    /// Attributes to delete.
    pub unset: Vec<&'a str>,
    /// Everything about the ticket is forgotten.
    pub forget: bool,
    /// When it is changed, in seconds of the epoch.
    pub now: i64,
}

/// The state of one ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket<'a>(&'a Element);

impl<'a> Ticket<'a> {
    /// Its name.
    pub fn id(self) -> &'a str {
        self.0.id().unwrap_or_default()
    }

    /// Whether this site has it.
    pub fn is_granted(self) -> bool {
        is_true(self.attribute(GRANTED))
    }

    /// Whether it is in standby.
    pub fn is_standby(self) -> bool {
        is_true(self.attribute(STANDBY))
    }

    /// When it was last granted, in seconds of the epoch.
    pub fn last_granted(self) -> Option<i64> {
        self.attribute(LAST_GRANTED).and_then(crate::scalar::parse_int)
    }

    /// The value of any attribute.
    pub fn attribute(self, name: &str) -> Option<&'a str> {
        self.0.attr(name)
    }

    /// All attributes except for the ID, in document order.
    pub fn attributes(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.attrs().filter(|(name, _)| *name != "id")
    }

    /// Its XML form, for display.
    pub fn xml(self) -> &'a Element {
        self.0
    }
}

/// The XML form of all tickets, for display.
pub fn section(cib: &Element) -> Option<&Element> {
    part(cib, SECTION)
}

/// All tickets that have a state.
pub fn all(cib: &Element) -> impl Iterator<Item = Ticket<'_>> {
    let sections = super::section(cib).into_iter().flat_map(|all| all.children_named(SECTION));
    sections.flat_map(|section| section.children_named(TAG)).map(Ticket)
}

/// The state of one ticket.
pub fn find<'a>(cib: &'a Element, id: &str) -> Option<Ticket<'a>> {
    all(cib).find(|ticket| ticket.id() == id)
}

impl StatusMut<'_> {
    /// Changes a ticket.
    ///
    /// A ticket that becomes granted gets `last-granted`. Setting an attribute creates an unknown ticket, as
    /// `crm_ticket` of Pacemaker 2.1 does. Forgetting or unsetting creates nothing, not even an empty section.
    pub fn change_ticket(&mut self, change: &TicketChange<'_>) {
        if find(self.cib, change.ticket).is_none() && change.set.is_empty() {
            return;
        }
        if change.forget {
            return self.forget_ticket(change.ticket);
        }
        let state = self.ticket(change.ticket);
        let was_granted = state.attr(GRANTED) == Some("true");
        change.set.iter().for_each(|(name, value)| state.set_attr(name, value));
        change.unset.iter().for_each(|name| _ = state.remove_attr(name));
        if !was_granted && state.attr(GRANTED) == Some("true") {
            state.set_attr(LAST_GRANTED, change.now.to_string());
        }
    }

    pub(super) fn forget_ticket(&mut self, id: &str) {
        self.section().child_or_insert(SECTION).retain(|state| state.id() != Some(id));
    }

    /// The state of a ticket, which is created if it is missing.
    pub(super) fn ticket(&mut self, id: &str) -> &mut Element {
        let is = |state: &Element| state.name() == TAG && state.id() == Some(id);
        let tickets = self.section().child_or_insert(SECTION);
        tickets.find_child_or_push(is, || Element::new(TAG).with("id", id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    #[test]
    fn a_grant_is_dated_once() {
        let mut cib = parse("<cib><configuration/><status/></cib>").unwrap();
        let grant = TicketChange {
            ticket: "a",
            set: vec![("granted", "true")],
            now: 7,
            ..Default::default()
        };
        StatusMut::new(&mut cib).change_ticket(&grant);
        StatusMut::new(&mut cib).change_ticket(&TicketChange { now: 9, ..grant });
        assert_eq!(find(&cib, "a").unwrap().last_granted(), Some(7));
        let forget = TicketChange { ticket: "a", forget: true, ..Default::default() };
        StatusMut::new(&mut cib).change_ticket(&forget);
        assert_eq!(find(&cib, "a"), None);
        let before = cib.clone();
        StatusMut::new(&mut cib).change_ticket(&TicketChange {
            ticket: "b",
            unset: vec!["x"],
            ..Default::default()
        });
        assert_eq!(cib, before);
    }
}
