//! Recognizes renames by comparing two configurations.
//!
//! A configuration file cannot state that one of its resources is an existing one under a new ID, so clients infer that
//! here. [`carry_out`](super::carry_out) never infers a rename: it follows only those that a commit states.
//!
//! A resource is *gone* if only the old configuration has it, and *added* if only the new one has it. Its *heir* is the
//! added resource that it is renamed to. There are three levels of certainty:
//!
//! - [`resembling`] finds the renames that are certain enough to be stated. The two primitives must manage the same
//!   [`Thing`], which is something that exists only once, such as an IP address or a mount point.
//! - [`possible_renames`] finds the pairs that only have the same agent, or the same [`Identity`] (agent and parameters).
//! - [`copies`] finds added primitives with the identity of one that is not gone.
//!
//! The last two are never followed. They are a reason to warn, or to refuse a change.

use std::collections::{BTreeMap, BTreeSet};

use super::identity::Identity;
use super::rename::{OldIds, Renames};
use super::thing::Thing;
use super::tree::{Resources, in_order, is_gone, members, primitives, resources};
use crate::cib::Element;

/// A clone can contain a group, which contains primitives.
const MAX_NESTING: usize = 2;

/// A resource and its ID.
type Entry<'a> = (&'a str, &'a Element);

/// Two primitives with an equal fingerprint are the same resource.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Fingerprint {
    Thing(Thing),
    /// A fence device is fully described by its parameters, and would lose its password as a new resource.
    FenceDevice(Identity),
}

impl Fingerprint {
    fn of(primitive: &Element, resources: &Resources<'_>) -> Option<Fingerprint> {
        let identity = Identity::of(primitive, resources)?;
        if identity.class == "stonith" {
            return Some(Fingerprint::FenceDevice(identity));
        }
        Thing::of(primitive, resources).map(Fingerprint::Thing)
    }
}

/// The resources that `new` has under other IDs than `old`.
///
/// A primitive is renamed if, for its [`Thing`], exactly one primitive is gone and exactly one is added. A group or
/// clone is renamed if an added one has all its remaining primitives, and no other existing ones.
///
/// `new` may be abbreviated: a container may name a member with a `resource_ref`, and an unchanged resource may be an
/// element without content.
pub fn resembling(old: &Element, new: &Element) -> Renames {
    let before = resources(old);
    let after = resources(new);
    let gone: Vec<_> =
        in_order(old).filter(|(id, resource)| is_gone(id, resource, &after)).collect();
    let added: Vec<_> = in_order(new).filter(|(id, _)| !before.contains_key(id)).collect();
    if gone.is_empty() || added.is_empty() {
        return Renames::default();
    }

    let difference = Difference { before, after, gone, added };
    let mut renames = difference.renamed_primitives();

    let old_ids = OldIds::new(&renames);
    difference.add_renamed_containers(&["group"], &old_ids, &mut renames);
    difference.add_renamed_containers(&["clone", "master"], &old_ids, &mut renames);
    renames
}

/// The resources of two configurations, and those that only one of them has.
struct Difference<'a> {
    before: Resources<'a>,
    after: Resources<'a>,
    gone: Vec<Entry<'a>>,
    added: Vec<Entry<'a>>,
}

impl<'a> Difference<'a> {
    /// Pairs a gone primitive with an added one if no other gone or added primitive has their fingerprint.
    fn renamed_primitives(&self) -> Renames {
        let added_by_fingerprint = group_by_fingerprint(&self.added, &self.after);

        let mut renames = Renames::default();
        for (fingerprint, gone_ids) in group_by_fingerprint(&self.gone, &self.before) {
            let Some(added_ids) = added_by_fingerprint.get(&fingerprint) else { continue };
            if let ([old_id], [new_id]) = (gone_ids.as_slice(), added_ids.as_slice()) {
                renames.insert(old_id, new_id);
            }
        }
        renames
    }

    /// Pairs gone and added containers that have one of these element names, and the same primitives. `old_ids` maps
    /// the renamed primitives back to their old IDs.
    fn add_renamed_containers(
        &self,
        element_names: &[&str],
        old_ids: &OldIds,
        renames: &mut Renames,
    ) {
        // The key is the set of old IDs of the container's primitives. Primitives that are new do not count.
        let mut added_by_content: BTreeMap<BTreeSet<&str>, &str> = BTreeMap::new();
        for &(id, container) in &self.added {
            if !element_names.contains(&container.name()) {
                continue;
            }

            let existing_primitives = self
                .primitives_after(id, MAX_NESTING)
                .into_iter()
                .map(|primitive| old_ids.of(primitive))
                .filter(|old_id| self.before.contains_key(old_id))
                .collect();
            added_by_content.insert(existing_primitives, id);
        }

        for &(id, container) in &self.gone {
            if !element_names.contains(&container.name()) {
                continue;
            }

            // The same key for the gone container: the old IDs of those of its primitives that still exist.
            let remaining: BTreeSet<&str> = primitives(container)
                .filter(|primitive| self.after.contains_key(renames.new_id(primitive)))
                .collect();
            if !remaining.is_empty()
                && let Some(heir) = added_by_content.get(&remaining)
            {
                renames.insert(id, heir);
            }
        }
    }

