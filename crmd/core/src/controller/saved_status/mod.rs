//! The parts of the status that probes cannot rebuild, carried over a restart of the daemon.
//!
//! The daemon saves the transient attributes of its node, the tickets, and the nodes that are known to be down in its
//! runtime directory. A reboot or a clean stop discards them. The next daemon starts with them, and offers them to the
//! other members in its `Hello`.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::{Child, Element, Version, parse};
use crm_messaging::group::NodeId;

use super::attributes::private;
use super::context::{Context, StatusWriter};
use super::execution::Execution;
use super::lifecycle::Lifecycle;
use super::membership::{Capability, Exchange, fits_hello};
use super::outbox::Outbox;
use super::status::{self, Standing};
use super::wire::ring_from_wire;
use super::{Effect, Saved, facts, history, holds, ticket_records};

/// The name of the saved file.
pub const FILE: &str = "status";
const ATTRIBUTES: &str = "transient_attributes";
/// Attributes can change thousands of times a second. They are saved at most once in this interval.
const SPACING: Duration = Duration::from_millis(50);
/// How long tickets and node states stay valid without a daemon, in addition to the time of an announced restart. The
/// cluster may have moved on after that.
const VALIDITY: Duration = Duration::from_secs(90);
/// They are saved again at this interval, so that the age of the file shows how long there was no daemon.
const REFRESH: Duration = Duration::from_secs(30);

/// What has been saved and restored.
#[derive(Debug, Default)]
pub struct SavedStatus {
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

impl SavedStatus {
    pub fn wake_at(&self) -> Option<Duration> {
        self.due
    }

    /// Saves what has changed.
    pub fn save(&mut self, cx: &Context, lifecycle: &Lifecycle, out: &mut Outbox) {
        self.has_met |= cx.members().len() > 1 && cx.is_in_sync();
        let has_left = lifecycle.has_left();
        if lifecycle.is_aborted() || (has_left && !lifecycle.is_restart_announced()) {
            self.due = None;
            if !std::mem::replace(&mut self.is_discarded, true) {
                out.push(Effect::Save { name: FILE, text: None });
            }
            return;
        }
        let (now, version) = (cx.now.mono, cx.replica().version());
        let is_due = self.due.is_some_and(|at| now >= at);
        let is_same = self.examined.replace(version) == Some(version);
        if is_same && !is_due && !has_left {
            return;
        }
        // Holds and facts are on disk, too, but that disk may be full.
        let mut shared =
            sections(cx, &["tickets", ticket_records::SECTION, holds::SECTION, facts::SECTION]);
        let is_down =
            |node: &&NodeId| **node != cx.local() && cx.standing(**node) == Some(Standing::Left);
        let down = cx
            .nodes()
            .keys()
            .filter(is_down)
            .filter_map(|node| status::node_state(cx.document(), *node));
        down.for_each(|state| shared.push(summary(state)));
        if let Some(timeout) =
            lifecycle.restart_timeout().filter(|_| lifecycle.is_restart_announced())
        {
            shared.set_attr("restart-s", timeout.as_secs().to_string());
        }
        let attributes = own_attributes(cx).cloned();
        let saved = self.saved.as_ref().filter(|(saved, _)| *saved == shared && !is_due);
        if saved.is_some_and(|(_, saved)| *saved == attributes) {
            return;
        }
        if saved.is_some() && now < self.saved_at + SPACING && !has_left {
            self.due = Some(self.saved_at + SPACING);
            return;
        }
        let mut file = shared.clone();
        attributes.iter().for_each(|attributes| file.push(attributes.clone()));
        self.due = shared.children().next().map(|_| now + REFRESH);
        (self.saved, self.saved_at) = (Some((shared, attributes)), now);
        out.push(Effect::Save { name: FILE, text: Some(file.to_string()) });
    }

