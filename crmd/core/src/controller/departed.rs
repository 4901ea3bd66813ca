//! Nodes that the node list or the configuration no longer has.
//!
//! Removing a node does not stop its resources. A node that may still run some stays known to every member and to the
//! scheduler until it is fenced, has left cleanly, or is confirmed as off, whatever was removed meanwhile. Conversely, a
//! `<node>` entry for a machine that is not part of the cluster never gets that machine fenced.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_messaging::group::NodeId;

use super::Controller;
use super::features::Feature;
use super::leases::holds;
use super::status::{self, Standing, property_is_on};

/// Whether the status allows that resources run on a node.
pub(super) fn may_run_resources(cib: &Element, node: NodeId) -> bool {
    match status::standing(cib, node) {
        _ if !holds::in_force(cib, node).is_empty() => true,
        Some(Standing::Member | Standing::Pending | Standing::Leased | Standing::Away) => true,
        Some(Standing::Lost) => {
            property_is_on(cib, "stonith-enabled", true) || status::is_known_to_run(cib, node)
        }
        Some(Standing::Left | Standing::Fenced) | None => false,
    }
}

fn entries(cib: &Element) -> impl Iterator<Item = &Element> {
    cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children)
}

fn has_entry(cib: &Element, node: NodeId) -> bool {
    let id = node.to_string();
    entries(cib).any(|entry| entry.id() == Some(&id))
}

/// Number and name of a `<node>` or `<node_state>`.
fn identity(element: &Element) -> Option<(NodeId, &str)> {
    Some((NodeId(element.id()?.parse().ok()?), element.attr("uname")?))
}

/// Every node that has a state.
pub(super) fn in_status(cib: &Element) -> impl Iterator<Item = (NodeId, &str)> {
    let states = cib.child("status").into_iter().flat_map(|s| s.children_named("node_state"));
    states.filter_map(identity)
}

impl Controller {
    /// A node of the node list, or else one that only the CIB has.
    pub(super) fn fencing_target(&self, name: &str) -> Option<(NodeId, String)> {
        if let Some(node) = self.node_named(name) {
            return Some((node, self.name_of(node)));
        }
        let cib = self.replica.cib();
        let mut known = in_status(cib).chain(entries(cib).filter_map(identity));
        let (node, _) = known
            .find(|(node, known)| *known == name && !self.settings.nodes.contains_key(node))?;
        self.all_support(Feature::Release02).then(|| (node, name.to_string()))
    }

    /// Whether a removed node has to stay known.
    pub(super) fn must_keep(&self, node: NodeId) -> bool {
        self.all_support(Feature::Release02) && may_run_resources(self.replica.cib(), node)
    }

    /// Learns from a synchronized status of removed nodes that have to stay known. They have no vote.
    pub(super) fn keep_removed_nodes(&mut self) {
        let is_kept = |(node, _): &(NodeId, &str)| {
            !self.settings.nodes.contains_key(node) && self.must_keep(*node)
        };
        let kept = in_status(self.replica.cib()).filter(is_kept);
        let kept: BTreeMap<NodeId, String> = kept.map(|(n, name)| (n, name.to_string())).collect();
        self.settings.votes.extend(kept.keys().map(|node| (*node, 0)));
        self.settings.nodes.extend(kept);
    }

    /// Why a node cannot be removed now: it is not available to hand over what it may run.
    pub(super) fn removal_obstacle(&self, node: NodeId) -> Option<String> {
        let cib = self.replica.cib();
        let standing = status::standing(cib, node);
        let hands_over = self.is_member(node)
            && !self.refused.contains(&node)
            && standing != Some(Standing::Away);
        let awaits_startup_fencing = standing.is_none()
            && self.settings.nodes.contains_key(&node)
            && has_entry(cib, node)
            && self.fences_unknown_nodes()
            && status::has_resources(cib);
        let name = self.name_of(node);
        if hands_over
            && property_is_on(cib, "maintenance-mode", false)
            && status::is_known_to_run(cib, node)
        {
            return Some(format!(
                "{name} cannot hand over its resources in maintenance mode: run 'crm maintenance off' first"
            ));
        }
        if hands_over || !(may_run_resources(cib, node) || awaits_startup_fencing) {
            return None;
        }
        Some(format!(
            "{name} cannot be removed yet: it is offline and may still run resources. Wait until it is fenced, or \
             make sure that it is powered off and confirm that with 'crm node clearstate {name}'"
        ))
    }

    /// Why a commit cannot be made: it deletes the entry of such a node.
    pub(super) fn deletion_obstacle(&self, new: &Element) -> Option<String> {
        let cib = self.replica.cib();
        let is_deleted = |node: &&NodeId| {
            !self.is_member(**node) && has_entry(cib, **node) && !has_entry(new, **node)
        };
        self.settings.nodes.keys().filter(is_deleted).find_map(|node| self.removal_obstacle(*node))
    }

    /// Gives the scheduler's input an entry for each node that may run resources, if the configuration has lost it.
    pub(super) fn restore_entries(&self, input: &mut Element) {
        for (&node, name) in &self.settings.nodes {
            if !has_entry(input, node) && may_run_resources(self.replica.cib(), node) {
                let entry = Element::new("node").with("id", node.to_string()).with("uname", name);
                input.child_or_insert("configuration").child_or_insert("nodes").push(entry);
            }
        }
    }

    /// Shows entries of machines that are not in the cluster as offline. Without a state they would count as unclean.
    pub(super) fn mark_strangers(&self, cib: &mut Element) {
        let is_stranger = |entry: &&Element| {
            let has_state =
                |id| cib.child("status").is_some_and(|s| s.children().any(|c| c.id() == id));
            entry.attr("type").is_none_or(|kind| kind == "member" || kind == "normal")
                && entry.attr("uname").is_some_and(|name| self.node_named(name).is_none())
                && !has_state(entry.id())
        };
        let state =
            |entry: &Element| Some(status::offline_state(entry.id()?, entry.attr("uname")?));
        let states: Vec<Element> = entries(cib).filter(is_stranger).filter_map(state).collect();
        states.into_iter().for_each(|state| cib.child_or_insert("status").push(state));
    }
}
