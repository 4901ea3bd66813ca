//! Adjustments of the scheduler's input that the coordinator, the status display and predictions have in common. None
//! of them is ever made to a cluster's own document.

use super::history::{self, LIST, Operation, ResourceHistory};
use super::nodes::{Join, NodeState, node_state, node_states};
use super::remote_state::RemoteState;
use super::{StatusMut, are_restarts_abandoned};
use crate::cib::{Element, remote, restart};

/// The attribute of a remote node's state that makes the scheduler take its history for current although the node is
/// offline, and leave those resources alone.
const HELD: &str = "holds_resources";

/// The node attribute that tells the standby of [`evacuate_before_reset`] from an administrator's.
pub(crate) const AWAITS_RESET: &str = "#awaits-reset";

impl NodeState<'_> {
    /// Whether [`hold_on_remote_node`] has been applied to this node.
    pub(crate) fn holds_resources(self) -> bool {
        self.0.attr(HELD).is_some()
    }
}

/// Shows the selected resources as still running, unmanaged, on a remote node that is not connected.
pub fn hold_on_remote_node(input: &mut Element, node: &str, is_held: impl Fn(&str) -> bool) {
    if super::remote_state::find(input, node).is_some() {
        let mut status = StatusMut::new(input);
        let mut state = status.node(node, node);
        state.set(HELD, Some("true"));
        state.retain_resources(|history| is_held(history.id()));
    }
}

/// Shows a member as in standby, because a fence device is about to reset it.
pub fn evacuate_before_reset(input: &mut Element, node: &str) {
    for attribute in ["standby", AWAITS_RESET] {
        StatusMut::new(input).set_transient(node, attribute, Some("true"));
    }
}

/// Erases the history of fence devices on nodes that have left cleanly.
///
/// A device is started only within a daemon, so it ends with the daemon even if it was unmanaged. Its history would get
/// the node fenced as soon as the device is managed again.
pub fn forget_devices_of_stopped_nodes(input: &mut Element) {
    let has_left = |state: NodeState<'_>| {
        state.0.attr("crmd") == Some("offline") && state.membership().expected == Some(Join::Down)
    };
    StatusMut::new(input).change_nodes(has_left, |mut state| {
        state.retain_resources(|history| history.agent().class != "stonith");
    });
}

/// Removes the digests of some parameters from the history of a resource whose start has been simulated. As in
/// Pacemaker, the simulation leaves those of an earlier operation, which would make the next plan restart it.
pub fn forget_partial_digests(input: &mut Element, node_id: &str, resource: &str) {
    let mut status = StatusMut::new(input);
    let history = status.existing_history(node_id, resource);
    for op in history.into_iter().flat_map(Element::children_mut) {
        for name in
            ["op-force-restart", "op-restart-digest", "op-secure-params", "op-secure-digest"]
        {
            op.remove_attr(name);
        }
    }
}

/// Removes the [restart requests](restart) if the cluster has abandoned them.
pub fn remove_abandoned_restarts(input: &mut Element) {
    if are_restarts_abandoned(input) {
        restart::finish_all(input);
    }
}

/// The remote nodes that are known to be unreachable. The members probe them, and no plan starts their connections
/// until they answer.
pub fn awaited(cib: &Element) -> impl Iterator<Item = &str> {
    let names =
        super::remote_state::all(cib).filter(|state| state.is_awaited()).map(RemoteState::name);
    names.filter(|name| remote::probe_parameters(cib, name).is_some())
}

/// Disables the connections of [`awaited`] nodes. Returns whether there are any.
pub fn keep_awaited_stopped(input: &mut Element) -> bool {
    let names: Vec<String> = awaited(input).map(String::from).collect();
    for name in &names {
        let resources = input.at_mut(&["configuration", "resources"]);
        if let Some(found) = resources.and_then(|all| all.find_child_mut(|r| r.id() == Some(name)))
        {
            let sets = found.children_mut().filter(|set| set.name() == "meta_attributes");
            sets.for_each(|set| set.retain(|pair| pair.attr("name") != Some("target-role")));
            remote::imply_meta(found, "target-role", "Stopped");
        }
    }
    !names.is_empty()
}

/// Shows the resources of a node whose results will not come as active. A pending stop or demotion has replaced the
/// entry that showed them so.
pub fn undo_pending_stops(input: &mut Element, node: &str) {
    let is_open = |op: &Operation<'_>| {
        op.is_pending_once() && matches!(op.name(), "stop" | "demote" | "reload" | "reload-agent")
    };
    let open = |history: ResourceHistory<'_>| {
        let op = history.operations().find(is_open)?;
        let is_promoted = op.name() == "demote" || op.reloads_promoted();
        let undone = if is_promoted { "promote" } else { "start" };
        Some((history.id().to_string(), op.id().to_string(), undone))
    };
    for (resource, id, undone) in Vec::from_iter(history::resources(input, node).filter_map(open)) {
        let mut status = StatusMut::new(input);
        let history = status.existing_history(node, &resource);
        if let Some(op) = history.and_then(|all| all.find_child_mut(|op| op.id() == Some(&id))) {
            op.set_attr("operation", undone);
            op.set_attr("operation_key", history::operation_key(&resource, undone, 0));
        }
    }
}

/// Gives every resource whose history a cleanup has erased its last operation back, if that had succeeded. This is the
/// state that the probes are expected to find; the scheduler would take the resource for stopped.
pub fn assume_probes(cleaned: &mut Element, before: &Element) {
    let keeps = |op: Operation<'_>| op.is_last() && matches!(op.exit_code(), Some(0 | 8));
    for state in node_states(before) {
        let Some(id) = state.id().filter(|id| node_state(cleaned, id).is_some()) else { continue };
        for old in state.resources().filter(|old| old.operations().any(keeps)) {
            if history::resource(cleaned, id, old.id()).is_none() {
                let mut status = StatusMut::new(cleaned);
                let list = LIST.iter().fold(status.node(id, id).0, |e, tag| e.child_or_insert(tag));
                list.push(old.0.clone());
                status.forget_operations(id, old.id(), |op| !keeps(op));
            }
        }
    }
}

/// Marks an entry whose failure has expired, as Pacemaker's scheduler does in the document that it is given.
pub fn mark_expired(input: &mut Element, node_id: &str, resource: &str, entry: &str) {
    let mut status = StatusMut::new(input);
    let history = status.existing_history(node_id, resource);
    if let Some(op) = history.and_then(|all| all.find_child_mut(|op| op.id() == Some(entry))) {
        op.set_attr("op-restart-digest", "calculated-failure-timeout");
    }
}

/// Erases the history of all nodes.
pub fn erase_histories(input: &mut Element) {
    StatusMut::new(input).change_nodes(|state| state.has_history(), |mut it| it.erase_history());
}

/// Two documents that differ in the history of every node, and of at least one. Access control lists that allow this
/// change allow any cleanup.
pub(crate) fn with_and_without_histories(cib: &Element) -> (Element, Element) {
    let mut present = cib.clone();
    let mut status = StatusMut::new(&mut present);
    status.section().child_or_insert(super::nodes::TAG);
    status.change_nodes(|_| true, |state| _ = state.0.child_or_insert(history::TAG));
    let mut absent = present.clone();
    erase_histories(&mut absent);
    (present, absent)
}
