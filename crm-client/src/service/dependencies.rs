//! Which resources cannot run without which others, according to the mandatory colocations and orders.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::Score;
use crm_core::scheduler::model::{Key, OrderFlags, OrderSide, Role, RscIx, Task};
use crm_core::scheduler::{Constraints, Plan};

/// A resource in a role.
#[derive(Clone, Copy)]
pub(crate) struct Side {
    pub resource: RscIx,
    /// Otherwise it only has to be started.
    pub is_promoted: bool,
}

/// One mandatory constraint.
pub(crate) struct Dependency {
    pub dependent: Side,
    pub primary: Side,
}

/// All of them. A set of which any one member suffices is no dependency.
pub(crate) fn all(constraints: &Constraints) -> Vec<Dependency> {
    let in_role = |resource, role| Side { resource, is_promoted: role == Some(Role::Promoted) };
    let colocations = constraints.colocations.iter();
    let colocated =
        colocations.filter(|colocation| colocation.score >= Score::INFINITY).map(|colocation| {
            Dependency {
                dependent: in_role(colocation.dependent, colocation.dependent_role),
                primary: in_role(colocation.primary, colocation.primary_role),
            }
        });

    let mandatory = OrderFlags::FIRST_RUNNABLE | OrderFlags::ASYMMETRIC;
    let orderings = constraints.orderings.iter();
    let ordered = orderings.filter(|order| order.flags.intersects(mandatory)).filter_map(|order| {
        Some(Dependency { dependent: begun_by(&order.then)?, primary: begun_by(&order.first)? })
    });

    colocated.chain(ordered).collect()
}

/// For each service that has such a constraint, the service at the bottom of its stack. A clone without roles, such as a
/// shared file system, does not unite the services that need it.
pub(crate) fn stacks(plan: &Plan) -> BTreeMap<String, String> {
    let mut primaries: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for Dependency { dependent, primary } in all(&plan.constraints) {
        let [dependent, primary] =
            [dependent, primary].map(|side| &plan[plan.top_of(side.resource)]);
        let is_shared = primary.clone_data().is_some_and(|clone| !clone.promotable);
        if !is_shared && dependent.xml_id != primary.xml_id {
            primaries.entry(&dependent.xml_id).or_default().insert(&primary.xml_id);
        }
    }

    let entry = |&service: &&str| (service.to_string(), bottom(service, &primaries).to_string());
    primaries.keys().map(entry).collect()
}

fn bottom<'a>(service: &'a str, primaries: &BTreeMap<&str, BTreeSet<&'a str>>) -> &'a str {
    let mut path = vec![service];
    let mut current = service;

    while let Some(&next) = primaries.get(current).and_then(BTreeSet::first) {
        // A colocation and an order can point in opposite directions.
        if let Some(start) = path.iter().position(|&earlier| earlier == next) {
            return path[start..].iter().copied().fold(next, Ord::min);
        }
        path.push(next);
        current = next;
    }
    current
}

fn begun_by(side: &OrderSide) -> Option<Side> {
    match *side {
        OrderSide::Key(resource, Key::Op(Task::Start, 0)) => {
            Some(Side { resource, is_promoted: false })
        }
        OrderSide::Key(resource, Key::Op(Task::Promote, 0)) => {
            Some(Side { resource, is_promoted: true })
        }
        _ => None,
    }
}
