//! The plan as a type: what lies over the placement, and how it begins.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use crate::ScoreSum;
use crate::scheduler::constraints::Constraints;
use crate::scheduler::model::{
    Action, ActionIx, Cluster, Colocation, ColocationIx, DeferredCheck, History, HistoryIx, Link,
    LinkIx, Location, LocationIx, Node, NodeIx, Ordering, OrderingIx, PartialMigration, Promotion,
    Role, RscIx, Run, Ticket, TicketIx, View, earlier_tables, own_tables,
};
use crate::scheduler::placement::{Host, Placed, Placement, ScoreLine};

/// A resource with what will be done to it.
#[derive(Clone, Debug)]
pub struct Planned {
    placed: Placed,
    /// Its next role. Without quorum it may be lower than placement wanted (I-31).
    pub next_role: Role,
    /// Managed.
    pub managed: bool,
    /// A failure is in force, also that of a guest node that has to be recovered.
    pub failed: bool,
    /// The failure needs a stop to recover.
    pub must_stop: bool,
    /// A start is pending, or it is treated so since the agent changed.
    pub start_pending: bool,
    /// A migration that goes on.
    pub partial_migration: Option<PartialMigration>,
    /// Its priority in the graph.
    pub priority: ScoreSum,
    /// Children, instances as they were placed or, where that counts, by number.
    pub children: Vec<RscIx>,
    /// `children` are sorted by instance number.
    pub(super) by_number: bool,
    /// The node. An instance may lose it again for want of a partner.
    pub assigned: Option<NodeIx>,
    /// A reload is scheduled and not cancelled.
    pub reload: bool,
    /// Runs in too many places and is only stopped where it should not be.
    pub stop_unexpected: bool,
    /// Its actions, oldest first.
    pub actions: Vec<ActionIx>,
}

impl Planned {
    /// A resource as it was before it was placed.
    fn new(placed: Placed) -> Planned {
        let before = placed.before();
        Planned {
            next_role: before.next_role,
            managed: before.managed,
            failed: before.failed,
            must_stop: before.must_stop,
            start_pending: before.start_pending,
            partial_migration: before.partial_migration,
            priority: before.priority,
            children: before.children.clone(),
            by_number: false,
            assigned: None,
            reload: false,
            stop_unexpected: false,
            actions: Vec::new(),
            placed,
        }
    }

    /// Takes over what placement decided.
    fn follow(&mut self) {
        self.next_role = self.placed.next_role;
        self.managed = self.placed.managed;
        self.priority = self.placed.priority;
        self.children = std::mem::take(&mut self.placed.children);
        self.by_number = false;
        self.assigned = self.placed.assigned;
    }
}

impl Deref for Planned {
    type Target = Placed;

    fn deref(&self) -> &Placed {
        &self.placed
    }
}

/// What will be done, and everything that it follows from.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The constraints that are respected.
    pub constraints: Arc<Constraints>,
    /// Resources with what will be done to them.
    pub resources: Vec<Planned>,
    /// Clones with nodes on which they are not even looked for.
    pub not_probed: BTreeSet<(RscIx, NodeIx)>,
    known_before: Vec<Vec<NodeIx>>,
    /// Nodes with what will be there; some turn out to need fencing.
    pub hosts: Vec<Host>,
    /// Top-level resources in the order in which they were placed.
    pub top: Vec<RscIx>,
    /// Colocations.
    pub colocations: Vec<Colocation>,
    /// How the promotion scores of instances came about; empty unless recording.
    pub promotions: BTreeMap<RscIx, Promotion>,
    /// Orderings of resources and actions, in the order of creation.
    pub orderings: Vec<Ordering>,
    /// All actions, oldest first.
    pub actions: Vec<Action>,
    /// Actions without a resource, oldest first.
    pub other_actions: Vec<ActionIx>,
    /// Orderings of actions, oldest first.
    pub links: Vec<Link>,
    /// Comparisons that wait for the placement of containers, in order.
    pub deferred_checks: Vec<DeferredCheck>,
    /// What there was to say.
    pub run: Run,
}

/// What placement decided about nodes and the order of resources, until the plan takes it over.
pub(super) struct Decided {
    hosts: Vec<Host>,
    nodes_before: Vec<Node>,
    top: Vec<RscIx>,
    /// What is printed of it.
    pub scores: Vec<ScoreLine>,
}

