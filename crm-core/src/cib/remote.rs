//! Remote and guest nodes: hosts outside the ring, which a member controls over a connection.

use std::collections::BTreeMap;

use super::Element;
use crate::scalar::milliseconds;

/// The meta attribute that makes a virtual machine a guest node.
const GUEST: &str = "remote-node";

/// Whether an agent is `ocf:pacemaker:remote`, which stands for a connection and is never run.
pub fn is_connection_agent(class: &str, provider: &str, kind: &str) -> bool {
    kind.eq_ignore_ascii_case("remote")
        && class.eq_ignore_ascii_case("ocf")
        && provider.eq_ignore_ascii_case("pacemaker")
}

/// Whether a primitive, a template or a resource's history names that agent.
pub fn names_connection(agent: &Element) -> bool {
    let part = |name| agent.attr(name).unwrap_or_default();
    is_connection_agent(part("class"), part("provider"), part("type"))
}

/// Whether a resource is nothing without a remote node: a connection, or a bundle with a resource inside.
fn is_remote(resource: &Element, resources: &Element) -> bool {
    let template = |id| resources.children_named("template").find(|t| t.id() == Some(id));
    match resource.name() {
        "primitive" => {
            names_connection(resource.attr("template").and_then(template).unwrap_or(resource))
        }
        "bundle" => resource.child("primitive").is_some(),
        _ => false,
    }
}

fn makes_guest(pair: &Element) -> bool {
    pair.attr("name") == Some(GUEST)
}

fn is_guest(resource: &Element) -> bool {
    let mut pairs = resource.children_named("meta_attributes").flat_map(Element::children);
    resource.name() == "primitive" && pairs.any(makes_guest)
}

fn is_parent(resource: &Element) -> bool {
    matches!(resource.name(), "group" | "clone" | "master")
}

/// The ids of the resources that make a remote or guest node, in the order of the `configuration` element.
pub fn remote_resources(configuration: &Element) -> Vec<&str> {
    fn collect<'a>(parent: &'a Element, resources: &Element, found: &mut Vec<&'a str>) {
        for child in parent.children() {
            if is_parent(child) {
                collect(child, resources, found);
            } else if is_remote(child, resources) || is_guest(child) {
                found.extend(child.id());
            }
        }
    }
    let mut found = Vec::new();
    if let Some(resources) = configuration.child("resources") {
        collect(resources, resources, &mut found);
    }
    found
}

/// What defines a node outside the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// An `ocf:pacemaker:remote` resource.
    Remote,
    /// A resource with the meta attribute `remote-node`.
    Guest,
    /// A replica of a bundle that contains a resource.
    Bundle,
}

/// A node that the configuration defines through a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteNode<'a> {
    /// Its name, which is also its ID.
    pub name: String,
    /// How it is defined.
    pub kind: Kind,
    /// The connection, the virtual machine or the bundle.
    pub resource: &'a Element,
}

/// Replicas of one bundle that [`nodes`] lists at most.
const MAX_REPLICAS: u32 = 10_000;

fn replicas(bundle: &Element) -> u32 {
    let number = |name| bundle.children().find_map(|c| c.attr(name)?.parse::<u32>().ok());
    let promoted = || number("promoted-max").or_else(|| number("masters"));
    number("replicas").or_else(promoted).unwrap_or(1).clamp(1, MAX_REPLICAS)
}

/// The remote, guest and bundle nodes that a `configuration` element defines, in its order.
pub fn nodes(configuration: &Element) -> Vec<RemoteNode<'_>> {
    let mut found = Vec::new();
    let Some(resources) = configuration.child("resources") else { return found };
    let members = resources.children_named("group").flat_map(Element::children);
    for resource in resources.children().chain(members) {
        let id = resource.id().unwrap_or_default();
        let mut add = |name, kind| found.push(RemoteNode { name, kind, resource });
        match resource.name() {
            "bundle" if is_remote(resource, resources) => {
                (0..replicas(resource)).for_each(|n| add(format!("{id}-{n}"), Kind::Bundle));
            }
            "primitive" if is_remote(resource, resources) => add(id.into(), Kind::Remote),
            "primitive" => {
                let pairs = resource.children_named("meta_attributes").flat_map(Element::children);
                if let Some(name) =
                    pairs.rev().find(|p| makes_guest(p)).and_then(|p| p.attr("value"))
                {
                    add(name.into(), Kind::Guest);
                }
            }
            _ => {}
        }
    }
    found
}

