//! The rule `unseen-remote-nodes`, for remote nodes that the cluster has never reached, as at a cold start.
//!
//! Such a node may run anything, so the scheduler fences it unless it is about to be connected. This rule spares a
//! healthy node that fencing.
//!
//! The cluster reaches a remote node through its *connection*, a resource with the node's name. A node is *unseen*
//! ([`Phase::Unseen`]) until that has started once. The rule changes only `input`, the scheduler's copy of the CIB.

use crm_core::cib::Element;
use crm_core::cib::remote::{self, imply_meta};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::status::StatusMut;
use crm_core::model::status::remote_state::{self, Phase};
use crm_core::scheduler::model::{Node, NodeKind, Resource, Role};
use crm_core::scheduler::{self, Input};

use crate::controller::context::Context;

/// The meta attributes that keep a connection from starting, with the values that allow it.
const ENABLING_META: [(&str, &str); 3] =
    [("target-role", "Started"), ("is-managed", "true"), ("maintenance", "false")];

/// Keeps the scheduler from fencing unseen nodes whose connection it would not start:
///
/// - While no resource can start anywhere, it does not matter what they run. They are shown as stopped, which postpones
///   the question.
/// - Otherwise a disabled or unmanaged connection is started once, so that its node is probed. The node is fenced only
///   if that fails.
pub(super) fn spare_remote_nodes(cx: &Context, input: &mut Element) {
    let Some(configuration) = cx.document().child("configuration") else { return };
    let mut unseen = remote::nodes(configuration);
    unseen.retain(|node| {
        node.kind == remote::Kind::Remote && remote_state::phase(input, &node.name) == Phase::Unseen
    });
    if unseen.is_empty() {
        return;
    }
    // Without `startup-fencing`, an unseen node is not fenced anyway.
    if !cx.fences_unknown_nodes() {
        return;
    }

    let cluster = scheduler::status(&Input::new(input, cx.moment()));
    // If no resource is managed, the scheduler fences no node.
    if cluster.resources.iter().all(|resource| !resource.managed) {
        return;
    }

    let takes_resources = |node: &Node| node.kind == NodeKind::Member && node.available();
    let can_start_resources =
        !cluster.options.stop_all && cluster.nodes.iter().any(takes_resources);
    for node in unseen {
        let connection = cluster.resource(&node.name).map(|resource| &cluster[resource]);
        if !can_start_resources {
            StatusMut::new(input).remote(&node.name).set_phase(Phase::Stopped);
        } else if connection.is_some_and(is_disabled_or_unmanaged) {
            connect_for_probes(input, &node.name);
        }
    }
}

fn is_disabled_or_unmanaged(connection: &Resource) -> bool {
    !connection.managed || connection.goal == Some(Role::Stopped)
}

/// Enables the connection to a node, and puts the node in standby so that it is probed but gets no resources.
fn connect_for_probes(input: &mut Element, node: &str) {
    let Some(resources) = input.at_mut(&["configuration", "resources"]) else { return };
    let Some(connection) = resources.find_id_mut(node) else { return };

    // The configured values are removed first, so that the implied ones take effect.
    for (name, value) in ENABLING_META {
        for set in connection.children_mut().filter(|set| set.name() == "meta_attributes") {
            set.retain(|pair| pair.attr("name") != Some(name));
        }
        imply_meta(connection, name, value);
    }

    let standby = AttributeChange {
        node,
        name: "standby",
        value: Some("true"),
        ..AttributeChange::default()
    };
    set_attribute(input, &standby);
}
