//! Which resources of a file are existing ones under new IDs. A file cannot say so, and only clients ask.

use std::collections::{BTreeMap, BTreeSet};

use super::identity::Identity;
use super::rename::Renames;
use super::thing::Thing;
use super::tree::{Resources, in_order, members, primitives, resources};
use crate::cib::Element;

/// A clone can contain a group, which contains primitives.
const MAX_NESTING: usize = 2;

/// What proves that two primitives are the same.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Proof {
    Thing(Thing),
    /// A fence device is nothing but its parameters, and would lose its password as a new resource.
    FenceDevice(Identity),
}

impl Proof {
    fn of(primitive: &Element, all: &Resources<'_>) -> Option<Proof> {
        let identity = Identity::of(primitive, all)?;
        match identity.class == "stonith" {
            true => Some(Proof::FenceDevice(identity)),
            false => Thing::of(primitive, all).map(Proof::Thing),
        }
    }
}

/// The resources that `new` has under other IDs than `old`.
///
/// A primitive is renamed if it is the only one for its [`Thing`] that is gone, and exactly one for that is added. A group
/// or clone is renamed if all its remaining primitives, and no other existing ones, are in a new one. In `new`, a
/// `resource_ref` may stand for a member, and an element without content for an unchanged resource.
pub fn resembling(old: &Element, new: &Element) -> Renames {
    let before = resources(old);
    let after = resources(new);
    let is_gone = |&(id, resource): &(&str, &Element)| {
        after.get(id).is_none_or(|other| other.name() != resource.name())
    };
    let gone = Vec::from_iter(in_order(old).filter(is_gone));
    let added = Vec::from_iter(in_order(new).filter(|(id, _)| !before.contains_key(id)));
    if gone.is_empty() || added.is_empty() {
        return Renames::default();
    }

    let mut renames = Renames::default();
    let heirs = by_proof(&added, &after);
    for (proof, ids) in by_proof(&gone, &before) {
        if let ([old_id], Some([new_id])) = (&ids[..], heirs.get(&proof).map(Vec::as_slice)) {
            renames.insert(old_id, new_id);
        }
    }

    let old_ids = renames.inverse();
    for tags in [&["group"][..], &["clone", "master"]] {
        let has_tag = |(_, resource): &&(&str, &Element)| tags.contains(&resource.name());

        let mut containers = BTreeMap::new();
        for (id, _) in added.iter().filter(has_tag) {
            let content = leaves(id, &before, &after, MAX_NESTING);
            let existing = content.into_iter().map(|leaf| old_ids.new_id(leaf));
            let existing = BTreeSet::from_iter(existing.filter(|leaf| before.contains_key(leaf)));
            containers.insert(existing, *id);
        }

        for (id, container) in gone.iter().filter(has_tag) {
            let remains = |leaf: &&str| after.contains_key(renames.new_id(leaf));
            let remaining = BTreeSet::from_iter(primitives(container).filter(remains));
            if let Some(heir) = containers.get(&remaining).filter(|_| !remaining.is_empty()) {
                renames.insert(id, heir);
            }
        }
    }
    renames
}

/// Those of the `stated` renames that describe a change, and the resemblances among the other resources.
pub fn with_resembling(stated: &Renames, old: &Element, new: &Element) -> Renames {
    let mut renames = stated.between(old, new);
    for (id, heir) in resembling(&renames.applied_to(old), new).iter() {
        renames.insert(id, heir);
    }
    renames
}

fn by_proof<'a>(
    some: &[(&'a str, &Element)],
    all: &Resources<'_>,
) -> BTreeMap<Proof, Vec<&'a str>> {
    let mut ids: BTreeMap<Proof, Vec<&str>> = BTreeMap::new();
    for (id, resource) in some {
        if let Some(proof) = Proof::of(resource, all) {
            ids.entry(proof).or_default().push(id);
        }
    }
    ids
}

/// The primitives that a resource of the new configuration is or contains.
fn leaves<'a>(
    id: &'a str,
    before: &Resources<'a>,
    after: &Resources<'a>,
    depth: usize,
) -> Vec<&'a str> {
    let mut definitions = [after, before].into_iter().filter_map(|all| all.get(id));
    match definitions.find(|resource| members(resource).next().is_some()) {
        Some(container) if depth > 0 => {
            members(container).flat_map(|member| leaves(member, before, after, depth - 1)).collect()
        }
        _ => vec![id],
    }
}

/// A removed primitive and an added one with the same agent, which the author may have meant as a rename. Pairs with equal
/// parameters come first.
pub fn possible_rename<'a>(
    old: &'a Element,
    new: &'a Element,
    renames: &Renames,
) -> Option<(&'a str, &'a str)> {
    let before = resources(old);
    let after = resources(new);
    let old_ids = renames.inverse();
    let identities = |own: &Resources<'a>, other: &Resources<'a>, renamed: &Renames| {
        let only_own =
            own.iter().filter(|(id, _)| !other.contains_key(*id) && !renamed.contains(id));
        let known = only_own.filter_map(|(id, resource)| Some((Identity::of(resource, own)?, *id)));
        BTreeMap::from_iter(known)
    };
    let gone = identities(&before, &after, renames);
    let added = identities(&after, &before, &old_ids);

    let equal = gone.iter().find_map(|(identity, id)| Some((*id, *added.get(identity)?)));
    equal.or_else(|| {
        // The type of a unit names the unit, and two known things that are left over here differ.
        let is_open = |(_, id): &(&Identity, &&str)| Thing::of(before[**id], &before).is_none();
        gone.iter().filter(is_open).find_map(|(identity, id)| {
            let (_, heir) = added.iter().find(|(other, _)| other.has_agent_of(identity))?;
            Some((*id, *heir))
        })
    })
}
