//! What a new configuration does to the resources of the old one.
//!
//! The scheduler sees only the new document. To it, a removed resource has no timeouts and no order, and a renamed one is
//! two resources. [`carry_out`] writes the missing knowledge into the status. Every member calls it when it applies the
//! commit, and the predictor calls it for a preview.

mod definition;
pub(crate) mod identity;
mod order;
pub mod release_04;
pub(crate) mod removal;
pub(crate) mod rename;
pub(crate) mod resemblance;
mod successors;
mod takeover;
#[cfg(test)]
mod tests;
mod thing;
pub(crate) mod tree;

use std::collections::BTreeSet;

pub use definition::REMOVED;
pub use identity::Identity;
pub use rename::{Renames, Trail};
pub use resemblance::{possible_rename, resembling, with_resembling};
pub use takeover::ignoring_their_ids;
pub use thing::{Thing, Twins, new_twins, twins};
pub use tree::{Resources, primitives, resources};

use self::removal::Removal;
use super::properties::Properties;
use super::status::StatusMut;
use super::status::changes::AgentSees;
use crate::cib::Element;

/// Updates the status of a document whose configuration has replaced `old`. Returns those of the `stated` renames that
/// describe this change.
pub fn carry_out(status: &mut StatusMut<'_>, old: &Element, stated: &Renames) -> Renames {
    let new = status.document().child("configuration").cloned();
    let Some(new) = new.filter(|new| new.child("resources") != old.child("resources")) else {
        return Renames::default();
    };
    let renames = stated.between(old, &new);

    let in_place = in_place(status.document(), old, &new, &renames);
    for (id, heir) in in_place.iter() {
        status.rename_resource(id, heir, AgentSees::NewId);
    }

    let old = in_place.applied_to(old);
    let restarting = renames.iter().filter(|(id, _)| !in_place.contains(id)).collect();
    if Properties::in_force(status.document()).stops_removed_resources()
        && let Some(removal) = removal(&old, &new, &restarting)
    {
        status.begin_removal(&removal);
    }
    renames
}

/// The renamed primitives whose histories, and running instances if they have any, pass to their new IDs.
fn in_place(cib: &Element, old: &Element, new: &Element, renames: &Renames) -> Renames {
    if renames.is_empty() {
        return Renames::default();
    }
    let before = resources(old);
    let after = resources(new);
    let free = ignoring_their_ids(old);

    let passes = |&(id, heir): &(&str, &str)| {
        // An ID that stands for two resources in this commit would mix their histories.
        let is_unambiguous = !after.contains_key(id) && !before.contains_key(heir);
        let is_movable = free.contains(id) || takeover::runs_nowhere(cib, id);
        before[id].name() == "primitive"
            && is_unambiguous
            && is_movable
            && takeover::is_at_rest(cib, id, heir)
    };
    renames.iter().filter(passes).collect()
}

/// `renames` are those that need a restart.
fn removal(old: &Element, new: &Element, renames: &Renames) -> Option<Removal> {
    let before = resources(old);
    let after = resources(new);
    let definitions = definition::of_removed(old, new, &before, &after);
    let removed: BTreeSet<&str> = primitives(&definitions).collect();

    let identity = |all: &Resources<'_>, id: &str| Identity::of(all.get(id)?, all);
    let is_replaced = |id: &&str| {
        let identities = identity(&before, id).zip(identity(&after, id));
        identities.is_some_and(|(former, present)| former != present)
    };
    let mut replaced = BTreeSet::from_iter(renames.iter().map(|(id, _)| id).filter(is_replaced));
    replaced.extend(thing::handed_over(&before, &after));
    if removed.is_empty() && replaced.is_empty() {
        return None;
    }

    Some(Removal {
        successors: successors::of(old, new, &(&removed | &replaced), renames),
        order: order::around(old, &before, &removed),
        replaced: replaced.into_iter().map(String::from).collect(),
        definitions,
    })
}
