//! Authorizes requests whose effect is not visible as a difference in the CIB.
//!
//! Setting an attribute to its current value, changing its dampening, deleting a private attribute or bumping the
//! epoch all leave the published document unchanged. Such a request needs write access to the element that it is
//! about, whether or not that element exists.

use super::{Denied, Policy, Rights};
use crate::cib::Element;
use crate::model::attributes::{AttributeChange, set_attribute, set_utilization};
use crate::model::status::StatusMut;
use crate::model::status::planning::with_and_without_histories;
use crate::model::status::tickets::TicketChange;
use crate::xpath::Index;

impl Policy {
    /// Whether the user may create a revision that changes nothing.
    ///
    /// # Errors
    /// The `cib` element, which holds the epoch, is not writable.
    pub fn allows_bump(&self, cib: &Element) -> Result<(), Denied> {
        let index = Index::new(cib);
        match Rights::new(self, &index).writable[0] {
            true => Ok(()),
            false => Err(Denied { path: "/cib".into() }),
        }
    }

    /// Whether the user may confirm or revert the commit that led from `before` to `after`.
    ///
    /// # Errors
    /// The user could not have made that commit.
    pub fn allows_settling(&self, before: &Element, after: &Element) -> Result<(), Denied> {
        if before.child("configuration") == after.child("configuration") {
            return self.allows_bump(after);
        }
        self.allows(before, after)
    }

    /// Whether the user may make this change to a node attribute.
    ///
    /// # Errors
    /// The attribute is not writable, or the node is unknown.
    pub fn allows_attribute(
        &self,
        cib: &Element,
        change: &AttributeChange<'_>,
        utilization: bool,
    ) -> Result<(), Denied> {
        let set = if utilization { set_utilization } else { set_attribute };
        let mut after = cib.clone();
        if !set(&mut after, change) {
            return Err(Denied { path: format!("the attributes of {}", change.node) });
        }
        let pairs = |cib: &Element| cib.descendants().filter(|e| e.name() == "nvpair").count();
        let removal = AttributeChange { value: None, delta: None, ..change.clone() };
        let is_removal = *change == removal;
        if after != *cib && (!is_removal || pairs(&after) < pairs(cib)) {
            return self.allows(cib, &after);
        }
        // The attribute has this value already, or does not exist. Check the right to delete it.
        if is_removal {
            set(&mut after, &AttributeChange { value: Some(""), ..change.clone() });
        }
        let mut removed = after.clone();
        set(&mut removed, &removal);
        self.allows(&after, &removed)
    }

    /// Whether the user may change the state of a ticket. All its attributes are covered by one permission.
    ///
    /// # Errors
    /// Its `ticket_state` is not writable.
    pub fn allows_ticket(&self, cib: &Element, ticket: &str) -> Result<(), Denied> {
        let change = TicketChange { ticket, ..TicketChange::default() };
        let mut present = cib.clone();
        StatusMut::new(&mut present)
            .change_ticket(&TicketChange { set: vec![("id", ticket)], ..change.clone() });
        let mut absent = present.clone();
        StatusMut::new(&mut absent).change_ticket(&TicketChange { forget: true, ..change });
        self.allows(&present, &absent)
    }

    /// Whether the user may erase operation history.
    ///
    /// # Errors
    /// The history of some node is not writable.
    pub fn allows_cleanup(&self, cib: &Element) -> Result<(), Denied> {
        let (present, absent) = with_and_without_histories(cib);
        self.allows(&present, &absent)
    }
}
