//! The parts of the status that probes cannot rebuild, carried over a restart of the daemon.
//!
//! The daemon saves the transient attributes of its node, the tickets, and the nodes that are known to be down in its
//! runtime directory. A reboot or a clean stop discards them. The next daemon starts with them, and offers them to the
//! other members in its `Hello`.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::{Element, Version};
use crm_core::model::status::saved::Memory;
use crm_core::model::status::transient::AttributeSets;
use crm_core::model::status::{self, NodeState, Standing, history, ticket_changes};
use crm_messaging::group::NodeId;

use super::context::{Context, StatusWriter};
use super::execution::Execution;
use super::leases::holds;
use super::lifecycle::Lifecycle;
use super::membership::{Exchange, fits_hello};
use super::outbox::Outbox;
use super::wire::ring_from_wire;
use super::{Effect, Saved, facts};

/// The name of the saved file.
pub const FILE: &str = "status";
/// Attributes can change thousands of times a second. They are saved at most once in this interval.
const SPACING: Duration = Duration::from_millis(50);
/// How long tickets and node states stay valid without a daemon, in addition to the time of an announced restart. The
/// cluster may have moved on after that.
const VALIDITY: Duration = Duration::from_secs(90);
/// They are saved again at this interval, so that the age of the file shows how long there was no daemon.
const REFRESH: Duration = Duration::from_secs(30);

/// What has been saved and restored.
#[derive(Clone, Debug, Default)]
pub struct SavedStatus {
    /// The version of the replica that was examined last.
    examined: Option<Version>,
    /// What the file has: the cluster's state and the node's attributes.
    saved: Option<(Memory, Option<AttributeSets>)>,
    saved_at: Duration,
    due: Option<Duration>,
    is_discarded: bool,
    /// This daemon has been in sync with another member.
    has_met: bool,
    /// The attributes of users and agents that the previous daemon saved.
    restored: BTreeMap<String, String>,
    /// The previous daemon left resources running and no file, so only the other members know the attributes.
    has_lost_attributes: bool,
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
        let mut shared = Memory::for_next_daemon(cx.document());
        let is_down =
            |node: &&NodeId| **node != cx.local() && cx.standing(**node) == Some(Standing::Left);
        let down = cx
            .nodes()
            .keys()
            .filter(is_down)
            .filter_map(|node| status::node_state(cx.document(), *node));
        down.for_each(|state| shared.add_stopped_node(state));
        if let Some(timeout) =
            lifecycle.restart_timeout().filter(|_| lifecycle.is_restart_announced())
        {
            shared.set_restart(timeout);
        }
        let attributes = own_attributes(cx);
        let saved = self.saved.as_ref().filter(|(saved, _)| *saved == shared && !is_due);
        if saved.is_some_and(|(_, saved)| *saved == attributes) {
            return;
        }
        if saved.is_some() && now < self.saved_at + SPACING && !has_left {
            self.due = Some(self.saved_at + SPACING);
            return;
        }
        let mut file = shared.clone();
        attributes.iter().for_each(|attributes| file.add_attributes(attributes.clone()));
        self.due = (!shared.is_empty()).then_some(now + REFRESH);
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
        let Some((file, age)) = saved.and_then(|s| Some((Memory::parse(&s.text)?, s.age))) else {
            self.has_lost_attributes = !execution.running().is_empty();
            return;
        };
        let restart = file.restart();
        let is_valid = age <= VALIDITY.saturating_add(restart.unwrap_or_default());
        let is_announced = restart.is_some_and(|within| age <= within);
        let (local, name, boot) = (cx.local(), cx.local_name(), cx.settings().boot.clone());
        // A node that was down may have joined a third one meanwhile, which takes this node for restarting and does not
        // fence it. Without quorum, this node must then not assume that the other is still down.
        let acts_alone = cx.ignores_quorum() && cx.fences_unknown_nodes() && cx.nodes().len() > 2;
        let on_disk = ticket_changes::revocations(cx.document());
        let is_void = |name: &str| name == "shutdown" || (is_internal(name) && !is_announced);
        cx.update(|status| {
            if is_valid {
                status.restore(&file, !acts_alone);
            }
            if let Some(attributes) = file.attributes() {
                let mut state = status.node(local, &name);
                state.set_boot(&boot);
                state.set_attributes(attributes.without(is_void));
            }
            on_disk.iter().for_each(|records| _ = status.merge_ticket_changes(records, false));
        });
        self.restored = user_attributes(cx);
    }

    /// Whether the other members know this node better than its daemon does. A new daemon forms a ring of its own
    /// before it meets them; that must not make it the authority on the attributes of its node.
    pub fn is_fresh(&self, cx: &Context) -> bool {
        let is_untouched = || {
            history::resources(cx.document(), cx.local()).next().is_none()
                && user_attributes(cx) == self.restored
        };
        !self.has_met
            && ((self.has_lost_attributes && cx.membership.last_quorate() == 0) || is_untouched())
    }

    /// What this member contributes to the status, whichever replica wins.
    pub fn for_hello(&self, cx: &Context) -> String {
        let mut memory = Memory::for_members(cx.document());
        if let Some(attributes) =
            own_attributes(cx).filter(|a| self.is_fresh(cx) && fits_hello(cx, a))
        {
            memory.add_attributes(attributes.without(is_internal));
        }
        if memory.is_empty() { String::new() } else { memory.to_string() }
    }
}

