//! Stacks: the services that must run on one node, and therefore move together.
//!
//! A mandatory colocation joins two top-level resources into a stack. One with a clone does so only if it refers to the
//! promoted role, because the other instances are on every node.

use std::collections::BTreeMap;

use crm_core::Score;
use crm_core::scheduler::Constraints;
use crm_core::scheduler::model::{Cluster, Role, RscIx, View as _};

/// Identifies a stack, by one of its top-level resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stack(RscIx);

/// The stacks of a cluster.
pub struct Stacks {
    /// The stack and the instances of each primitive, by its ID.
    primitives: BTreeMap<String, (Stack, Vec<RscIx>)>,
    /// The instances of all primitives in each stack.
    leaves: BTreeMap<Stack, Vec<RscIx>>,
}

impl Stacks {
    /// Finds the stacks.
    pub fn new(constraints: &Constraints) -> Stacks {
        let cluster: &Cluster = constraints;
        let mut neighbours: BTreeMap<RscIx, Vec<RscIx>> = BTreeMap::new();
        for colocation in constraints.colocations.iter().filter(|it| it.score == Score::INFINITY) {
            if let Some(dependent) =
                movable(cluster, colocation.dependent, colocation.dependent_role)
                && let Some(primary) = movable(cluster, colocation.primary, colocation.primary_role)
            {
                neighbours.entry(dependent).or_default().push(primary);
                neighbours.entry(primary).or_default().push(dependent);
            }
        }

        let mut stack_of_top: BTreeMap<RscIx, Stack> = BTreeMap::new();
        for &first in &cluster.top {
            let mut to_visit = vec![first];
            while let Some(top) = to_visit.pop() {
                stack_of_top.entry(top).or_insert(Stack(first));
                to_visit.extend(neighbours.remove(&top).into_iter().flatten());
            }
        }

        let mut stacks = Stacks { primitives: BTreeMap::new(), leaves: BTreeMap::new() };
        for (top, stack) in stack_of_top {
            for leaf in cluster.leaves(top).into_iter().filter(|&leaf| !cluster[leaf].orphan) {
                let id = cluster[leaf].xml_id.to_string();
                stacks.primitives.entry(id).or_insert((stack, Vec::new())).1.push(leaf);
                stacks.leaves.entry(stack).or_default().push(leaf);
            }
        }
        stacks
    }

    /// The stack of a primitive; none if it is not configured.
    pub fn of(&self, primitive: &str) -> Option<Stack> {
        self.primitives.get(primitive).map(|(stack, _)| *stack)
    }

    /// The instances of a primitive.
    pub fn instances(&self, primitive: &str) -> &[RscIx] {
        self.primitives.get(primitive).map_or(&[], |(_, instances)| instances)
    }

    /// The instances of all primitives in a stack.
    pub fn leaves(&self, stack: Stack) -> &[RscIx] {
        self.leaves.get(&stack).map_or(&[], Vec::as_slice)
    }
}

/// The top-level resource on one side of a colocation, if that side stands for a single node.
fn movable(cluster: &Cluster, rsc: RscIx, role: Option<Role>) -> Option<RscIx> {
    let top = cluster.outermost(rsc);
    (!cluster[top].variant.is_many() || role == Some(Role::Promoted)).then_some(top)
}
