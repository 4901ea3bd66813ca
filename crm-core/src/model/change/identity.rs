//! What a primitive manages, whatever its ID is.

use std::collections::BTreeMap;

use super::{Resources, in_order, resources};
use crate::agents::{Facts, Manages};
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

    /// Whether two primitives with this identity would start and stop the same thing.
    pub fn is_exclusive(&self) -> bool {
        match (&*self.class, Facts::of(&self.kind).manages) {
            ("stonith", _) => false,
            ("ocf", Manages::Nothing) => self.parameters.iter().any(|(name, _)| name == "state"),
            // Without parameters, an agent of a server has its defaults, and most others use the ID.
            ("ocf", Manages::Database(_) | Manages::WebServer) => true,
            ("ocf", _) => !self.parameters.is_empty(),
            _ => true,
        }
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

/// The pairs of primitives that manage the same thing in `new`, and did not in `old`. The second of each is new or changed.
pub fn twins<'a>(old: &Element, new: &'a Element) -> Vec<(&'a str, &'a str)> {
    let (before, after) = (resources(old), resources(new));
    let mut users: BTreeMap<Identity, Vec<&str>> = BTreeMap::new();
    for (id, element) in in_order(new) {
        if let Some(identity) = Identity::of(element, &after).filter(Identity::is_exclusive) {
            users.entry(identity).or_default().push(id);
        }
    }
    let mut pairs = Vec::new();
    for (identity, mut ids) in users.into_iter().filter(|(_, ids)| ids.len() > 1) {
        let is_new = |id: &&str| {
            before.get(id).and_then(|it| Identity::of(it, &before)).as_ref() != Some(&identity)
        };
        ids.sort_by_cached_key(is_new);
        pairs.extend(ids.last().filter(|id| is_new(id)).map(|id| (ids[0], *id)));
    }
    pairs
}
