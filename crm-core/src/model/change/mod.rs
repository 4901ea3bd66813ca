//! What a new configuration does to the resources of the old one.
//!
//! The scheduler sees only the new document. To it, a removed resource has no timeouts and no order, and a renamed one is
//! two resources. [`carry_out`] writes the missing knowledge into the status. Every member calls it when it applies the
//! commit, and the predictor calls it for a preview.

mod definition;
mod identity;
mod order;
pub mod rename;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use identity::{Identity, twins};
pub use rename::Rename;

use super::properties::Properties;
use super::status::changes::{self, Removal};
use super::status::history::base;
use super::status::{self, Standing, StatusMut};
use crate::cib::Element;

/// The meta attribute that marks a removed resource in the scheduler's input.
pub const REMOVED: &str = "crm-removed";

/// The resources and templates of a configuration, by ID.
pub type Resources<'a> = BTreeMap<&'a str, &'a Element>;

/// See [`Resources`].
pub fn resources(configuration: &Element) -> Resources<'_> {
    in_order(configuration).collect()
}

fn in_order(configuration: &Element) -> impl Iterator<Item = (&str, &Element)> {
    let all = configuration.child("resources").into_iter().flat_map(Element::descendants);
    all.filter(|it| is_resource(it)).filter_map(|it| Some((it.id()?, it)))
}

fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "template" | "group" | "clone" | "master" | "bundle")
}

/// The IDs of the primitives at or below an element, in document order.
pub fn primitives(element: &Element) -> impl Iterator<Item = &str> {
    element.descendants().filter(|it| it.name() == "primitive").filter_map(Element::id)
}

/// Updates the status of a document whose configuration has replaced `old`. Returns the renames.
pub fn carry_out(status: &mut StatusMut<'_>, old: &Element) -> Vec<Rename> {
    let new = status.document().child("configuration").cloned();
    let Some(new) = new.filter(|new| new.child("resources") != old.child("resources")) else {
        return Vec::new();
    };
    let (renames, mut old) = (rename::recognize(old, &new), old.clone());
    let mut in_place = renames.clone();
    in_place.retain(|it| it.keeps_running && is_at_rest(status.document(), it));
    in_place.iter().for_each(|it| status.rename_resource(&it.old, &it.new));
    rename::apply(&mut old, &in_place);
    let stops_removed = Properties::in_force(status.document()).is_on("stop-orphan-resources");
    if stops_removed && let Some(removal) = removal(&old, &new, &renames) {
        status.begin_removal(&removal);
    }
    renames
}

/// Whether every node that runs the resource can follow a rename at once.
fn is_at_rest(cib: &Element, Rename { old, new, .. }: &Rename) -> bool {
    status::node_states(cib).all(|state| {
        let is_member = state.number().is_some() && state.standing() == Some(Standing::Member);
        state.resources().filter(|it| changes::may_run(*it)).all(|it| match base(it.id()) {
            id if id == old => is_member && !it.is_busy(),
            id => id != new,
        })
    })
}

fn removal(old: &Element, new: &Element, renames: &[Rename]) -> Option<Removal> {
    let (before, after) = (resources(old), resources(new));
    let definitions = definition::of_removed(old, new, &before, &after);
    let removed: BTreeSet<&str> = primitives(&definitions).collect();
    if removed.is_empty() {
        return None;
    }
    let identity = |all: &Resources<'_>, id: &str| Identity::of(all.get(id)?, all);
    let is_changed = |id: &&str| identity(&before, id) != identity(&after, id);
    let is_twin = |id: &str| renames.iter().any(|it| it.new == id && removed.contains(&*it.old));
    let successors = primitives(new)
        .filter(is_changed)
        .filter(|id| after.get(id).is_some_and(|it| definition::is_service(it, &after)));
    Some(Removal {
        successors: successors.map(|id| (id.into(), is_twin(id))).collect(),
        order: order::around(old, &before, &removed),
        definitions,
    })
}
