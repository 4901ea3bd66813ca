//! Stacks: the services that must run on one node, and therefore move together.
//!
//! A mandatory colocation joins two top-level resources into a stack. One with a clone does so only if it refers to the
//! promoted role, because the other instances are on every node. What is colocated with an ordinary clone is its
//! *follower*, and moves in its place.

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
    /// The primitives of the followers, by the stack of their clone.
    followers: BTreeMap<Stack, Vec<RscIx>>,
}

impl Stacks {
    /// Finds the stacks.
    pub fn new(constraints: &Constraints) -> Stacks {
        let cluster: &Cluster = constraints;
        let mut neighbours: BTreeMap<RscIx, Vec<RscIx>> = BTreeMap::new();
        let mut followers: BTreeMap<Stack, Vec<RscIx>> = BTreeMap::new();

        let colocations = constraints.colocations.iter();
        for colocation in colocations.filter(|colocation| colocation.score == Score::INFINITY) {
            let dependent = movable(cluster, colocation.dependent, colocation.dependent_role);
            let Some(dependent) = dependent else { continue };
            let primary = cluster.outermost(colocation.primary);

            if movable(cluster, primary, colocation.primary_role).is_some() {
                neighbours.entry(dependent).or_default().push(primary);
                neighbours.entry(primary).or_default().push(dependent);
            } else if !cluster[primary].promotable {
                followers.entry(Stack(primary)).or_default().extend(cluster.leaves(dependent));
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

        let mut stacks = Stacks { primitives: BTreeMap::new(), leaves: BTreeMap::new(), followers };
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

    /// The instances that leave a node on which a primitive cannot serve: its own, or those of its clone's followers.
    pub fn movers(&self, cluster: &Cluster, primitive: &str) -> &[RscIx] {
        let Some((stack, instances)) = self.primitives.get(primitive) else { return &[] };
        let is_everywhere = |&leaf: &RscIx| {
            let service = &cluster[cluster.outermost(leaf)];
            service.variant.is_many() && !service.promotable
        };

        if instances.iter().any(is_everywhere) {
            self.followers.get(stack).map_or(&[], Vec::as_slice)
        } else {
            instances
        }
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
