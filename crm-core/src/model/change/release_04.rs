//! How release 0.4 carries out a commit: it guesses renames from equal agents and parameters.
//!
//! Every member must write the same status, so this applies while one of them runs that release. It must not change.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::identity::Identity;
use super::removal::{Awaited, Removal, Successor};
use super::rename::Renames;
use super::takeover::is_at_rest;
use super::tree::{Resources, contained_in, in_order, primitives, resources};
use super::{definition, order};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::model::properties::Properties;
use crate::model::status::StatusMut;
use crate::model::status::changes::AgentSees;

/// The agents whose instances it never takes over.
const BOUND: [&str; 7] =
    ["addresses", "attribute", "check", "ipvs", "rabbitmq-cluster", "remote", "vrrp"];
/// The same within a clone.
const BOUND_IN_CLONE: [&str; 6] = ["galera", "mariadb", "mysql", "pgsql", "pgsqlms", "redis"];

/// The primitives that it takes for renamed ones, in the order of the old configuration.
pub fn guess<'a>(old: &'a Element, new: &'a Element) -> Vec<(&'a str, &'a str)> {
    let before = resources(old);
    let after = resources(new);

    let mut heirs: BTreeMap<Identity, VecDeque<&str>> = BTreeMap::new();
    for (id, resource) in in_order(new).filter(|(id, _)| !before.contains_key(id)) {
        if let Some(identity) = Identity::of(resource, &after) {
            heirs.entry(identity).or_default().push_back(id);
        }
    }

    let is_gone = |&(id, resource): &(&str, &Element)| {
        after.get(id).is_none_or(|other| other.name() != resource.name())
    };
    let with_heir = |(id, resource)| {
        let heir = heirs.get_mut(&Identity::of(resource, &before)?)?.pop_front()?;
        Some((id, heir))
    };
    in_order(old).filter(is_gone).filter_map(with_heir).collect()
}

/// Updates the status of a document whose configuration has replaced `old`. Returns the guessed renames.
pub fn carry_out(status: &mut StatusMut<'_>, old: &Element) -> Renames {
    let new = status.document().child("configuration").cloned();
    let Some(new) = new.filter(|new| new.child("resources") != old.child("resources")) else {
        return Renames::default();
    };
    let guessed = guess(old, &new);

    let bound = bound_to_their_ids(&resources(old));
    let mut in_place = guessed.clone();
    in_place.retain(|(id, heir)| !bound.contains(id) && is_at_rest(status.document(), id, heir));
    for (id, heir) in &in_place {
        status.rename_resource(id, heir, AgentSees::OldId);
    }

    let renames = Renames::from_iter(guessed);
    let old = Renames::from_iter(in_place).applied_to(old);
    if Properties::in_force(status.document()).stops_removed_resources()
        && let Some(removal) = removal(&old, &new, &renames)
    {
        status.begin_removal(&removal);
    }
    renames
}

fn bound_to_their_ids<'a>(all: &Resources<'a>) -> BTreeSet<&'a str> {
    let cloned = contained_in(all, &["clone", "master"]);
    let mut bound = contained_in(all, &["bundle"]);
    for (id, resource) in all {
        let Some(Identity { kind, .. }) = Identity::of(resource, all) else { continue };
        if BOUND.contains(&&*kind)
            || BOUND_IN_CLONE.contains(&&*kind) && cloned.contains(id)
            || value_in(resource, "meta_attributes", "remote-node").is_some()
        {
            bound.insert(id);
        }
    }
    bound
}

/// Every added or changed primitive waits for all removed ones.
fn removal(old: &Element, new: &Element, renames: &Renames) -> Option<Removal> {
    let before = resources(old);
    let after = resources(new);
    let definitions = definition::of_removed(old, new, &before, &after);
    let removed: BTreeSet<&str> = primitives(&definitions).collect();
    if removed.is_empty() {
        return None;
    }

    let identity = |all: &Resources<'_>, id: &str| Identity::of(all.get(id)?, all);
    let old_ids = renames.inverse();
    let mut successors = Vec::new();
    for (&id, resource) in &after {
        if identity(&before, id) != identity(&after, id) && definition::is_service(resource, &after)
        {
            let has_twin = old_ids.contains(id) && removed.contains(old_ids.new_id(id));
            let awaited = Awaited::All { has_twin };
            successors.push(Successor { id: id.into(), awaited, renamed_from: None });
        }
    }

    let order = order::around(old, &before, &removed);
    Some(Removal { definitions, replaced: BTreeSet::new(), order, successors })
}