impl Plan {
    /// Whether an opt-in cluster has no location constraint for a resource on a node.
    pub fn lacks_location(&self, rsc: RscIx, node: NodeIx) -> bool {
        let top = self.top_of(rsc);
        let mut own = self.locations.iter().filter(|l| !l.health && self.top_of(l.rsc) == top);
        !self.options.symmetric
            && self.bundle_of(rsc).is_none()
            && !own.any(|location| location.nodes.iter().any(|(at, _)| *at == node))
    }

    /// The IDs of the location constraints that keep a resource off a node.
    pub fn bans(&self, rsc: RscIx, node: NodeIx) -> impl Iterator<Item = &str> {
        let applying = self.locations.iter().filter(move |l| {
            let is_own = l.rsc == rsc || self.is_ancestor(l.rsc, rsc);
            let forbids = l.nodes.iter().any(|(at, score)| *at == node && score.is_forbidden());
            is_own && forbids && !l.health && l.role.is_none()
        });
        applying.map(|location| &*location.id)
    }

    /// A plan without actions. It begins before placement, since what changed in the configuration
    /// does not depend on places.
    pub(super) fn new(placement: Placement) -> (Plan, Decided) {
        let Placement { constraints, resources, hosts, nodes_before, .. } = placement;
        // Room for what a running resource needs, because growing these tables would copy megabytes.
        let count = resources.len();
        let plan = Plan {
            resources: resources.into_iter().map(Planned::new).collect(),
            not_probed: BTreeSet::new(),
            known_before: placement.known_before,
            hosts: nodes_before.iter().cloned().map(Host::new).collect(),
            top: constraints.top.clone(),
            colocations: placement.colocations,
            promotions: placement.promotions,
            orderings: Vec::with_capacity(9 * count),
            actions: Vec::with_capacity(4 * count),
            other_actions: Vec::new(),
            links: Vec::with_capacity(8 * count),
            deferred_checks: constraints.deferred_checks.clone(),
            run: placement.run,
            constraints,
        };
        (plan, Decided { hosts, nodes_before, top: placement.top, scores: placement.scores })
    }

    /// Whether the resource knew the node before it was placed; asked only where nodes are unfenced or
    /// have capacities.
    pub(super) fn knew(&self, rsc: RscIx, node: NodeIx) -> bool {
        self.known_before.get(rsc.ix()).is_some_and(|known| known.contains(&node))
    }

    /// Takes over what placement decided. Nodes that were found to need fencing meanwhile still do.
    pub(super) fn follow(&mut self, decided: Decided) {
        self.resources.iter_mut().for_each(Planned::follow);
        self.top = decided.top;
        let known = std::mem::replace(&mut self.hosts, decided.hosts);
        for ((host, known), before) in self.hosts.iter_mut().zip(known).zip(decided.nodes_before) {
            host.unclean |= known.unclean && !before.unclean;
            host.remote_requires_reset = known.remote_requires_reset;
        }
    }
}

impl Deref for Plan {
    type Target = Constraints;

    fn deref(&self) -> &Constraints {
        &self.constraints
    }
}

own_tables!(
    Plan,
    NodeIx => hosts: Host,
    RscIx => resources: Planned,
    ColocationIx => colocations: Colocation,
    OrderingIx => orderings: Ordering,
    ActionIx => actions: Action,
    LinkIx => links: Link,
);
earlier_tables!(
    Plan,
    constraints,
    HistoryIx => History,
    TicketIx => Ticket,
    LocationIx => Location,
);

impl View for Plan {
    fn cluster(&self) -> &Cluster {
        &self.constraints
    }

    fn run(&mut self) -> &mut Run {
        &mut self.run
    }

    fn top(&self) -> &[RscIx] {
        &self.top
    }

    fn node(&self, node: NodeIx) -> &Node {
        &self[node]
    }

    fn knows(&self, rsc: RscIx, node: NodeIx) -> bool {
        self[rsc].allowed.get(node).is_some()
    }

    fn children(&self, rsc: RscIx) -> &[RscIx] {
        &self[rsc].children
    }

    fn is_blocked(&self, rsc: RscIx) -> bool {
        self[rsc].blocked
    }

    fn migration(&self, rsc: RscIx) -> Option<PartialMigration> {
        self[rsc].partial_migration
    }

    fn assigned(&self, rsc: RscIx) -> Option<NodeIx> {
        self[rsc].assigned
    }
}