/// The time within which the daemon that has saved this file has announced to be back.
pub fn announced_restart(saved: &Saved) -> Option<Duration> {
    Memory::parse(&saved.text)?.restart()
}

/// Adds to the winning replica what the other members have contributed in their `Hello`.
pub fn merge(cx: &mut StatusWriter<'_>, exchange: &Exchange, out: &mut Outbox) {
    let Exchange { hellos, resolution, .. } = exchange;
    let era = |node: &NodeId| Some(ring_from_wire(hellos.get(node)?.copy.as_ref()?.era.as_ref()));
    let newest = resolution.holders.first().and_then(era);
    let mut changed = Vec::new();
    let stored = |cib: &Element| {
        (Vec::from_iter(status::holds::leases(cib)), ticket_changes::revocations(cib))
    };
    let before = stored(cx.document());
    for (node, hello) in hellos.iter().filter(|(node, _)| resolution.receivers.contains(node)) {
        let Some(memory) = Memory::parse(&hello.memory) else { continue };
        let (name, is_current) = (cx.name_of(*node), era(node) >= newest);
        // The others have kept the attributes, and may have changed them, unless they saw the node fail.
        let are_kept = matches!(cx.standing(*node), Some(Standing::Member | Standing::Away))
            && status::boot(cx.document(), node) == Some(&hello.boot);
        cx.update(|status| {
            if let Some(records) = memory.ticket_changes() {
                changed.extend(status.merge_ticket_changes(&records, is_current));
            }
            for lease in memory.leases().filter(|_| is_current) {
                let is_missing = |node: &NodeId| {
                    !hellos.contains_key(node)
                        && status::holds::lease(status.document(), node).is_none()
                };
                if let Some(absent) = lease.member().map(NodeId).filter(is_missing) {
                    holds::put(status, absent, Some(lease));
                }
            }
            if let Some(attributes) = memory.attributes().filter(|_| !are_kept) {
                let mut state = status.node(node, &name);
                state.set_boot(&hello.boot);
                state.set_attributes(attributes);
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

fn own_attributes(cx: &Context) -> Option<AttributeSets> {
    status::node_state(cx.document(), cx.local())?.attribute_sets()
}

/// Attributes that the cluster sets itself. Some record an unfencing, which a later fencing makes void.
fn is_internal(name: &str) -> bool {
    name.starts_with('#')
}

/// The attributes of this node that users and agents have set.
fn user_attributes(cx: &Context) -> BTreeMap<String, String> {
    let state = status::node_state(cx.document(), cx.local());
    let all = state.map(NodeState::known_attributes).unwrap_or_default().into_iter();
    all.filter(|(name, _)| !is_internal(name)).map(|(name, it)| (name.into(), it.into())).collect()
}

#[cfg(test)]
mod tests;
