//! Which resources cannot run without which others, according to the mandatory colocations and orders.

use crm_core::Score;
use crm_core::scheduler::Constraints;
use crm_core::scheduler::model::{Key, OrderFlags, OrderSide, Role, RscIx, Task};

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
