//! The agent and the parameters of a primitive, whatever its ID is.
//!
//! Comparing the [`Identity`] of an ID before and after a commit shows whether the primitive is redefined. Comparing
//! those of two IDs shows whether they may be one resource. Operations, meta attributes and the IDs of XML elements do
//! not count.

use std::collections::BTreeMap;

use super::tree::{Resources, template_of};
use crate::cib::Element;

/// The agent and the parameters of a primitive, with those of its template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    pub(super) class: String,
    pub(super) provider: String,
    /// The agent's `type` attribute.
    pub(super) kind: String,
    /// The name and the [`content`] of each parameter, sorted.
    parameters: Vec<(String, String)>,
}

impl Identity {
    /// The identity of a primitive, or `None` for any other element. Its template is looked up in `resources`.
    pub fn of(primitive: &Element, resources: &Resources<'_>) -> Option<Identity> {
        if primitive.name() != "primitive" {
            return None;
        }

        let template = template_of(primitive, resources);
        Some(Identity {
            class: agent_attribute(primitive, template, "class"),
            provider: agent_attribute(primitive, template, "provider"),
            kind: agent_attribute(primitive, template, "type"),
            parameters: sorted_parameters(primitive, template),
        })
    }

    /// The identity of the primitive with this ID, if `resources` has one.
    pub(super) fn of_id(id: &str, resources: &Resources<'_>) -> Option<Identity> {
        Identity::of(resources.get(id)?, resources)
    }

    pub(super) fn has_parameters(&self) -> bool {
        !self.parameters.is_empty()
    }

    /// Whether two primitives have the same agent.
    pub fn has_agent_of(&self, other: &Identity) -> bool {
        self.class == other.class && self.provider == other.provider && self.kind == other.kind
    }
}

/// One part of the agent's name, preferably from the template. It is empty if absent, like the provider of a unit.
fn agent_attribute(primitive: &Element, template: Option<&Element>, name: &str) -> String {
    let from_template = template.and_then(|template| template.attr(name));
    from_template.or_else(|| primitive.attr(name)).unwrap_or("").to_string()
}

fn sorted_parameters(primitive: &Element, template: Option<&Element>) -> Vec<(String, String)> {
    let owners = template.into_iter().chain([primitive]);

    let mut parameters = Vec::new();
    for set in owners.flat_map(|owner| owner.children_named("instance_attributes")) {
        // A set with a rule or a reference is compared as a whole, as one parameter without a name.
        let is_indirect = set.child("rule").is_some() || set.attr("id-ref").is_some();
        if is_indirect {
            parameters.push((String::new(), content(set)));
            continue;
        }

        for pair in set.children() {
            let name = pair.attr("name").unwrap_or("");
            parameters.push((name.to_string(), content(pair)));
        }
    }

    parameters.sort();
    parameters
}

/// An element and its descendants as text for comparisons, without their IDs.
fn content(element: &Element) -> String {
    let mut text = String::new();
    for part in element.descendants() {
        let attributes: BTreeMap<_, _> = part.attrs().filter(|(name, _)| *name != "id").collect();
        text.push_str(&format!("{}{attributes:?}", part.name()));
    }
    text
}
