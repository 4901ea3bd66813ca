//! The parts of the status that probes cannot rebuild, in the forms in which they outlive a daemon. A release ignores
//! the sections that it does not know.

use std::fmt;
use std::time::Duration;

use super::facts::{self, Fact};
use super::holds::{self, Lease};
use super::nodes::{self, NodeState, NodeStateMut};
use super::ticket_changes::{self, Records};
use super::transient::{self, AttributeSets};
use super::{SECTION, StatusMut, changes, part, remove_section, section, tickets};
use crate::cib::{Element, ParseError, parse};

const RESTART: &str = "restart-s";

/// What a daemon saves in its runtime directory, or offers to the other members when it joins. It displays as XML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Memory(Element);

impl Memory {
    fn with_parts(cib: &Element, names: &[&str]) -> Memory {
        let mut memory = Element::new("memory");
        if let Some(section) = section(cib) {
            let mut parts =
                Vec::from_iter(names.iter().filter_map(|name| section.locate(name, None)));
            parts.sort_unstable();
            memory.nodes_mut().extend(parts.into_iter().map(|at| section.nodes()[at].clone()));
        }
        Memory(memory)
    }

    /// The ticket changes, the holds and the facts.
    pub fn for_members(cib: &Element) -> Memory {
        Memory::with_parts(cib, &[ticket_changes::SECTION, holds::SECTION, facts::SECTION])
    }

    /// The same, the tickets and the unfinished changes of resources.
    pub fn for_next_daemon(cib: &Element) -> Memory {
        let names = [
            tickets::SECTION,
            ticket_changes::SECTION,
            holds::SECTION,
            facts::SECTION,
            changes::SECTION,
        ];
        Memory::with_parts(cib, &names)
    }

    /// None if the text is not XML.
    pub fn parse(text: &str) -> Option<Memory> {
        parse(text).ok().map(Memory)
    }

    /// Whether it has no part of the status.
    pub fn is_empty(&self) -> bool {
        self.0.children().next().is_none()
    }

    /// Adds the state of a node that is down, without attributes, and without history except for shutdown locks.
    pub fn add_stopped_node(&mut self, state: NodeState<'_>) {
        let mut copy = state.without_attributes();
        NodeStateMut(&mut copy).retain_resources(|history| history.is_locked());
        self.0.push(copy);
    }

    /// Adds the transient attributes of the daemon's own node.
    pub fn add_attributes(&mut self, attributes: AttributeSets) {
        self.0.push(attributes.0);
    }

    /// The transient attributes of the daemon's own node.
    pub fn attributes(&self) -> Option<AttributeSets> {
        self.0.child(transient::TAG).cloned().map(AttributeSets)
    }

    /// Records the time within which the daemon has announced to be back.
    pub fn set_restart(&mut self, within: Duration) {
        self.0.set_attr(RESTART, within.as_secs().to_string());
    }

    /// The time within which the daemon has announced to be back.
    pub fn restart(&self) -> Option<Duration> {
        self.0.attr(RESTART)?.parse().ok().map(Duration::from_secs)
    }

    /// The ticket changes.
    pub fn ticket_changes(&self) -> Option<Records> {
        self.0.child(ticket_changes::SECTION).cloned().map(Records)
    }

    /// The leases and holds.
    pub fn leases(&self) -> impl Iterator<Item = Lease> {
        self.entries(holds::SECTION).cloned().map(Lease)
    }

    /// The facts.
    pub fn facts<N: From<u32> + fmt::Display>(&self) -> impl Iterator<Item = Fact<N>> {
        self.entries(facts::SECTION).filter_map(Fact::read)
    }

    fn entries(&self, name: &'static str) -> impl Iterator<Item = &Element> {
        self.0.child(name).into_iter().flat_map(Element::children)
    }
}

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What is stored beside the configuration, and survives a cold start: the states of nodes in an announced restart, the
/// holds, the facts, and ticket revocations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durable(Vec<Element>);

impl Durable {
    /// The sections that are stored whole.
    const WHOLE: [&'static str; 2] = [holds::SECTION, facts::SECTION];

    /// The durable parts of a document.
    pub fn of(cib: &Element) -> Durable {
        let whole = Durable::WHOLE.into_iter().filter_map(|name| part(cib, name));
        let parts = nodes::away(cib).map(NodeState::xml).chain(whole).cloned();
        Durable(parts.chain(ticket_changes::revocations(cib).map(|it| it.0)).collect())
    }

    /// Reads what [`Durable::to_text`] has written.
    ///
    /// # Errors
    /// The text is not XML.
    pub fn parse(text: &str) -> Result<Durable, ParseError> {
        let is_known = |part: &&Element| {
            Durable::WHOLE.contains(&part.name())
                || matches!(part.name(), nodes::TAG | ticket_changes::SECTION)
        };
        Ok(Durable(parse(text)?.children().filter(is_known).cloned().collect()))
    }

    /// The text of the file; empty if there is nothing to store.
    pub fn to_text(&self) -> String {
        match self.0.is_empty() {
            true => String::new(),
            false => {
                self.0.iter().cloned().fold(Element::new(SECTION), Element::with_child).to_pretty()
            }
        }
    }
}

impl StatusMut<'_> {
    /// Adds what the previous daemon has saved, except for its attributes.
    pub fn restore(&mut self, memory: &Memory, with_node_states: bool) {
        for part in memory.0.children().filter(|part| part.name() != transient::TAG) {
            if with_node_states || part.name() != nodes::TAG {
                self.put(part.clone());
            }
        }
    }

    /// Adds what was on disk.
    pub fn recall(&mut self, durable: Durable) {
        durable.0.into_iter().for_each(|part| self.put(part));
    }

    /// Erases the status, except for the states of nodes in an announced restart.
    pub fn keep_only_restarts(&mut self) {
        let away: Vec<Element> = nodes::away(self.cib).map(|state| state.0.clone()).collect();
        remove_section(self.cib);
        self.section();
        self.recall(Durable(away));
    }
}
