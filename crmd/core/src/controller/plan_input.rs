//! What the coordinator writes into the configuration by itself, and the document as the scheduler is
//! to see it.

use std::collections::BTreeMap;

use crm_core::cib::remote::remove_remote_nodes;
use crm_core::cib::{Element, Patch};
use crm_messaging::group::NodeId;

use super::leases::holds;
use super::replica::Chain;
use super::status::{self, Standing, property, property_is_on};
use super::upkeep::by_cluster;
use super::{Controller, Settings, history, private_attributes};

/// The document as the scheduler is to see it.
///
/// With fencing switched off, a partition without quorum stops its resources whatever the policy
/// but `ignore` says, and on the other side nothing of a lost node is touched before its lease is
/// over (design decision 4): until then it looks like a node in maintenance. So does a node whose
/// daemon restarts, and an offline node on which resources are held. Their monitors cannot be cancelled.
pub(super) fn planning_view(
    cib: &Element,
    quorate: bool,
    nodes: &BTreeMap<NodeId, String>,
) -> Element {
    let mut view = private_attributes::published(cib);
    remove_remote_nodes(&mut view);
    for (&node, name) in nodes {
        let held = holds::in_force(cib, node);
        if !held.is_empty() {
            holds::show(&mut view, node, name, &held);
        }
        if is_left_alone(cib, node) {
            history::forget_all_recurring(&mut view, node);
            status::set_standing(&mut view, node, name, Standing::Member);
            status::set_transient(&mut view, name, "maintenance", Some("true"));
        }
    }
    let fencing = property_is_on(cib, "stonith-enabled", true);
    let policy = property(cib, "no-quorum-policy").unwrap_or("stop");
    if quorate || fencing || matches!(policy, "ignore" | "stop") {
        return view;
    }
    if let Some(config) = view.at_mut(&["configuration", "crm_config"]) {
        for set in config.children_mut() {
            if let Some(p) = set.find_child_mut(|p| p.attr("name") == Some("no-quorum-policy")) {
                p.set_attr("value", "stop");
            }
        }
    }
    view
}

/// Whether the scheduler is shown a node as a member in maintenance although the node cannot take orders.
pub(super) fn is_left_alone(cib: &Element, node: NodeId) -> bool {
    matches!(status::standing(cib, node), Some(Standing::Leased | Standing::Away))
        || !holds::in_force(cib, node).is_empty()
}

impl Controller {
    /// The document that the scheduler gets.
    pub(super) fn scheduler_input(&self) -> Element {
        let mut input = planning_view(self.replica.cib(), self.quorate, &self.settings.nodes);
        self.restore_entries(&mut input);
        self.mark_strangers(&mut input);
        self.freeze_if_outdated(&mut input);
        input
    }

    /// Whether the configuration lacks a node that is here, and this view may put it in: somebody has erased it.
    /// Without its nodes nothing sensible can be planned.
    pub(super) fn misses_a_member(&self) -> bool {
        let nodes = self.replica.cib().at(&["configuration", "nodes"]);
        let has = |id: &str| nodes.is_some_and(|all| all.children().any(|n| n.id() == Some(id)));
        let members = self.view.iter().flat_map(|view| &view.members);
        // One that was removed from the cluster is here until it has handed over its services.
        let mut listed = members.filter(|node| self.protocol.lists(**node));
        self.may_commit() && listed.any(|node| !has(&node.to_string()))
    }

    /// Writes into the configuration what the cluster knows by itself: its nodes, and a few facts
    /// in the place where Pacemaker keeps them.
    pub(super) fn introduce(&mut self) {
        if !self.may_commit() || self.duty.is_none() {
            return;
        }
        let (watchdog, chain) = (self.have_watchdog(), self.replica.chain());
        let is_told = |(said, seen): (bool, Chain)| {
            said == watchdog && (seen == chain || !self.misses_a_member())
        };
        let told = self.duty.as_ref().and_then(|duty| duty.introduced).is_some_and(is_told);
        if let Some(duty) = &mut self.duty {
            duty.introduced = Some((watchdog, chain));
        }
        if told {
            return;
        }
        let mut new = self.replica.cib().clone();
        introduction(&mut new, &self.settings, |node| self.protocol.lists(node), watchdog);
        if self.cold {
            // The status starts anew and its count with it: only a new epoch keeps the version
            // from going back over a restart (C2). The commit puts the time in.
            new.set_attr("cib-last-written", "");
        }
        let patch = Patch::between(self.replica.cib(), &new);
        if !patch.is_empty() {
            self.send_patch(0, &patch, by_cluster("crmd"));
        }
    }
}

/// Adds what [`Controller::introduce`] writes.
fn introduction(
    cib: &mut Element,
    settings: &Settings,
    is_listed: impl Fn(NodeId) -> bool,
    watchdog: bool,
) {
    let configuration = cib.child_or_insert("configuration");
    let nodes = configuration.child_or_insert("nodes");
    for (&node, name) in &settings.nodes {
        let id = node.to_string();
        match nodes.find_child_mut(|n| n.id() == Some(&id)) {
            Some(node) => node.set_attr("uname", name),
            None if !is_listed(node) => {}
            None => nodes.push(Element::new("node").with("id", &id).with("uname", name)),
        }
    }
    let config = configuration.child_or_insert("crm_config");
    let is_set = |c: &Element| c.name() == "cluster_property_set";
    if config.position(is_set).is_none() {
        config.push(Element::new("cluster_property_set").with("id", "cib-bootstrap-options"));
    }
    let Some(set) = config.find_child_mut(is_set) else { return };
    let set_id = set.id().unwrap_or("cib-bootstrap-options").to_string();
    let facts = [
        ("have-watchdog", if watchdog { "true" } else { "false" }),
        ("dc-version", &settings.version),
        ("cluster-infrastructure", "corosync"),
        ("cluster-name", &settings.cluster_name),
    ];
    for (name, value) in facts {
        match set.find_child_mut(|p| p.attr("name") == Some(name)) {
            // The administrator may have named the cluster otherwise.
            Some(_) if name == "cluster-name" => {}
            Some(pair) => pair.set_attr("value", value),
            None => set.push(
                Element::new("nvpair")
                    .with("id", format!("{set_id}-{name}"))
                    .with("name", name)
                    .with("value", value),
            ),
        }
    }
}
