//! Nodes and resources as XML (O-150, O-151).

use crm_client::describe::{agent_name, is_active, printable_id};
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, NodeIx, NodeKind, Release, Resource, RscIx, Variant};

use super::View;
use super::facts::{any_in, is_disabled, is_listed, pending_state, shown_role};
use super::nodes::{Health, feature_set, health};
use super::resources::{in_maintenance, is_elsewhere};

fn flag(value: bool) -> &'static str {
    if value { "true" } else { "false" }
}

/// The element `nodes`; with `grouped`, each node contains what runs on it.
pub fn nodes_element(cluster: &Cluster, view: &View, grouped: bool) -> Element {
    let mut list = Element::new("nodes");
    let below = View { described: true, ..view.clone() };
    for &ix in cluster.node_order.iter().filter(|ix| view.wants_node(**ix)) {
        let mut element = node_element(cluster, ix);
        if grouped {
            for &rsc in &cluster[ix].running {
                element.push(primitive(cluster, &below, rsc));
            }
        }
        list.push(element);
    }
    list
}

fn node_element(cluster: &Cluster, ix: NodeIx) -> Element {
    let node = &cluster[ix];
    let mut element = Element::new("node").with("name", &node.name).with("id", &node.id);
    let flags = [
        ("online", node.online),
        ("standby", node.standby),
        ("standby_onfail", node.standby_on_fail),
        ("maintenance", node.maintenance),
        ("pending", node.pending),
        ("unclean", node.unclean),
    ];
    for (name, value) in flags {
        element.set_attr(name, flag(value));
    }
    let health = match health(cluster, ix) {
        Health::Red => "red",
        Health::Yellow => "yellow",
        Health::Green => "green",
    };
    element.set_attr("health", health);
    if let Some(version) = feature_set(cluster, node) {
        element.set_attr("feature_set", version);
    }
    let flags =
        [("shutdown", node.shutdown), ("expected_up", node.expected_up), ("is_dc", node.is_dc)];
    for (name, value) in flags {
        element.set_attr(name, flag(value));
    }
    element.set_attr("resources_running", node.running.len().to_string());
    let kind = match node.kind {
        NodeKind::Member => "member",
        NodeKind::Remote => "remote",
        NodeKind::Ping => "ping",
    };
    element.set_attr("type", kind);
    if let Some(container) = cluster.guest_container(ix) {
        element.set_attr("id_as_resource", &cluster[container].id);
    }
    element
}

/// The element `resources`; `None` if nothing is to be shown.
pub fn resources_element(cluster: &Cluster, view: &View) -> Option<Element> {
    let mut list = Element::new("resources");
    let mut listed = cluster.top.iter().filter(|rsc| is_listed(cluster, view, **rsc)).peekable();
    // The list is there, though empty, if only the resources that are asked for keep it so.
    listed.peek()?;
    for &rsc in listed.filter(|rsc| view.wants_resource(cluster, **rsc)) {
        list.push(resource(cluster, view, rsc));
    }
    Some(list)
}

fn resource(cluster: &Cluster, view: &View, rsc: RscIx) -> Element {
    match cluster[rsc].variant {
        Variant::Primitive => primitive(cluster, view, rsc),
        Variant::Group(_) => group(cluster, view, rsc),
        Variant::Clone(_) => clone(cluster, view, rsc),
        Variant::Bundle(_) => bundle(cluster, view, rsc),
    }
}

fn primitive(cluster: &Cluster, view: &View, rsc: RscIx) -> Element {
    let resource = &cluster[rsc];
    let pending = pending_state(resource).filter(|_| view.pending);
    let mut element = Element::new("resource")
        .with("id", printable_id(resource))
        .with("resource_agent", agent_name(&resource.agent))
        .with("role", pending.unwrap_or(shown_role(cluster, rsc).as_str()));
    if let Some(word) = resource.meta.get("target-role") {
        element.set_attr("target_role", word);
    }
    element.set_attr("active", flag(is_active(cluster, rsc, true)));
    element.set_attr("orphaned", flag(resource.orphan));
    if cluster.release == Release::V3 {
        element.set_attr("removed", flag(resource.orphan));
    }
    element.set_attr("blocked", flag(resource.blocked));
    say_maintenance(cluster, resource, &mut element);
    let flags = [
        ("managed", resource.managed),
        ("failed", resource.failed),
        ("failure_ignored", resource.failure_ignored),
    ];
    for (name, value) in flags {
        element.set_attr(name, flag(value));
    }
    element.set_attr("nodes_running_on", resource.active_on.len().to_string());
    if let Some(word) = super::facts::pending_flag(resource).filter(|_| view.pending) {
        element.set_attr("pending", word);
    }
    if let Some((node, _)) = resource.lock {
        element.set_attr("locked_to", &cluster[node].name);
    }
    describe(cluster, view, rsc, &mut element);
    for &node in &resource.active_on {
        let node = &cluster[node];
        element.push(
            Element::new("node")
                .with("name", &node.name)
                .with("id", &node.id)
                .with("cached", flag(node.online)),
        );
    }
    element
}

