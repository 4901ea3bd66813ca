//! The status section, in the format that Pacemaker 2.1 writes, and the parts that this daemon adds to it.
//!
//! Readers take the `cib` element and return borrowed views such as [`NodeState`]. All changes go through
//! [`StatusMut`], whose methods are in the module of their subject.

pub mod changes;
pub mod facts;
pub mod failures;
pub mod fencing;
pub mod history;
pub mod holds;
mod lookup;
mod nodes;
pub mod planning;
pub mod remote_state;
pub mod saved;
pub mod simulated;
pub mod ticket_changes;
pub mod tickets;
pub mod transient;
mod transitions;

pub use nodes::{
    Host, Join, Membership, NodeState, NodeStateMut, Standing, StateId, away, away_seconds, boot,
    has_operation_history, is_expected, is_shutting_down, node_named, node_state, node_states,
    standing, transient,
};

use crate::cib::Element;
use crate::scalar::is_true;

const SECTION: &str = "status";
const QUORUM: &str = "have-quorum";
const COORDINATOR: &str = "dc-uuid";
/// The attribute of the section that makes all [restart requests](crate::cib::restart) void.
const RESTARTS_ABANDONED: &str = "restarts-abandoned";

/// The section as XML, for display. A file need not have one, and access control lists may hide it.
pub fn section(cib: &Element) -> Option<&Element> {
    cib.child(SECTION)
}

/// Whether a child of the root is the section.
pub(crate) fn is_section(part: &Element) -> bool {
    part.name() == SECTION
}

/// Adds an empty section to a document that has none.
pub fn add_section(cib: &mut Element) {
    cib.child_or_insert(SECTION);
}

/// Removes the section. The quorum and the coordinator stay, because they are attributes of the root.
pub fn remove_section(cib: &mut Element) {
    cib.retain(|part| !is_section(part));
}

/// Whether the partition that wrote a document had quorum; none if the document does not record it.
pub fn has_quorum(cib: &Element) -> Option<bool> {
    cib.attr(QUORUM).map(|value| is_true(Some(value)))
}

/// The node ID of the coordinator (DC).
pub fn coordinator(cib: &Element) -> Option<&str> {
    cib.attr(COORDINATOR)
}

/// Whether an attribute of the root belongs to the status.
pub fn is_root_attribute(name: &str) -> bool {
    matches!(name, QUORUM | COORDINATOR)
}

/// Whether the [restart requests](crate::cib::restart) are void, and only wait for their removal.
pub fn are_restarts_abandoned(cib: &Element) -> bool {
    section(cib).is_some_and(|status| status.attr(RESTARTS_ABANDONED).is_some())
}

/// The document as clients and the scheduler see it: without private attributes, facts, and changes of tickets and resources.
pub fn published(cib: &Element) -> Element {
    let mut cib = cib.clone();
    let mut status = StatusMut::new(&mut cib);
    for name in [ticket_changes::SECTION, facts::SECTION, changes::SECTION] {
        if part(status.document(), name).is_some() {
            status.section().retain(|part| part.name() != name);
        }
    }
    status.erase_private_attributes();
    cib
}

/// A part of the section.
fn part<'a>(cib: &'a Element, name: &str) -> Option<&'a Element> {
    let section = section(cib)?;
    section.locate(name, None).map(|at| section.element_at(at))
}

/// The elements in a part of the section.
fn entries<'a>(
    cib: &'a Element,
    name: &str,
) -> impl DoubleEndedIterator<Item = &'a Element> + use<'a> {
    part(cib, name).into_iter().flat_map(Element::children)
}

/// Write access to the status of a document, and to nothing else in it. It does not change the version.
#[derive(Debug)]
pub struct StatusMut<'a> {
    cib: &'a mut Element,
}

impl<'a> StatusMut<'a> {
    /// Write access to the status of a `cib` element.
    pub fn new(cib: &'a mut Element) -> StatusMut<'a> {
        StatusMut { cib }
    }

    /// The whole document, with the changes so far.
    pub fn document(&self) -> &Element {
        self.cib
    }

    /// Records whether the partition has quorum.
    pub fn set_quorum(&mut self, has_quorum: bool) {
        self.cib.set_attr(QUORUM, if has_quorum { "1" } else { "0" });
    }

    /// Records the coordinator (DC), or that there is none.
    pub fn set_coordinator(&mut self, node: Option<impl StateId>) {
        match node {
            Some(node) => self.cib.set_attr(COORDINATOR, node.to_string()),
            None => _ = self.cib.remove_attr(COORDINATOR),
        }
    }

    /// Sets what [`are_restarts_abandoned`] returns.
    pub fn set_restarts_abandoned(&mut self, abandoned: bool) {
        match abandoned {
            true => self.section().set_attr(RESTARTS_ABANDONED, "true"),
            false => _ = self.section().remove_attr(RESTARTS_ABANDONED),
        }
    }

    /// Replaces the status by that of another document, with the quorum and the coordinator if that records them.
    pub fn replace(&mut self, other: &Element) {
        remove_section(self.cib);
        self.cib.push(section(other).cloned().unwrap_or_else(|| Element::new(SECTION)));
        for (name, value) in other.attrs().filter(|(name, _)| is_root_attribute(name)) {
            self.cib.set_attr(name, value);
        }
    }

    /// The section, which is created if it is missing.
    fn section(&mut self) -> &mut Element {
        self.cib.child_or_insert(SECTION)
    }

    /// Adds a part to the section, in place of one with the same name and ID.
    fn put(&mut self, part: Element) {
        let status = self.section();
        status.retain(|other| (other.name(), other.id()) != (part.name(), part.id()));
        status.push(part);
    }
}

#[cfg(test)]
mod tests;
