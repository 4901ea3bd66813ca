//! Reads location constraints.

use crm_core::cib::Element;

/// The location constraints.
pub fn locations(cib: &Element) -> impl Iterator<Item = &Element> {
    let section = cib.at(&["configuration", "constraints"]);
    section.into_iter().flat_map(|section| section.children_named("rsc_location"))
}

/// The node attributes in the rules of a constraint.
pub fn attributes_read(constraint: &Element) -> impl Iterator<Item = &str> {
    constraint.descendants().filter_map(|element| match element.name() {
        "expression" => element.attr("attribute"),
        "rule" => element.attr("score-attribute"),
        _ => None,
    })
}

/// The IDs that a location constraint names as its resources.
pub fn subjects(constraint: &Element) -> impl Iterator<Item = &str> {
    let references = constraint.descendants().filter(|element| element.name() == "resource_ref");
    constraint.attr("rsc").into_iter().chain(references.filter_map(Element::id))
}
