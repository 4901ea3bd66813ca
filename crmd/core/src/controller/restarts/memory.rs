//! The parts of the status that probes cannot rebuild, carried over a restart of the daemon.
//!
//! The daemon saves the transient attributes of its node, the tickets, and the nodes that are known to be down in its
//! runtime directory. A reboot or a clean stop discards them. The next daemon starts with them, and offers them to the
//! other members in its `Hello`.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::{Child, Element, Version, parse};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use crate::controller::features::Feature;
use crate::controller::join::Resolution;
use crate::controller::leases::holds;
use crate::controller::status::{self, Standing};
use crate::controller::wire::ring_from_wire;
use crate::controller::{Controller, Effect, Saved, history, private_attributes, tickets};

/// The name of the saved file.
pub(in crate::controller) const FILE: &str = "status";
const ATTRIBUTES: &str = "transient_attributes";
/// Attributes can change thousands of times a second. They are saved at most once in this interval.
const SPACING: Duration = Duration::from_millis(50);
/// How long tickets and node states stay valid without a daemon, in addition to the time of an announced restart. The
/// cluster may have moved on after that.
const VALIDITY: Duration = Duration::from_secs(90);
/// They are saved again at this interval, so that the age of the file shows how long there was no daemon.
const REFRESH: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The version of the replica that was examined last.
    examined: Option<Version>,
    /// What the file has: the cluster's state and the node's attributes.
    saved: Option<(Element, Option<Element>)>,
    saved_at: Duration,
    due: Option<Duration>,
    is_discarded: bool,
    /// This daemon has been in sync with another member.
    has_met: bool,
    /// The state of this node as the previous daemon saved it.
    restored: Option<Element>,
    /// The previous daemon left resources running and no file: it was an older release.
    follows_older_release: bool,
}

impl Memory {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.due
    }
}

/// Removes the attributes with these names.
fn without(attributes: &Element, is_dropped: impl Fn(&str) -> bool) -> Element {
    let mut attributes = attributes.clone();
    for set in attributes.children_mut() {
        set.retain(|pair| !pair.attr("name").is_some_and(&is_dropped));
    }
    attributes
}

/// Attributes that the cluster sets itself. Some record an unfencing, which a later fencing makes void.
fn is_internal(name: &str) -> bool {
    name.starts_with('#')
}

/// The attributes in a node state that users and agents have set.
fn user_attributes(state: Option<&Element>) -> BTreeMap<&str, &str> {
    let mut all = state.map(private_attributes::known).unwrap_or_default();
    all.retain(|name, _| !is_internal(name));
    all
}

/// The state of a node that is down, without the history except for shutdown locks.
fn summary(state: &Element) -> Element {
    let mut state = state.clone();
    state.retain(|child| child.name() == "lrm");
    if let Some(resources) = state.at_mut(&["lrm", "lrm_resources"]) {
        resources.retain(|resource| resource.attr("shutdown-lock").is_some());
    }
    state
}

impl Controller {
    fn own_attributes(&self) -> Option<&Element> {
        status::node_state(self.replica.cib(), self.settings.local)?.child(ATTRIBUTES)
    }

    /// A `memory` element with these sections of the status.
    fn sections(&self, names: &[&str]) -> Element {
        let mut memory = Element::new("memory");
        let status = self.replica.cib().child("status").into_iter().flat_map(Element::nodes);
        let is_named =
            |child: &&Child| matches!(child, Child::Element(e) if names.contains(&e.name()));
        memory.nodes_mut().extend(status.filter(is_named).cloned());
        memory
    }

    /// Saves what has changed.
    pub(in crate::controller) fn save_memory(&mut self) {
        let has_company = self.view.as_ref().is_some_and(|view| view.members.len() > 1);
        self.restart.memory.has_met |= has_company && self.is_in_step();
        if self.gave_up || (self.left_ring && !self.restart.is_known) {
            self.restart.memory.due = None;
            if !std::mem::replace(&mut self.restart.memory.is_discarded, true) {
                self.out.push(Effect::Save { name: FILE, text: None });
            }
            return;
        }
        let (now, version) = (self.now.mono, self.replica.version());
        let is_due = self.restart.memory.due.is_some_and(|at| now >= at);
        let is_same = self.restart.memory.examined.replace(version) == Some(version);
        if is_same && !is_due && !self.left_ring {
            return;
        }
        let cib = self.replica.cib();
        // Holds are on disk, too, but that disk may be full.
        let mut shared = self.sections(&["tickets", tickets::SECTION, holds::SECTION]);
        let others = self.settings.nodes.keys().filter(|node| **node != self.settings.local);
        let down = others.filter(|node| status::standing(cib, **node) == Some(Standing::Left));
        down.filter_map(|node| status::node_state(cib, *node))
            .for_each(|s| shared.push(summary(s)));
        if let Some(within) = self.restart.within.filter(|_| self.restart.is_known) {
            shared.set_attr("restart-s", within.as_secs().to_string());
        }
        let attributes = self.own_attributes().cloned();
        let memory = &mut self.restart.memory;
        let saved = memory.saved.as_ref().filter(|(saved, _)| *saved == shared && !is_due);
        if saved.is_some_and(|(_, saved)| *saved == attributes) {
            return;
        }
        if saved.is_some() && now < memory.saved_at + SPACING && !self.left_ring {
            memory.due = Some(memory.saved_at + SPACING);
            return;
        }
        let mut file = shared.clone();
        attributes.iter().for_each(|attributes| file.push(attributes.clone()));
        memory.due = shared.children().next().map(|_| now + REFRESH);
        (memory.saved, memory.saved_at) = (Some((shared, attributes)), now);
        self.out.push(Effect::Save { name: FILE, text: Some(file.to_string()) });
    }

