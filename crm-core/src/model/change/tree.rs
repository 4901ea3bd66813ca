//! Finds the resources in a `configuration` element of the CIB, for comparing an old configuration with a new one.
//!
//! A *container* is a group, a clone (also in its old form, `master`) or a bundle. Its *members* are its direct
//! children.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::Element;

/// The resources and templates of a configuration, by ID.
pub type Resources<'a> = BTreeMap<&'a str, &'a Element>;

/// Indexes the resources and templates of a configuration, at any depth.
pub fn resources(configuration: &Element) -> Resources<'_> {
    in_order(configuration).collect()
}

/// The resources and templates of a configuration with their IDs, in document order.
pub(super) fn in_order(configuration: &Element) -> impl Iterator<Item = (&str, &Element)> {
    let elements = configuration.child("resources").into_iter().flat_map(Element::descendants);
    elements
        .filter(|element| is_resource(element))
        .filter_map(|element| Some((element.id()?, element)))
}

/// The children of a section of a configuration, such as `constraints`. A missing section is empty.
pub(super) fn section<'a>(
    configuration: &'a Element,
    name: &str,
) -> impl Iterator<Item = &'a Element> + use<'a> {
    configuration.child(name).into_iter().flat_map(Element::children)
}

/// Whether an element defines a resource or a template.
pub(super) fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "template" | "group" | "clone" | "master" | "bundle")
}

/// The template that a primitive refers to, if it exists.
pub(super) fn template_of<'a>(
    primitive: &Element,
    resources: &Resources<'a>,
) -> Option<&'a Element> {
    resources.get(primitive.attr("template")?).copied()
}

/// Whether a resource of the old configuration is missing from the new one, or its ID has passed to another kind of
/// resource.
pub(super) fn is_gone(id: &str, old_resource: &Element, after: &Resources<'_>) -> bool {
    after.get(id).is_none_or(|new_resource| new_resource.name() != old_resource.name())
}

/// The IDs of the primitives at or below an element, in document order.
pub fn primitives(element: &Element) -> impl Iterator<Item = &str> {
    element.descendants().filter(|part| part.name() == "primitive").filter_map(Element::id)
}

/// The primitives within the containers that have one of these element names.
pub(super) fn contained_in<'a>(
    resources: &Resources<'a>,
    element_names: &[&str],
) -> BTreeSet<&'a str> {
    let containers = resources.values().filter(|resource| element_names.contains(&resource.name()));
    containers.flat_map(|container| primitives(container)).collect()
}

/// The IDs of a container's members. A `resource_ref` may stand for one.
pub(super) fn members(container: &Element) -> impl Iterator<Item = &str> {
    let is_member = |child: &&Element| is_resource(child) || child.name() == "resource_ref";
    container.children().filter(is_member).filter_map(Element::id)
}
