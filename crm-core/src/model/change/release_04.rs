//! How release 0.4 carries out a commit: it guesses renames from equal agents and parameters.
//!
//! Every member must write the same status, so this module applies while any member runs that release. Its behaviour
//! must not change.
//!
//! The steps are those of the current [`carry_out`](super::carry_out): rename *in place* what can keep running under
//! its new ID (its *heir*), and record a removal for what has to stop. In both, a rename is in place only if the
//! resource [is at rest](is_at_rest): every node that may run it is a member and has no operation of it in progress,
//! and nothing may be running under the new ID. The differences are:
//!
//! - Renames are guessed, and not stated by the commit.
//! - Every agent can be renamed in place unless it is listed here. It is called with the old ID until the instance
//!   stops.
//! - Every added or changed primitive (a *successor*) waits for all removed ones, even for unrelated ones.
//! - A *twin* is a removed primitive that a successor waits for even if it cannot be stopped, because both manage the
//!   same thing. Here, the only twin is the former ID of a resource whose rename is not in place.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::identity::Identity;
use super::removal::{Awaited, Removal, Successor};
use super::rename::{OldIds, Renames};
use super::takeover::is_at_rest;
use super::tree::{Resources, contained_in, in_order, is_gone, primitives, resources};
use super::{definition, order};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::model::properties::Properties;
use crate::model::status::StatusMut;
use crate::model::status::changes::AgentSees;

/// The agents that release 0.4 treats as bound to the resource's ID, and therefore never renames in place.
const BOUND: [&str; 7] =
    ["addresses", "attribute", "check", "ipvs", "rabbitmq-cluster", "remote", "vrrp"];
/// The agents that it treats as bound to the ID only within a clone.
const BOUND_IN_CLONE: [&str; 6] = ["galera", "mariadb", "mysql", "pgsql", "pgsqlms", "redis"];

/// The primitives that release 0.4 considers renamed, as `(old ID, new ID)`, in the order of the old configuration.
/// Each removed primitive is paired with the first unpaired added one that has the same agent and parameters.
pub fn guess<'a>(old: &'a Element, new: &'a Element) -> Vec<(&'a str, &'a str)> {
    let before = resources(old);
    let after = resources(new);

    let mut unpaired: BTreeMap<Identity, VecDeque<&str>> = BTreeMap::new();
    for (id, resource) in in_order(new).filter(|(id, _)| !before.contains_key(id)) {
        if let Some(identity) = Identity::of(resource, &after) {
            unpaired.entry(identity).or_default().push_back(id);
        }
    }

    let mut renames = Vec::new();
    for (id, resource) in in_order(old) {
        if is_gone(id, resource, &after)
            && let Some(identity) = Identity::of(resource, &before)
            && let Some(heir) = unpaired.get_mut(&identity).and_then(VecDeque::pop_front)
        {
            renames.push((id, heir));
        }
    }
    renames
}

/// Updates the status of a document whose configuration has replaced `old`. Returns the guessed renames.
pub fn carry_out(status: &mut StatusMut<'_>, old: &Element) -> Renames {
    let Some(new) = status.document().child("configuration").cloned() else {
        return Renames::default();
    };
    if new.child("resources") == old.child("resources") {
        return Renames::default();
    }
    let guessed = guess(old, &new);

    let bound = bound_to_their_ids(&resources(old));
    // The other guessed renames stop the old resource and start the new one.
    let mut in_place = guessed.clone();
    in_place.retain(|(id, heir)| !bound.contains(id) && is_at_rest(status.document(), id, heir));
    for (id, heir) in &in_place {
        status.rename_resource(id, heir, AgentSees::OldId);
    }

    let all_renames = Renames::from_iter(guessed);
    // With the renames in place applied to the old configuration, their resources do not appear as removed.
    let old_after_renames = Renames::from_iter(in_place).applied_to(old);
    if Properties::in_force(status.document()).stops_removed_resources()
        && let Some(removal) = removal(&old_after_renames, &new, &all_renames)
    {
        status.begin_removal(&removal);
    }
    all_renames
}

/// The resources that release 0.4 never renames in place.
fn bound_to_their_ids<'a>(resources: &Resources<'a>) -> BTreeSet<&'a str> {
    let cloned = contained_in(resources, &["clone", "master"]);

    let mut bound = contained_in(resources, &["bundle"]);
    for (id, resource) in resources {
        let Some(Identity { kind, .. }) = Identity::of(resource, resources) else { continue };

        let is_always_bound = BOUND.contains(&kind.as_str());
        let is_bound_in_clone = BOUND_IN_CLONE.contains(&kind.as_str()) && cloned.contains(id);
        let is_guest = value_in(resource, "meta_attributes", "remote-node").is_some();
        if is_always_bound || is_bound_in_clone || is_guest {
            bound.insert(id);
        }
    }
    bound
}

/// What has to stop because of a change, if anything. Every added or changed primitive waits for all removed ones.
fn removal(old: &Element, new: &Element, renames: &Renames) -> Option<Removal> {
    let before = resources(old);
    let after = resources(new);
    let definitions = definition::of_removed(old, new, &before, &after);
    let removed: BTreeSet<&str> = primitives(&definitions).collect();
    if removed.is_empty() {
        return None;
    }

    let old_ids = OldIds::new(renames);
    let mut successors = Vec::new();
    for (&id, resource) in &after {
        let is_added_or_changed = Identity::of_id(id, &before) != Identity::of_id(id, &after);
        if is_added_or_changed && definition::needs_orderly_stop(resource, &after) {
            // The former ID is among the removed ones only if the rename is not in place.
            let has_twin = old_ids.is_renamed(id) && removed.contains(old_ids.of(id));
            let awaited = Awaited::All { has_twin };
            successors.push(Successor { id: id.into(), awaited, renamed_from: None });
        }
    }

    let order = order::around(old, &before, &removed);
    // Release 0.4 waits only for removed primitives, and never for one that stays configured.
    let replaced = BTreeSet::new();
    Some(Removal { definitions, replaced, order, successors })
}
