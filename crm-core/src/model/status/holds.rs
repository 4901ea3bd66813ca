//! `leases`: each member's lease, and the resources that a node may still run while it is offline.
//!
//! ```xml
//! <leases>
//!   <lease node="1" ms="30000">
//!     <hold resource="db" class="ocf" provider="crm" type="mysql"/>
//!     <hold resource="disk" class="ocf" provider="crm" type="drbd" promoted="true" failed-stop="fs"/>
//!   </lease>
//!   <lease remote="r1"><lrm_resource id="db" …><lrm_rsc_op id="db_last_0" …/></lrm_resource></lease>
//! </leases>
//! ```
//!
//! A member with the default lease and no holds has no entry. The section is also kept on disk.

use std::fmt;
use std::time::Duration;

use super::history::{Agent, LIST, ResourceHistory};
use super::nodes::StateId;
use super::{StatusMut, entries};
use crate::cib::{Element, parse};

pub(super) const SECTION: &str = "leases";
const TAG: &str = "lease";
const MEMBER: &str = "node";
const REMOTE: &str = "remote";
const FAILED_STOP: &str = "failed-stop";

/// A resource that a member may still run while it is offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hold<'a> {
    /// The name under which the resource is recorded.
    pub resource: &'a str,
    /// Its agent.
    pub agent: Agent<'a>,
    /// Whether it is promoted.
    pub is_promoted: bool,
    /// The resource whose failed stop causes the hold. Without one, the resource was unmanaged.
    pub failed_stop: Option<&'a str>,
}

impl<'a> Hold<'a> {
    fn read(element: &'a Element) -> Hold<'a> {
        Hold {
            resource: element.attr("resource").unwrap_or_default(),
            agent: Agent::read(element),
            is_promoted: element.attr("promoted").is_some(),
            failed_stop: element.attr(FAILED_STOP),
        }
    }
}

/// The entry of one node. It displays as the text that members exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease(pub(super) Element);

impl Lease {
    /// The entry of a member, without holds.
    pub fn new(node: impl StateId, duration: Duration) -> Lease {
        let entry = Element::new(TAG).with(MEMBER, node.to_string());
        Lease(entry.with("ms", duration.as_millis().to_string()))
    }

    /// None if the text is not XML.
    pub fn parse(text: &str) -> Option<Lease> {
        parse(text).ok().map(Lease)
    }

    /// The number of the member; none for a remote node.
    pub fn member(&self) -> Option<u32> {
        self.0.attr(MEMBER)?.parse().ok()
    }

    /// The time within which the member stops its resources after it has lost quorum.
    pub fn duration(&self) -> Option<Duration> {
        self.0.attr("ms")?.parse().ok().map(Duration::from_millis)
    }

    /// Whether the node has any holds.
    pub fn has_holds(&self) -> bool {
        self.0.children().next().is_some()
    }

    /// Adds a hold.
    pub fn push(&mut self, hold: Hold<'_>) {
        let element = Element::new("hold")
            .with("resource", hold.resource)
            .with("class", hold.agent.class)
            .with("provider", hold.agent.provider)
            .with("type", hold.agent.kind);
        let promoted = hold.is_promoted.then_some(("promoted", "true"));
        let optional = promoted.into_iter().chain(hold.failed_stop.map(|it| (FAILED_STOP, it)));
        self.0.push(optional.fold(element, |element, (name, value)| element.with(name, value)));
    }

    /// Keeps the selected holds only.
    pub fn retain(&mut self, mut keeps: impl FnMut(Hold<'_>) -> bool) {
        self.0.retain(|hold| keeps(Hold::read(hold)));
    }
}

impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn entry<'a>(cib: &'a Element, kind: &str, node: impl StateId) -> Option<&'a Element> {
    entries(cib, SECTION).find(|entry| entry.attr(kind) == Some(&node.to_string()))
}

/// The entries of all members and remote nodes.
pub fn leases(cib: &Element) -> impl Iterator<Item = Lease> {
    entries(cib, SECTION).cloned().map(Lease)
}

/// The entry of a member.
pub fn lease(cib: &Element, node: impl StateId) -> Option<Lease> {
    entry(cib, MEMBER, node).cloned().map(Lease)
}

/// The holds of a member, whether or not they are in force.
pub fn on_member(cib: &Element, node: impl StateId) -> impl Iterator<Item = Hold<'_>> {
    entry(cib, MEMBER, node).into_iter().flat_map(Element::children).map(Hold::read)
}

/// The remote nodes that have holds.
pub fn remote_nodes(cib: &Element) -> impl Iterator<Item = &str> {
    entries(cib, SECTION).filter_map(|entry| entry.attr(REMOTE))
}

/// The resources that are held on a remote node, each with the last entry of its history.
pub fn on_remote_node<'a>(
    cib: &'a Element,
    node: &str,
) -> impl Iterator<Item = ResourceHistory<'a>> + use<'a> {
    let found = entries(cib, SECTION).find(|entry| entry.attr(REMOTE) == Some(node));
    found.into_iter().flat_map(Element::children).map(ResourceHistory)
}

impl StatusMut<'_> {
    fn put_lease(&mut self, kind: &str, node: &str, new: Option<Element>) {
        if entry(self.cib, kind, node) == new.as_ref() {
            return;
        }
        let status = self.section();
        let section = status.child_or_insert(SECTION);
        section.retain(|entry| entry.attr(kind) != Some(node));
        new.into_iter().for_each(|entry| section.push(entry));
        status.retain(|part| part.name() != SECTION || part.children().next().is_some());
    }

    /// Replaces or removes the entry of a member.
    pub fn set_lease(&mut self, node: impl StateId, lease: Option<Lease>) {
        self.put_lease(MEMBER, &node.to_string(), lease.map(|lease| lease.0));
    }

    /// Adds holds on a remote node. Those that it has already stay as they are.
    pub fn hold_on_remote_node<'a>(
        &mut self,
        node: &str,
        resources: impl IntoIterator<Item = ResourceHistory<'a>>,
    ) {
        let empty = || Element::new(TAG).with(REMOTE, node);
        let mut new = entry(self.cib, REMOTE, node).cloned().unwrap_or_else(empty);
        for history in resources {
            if new.children().all(|hold| hold.id() != Some(history.id())) {
                let mut hold = history.0.clone();
                hold.retain(|op| op.id() == history.last().map(|last| last.id()));
                new.push(hold);
            }
        }
        if new.children().next().is_some() {
            self.put_lease(REMOTE, node, Some(new));
        }
    }

    /// Removes all holds on a remote node.
    pub fn release_remote_node(&mut self, node: &str) {
        self.put_lease(REMOTE, node, None);
    }

    /// In the scheduler's input, replaces the histories of the resources that are held on a remote node by their holds.
    pub fn show_remote_holds(&mut self, node: &str) {
        let holds: Vec<Element> = on_remote_node(self.cib, node).map(|it| it.0.clone()).collect();
        let mut state = self.remote(node);
        let list = LIST.iter().fold(state.node().0, |parent, tag| parent.child_or_insert(tag));
        list.retain(|history| holds.iter().all(|hold| hold.id() != history.id()));
        holds.into_iter().for_each(|hold| list.push(hold));
    }
}