    /// Starts with what the previous daemon has saved since the machine booted.
    pub fn restore(
        &mut self,
        cx: &mut StatusWriter<'_>,
        saved: Option<&Saved>,
        execution: &Execution,
    ) {
        let Some((file, age)) = saved.and_then(|s| Some((parse(&s.text).ok()?, s.age))) else {
            self.follows_older_release = !execution.running().is_empty();
            return;
        };
        let restart = file.attr("restart-s").and_then(|s| s.parse().ok()).map(Duration::from_secs);
        let is_valid = age <= VALIDITY.saturating_add(restart.unwrap_or_default());
        let is_announced = restart.is_some_and(|within| age <= within);
        let (local, name, boot) = (cx.local(), cx.local_name(), cx.settings().boot.clone());
        // A node that was down may have joined a third one meanwhile, which takes this node for restarting and does not
        // fence it. Without quorum, this node must then not assume that the other is still down.
        let acts_alone = cx.ignores_quorum() && cx.fences_unknown_nodes() && cx.nodes().len() > 2;
        let on_disk = ticket_records::revocations(cx.document());
        cx.update(|cib| {
            for part in file.children() {
                if part.name() == ATTRIBUTES {
                    let is_void =
                        |name: &str| name == "shutdown" || (is_internal(name) && !is_announced);
                    status::set_boot(cib, local, &name, &boot);
                    status::node_state_mut(cib, local, &name).push(without(part, is_void));
                } else if is_valid && !(acts_alone && part.name() == "node_state") {
                    status::put_state(cib, part.clone());
                }
            }
            on_disk.iter().for_each(|records| _ = ticket_records::merge(cib, records, false));
        });
        self.restored = status::node_state(cx.document(), local).cloned();
    }

    /// Whether the other members know this node better than its daemon does. A new daemon forms a ring of its own
    /// before it meets them; that must not make it the authority on the attributes of its node.
    pub fn is_fresh(&self, cx: &Context) -> bool {
        let (cib, local) = (cx.document(), cx.local());
        let is_untouched = || {
            history::resources(cib, local).next().is_none()
                && user_attributes(status::node_state(cib, local))
                    == user_attributes(self.restored.as_ref())
        };
        !self.has_met
            && ((self.follows_older_release && cx.membership.last_quorate() == 0) || is_untouched())
    }

    /// What this member contributes to the status, whichever replica wins.
    pub fn for_hello(&self, cx: &Context) -> String {
        let mut memory = sections(cx, &[ticket_records::SECTION, holds::SECTION, facts::SECTION]);
        if let Some(attributes) =
            own_attributes(cx).filter(|a| self.is_fresh(cx) && fits_hello(cx, a))
        {
            memory.push(without(attributes, is_internal));
        }
        if memory.children().next().is_none() { String::new() } else { memory.to_string() }
    }
}

/// Adds to the winning replica what the other members have contributed in their `Hello`.
pub fn merge(cx: &mut StatusWriter<'_>, exchange: &Exchange, out: &mut Outbox) {
    if !cx.all_support(Capability::Release02) {
        return;
    }
    let Exchange { hellos, resolution, .. } = exchange;
    let era = |node: &NodeId| Some(ring_from_wire(hellos.get(node)?.copy.as_ref()?.era.as_ref()));
    let newest = resolution.holders.first().and_then(era);
    let mut changed = Vec::new();
    let stored = |cib: &Element| {
        (cib.at(&["status", holds::SECTION]).cloned(), ticket_records::revocations(cib))
    };
    let before = stored(cx.document());
    for (node, hello) in hellos.iter().filter(|(node, _)| resolution.receivers.contains(node)) {
        let Ok(memory) = parse(&hello.memory) else { continue };
        let (name, is_current) = (cx.name_of(*node), era(node) >= newest);
        cx.update(|cib| {
            if let Some(records) = memory.child(ticket_records::SECTION) {
                changed.extend(ticket_records::merge(cib, records, is_current));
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
    facts::on_exchange(cx, hellos);
    for ticket in changed {
        out.log(
            "ticket",
            "",
            "",
            format!("the ticket {ticket} has changed: a node that has joined had a newer state"),
        );
    }
    // A member that adopts another replica writes all of it anyway.
    if stored(cx.document()) != before && resolution.holders.contains(&cx.local()) {
        cx.persist(out);
    }
}

fn own_attributes(cx: &Context) -> Option<&Element> {
    status::node_state(cx.document(), cx.local())?.child(ATTRIBUTES)
}

/// A `memory` element with these sections of the status.
fn sections(cx: &Context, names: &[&str]) -> Element {
    let mut memory = Element::new("memory");
    let status = cx.document().child("status").into_iter().flat_map(Element::nodes);
    let is_named = |child: &&Child| matches!(child, Child::Element(e) if names.contains(&e.name()));
    memory.nodes_mut().extend(status.filter(is_named).cloned());
    memory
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
    let mut all = state.map(private::known).unwrap_or_default();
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

#[cfg(test)]
mod tests;
