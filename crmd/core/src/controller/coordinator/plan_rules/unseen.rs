//! Remote nodes that the cluster has never reached, as at a cold start. The scheduler fences such a node unless it is about
//! to be connected, because it may run anything. A healthy one is spared here.

use crm_core::cib::Element;
use crm_core::cib::remote::{self, imply_meta};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::status::StatusMut;
use crm_core::model::status::remote_state::{self, Phase};
use crm_core::scheduler::model::{Node, NodeKind, Role};
use crm_core::scheduler::{self, Input};

use super::remote::are_hidden;
use crate::controller::context::Context;

/// The meta attributes that keep a connection from starting, with the values that allow it.
const ENABLED: [(&str, &str); 3] =
    [("target-role", "Started"), ("is-managed", "true"), ("maintenance", "false")];

/// While nothing can start anywhere, the question of what such a node runs is put off. Otherwise a connection that is
/// disabled or unmanaged is started once, so that the node is probed. It is fenced only if that fails.
pub(super) fn spare_remote_nodes(cx: &Context, input: &mut Element) {
    let Some(configuration) = cx.document().child("configuration") else { return };
    let mut unseen = remote::nodes(configuration);
    unseen.retain(|node| {
        node.kind == remote::Kind::Remote && remote_state::phase(input, &node.name) == Phase::Unseen
    });
    if unseen.is_empty() || are_hidden(cx) || !cx.fences_unknown_nodes() {
        return;
    }
    let cluster = scheduler::status(&Input::new(input, cx.moment()));
    // The scheduler fences no node then.
    if cluster.resources.iter().all(|resource| !resource.managed) {
        return;
    }
    let takes_resources = |node: &Node| node.kind == NodeKind::Member && node.available();
    let can_start = !cluster.options.stop_all && cluster.nodes.iter().any(takes_resources);
    for node in unseen {
        let connection = cluster.resource(&node.name).map(|rsc| &cluster[rsc]);
        if !can_start {
            StatusMut::new(input).remote(&node.name).set_phase(Phase::Stopped);
        } else if connection.is_some_and(|it| !it.managed || it.goal == Some(Role::Stopped)) {
            connect_for_probes(input, &node.name);
        }
    }
}

fn connect_for_probes(input: &mut Element, node: &str) {
    let resources = input.at_mut(&["configuration", "resources"]);
    let Some(connection) = resources.and_then(|all| all.find_id_mut(node)) else { return };
    for (name, value) in ENABLED {
        let sets = connection.children_mut().filter(|set| set.name() == "meta_attributes");
        sets.for_each(|set| set.retain(|pair| pair.attr("name") != Some(name)));
        imply_meta(connection, name, value);
    }
    let (name, value) = ("standby", Some("true"));
    set_attribute(input, &AttributeChange { node, name, value, ..AttributeChange::default() });
}
