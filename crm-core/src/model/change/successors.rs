//! Which removed resources have to stop before an added or changed one starts.
//!
//! Waiting prevents collisions that the configuration does not show, such as two servers on one port. But a service
//! must not be down for the sake of an unrelated one, so only a service that is new as a whole waits for every removal.
//!
//! - A *successor* is an added or changed primitive that has to wait. [`Awaited`] names what it waits for.
//! - A *service* is a set of primitives that groups, order constraints or renames connect.
//! - A primitive of the old configuration is *leaving* if its instances have to stop. Either it is removed, or it is
//!   [replaced](super::removal::Removal::replaced): its ID stays configured, with another definition.
//! - A *twin* of a successor is a leaving primitive that manages the same [`Thing`], or that was renamed to it.
//! - A leaving primitive is *related* to an added one if it belongs to the same service, or if it has the same agent
//!   and its thing is unknown.
//!
//! | primitive | waits for |
//! | --- | --- |
//! | changed, under the same ID | its twins |
//! | added to an existing service, or added with a twin | its twins and the related primitives |
//! | added as part of a new service, without a twin | all removals |
//!
//! For example, one commit removes `old-ip` from a group, and also removes the unrelated primitive `backup`:
//!
//! - It adds `new-ip` to that group, with the address of `old-ip`. `new-ip` waits only for its twin `old-ip`.
//! - It adds `mail`, which has no group, order constraint or twin. `mail` is a new service, and waits for both.
//! - It changes a parameter of `db`, which has no twin. `db` waits for nothing, and so is not a successor.

use std::collections::{BTreeMap, BTreeSet};

use super::definition::needs_orderly_stop;
use super::identity::Identity;
use super::order::{self, Edge, JUNCTION_PREFIX};
use super::removal::{Awaited, Successor};
use super::rename::{OldIds, Renames};
use super::thing::Thing;
use super::tree::{Resources, primitives, resources};
use crate::cib::Element;

/// How many related resources a successor names. If there are more, it waits for all removals.
const MAX_NAMED: usize = 64;

/// The class and the type of an agent.
type Agent = (String, String);

/// The successors of a change. `leaving_ids` are the primitives of `old` whose instances have to stop.
///
/// `renames` has only the renames that stop the old resource and start the new one. Those *in place*, whose instances
/// keep running under the new ID, are already applied to `old`.
pub(super) fn of(
    old: &Element,
    new: &Element,
    leaving_ids: &BTreeSet<&str>,
    renames: &Renames,
) -> Vec<Successor> {
    let before = resources(old);
    let after = resources(new);
    let old_ids = OldIds::new(renames);

    let services = Services::of(old, new, renames);
    let existing_services: BTreeSet<&str> = primitives(old).map(|id| services.name(id)).collect();
    let leaving = Leaving::index(leaving_ids, &before, &services);

    let mut successors = Vec::new();
    for (&id, primitive) in
        after.iter().filter(|(_, resource)| needs_orderly_stop(resource, &after))
    {
        let old_identity = Identity::of_id(id, &before);
        let is_unchanged = old_identity == Identity::of(primitive, &after);
        let is_renamed = old_ids.is_renamed(id);
        if is_unchanged && !is_renamed {
            continue;
        }

        let old_id = old_ids.of(id);
        let mut twins = leaving.with_same_thing(primitive, &after);
        // What was renamed to this primitive is its twin too.
        if leaving_ids.contains(old_id) {
            twins.insert(old_id);
        }
        // A replaced ID is both leaving (its old definition) and changed (its new one), so it may have been found as
        // its own twin. A primitive does not wait for itself.
        twins.remove(id);

        let service = services.name(id);
        let is_added = old_identity.is_none();
        let related = if is_added {
            leaving.related_to(service, &agent(primitive, &after))
        } else {
            Vec::new()
        };

        // A primitive with a twin continues what existed, even if nothing else connects it to the old configuration.
        let is_new_service = twins.is_empty() && !existing_services.contains(service);
        if let Some(awaited) = awaited(&twins, &related, is_new_service) {
            let renamed_from = is_renamed.then(|| old_id.into());
            successors.push(Successor { id: id.into(), awaited, renamed_from });
        }
    }
    successors
}