fn describe(cluster: &Cluster, view: &View, rsc: RscIx, element: &mut Element) {
    if let Some(text) = view.description(cluster, rsc) {
        element.set_attr("description", text);
    }
}

/// Newer releases say whether a resource is in maintenance.
fn say_maintenance(cluster: &Cluster, resource: &Resource, element: &mut Element) {
    if cluster.release == Release::V3 {
        element.set_attr("maintenance", flag(in_maintenance(cluster, resource)));
    }
}

fn group(cluster: &Cluster, view: &View, rsc: RscIx) -> Element {
    let resource = &cluster[rsc];
    let mut element = Element::new("group")
        .with("id", &resource.id)
        .with("number_resources", resource.children.len().to_string());
    say_maintenance(cluster, resource, &mut element);
    element.set_attr("managed", flag(resource.managed));
    element.set_attr("disabled", flag(is_disabled(cluster, rsc)));
    describe(cluster, view, rsc, &mut element);
    push_children(cluster, view, rsc, &mut element);
    element
}

fn clone(cluster: &Cluster, view: &View, rsc: RscIx) -> Element {
    let resource = &cluster[rsc];
    let mut element = Element::new("clone")
        .with("id", &resource.id)
        .with("multi_state", flag(resource.promotable))
        .with("unique", flag(resource.unique));
    say_maintenance(cluster, resource, &mut element);
    element.set_attr("managed", flag(resource.managed));
    element.set_attr("disabled", flag(is_disabled(cluster, rsc)));
    element.set_attr("failed", flag(resource.failed));
    element.set_attr("failure_ignored", flag(resource.failure_ignored));
    let child = resource.children.first().and_then(|c| cluster[*c].meta.get("target-role"));
    if let Some(word) = resource.meta.get("target-role").or(child) {
        element.set_attr("target_role", word);
    }
    describe(cluster, view, rsc, &mut element);
    push_children(cluster, view, rsc, &mut element);
    element
}

fn push_children(cluster: &Cluster, view: &View, rsc: RscIx, element: &mut Element) {
    let is_clone = matches!(cluster[rsc].variant, Variant::Clone(_));
    for &child in &cluster[rsc].children {
        let elsewhere = is_clone && is_elsewhere(cluster, view, child);
        if view.wants_resource(cluster, child) && !elsewhere {
            element.push(resource(cluster, view, child));
        }
    }
}

fn bundle(cluster: &Cluster, view: &View, rsc: RscIx) -> Element {
    let resource = &cluster[rsc];
    let mut element = Element::new("bundle").with("id", &resource.id);
    let Some(bundle) = resource.bundle_data() else { return element };
    element.set_attr("type", &bundle.launcher);
    element.set_attr("image", &bundle.image);
    element.set_attr("unique", flag(resource.unique));
    say_maintenance(cluster, resource, &mut element);
    element.set_attr("managed", flag(resource.managed));
    element.set_attr("failed", flag(any_in(cluster, rsc, |r| !r.is_primitive() && r.failed)));
    describe(cluster, view, rsc, &mut element);
    for replica in bundle.replicas.iter().filter(|r| !is_elsewhere(cluster, view, r.container)) {
        let mut list = Element::new("replica").with("id", replica.number.to_string());
        let members = [replica.ip, replica.child, Some(replica.container), replica.connection];
        let members = members.into_iter().flatten();
        members
            .filter(|member| view.wants_resource(cluster, *member))
            .for_each(|member| list.push(primitive(cluster, view, member)));
        if !list.nodes().is_empty() {
            element.push(list);
        }
    }
    element
}