    /// The primitives that a resource of the new configuration is or contains, at most `depth` levels down.
    fn primitives_after(&self, id: &'a str, depth: usize) -> Vec<&'a str> {
        // The new configuration may leave out the content of an unchanged container. The old one then has its members.
        let mut definitions = [self.after.get(id), self.before.get(id)].into_iter().flatten();
        let container = definitions.find(|resource| members(resource).next().is_some());

        match container {
            Some(container) if depth > 0 => members(container)
                .flat_map(|member| self.primitives_after(member, depth - 1))
                .collect(),
            _ => vec![id],
        }
    }
}

/// Groups the IDs of primitives by their fingerprint. Those without a fingerprint are left out.
fn group_by_fingerprint<'a>(
    entries: &[Entry<'a>],
    resources: &Resources<'_>,
) -> BTreeMap<Fingerprint, Vec<&'a str>> {
    let mut ids: BTreeMap<Fingerprint, Vec<&str>> = BTreeMap::new();
    for (id, resource) in entries {
        if let Some(fingerprint) = Fingerprint::of(resource, resources) {
            ids.entry(fingerprint).or_default().push(id);
        }
    }
    ids
}

/// Those of the `stated` renames that describe a change, and the renames that [`resembling`] finds among the other
/// resources.
pub fn with_resembling(stated: &Renames, old: &Element, new: &Element) -> Renames {
    let mut renames = stated.between(old, new);

    let inferred = resembling(&renames.applied_to(old), new);
    for (id, heir) in inferred.iter() {
        renames.insert(id, heir);
    }
    renames
}

/// Pairs of a gone primitive and an added one with the same agent, which the author may have meant as renames. Those with
/// equal parameters come first. The known renames must have been applied to `old`.
pub fn possible_renames<'a>(old: &'a Element, new: &'a Element) -> Vec<(&'a str, &'a str)> {
    let before = resources(old);
    let after = resources(new);
    let mut gone = unmatched_primitives(old, &before, &after);
    let mut added = unmatched_primitives(new, &after, &before);

    let mut pairs = take_pairs(&mut gone, &mut added, Identity::eq);

    // If the thing is known, the same agent is no hint: two IPaddr2 with different addresses are two resources.
    gone.retain(|(_, id)| Thing::of(before[id], &before).is_none());
    pairs.extend(take_pairs(&mut gone, &mut added, Identity::has_agent_of));
    pairs
}

/// Pairs of a primitive that stays, and an added one with the same agent and parameters. Those without parameters are
/// left out, because a configuration often has several of them.
pub fn copies<'a>(old: &'a Element, new: &'a Element) -> Vec<(&'a str, &'a str)> {
    let before = resources(old);
    let after = resources(new);
    let mut added = BTreeMap::from_iter(unmatched_primitives(new, &after, &before));
    added.retain(|identity, _| identity.has_parameters());

    let staying = in_order(old).filter(|(id, _)| after.contains_key(id));
    staying
        .filter_map(|(id, resource)| Some((id, *added.get(&Identity::of(resource, &before)?)?)))
        .collect()
}

/// The identities and IDs of the primitives of a configuration that are not among `others`, in document order.
fn unmatched_primitives<'a>(
    configuration: &'a Element,
    own: &Resources<'_>,
    others: &Resources<'_>,
) -> Vec<(Identity, &'a str)> {
    in_order(configuration)
        .filter(|(id, _)| !others.contains_key(id))
        .filter_map(|(id, resource)| Some((Identity::of(resource, own)?, id)))
        .collect()
}

/// Takes each gone primitive out of its list together with the first added one that matches it.
fn take_pairs<'a>(
    gone: &mut Vec<(Identity, &'a str)>,
    added: &mut Vec<(Identity, &'a str)>,
    matches: fn(&Identity, &Identity) -> bool,
) -> Vec<(&'a str, &'a str)> {
    let mut pairs = Vec::new();
    gone.retain(|(identity, id)| {
        let Some(position) = added.iter().position(|(other, _)| matches(identity, other)) else {
            return true;
        };
        let (_, heir) = added.remove(position);
        pairs.push((*id, heir));
        false
    });
    pairs
}
