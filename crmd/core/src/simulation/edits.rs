//! Changes that administrators make to a configuration.

use crm_core::cib::{Element, parse, restart};
use crm_core::model::attributes::{AttributeChange, set_attribute};

/// Sets or removes a permanent attribute of a node.
pub fn set_node_attribute(
    configuration: &mut Element,
    node: &str,
    name: &str,
    value: Option<&str>,
) {
    let mut cib = Element::new("cib").with_child(configuration.clone());
    set_attribute(&mut cib, &AttributeChange { node, name, value, ..AttributeChange::default() });
    configuration.clone_from(cib.child("configuration").unwrap());
}

/// A daemon that has just joined for the first time has no resources yet.
fn top_level_resource<'a>(configuration: &'a mut Element, id: &str) -> Option<&'a mut Element> {
    configuration.child_mut("resources")?.find_child_mut(|resource| resource.id() == Some(id))
}

/// Sets a meta attribute of a top-level resource.
pub fn set_meta(configuration: &mut Element, id: &str, name: &str, value: &str) {
    remove_meta(configuration, id, name);
    let set = format!("{id}-{name}");
    let text = format!(
        "<meta_attributes id='{set}'><nvpair id='{set}-v' name='{name}' value='{value}'/></meta_attributes>"
    );
    if let Some(resource) = top_level_resource(configuration, id) {
        resource.push(parse(&text).unwrap());
    }
}

/// Reverts [`set_meta`].
pub fn remove_meta(configuration: &mut Element, id: &str, name: &str) {
    let set = format!("{id}-{name}");
    if let Some(resource) = top_level_resource(configuration, id) {
        resource.retain(|part| part.id() != Some(&set));
    }
}

/// Requests the restart of a top-level resource, as `crm resource restart` does.
pub fn request_restart(configuration: &mut Element, id: &str) {
    top_level_resource(configuration, id).into_iter().for_each(restart::request);
}

/// Takes all nodes out of maintenance.
pub fn end_node_maintenance(configuration: &mut Element) {
    for node in configuration.child_or_insert("nodes").children_mut() {
        for set in node.children_mut() {
            set.retain(|pair| pair.attr("name") != Some("maintenance"));
        }
    }
}