/// The `<primitive>` of a remote node's connection.
pub fn connection<'a>(cib: &'a Element, name: &str) -> Option<&'a Element> {
    let mut primitives = cib.at(&["configuration", "resources"])?.children_named("primitive");
    primitives.find(|primitive| primitive.id() == Some(name)).filter(|p| names_connection(p))
}

/// The parameters with which members probe an offline node. There are none, and the scheduler alone decides when to
/// try again, if the connection has a `reconnect_interval` or its parameters depend on rules or references.
pub fn probe_parameters(cib: &Element, name: &str) -> Option<BTreeMap<String, String>> {
    let mut parameters = BTreeMap::new();
    for set in connection(cib, name)?.children_named("instance_attributes") {
        if set.attr("id-ref").is_some() || set.attr("score").is_some() {
            return None;
        }
        for pair in set.children() {
            let (name, value) = (pair.attr("name")?, pair.attr("value")?);
            parameters.entry(name.to_string()).or_insert_with(|| value.to_string());
        }
    }
    (!has_reconnect_interval(&parameters)).then_some(parameters)
}

/// Whether the parameters of a connection have a `reconnect_interval` other than zero.
pub fn has_reconnect_interval(parameters: &BTreeMap<String, String>) -> bool {
    parameters.get("reconnect_interval").is_some_and(|text| milliseconds(text) != Some(0))
}

/// Adds the entry in `nodes` that holds the permanent attributes of a remote node, if the node has none yet.
pub fn add_entry(configuration: &mut Element, name: &str) {
    let entries = configuration.child_or_insert("nodes");
    if entries.children().all(|entry| entry.id() != Some(name)) {
        entries
            .push(Element::new("node").with("type", "remote").with("id", name).with("uname", name));
    }
}

/// Adds a meta attribute to a resource in the scheduler's input.
pub fn imply_meta(resource: &mut Element, name: &str, value: &str) {
    imply(resource, "meta_attributes", name, value);
}

/// Gives every action of a resource a meta attribute. Actions do not inherit those of their resource, but they get its
/// parameters, and digests ignore this prefix.
pub fn imply_action_meta(resource: &mut Element, name: &str, value: &str) {
    imply(resource, "instance_attributes", &format!("CRM_meta_{name}"), value);
}

fn imply(resource: &mut Element, set: &str, name: &str, value: &str) {
    let id = format!("{}-implied-{name}", resource.id().unwrap_or_default());
    let pair = Element::new("nvpair").with("id", format!("{id}-value"));
    let pair = pair.with("name", name).with("value", value);
    resource.push(Element::new(set).with("id", id).with_child(pair));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;
    use crate::model::status::remote_state::is_node;

    /// A document with this in the place of each `@`.
    fn document(parts: [&str; 5]) -> Element {
        let text = "<cib><configuration><nodes><node id='1'/>@</nodes><resources>\
            <template id='t' class='ocf' provider='pacemaker' type='remote'/>@\
            <group id='g'><primitive id='vm' class='ocf' provider='heartbeat' type='VirtualDomain'>\
            <meta_attributes id='m'>@</meta_attributes></primitive></group>\
            <bundle id='plain'><podman image='x'/></bundle></resources></configuration><status>\
            <node_state id='1'><lrm><lrm_resources><lrm_resource id='vm' type='VirtualDomain'/>@\
            </lrm_resources></lrm></node_state>@</status></cib>";
        parse(&parts.iter().fold(text.to_string(), |text, part| text.replacen('@', part, 1)))
            .unwrap()
    }

    #[test]
    fn every_way_to_a_remote_node_is_found() {
        let cib = document([
            "<node id='r1' type='remote'/>",
            "<primitive id='r1' class='ocf' provider='pacemaker' type='remote'/>\
             <primitive id='r2' template='t'/><bundle id='b'><primitive id='inside'/></bundle>",
            "<nvpair id='n' name='remote-node' value='guest'/>",
            "<lrm_resource id='r1' class='ocf' provider='pacemaker' type='remote'/>",
            "<node_state id='r1' remote_node='true'/>",
        ]);
        assert_eq!(remote_resources(cib.child("configuration").unwrap()), ["r1", "r2", "b", "vm"]);
        let all = nodes(cib.child("configuration").unwrap());
        let all: Vec<_> = all.iter().map(|node| (node.name.as_str(), node.kind)).collect();
        let (remote, bundle) = (Kind::Remote, Kind::Bundle);
        assert_eq!(all, [("r1", remote), ("r2", remote), ("b-0", bundle), ("guest", Kind::Guest)]);
        assert!(is_node(&cib, "b-0") && !is_node(&cib, "b-1") && !is_node(&cib, "1"));
    }
}