    /// Starts with what the previous daemon has saved since the machine booted.
    pub(in crate::controller) fn restore_memory(&mut self, saved: Option<&Saved>) {
        let Some((file, age)) = saved.and_then(|s| Some((parse(&s.text).ok()?, s.age))) else {
            self.restart.memory.follows_older_release = self.local.runs_anything();
            return;
        };
        let restart = file.attr("restart-s").and_then(|s| s.parse().ok()).map(Duration::from_secs);
        let is_valid = age <= VALIDITY.saturating_add(restart.unwrap_or_default());
        let is_announced = restart.is_some_and(|within| age <= within);
        let (local, name) = (self.settings.local, self.name_of(self.settings.local));
        let on_disk = tickets::revocations(self.replica.cib());
        let boot = &self.settings.boot;
        self.replica.update_status(|cib| {
            for part in file.children() {
                if part.name() == ATTRIBUTES {
                    let is_void =
                        |name: &str| name == "shutdown" || (is_internal(name) && !is_announced);
                    status::set_boot(cib, local, &name, boot);
                    status::node_state_mut(cib, local, &name).push(without(part, is_void));
                } else if is_valid {
                    status::put_state(cib, part.clone());
                }
            }
            on_disk.iter().for_each(|records| _ = tickets::merge(cib, records, false));
        });
        self.restart.memory.restored = status::node_state(self.replica.cib(), local).cloned();
    }

    /// Whether the other members know this node better than its daemon does. A new daemon forms a ring of its own
    /// before it meets them; that must not make it the authority on the attributes of its node.
    pub(in crate::controller) fn is_fresh(&self) -> bool {
        let (memory, cib, local) = (&self.restart.memory, self.replica.cib(), self.settings.local);
        let is_untouched = || {
            history::resources(cib, local).next().is_none()
                && user_attributes(status::node_state(cib, local))
                    == user_attributes(memory.restored.as_ref())
        };
        !memory.has_met
            && ((memory.follows_older_release && self.last_quorate == 0) || is_untouched())
    }

    /// What this member contributes to the status, whichever replica is chosen.
    pub(in crate::controller) fn memory_for_hello(&self) -> String {
        let mut memory = self.sections(&[tickets::SECTION, holds::SECTION]);
        if let Some(attributes) =
            self.own_attributes().filter(|a| self.is_fresh() && self.fits_hello(a))
        {
            memory.push(without(attributes, is_internal));
        }
        if memory.children().next().is_none() { String::new() } else { memory.to_string() }
    }

    /// Adds to the chosen replica what the other members remember.
    pub(in crate::controller) fn merge_memories(
        &mut self,
        hellos: &BTreeMap<NodeId, Hello>,
        resolution: &Resolution,
    ) {
        if !self.all_support(Feature::Release02) {
            return;
        }
        let era =
            |node: &NodeId| Some(ring_from_wire(hellos.get(node)?.copy.as_ref()?.era.as_ref()));
        let newest = resolution.holders.first().and_then(era);
        let mut changed = Vec::new();
        let stored = |cib: &Element| {
            (cib.at(&["status", holds::SECTION]).cloned(), tickets::revocations(cib))
        };
        let before = stored(self.replica.cib());
        for (node, hello) in hellos.iter().filter(|(node, _)| resolution.takers.contains(node)) {
            let Ok(memory) = parse(&hello.memory) else { continue };
            let (name, is_current) = (self.name_of(*node), era(node) >= newest);
            self.replica.update_status(|cib| {
                if let Some(records) = memory.child(tickets::SECTION) {
                    changed.extend(tickets::merge(cib, records, is_current));
                }
                let leases = memory.child(holds::SECTION).filter(|_| is_current);
                for entry in leases.into_iter().flat_map(Element::children) {
                    let is_missing =
                        |n: &NodeId| !hellos.contains_key(n) && holds::entry(cib, *n).is_none();
                    if let Some(absent) = holds::node_of(entry).filter(is_missing) {
                        holds::put(cib, absent, Some(entry.clone()));
                    }
                }
                // The others have kept the attributes, and may have changed them, unless they saw the node fail.
                let are_kept =
                    matches!(status::standing(cib, *node), Some(Standing::Member | Standing::Away))
                        && status::boot(cib, *node) == Some(&hello.boot);
                if let Some(attributes) = memory.child(ATTRIBUTES).filter(|_| !are_kept) {
                    status::set_boot(cib, *node, &name, &hello.boot);
                    let state = status::node_state_mut(cib, *node, &name);
                    state.retain(|child| child.name() != ATTRIBUTES);
                    state.push(attributes.clone());
                }
            });
        }
        for ticket in changed {
            let text = format!(
                "the ticket {ticket} has changed: a node that has joined had a newer state"
            );
            self.event("ticket", "", "", text);
        }
        // A member that takes another replica writes all of it anyway.
        if stored(self.replica.cib()) != before && resolution.holders.contains(&self.settings.local)
        {
            self.write_mark();
        }
    }
}
