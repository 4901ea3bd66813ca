//! Nodes that the node list or the configuration no longer has.
//!
//! Removing a node does not stop its resources. A node that may still run some stays known to every member and to the
//! scheduler until it is fenced, has left cleanly, or is confirmed as off, whatever was removed meanwhile. Conversely, a
//! `<node>` entry for a machine that is not part of the cluster never gets that machine fenced.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use crm_core::model::status::{self, Standing, StatusMut};
use crm_core::scalar::is_true;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;
use crm_rules::nodes::node_entries;

use crate::controller::cib::configuration::{self, has_entry};
use crate::controller::context::Context;
use crate::controller::membership::{Occupancy, occupancy};

/// The ID and name of a `<node>`.
fn identity(element: &Element) -> Option<(NodeId, &str)> {
    Some((NodeId(element.id()?.parse().ok()?), element.attr("uname")?))
}

/// Every node that has a state.
pub fn in_status(cib: &Element) -> impl Iterator<Item = (NodeId, &str)> {
    status::node_states(cib).filter_map(|state| Some((NodeId(state.number()?), state.name()?)))
}

/// The name of a node that has a state or an entry.
pub fn name_in_cib(cib: &Element, node: NodeId) -> Option<&str> {
    let mut known = in_status(cib).chain(node_entries(cib).filter_map(identity));
    known.find(|(id, _)| *id == node).map(|(_, name)| name)
}

/// The node with this name: one of the node list, or else one that only the CIB has.
pub fn find_node(cx: &Context, name: &str) -> Option<(NodeId, String)> {
    if let Some(node) = cx.node_named(name) {
        return Some((node, cx.name_of(node)));
    }
    let cib = cx.document();
    let mut known = in_status(cib).chain(node_entries(cib).filter_map(identity));
    let (node, _) = known.find(|(node, known)| *known == name && !cx.nodes().contains_key(node))?;
    Some((node, name.to_string()))
}

/// Whether a removed node has to stay known.
pub fn must_keep(cx: &Context, node: NodeId) -> bool {
    occupancy(cx, node) == Occupancy::MayRun
}

/// The removed nodes that the roster lacks, and that have to stay known: by the status, by its stored facts, or as members
/// of the view.
pub fn still_active(
    cx: &Context,
    hellos: &BTreeMap<NodeId, Hello>,
    forgotten: BTreeMap<NodeId, String>,
) -> BTreeMap<NodeId, String> {
    let members = hellos.iter().map(|(node, hello)| (*node, hello.name.as_str()));
    let running = in_status(cx.document()).filter(|(node, _)| must_keep(cx, *node));
    let known = members.chain(running).map(|(node, name)| (node, name.to_string()));
    let all = forgotten.into_iter().chain(known);
    all.filter(|(node, _)| !cx.nodes().contains_key(node)).collect()
}

/// Why a node cannot be removed now: it is not available to hand over what it may run.
pub fn removal_obstacle(cx: &Context, node: NodeId) -> Option<String> {
    let (cib, standing) = (cx.document(), cx.standing(node));
    let name = name_in_cib(cib, node).map_or_else(|| cx.name_of(node), str::to_string);
    let hands_over = cx.membership.is_active(node) && standing != Some(Standing::Away);
    let awaits_startup_fencing = standing.is_none()
        && (cx.nodes().contains_key(&node) || is_unlisted_and_unfenced(cx, node))
        && has_entry(cib, node)
        && cx.fences_unknown_nodes()
        && configuration::has_resources(cib);
    if hands_over && status::has_operation_history(cib, node) {
        let obstacle = |command: &str| {
            format!(
                "{name} cannot hand over its resources in maintenance mode: run '{command}' first"
            )
        };
        if cx.properties().is_in_maintenance() {
            return Some(obstacle("crm maintenance off"));
        }
        let entry = node_entries(cib).find(|it| identity(it).is_some_and(|(id, _)| id == node));
        if is_true(entry.and_then(|it| value_of(it, "maintenance"))) {
            return Some(obstacle(&format!("crm node ready {name}")));
        }
        if is_true(status::transient(cib, node, "maintenance")) {
            return Some(obstacle(&format!("crm node status-attr {name} delete maintenance")));
        }
    }
    if hands_over || !(occupancy(cx, node) == Occupancy::MayRun || awaits_startup_fencing) {
        return None;
    }
    Some(format!(
        "{name} cannot be removed yet: it is offline and may still run resources. Wait until it is fenced, or \
         make sure that it is powered off and confirm that with 'crm node clearstate {name}'"
    ))
}

/// Why the document cannot become `new`: that would delete the entry of such a node.
pub fn deletion_obstacle(cx: &Context, new: &Element) -> Option<String> {
    let is_deleted = |node: &&NodeId| {
        !cx.is_member(**node) && has_entry(cx.document(), **node) && !has_entry(new, **node)
    };
    let entries =
        node_entries(cx.document()).filter_map(|entry| entry.id()?.parse().ok().map(NodeId));
    let unlisted: Vec<NodeId> =
        entries.filter(|node| is_unlisted_and_unfenced(cx, *node)).collect();
    cx.nodes()
        .keys()
        .chain(&unlisted)
        .filter(is_deleted)
        .find_map(|node| removal_obstacle(cx, *node))
}

/// Whether a lost node was deleted from cluster.conf by hand, and all daemons have restarted since.
fn is_unlisted_and_unfenced(cx: &Context, node: NodeId) -> bool {
    !cx.nodes().contains_key(&node)
        && cx.standing(node).is_none()
        && status::facts::is_unfenced(cx.document(), node.0)
}

/// Gives the scheduler's input an entry for each node that may run resources, if the configuration has lost it.
pub fn restore_entries(cx: &Context, input: &mut Element) {
    let matters = |node| match occupancy(cx, node) {
        Occupancy::MayRun => true,
        Occupancy::Idle => false,
        // A partition that may commit restores the entry in the configuration.
        Occupancy::Unknown => !cx.may_commit() && configuration::has_resources(cx.document()),
    };
    for (&node, name) in cx.nodes() {
        if !has_entry(input, node) && matters(node) {
            let entry = Element::new("node").with("id", node.to_string()).with("uname", name);
            input.child_or_insert("configuration").child_or_insert("nodes").push(entry);
        }
    }
}

/// Shows entries of machines that are not in the cluster as offline. Without a state they would count as unclean,
/// which is right only for one that was lost and never fenced.
pub fn mark_unlisted(cx: &Context, cib: &mut Element) {
    let is_unlisted = |entry: &&Element| {
        entry.attr("type").is_none_or(|kind| kind == "member" || kind == "normal")
            && entry.attr("uname").is_some_and(|name| cx.node_named(name).is_none())
            && entry.id().is_some_and(|id| status::node_state(cib, id).is_none())
            && !entry
                .id()
                .and_then(|id| id.parse().ok())
                .is_some_and(|id| is_unlisted_and_unfenced(cx, NodeId(id)))
    };
    let identity = |entry: &Element| Some((entry.id()?.into(), entry.attr("uname")?.into()));
    let unlisted: Vec<(String, String)> =
        node_entries(cib).filter(is_unlisted).filter_map(identity).collect();
    unlisted.iter().for_each(|(id, name)| StatusMut::new(cib).add_offline_node(id, name));
}
