//! Remote nodes that are known to be unreachable. The members probe them, and no plan starts their connections until
//! they answer.

use std::collections::BTreeMap;

use super::{Element, imply_meta, names_connection};
use crate::scalar::milliseconds;

/// The attribute that marks the `node_state` of such a node.
pub const AWAITED: &str = "awaited";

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

/// The awaited nodes that the members probe.
pub fn names(cib: &Element) -> impl Iterator<Item = &str> {
    let states = cib.child("status").into_iter().flat_map(Element::children);
    let awaited = states.filter(|state| state.attr(AWAITED).is_some()).filter_map(Element::id);
    awaited.filter(|name| probe_parameters(cib, name).is_some())
}

/// Disables the connections of awaited nodes in the scheduler's input. Returns whether there are any.
pub fn keep_stopped(input: &mut Element) -> bool {
    let names: Vec<String> = names(input).map(String::from).collect();
    for name in &names {
        let resources = input.at_mut(&["configuration", "resources"]);
        if let Some(found) = resources.and_then(|all| all.find_child_mut(|r| r.id() == Some(name)))
        {
            let sets = found.children_mut().filter(|set| set.name() == "meta_attributes");
            sets.for_each(|set| set.retain(|pair| pair.attr("name") != Some("target-role")));
            imply_meta(found, "target-role", "Stopped");
        }
    }
    !names.is_empty()
}