/// What a primitive with these twins and related primitives waits for, by the table above. `None` if it can start at
/// once.
fn awaited(twins: &BTreeSet<&str>, related: &[&str], is_new_service: bool) -> Option<Awaited> {
    if is_new_service || related.len() > MAX_NAMED {
        return Some(Awaited::All { has_twin: !twins.is_empty() });
    }
    if twins.is_empty() && related.is_empty() {
        return None;
    }

    let named = related.iter().chain(twins).map(|&id| {
        let is_twin = twins.contains(id);
        (id.into(), is_twin)
    });
    Some(Awaited::Named(named.collect()))
}

fn agent(primitive: &Element, resources: &Resources<'_>) -> Option<Agent> {
    Identity::of(primitive, resources).map(|identity| (identity.class, identity.kind))
}

/// The IDs of the leaving primitives, indexed for the search for twins and related primitives.
#[derive(Default)]
struct Leaving<'a> {
    by_thing: BTreeMap<Thing, Vec<&'a str>>,
    /// Has only those whose thing is unknown.
    by_agent: BTreeMap<Option<Agent>, Vec<&'a str>>,
    by_service: BTreeMap<&'a str, Vec<&'a str>>,
}

impl<'a> Leaving<'a> {
    fn index(ids: &BTreeSet<&str>, before: &Resources<'a>, services: &'a Services) -> Leaving<'a> {
        let mut leaving = Leaving::default();
        for (&id, primitive) in before.iter().filter(|(id, _)| ids.contains(*id)) {
            match Thing::presumed(primitive, before) {
                Some(thing) => leaving.by_thing.entry(thing).or_default().push(id),
                None => leaving.by_agent.entry(agent(primitive, before)).or_default().push(id),
            }
            leaving.by_service.entry(services.name(id)).or_default().push(id);
        }
        leaving
    }

    /// The leaving primitives that manage the same thing as a primitive of the new configuration.
    fn with_same_thing(&self, primitive: &Element, after: &Resources<'_>) -> BTreeSet<&'a str> {
        let ids = Thing::presumed(primitive, after).and_then(|thing| self.by_thing.get(&thing));
        ids.into_iter().flatten().copied().collect()
    }

    /// The leaving primitives that are related to an added one with this service and agent. The list is cut off as soon
    /// as it is longer than [`MAX_NAMED`].
    fn related_to(&self, service: &str, agent: &Option<Agent>) -> Vec<&'a str> {
        let same_service = self.by_service.get(service).into_iter().flatten();
        // What an unknown agent manages may have moved here from another service.
        let same_agent = self.by_agent.get(agent).into_iter().flatten();

        same_service.chain(same_agent).copied().take(MAX_NAMED + 1).collect()
    }
}

/// The services before and after a change: the connected components of both start orders and the renames.
struct Services {
    /// The name of each connected primitive's service.
    names: BTreeMap<String, String>,
}

impl Services {
    fn of(old: &Element, new: &Element, renames: &Renames) -> Services {
        let mut edges: Vec<Edge> = renames.iter().map(|(id, heir)| Edge::new(id, heir)).collect();
        for (side, configuration) in [("old", old), ("new", new)] {
            for Edge { first, then } in order::edges(configuration, &resources(configuration)) {
                edges.push(Edge {
                    first: unique_vertex(first, side),
                    then: unique_vertex(then, side),
                });
            }
        }

        // The neighbours of each vertex that has not been visited. The direction of an edge does not matter here.
        let mut unvisited: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for Edge { first, then } in &edges {
            unvisited.entry(first).or_default().push(then);
            unvisited.entry(then).or_default().push(first);
        }

        // Each component is named after its smallest vertex. That vertex gets its own entry in `names` too: it is a
        // neighbour of its neighbours, so the search returns to it.
        let mut names = BTreeMap::new();
        while let Some((name, mut to_visit)) = unvisited.pop_first() {
            while let Some(vertex) = to_visit.pop() {
                names.insert(vertex.to_string(), name.to_string());
                if let Some(neighbours) = unvisited.remove(vertex) {
                    to_visit.extend(neighbours);
                }
            }
        }
        Services { names }
    }

    /// A name that all primitives of one service share. An unconnected primitive is a service by itself.
    fn name<'a>(&'a self, id: &'a str) -> &'a str {
        self.names.get(id).map_or(id, String::as_str)
    }
}

/// Appends `side` to the name of a junction, an auxiliary vertex of the [`order`] graph, because both configurations
/// number their junctions from zero.
fn unique_vertex(vertex: String, side: &str) -> String {
    if vertex.starts_with(JUNCTION_PREFIX) { format!("{vertex}{side}") } else { vertex }
}
