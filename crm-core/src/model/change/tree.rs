//! The resources of a `configuration` element.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::Element;

/// The resources and templates of a configuration, by ID.
pub type Resources<'a> = BTreeMap<&'a str, &'a Element>;

/// See [`Resources`].
pub fn resources(configuration: &Element) -> Resources<'_> {
    in_order(configuration).collect()
}

/// The same in document order.
pub(super) fn in_order(configuration: &Element) -> impl Iterator<Item = (&str, &Element)> {
    let all = configuration.child("resources").into_iter().flat_map(Element::descendants);
    all.filter(|element| is_resource(element)).filter_map(|element| Some((element.id()?, element)))
}

pub(super) fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "template" | "group" | "clone" | "master" | "bundle")
}

/// The IDs of the primitives at or below an element, in document order.
pub fn primitives(element: &Element) -> impl Iterator<Item = &str> {
    element.descendants().filter(|part| part.name() == "primitive").filter_map(Element::id)
}

/// The primitives within the containers that have one of these tags.
pub(super) fn contained_in<'a>(all: &Resources<'a>, tags: &[&str]) -> BTreeSet<&'a str> {
    let containers = all.values().filter(|resource| tags.contains(&resource.name()));
    containers.flat_map(|container| primitives(container)).collect()
}

/// The IDs of a container's members. A `resource_ref` may stand for one.
pub(super) fn members(container: &Element) -> impl Iterator<Item = &str> {
    let is_member = |child: &&Element| is_resource(child) || child.name() == "resource_ref";
    container.children().filter(is_member).filter_map(Element::id)
}
