//! Which removed resources have to stop before an added or changed one starts.
//!
//! Waiting prevents collisions that cannot be recognized, as over a port. But a service must not be down for the sake of
//! an unrelated one, so only a service that is new as a whole waits for every removal.

use std::collections::{BTreeMap, BTreeSet};

use super::definition::is_service;
use super::identity::Identity;
use super::order;
use super::removal::{Awaited, Successor};
use super::rename::Renames;
use super::thing::Thing;
use super::tree::{Resources, primitives, resources};
use crate::cib::Element;

/// How many related resources a successor names. If there are more, it waits for all removals.
const MAX_NAMED: usize = 64;

/// The successors of a change. `leaving` are the primitives of `old` whose instances have to stop, and `renames` those
/// that are not taken over.
pub(super) fn of(
    old: &Element,
    new: &Element,
    leaving: &BTreeSet<&str>,
    renames: &Renames,
) -> Vec<Successor> {
    let before = resources(old);
    let after = resources(new);
    let old_ids = renames.inverse();
    let services = Services::of(old, new, renames);

    let mut leaving_by_thing: BTreeMap<Thing, Vec<&str>> = BTreeMap::new();
    let mut leaving_by_service: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut leaving_by_agent: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (&id, primitive) in before.iter().filter(|(id, _)| leaving.contains(*id)) {
        match Thing::of(primitive, &before) {
            Some(thing) => leaving_by_thing.entry(thing).or_default().push(id),
            None => leaving_by_agent.entry(agent(primitive, &before)).or_default().push(id),
        }
        leaving_by_service.entry(services.name(id)).or_default().push(id);
    }
    let existing = BTreeSet::from_iter(primitives(old).map(|id| services.name(id)));

    let mut successors = Vec::new();
    for (&id, primitive) in after.iter().filter(|(_, resource)| is_service(resource, &after)) {
        let former = before.get(id).and_then(|former| Identity::of(former, &before));
        if former == Identity::of(primitive, &after) && !old_ids.contains(id) {
            continue;
        }

        let same_thing =
            Thing::of(primitive, &after).and_then(|thing| leaving_by_thing.get(&thing));
        let mut twins = BTreeSet::from_iter(same_thing.into_iter().flatten().copied());
        twins.extend(leaving.get(old_ids.new_id(id)));
        twins.remove(id);

        let service = services.name(id);
        let mut related = Vec::new();
        if former.is_none() {
            // What an unknown agent manages may have moved here from another service.
            let same_agent = leaving_by_agent.get(&agent(primitive, &after));
            let lists = [leaving_by_service.get(service), same_agent].into_iter().flatten();
            related.extend(lists.flatten().copied().take(MAX_NAMED + 1));
        }
        let is_new_service = twins.is_empty() && !existing.contains(service);

        let awaited = if is_new_service || related.len() > MAX_NAMED {
            Awaited::All { has_twin: !twins.is_empty() }
        } else if twins.is_empty() && related.is_empty() {
            continue;
        } else {
            let named = related.iter().chain(&twins);
            Awaited::Named(named.map(|&other| (other.into(), twins.contains(other))).collect())
        };
        let renamed_from = old_ids.contains(id).then(|| old_ids.new_id(id).into());
        successors.push(Successor { id: id.into(), awaited, renamed_from });
    }
    successors
}

/// The class and the type of a primitive's agent.
fn agent(primitive: &Element, all: &Resources<'_>) -> Option<(String, String)> {
    Identity::of(primitive, all).map(|identity| (identity.class, identity.kind))
}

/// The primitives that groups, order constraints or renames connect, before or after a change.
struct Services(BTreeMap<String, String>);

impl Services {
    fn of(old: &Element, new: &Element, renames: &Renames) -> Services {
        let mut pairs = Vec::from_iter(renames.iter().map(|(old, new)| [old.into(), new.into()]));
        for (side, configuration) in [("old", old), ("new", new)] {
            // Both configurations number their junctions from zero.
            let distinct =
                |id: String| if id.starts_with('#') { format!("{id}{side}") } else { id };
            let ordered = order::pairs(configuration, &resources(configuration));
            pairs.extend(ordered.into_iter().map(|pair| pair.map(distinct)));
        }

        let mut neighbours: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for [one, other] in &pairs {
            neighbours.entry(one).or_default().push(other);
            neighbours.entry(other).or_default().push(one);
        }

        let mut names = BTreeMap::new();
        while let Some((name, mut open)) = neighbours.pop_first() {
            while let Some(id) = open.pop() {
                names.insert(id.to_string(), name.to_string());
                open.extend(neighbours.remove(id).into_iter().flatten());
            }
        }
        Services(names)
    }

    /// A name that all primitives of one service share.
    fn name<'a>(&'a self, id: &'a str) -> &'a str {
        self.0.get(id).map_or(id, String::as_str)
    }
}
