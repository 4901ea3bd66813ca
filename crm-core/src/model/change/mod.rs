//! What a new configuration does to the resources of the old one.
//!
//! The scheduler sees only the new document. To it, a removed resource has no timeouts and no order, and a renamed one
//! is two resources. [`carry_out`] writes the missing knowledge into the status. Every member calls it when it applies
//! the commit, and the predictor calls it for a preview.
//!
//! Terms:
//!
//! - An *heir* is the new ID of a renamed resource. A *stated* rename is one that the commit declares.
//! - A rename is *in place* if the operation history and the running instances pass to the heir. Any other rename stops
//!   the old resource and starts the new one.
//! - A [`Thing`] is what a primitive manages, such as an IP address. *Twins* are primitives that manage the same thing.
//! - A *successor* is an added or changed primitive that must not start until removed ones have stopped.
//! - A *removal* is the record in the status of what has to stop, in which order, and which successors wait for that.
//!
//! [`carry_out`] first moves the histories of the renames in place, and then records one removal for everything else.
//! In all files here, `old` and `new` are `configuration` elements, and `before` and `after` are their [`Resources`].

mod definition;
pub(crate) mod identity;
mod order;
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
pub use resemblance::{copies, possible_renames, resembling, with_resembling};
pub use takeover::ignoring_their_ids;
pub use thing::{Thing, Twins, new_twins, twins};
pub use tree::{Resources, primitives, resources};

use self::removal::Removal;
use super::properties::Properties;
use super::status::StatusMut;
use crate::cib::Element;

/// Updates the status of a document whose configuration has replaced `old`. Returns those of the `stated` renames that
/// describe this change.
pub fn carry_out(status: &mut StatusMut<'_>, old: &Element, stated: &Renames) -> Renames {
    let Some(new) = status.document().child("configuration").cloned() else {
        return Renames::default();
    };
    if new.child("resources") == old.child("resources") {
        return Renames::default();
    }
    let renames = stated.between(old, &new);

    let in_place = renames_in_place(status.document(), old, &new, &renames);
    for (id, heir) in in_place.iter() {
        status.rename_resource(id, heir);
    }

    // With those renames applied to the old configuration, their resources do not appear as removed.
    let old = in_place.applied_to(old);
    let not_in_place = renames.iter().filter(|(id, _)| !in_place.contains(id)).collect();
    if Properties::in_force(status.document()).stops_removed_resources()
        && let Some(removal) = removal(&old, &new, &not_in_place)
    {
        status.begin_removal(&removal);
    }
    renames
}

/// The renamed primitives whose histories, and running instances if they have any, pass to their new IDs.
fn renames_in_place(cib: &Element, old: &Element, new: &Element, renames: &Renames) -> Renames {
    let mut in_place = Renames::default();
    if renames.is_empty() {
        return in_place;
    }

    let before = resources(old);
    let after = resources(new);
    let ignoring_id = ignoring_their_ids(old);

    for (id, heir) in renames.iter() {
        let is_primitive = before[id].name() == "primitive";
        // An ID that stands for two resources in this commit would mix their histories.
        let is_unambiguous = !after.contains_key(id) && !before.contains_key(heir);
        // A running instance can change its ID only if its agent does not use the ID, as for the name of a PID file.
        let can_change_id = ignoring_id.contains(id) || takeover::runs_nowhere(cib, id);

        if is_primitive && is_unambiguous && can_change_id && takeover::is_at_rest(cib, id, heir) {
            in_place.insert(id, heir);
        }
    }
    in_place
}

/// What has to stop because of a change, and what has to wait for that. `None` if nothing has to stop. `not_in_place`
/// are the renames that stop the old resource and start the new one.
fn removal(old: &Element, new: &Element, not_in_place: &Renames) -> Option<Removal> {
    let before = resources(old);
    let after = resources(new);
    let definitions = definition::of_removed(old, new, &before, &after);
    let removed: BTreeSet<&str> = primitives(&definitions).collect();

    // A *replaced* ID stays configured, but what ran under it passes to another ID, and has to stop. Either its
    // resource is renamed, and a different one takes the ID...
    let old_ids = not_in_place.iter().map(|(id, _)| id);
    let mut replaced: BTreeSet<&str> =
        old_ids.filter(|id| is_redefined(id, &before, &after)).collect();
    // ...or it leaves its thing to another primitive.
    replaced.extend(thing::handed_over(&before, &after));

    if removed.is_empty() && replaced.is_empty() {
        return None;
    }

    let leaving: BTreeSet<&str> = removed.union(&replaced).copied().collect();
    Some(Removal {
        successors: successors::of(old, new, &leaving, not_in_place),
        order: order::around(old, &before, &removed),
        replaced: replaced.into_iter().map(String::from).collect(),
        definitions,
    })
}

/// Whether an ID is a primitive both before and after a change, but with another agent or other parameters.
fn is_redefined(id: &str, before: &Resources<'_>, after: &Resources<'_>) -> bool {
    match (Identity::of_id(id, before), Identity::of_id(id, after)) {
        (Some(old_identity), Some(new_identity)) => old_identity != new_identity,
        _ => false,
    }
}
