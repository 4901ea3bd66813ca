//! Location constraints (P-44 to P-57), health preferences included.

use crate::Score;
use crate::scheduler::model::{
    Cause, Discovery, Location, LocationIx, NodeIx, Role, RscIx, Variant,
};

use super::Configured;

/// Notes every entry at its resource, then applies all in reverse order of creation (P-52).
pub(super) fn apply_all(configured: &mut Configured) {
    let constraints = configured.constraints.clone();
    let locations = || constraints.locations.iter().enumerate();
    for (at, location) in locations() {
        configured[location.rsc].locations.push(LocationIx::next(at));
        if location.discovery == Discovery::Exclusive {
            configured[location.rsc].exclusive_discovery = true;
        }
    }
    for (at, location) in locations().rev() {
        apply(configured, location.rsc, location, LocationIx::next(at));
    }
}

/// Applies an entry to a resource of any kind (P-55, P-56).
fn apply(configured: &mut Configured, rsc: RscIx, location: &Location, ix: LocationIx) {
    apply_to_one(configured, rsc, location, ix, false);
    match &configured[rsc].variant {
        Variant::Primitive => {}
        Variant::Group(group) => {
            let colocated = group.colocated;
            for (at, member) in configured[rsc].children.clone().into_iter().enumerate() {
                apply_to_one(configured, member, location, ix, colocated && at > 0);
            }
        }
        Variant::Clone(_) => {
            for instance in configured[rsc].children.clone() {
                apply(configured, instance, location, ix);
            }
        }
        Variant::Bundle(bundle) => {
            let inner = bundle.clone.filter(|_| location.role == Some(Role::Promoted));
            let outside: Vec<RscIx> =
                bundle.replicas.iter().flat_map(|r| [Some(r.container), r.ip]).flatten().collect();
            for part in outside {
                apply_to_one(configured, part, location, ix, false);
            }
            if let Some(inner) = inner {
                apply(configured, inner, location, ix);
                configured[inner].locations.push(ix);
            }
        }
    }
}

/// Applies an entry to one table (P-53, P-54); `zero` makes the nodes known without a preference.
fn apply_to_one(
    configured: &mut Configured,
    rsc: RscIx,
    location: &Location,
    ix: LocationIx,
    zero: bool,
) {
    if location.role.is_some_and(|role| role != configured[rsc].next_role) {
        return;
    }
    for &(node, score) in &location.nodes {
        let score = if zero { Score::ZERO } else { score };
        add_or_insert(configured, rsc, node, score, Cause::Location(ix));
        if configured[rsc].allowed.get(node).is_some_and(|e| e.discovery < location.discovery) {
            configured[rsc].allowed.update(node, |entry| entry.discovery = location.discovery);
            if location.discovery == Discovery::Exclusive {
                configured[rsc].exclusive_discovery = true;
            }
        }
    }
}

fn add_or_insert(
    configured: &mut Configured,
    rsc: RscIx,
    node: NodeIx,
    score: Score,
    cause: Cause,
) {
    if !configured[rsc].allowed.add(node, score, cause) {
        let discovery = configured.initial_discovery(node);
        configured[rsc].allowed.insert(node, score, discovery, cause);
    }
}
