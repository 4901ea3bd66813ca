//! What a primitive would lose if it got a new ID without a rename.

use super::{Entry, Kind, recognize};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::model::change::rename::constraint_id;
use crate::model::change::tree::{Resources, primitives, resources};
use crate::scalar::secret::STORED;

/// A hold or a secret of a primitive that its apparent heir does not have.
#[derive(Debug, PartialEq, Eq)]
pub struct Loss<'a> {
    /// The primitive of the old configuration.
    pub id: &'a str,
    /// The primitive of the new one.
    pub heir: &'a str,
    /// What is lost, such as `the secret password`.
    pub what: String,
}

impl<'a> Loss<'a> {
    /// The first loss among `pairs` of a primitive of `old` and one of `new`.
    pub fn find(old: &Element, new: &Element, pairs: &[(&'a str, &'a str)]) -> Option<Loss<'a>> {
        if pairs.is_empty() {
            return None;
        }

        let before = Side::of(old);
        let after = Side::of(new);
        pairs.iter().find_map(|&(id, heir)| {
            let what = match lost_hold(&before, id, &after, heir) {
                Some(hold) => format!("the hold {hold}"),
                None => format!("the secret {}", lost_secret(&before, id, &after, heir)?),
            };
            Some(Loss { id, heir, what })
        })
    }
}

/// The resources of one configuration, and its holds that are in force.
struct Side<'a> {
    resources: Resources<'a>,
    holds: Vec<Entry<'a>>,
}

impl<'a> Side<'a> {
    fn of(configuration: &'a Element) -> Side<'a> {
        let resources = resources(configuration);
        let mut holds = recognize::entries(configuration, &resources);
        holds.retain(|entry| entry.kind == Kind::Hold && entry.is_binding);
        Side { resources, holds }
    }

    /// Whether the resource that a hold names is this primitive, or one of its containers.
    fn applies(&self, hold: &Entry<'_>, primitive: &str) -> bool {
        let held = hold.resource.and_then(|id| self.resources.get(id));
        held.is_some_and(|resource| primitives(resource).any(|id| id == primitive))
    }
}

fn lost_hold(before: &Side<'_>, id: &str, after: &Side<'_>, heir: &str) -> Option<String> {
    let holds_of_heir = Vec::from_iter(after.holds.iter().filter(|hold| after.applies(hold, heir)));

    let mut holds = before.holds.iter().filter(|hold| before.applies(hold, id));
    let lost = holds.find(|hold| {
        // The hold of a container that the heir is in does not depend on the heir's ID.
        let is_independent = after.applies(hold, heir);
        !is_independent && holds_of_heir.iter().all(|other| instruction(other) != instruction(hold))
    });
    lost.map(Entry::to_string)
}

/// What a hold demands, without the ID of its resource.
fn instruction(hold: &Entry<'_>) -> String {
    match hold.element.attr("value") {
        Some(value) => format!("{}={}", hold.name(), value.to_lowercase()),
        None => {
            let anonymous = hold.resource.and_then(|id| constraint_id(hold.element, id, ""));
            anonymous.unwrap_or_else(|| hold.name().into())
        }
    }
}

/// A parameter whose value is stored under the old ID, and for which the heir has no value of its own.
fn lost_secret<'a>(before: &Side<'a>, id: &str, after: &Side<'_>, heir: &str) -> Option<&'a str> {
    let old_primitive = before.resources.get(id)?;
    let new_primitive = after.resources.get(heir)?;

    let pairs = old_primitive.children_named("instance_attributes").flat_map(Element::children);
    let secrets = pairs.filter(|pair| pair.attr("value") == Some(STORED));
    secrets.filter_map(|pair| pair.attr("name")).find(|name| {
        value_in(new_primitive, "instance_attributes", name).is_none_or(|value| value == STORED)
    })
}
