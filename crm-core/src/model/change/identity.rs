//! The agent and the parameters of a primitive, whatever its ID is.

use std::collections::BTreeMap;

use super::tree::Resources;
use crate::cib::Element;

/// The agent and the parameters of a primitive, with those of its template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    pub(super) class: String,
    pub(super) provider: String,
    pub(super) kind: String,
    /// Sorted names and contents.
    parameters: Vec<(String, String)>,
}

impl Identity {
    /// None for anything but a primitive.
    pub fn of(primitive: &Element, all: &Resources<'_>) -> Option<Identity> {
        let template = primitive.attr("template").and_then(|id| all.get(id).copied());
        let sources = || template.into_iter().chain([primitive]);
        let agent = |name| sources().find_map(|it| it.attr(name)).unwrap_or_default().to_string();
        let mut parameters = Vec::new();
        for set in sources().flat_map(|it| it.children_named("instance_attributes")) {
            match set.child("rule").is_some() || set.attr("id-ref").is_some() {
                true => parameters.push((String::new(), content(set))),
                false => parameters.extend(
                    set.children()
                        .map(|pair| (pair.attr("name").unwrap_or_default().into(), content(pair))),
                ),
            }
        }
        parameters.sort();
        let [class, provider, kind] = ["class", "provider", "type"].map(agent);
        (primitive.name() == "primitive").then_some(Identity { class, provider, kind, parameters })
    }

    /// Whether two primitives have the same agent.
    pub fn has_agent_of(&self, other: &Identity) -> bool {
        self.class == other.class && self.provider == other.provider && self.kind == other.kind
    }
}

/// An element without its IDs.
fn content(element: &Element) -> String {
    let own = |it: &Element| {
        format!(
            "{}{:?}",
            it.name(),
            BTreeMap::from_iter(it.attrs().filter(|(name, _)| *name != "id"))
        )
    };
    element.descendants().map(own).collect()
}
