//! Which resources cannot run without which others, according to the mandatory colocations and orders.
//!
//! The *dependent* needs the *primary*, as in a colocation; this has nothing to do with a promoted instance. A
//! *service* is a top-level resource. A *stack* is a set of services that such dependencies tie together: if `web`
//! needs `fs`, and `fs` needs `drbd-clone`, these three are a stack, with `drbd-clone` at its *bottom*.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::Score;
use crm_core::scheduler::model::{Key, OrderFlags, OrderSide, Role, RscIx, Task};
use crm_core::scheduler::{Constraints, Plan};

/// One side of a dependency: a resource in a role.
#[derive(Clone, Copy)]
pub struct Side {
    /// The resource.
    pub resource: RscIx,
    /// The constraint is about the promoted role. If false, the resource only has to be started.
    pub is_promoted: bool,
}

impl Side {
    fn in_role(resource: RscIx, role: Option<Role>) -> Side {
        Side { resource, is_promoted: role == Some(Role::Promoted) }
    }

    /// The role that one side of an order leads to. None unless its action is a start or a promotion.
    fn of_order(side: &OrderSide) -> Option<Side> {
        // The number in a key is the interval of the operation.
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
}

/// One mandatory constraint: `dependent` cannot run without `primary`.
pub struct Dependency {
    /// The side that needs the other.
    pub dependent: Side,
    /// The side that is needed.
    pub primary: Side,
}

/// The dependencies of all mandatory colocations and orders. A resource set of which any one member suffices is not a
/// dependency.
pub fn all(constraints: &Constraints) -> Vec<Dependency> {
    let mut dependencies = Vec::new();

    for colocation in constraints.colocations.iter() {
        if colocation.score >= Score::INFINITY {
            dependencies.push(Dependency {
                dependent: Side::in_role(colocation.dependent, colocation.dependent_role),
                primary: Side::in_role(colocation.primary, colocation.primary_role),
            });
        }
    }

    // The scheduler marks mandatory orders with one of these flags.
    let mandatory = OrderFlags::FIRST_RUNNABLE | OrderFlags::ASYMMETRIC;
    for order in constraints.orderings.iter() {
        if order.flags.intersects(mandatory)
            && let Some(dependent) = Side::of_order(&order.then)
            && let Some(primary) = Side::of_order(&order.first)
        {
            dependencies.push(Dependency { dependent, primary });
        }
    }

    dependencies
}

/// Maps each service that depends on another to the service at the bottom of its stack, which is the end of its chain
/// of dependencies.
///
/// A clone that is not promotable, such as a shared file system, does not join its dependents into one stack.
pub fn stacks(plan: &Plan) -> BTreeMap<String, String> {
    let mut primaries: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for dependency in all(&plan.constraints) {
        let dependent = &plan[plan.top_of(dependency.dependent.resource)];
        let primary = &plan[plan.top_of(dependency.primary.resource)];

        let is_shared = primary.clone_data().is_some_and(|clone| !clone.promotable);
        if !is_shared && dependent.xml_id != primary.xml_id {
            primaries.entry(&dependent.xml_id).or_default().insert(&primary.xml_id);
        }
    }

    primaries
        .keys()
        .map(|&service| (service.to_string(), bottom_of_stack(service, &primaries).to_string()))
        .collect()
}

/// Follows the dependencies from `service` to a service that depends on nothing. Of several primaries, it takes the
/// first by name.
fn bottom_of_stack<'a>(service: &'a str, primaries: &BTreeMap<&str, BTreeSet<&'a str>>) -> &'a str {
    let mut path = vec![service];
    let mut current = service;

    while let Some(&next) = primaries.get(current).and_then(BTreeSet::first) {
        // A colocation and an order can point in opposite directions. The smallest name then stands for the cycle,
        // so that all of its members get the same result.
        if let Some(cycle_start) = path.iter().position(|&earlier| earlier == next) {
            return path[cycle_start..].iter().copied().fold(next, Ord::min);
        }

        path.push(next);
        current = next;
    }
    current
}
