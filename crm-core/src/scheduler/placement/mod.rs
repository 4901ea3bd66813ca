//! Which node and which role for every resource (rules P-1 to P-197 in `docs/reference/scheduler`).
//!
//! Assignment (stage S11 of P-5) is driven by requests: assigning a resource first assigns what it
//! depends on, everything at most once. One module per kind of resource (`leaf`, `group`, `clone`,
//! `promotable`, `bundle`), and two for colocations: `colocation` applies them, `merge` asks what others
//! would like. Every change of a score passes through the table of the resource with its cause, and is
//! undone with the table.

mod bundle;
mod choose;
mod clone;
mod colocation;
mod group;
mod instances;
mod leaf;
mod merge;
mod promotable;
mod promotion;
mod seen;
mod sort;
mod stack;
mod strategy;
mod utilization;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use crate::{Score, ScoreSum};

use seen::Own;

use super::constraints::{Bound, Configured, Constraints, Lists, Side, Terms};
use super::model::{
    Cause, Cluster, Colocation, ColocationIx, History, HistoryIx, Location, LocationIx, Node,
    NodeIx, Note, PlacementStrategy, Promotion, Role, RscIx, Run, ScoreTable, Scoring, Ticket,
    TicketIx, Variant, View, earlier_tables, own_tables,
};
pub(super) use choose::best_first;
pub(super) use leaf::leave;

/// One printed score (P-147) or amount (O-101).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScoreLine {
    /// What was noticed at this place.
    Note(Note),
    /// `PREFIX: RESOURCE allocation score on NODE: SCORE`
    Allocation {
        /// The step that printed it, as Pacemaker names it.
        step: &'static str,
        /// The resource.
        rsc: RscIx,
        /// The node.
        node: NodeIx,
        /// The score.
        score: Score,
    },
    /// `INSTANCE promotion score on NODE: SCORE`
    Promotion {
        /// The instance.
        rsc: RscIx,
        /// The node; `None` is printed `none`.
        node: Option<NodeIx>,
        /// The score.
        score: Score,
    },
    /// `Original: NODE capacity: …` or `Remaining: NODE capacity: …`; only with utilization.
    Capacity {
        /// Before (`false`) or after (`true`) everything was assigned.
        remaining: bool,
        /// The node.
        node: NodeIx,
        /// Amounts by name.
        amounts: Vec<(Arc<str>, i64)>,
    },
    /// `pcmk__finalize_assignment: RESOURCE utilization on NODE: …`; only with utilization.
    Utilization {
        /// The resource.
        rsc: RscIx,
        /// The node.
        node: NodeIx,
    },
}

/// A resource with its place.
#[derive(Clone, Debug)]
pub struct Placed {
    terms: Terms,
    /// Its role now. What is started of a promotable clone counts as unpromoted.
    pub role: Role,
    /// Its next role.
    pub next_role: Role,
    /// Managed: without a fence device nothing is.
    pub managed: bool,
    /// Its priority; of promotable instances that for promotion (P-120 to P-127).
    pub priority: ScoreSum,
    /// Children; instances in the order in which they were placed, or promoted.
    pub children: Vec<RscIx>,
    /// The final scores.
    pub allowed: ScoreTable,
    /// "This with", those of its group or clone included.
    pub this_with: Vec<ColocationIx>,
    /// "With this", those of its group or clone included.
    pub with_this: Vec<ColocationIx>,
    /// The node.
    pub assigned: Option<NodeIx>,
    /// Whether it was its turn; an instance may be left over.
    pub decided: bool,
    /// At some time there was no node for it.
    pub left_out: bool,
    /// This instance would be promoted, if an unmanaged one were not (P-192).
    pub yields_promotion: bool,
    /// Assignment is in progress (loop guard).
    in_progress: bool,
    /// Its preferences are being merged (loop guard).
    merging: bool,
    /// Sort index of promotion.
    promotion_index: ScoreSum,
    /// Promotion scores were added (P-120).
    promotion_added: bool,
}

impl Placed {
    fn new(bound: Bound) -> Placed {
        let Bound { terms, allowed, this_with, with_this } = bound;
        Placed {
            role: terms.role,
            next_role: terms.next_role,
            managed: terms.managed,
            priority: terms.priority,
            children: terms.children.clone(),
            allowed,
            this_with,
            with_this,
            assigned: None,
            decided: false,
            left_out: false,
            yields_promotion: false,
            in_progress: false,
            merging: false,
            promotion_index: ScoreSum::ZERO,
            promotion_added: false,
            terms,
        }
    }

    /// The resource before it was placed.
    pub fn before(&self) -> &Terms {
        &self.terms
    }
}

impl Deref for Placed {
    type Target = Terms;

    fn deref(&self) -> &Terms {
        &self.terms
    }
}

/// A node with what is placed there. It is the step's own copy: connections of remote nodes come up
/// or go down with their place (P-141), and capacities are used up.
#[derive(Clone, Debug)]
pub struct Host {
    node: Node,
    /// Leaves assigned here.
    pub assigned: Vec<RscIx>,
}

impl Host {
    /// A node where nothing is placed yet.
    pub fn new(node: Node) -> Host {
        Host { node, assigned: Vec::new() }
    }
}

impl Deref for Host {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl DerefMut for Host {
    fn deref_mut(&mut self) -> &mut Node {
        &mut self.node
    }
}

/// Where everything is to be, in which role.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The constraints that were respected.
    pub constraints: Arc<Constraints>,
    /// Resources with their places.
    pub resources: Vec<Placed>,
    /// The nodes that each resource knew before it was placed. Empty unless nodes are unfenced or have
    /// capacities: orderings follow from that.
    pub known_before: Vec<Vec<NodeIx>>,
    /// Nodes with what is placed there.
    pub hosts: Vec<Host>,
    /// Nodes as they were before.
    pub nodes_before: Vec<Node>,
    /// Colocations: those that were known before, then those that follow from places.
    pub colocations: Vec<Colocation>,
    /// Top-level resources in the order in which they were placed (P-10, P-11).
    pub top: Vec<RscIx>,
    /// How the promotion scores of instances came about; empty unless recording.
    pub promotions: BTreeMap<RscIx, Promotion>,
    /// What is printed, in order.
    pub scores: Vec<ScoreLine>,
    /// What there was to say, and what has to be done.
    pub run: Run,
}

impl Placement {
    /// Assigns every resource (P-6).
    pub fn new(configured: Configured) -> Placement {
        let Configured { constraints, resources, nodes, colocations, run } = configured;
        let options = &constraints.options;
        let remember = options.unfencing_in_use || options.placement != PlacementStrategy::Default;
        let known = |bound: &Bound| bound.allowed.iter().map(|(node, _)| node).collect();
        let known_before = resources.iter().filter(|_| remember).map(known).collect();
        let mut placement = Placement {
            known_before,
            resources: resources.into_iter().map(Placed::new).collect(),
            hosts: nodes.iter().cloned().map(Host::new).collect(),
            nodes_before: nodes,
            colocations,
            top: constraints.top.clone(),
            promotions: BTreeMap::new(),
            scores: Vec::new(),
            run,
            constraints,
        };
        let mut placing = Placing::new(&mut placement);
        placing.assign_all();
        placement.scores = placing.lines;
        placement
    }
}

impl Deref for Placement {
    type Target = Constraints;

    fn deref(&self) -> &Constraints {
        &self.constraints
    }
}

own_tables!(
    Placement,
    NodeIx => hosts: Host,
    RscIx => resources: Placed,
    ColocationIx => colocations: Colocation,
);
earlier_tables!(
    Placement,
    constraints,
    HistoryIx => History,
    TicketIx => Ticket,
    LocationIx => Location,
);

impl View for Placement {
    fn cluster(&self) -> &Cluster {
        &self.constraints
    }

    fn run(&mut self) -> &mut Run {
        &mut self.run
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

    fn assigned(&self, rsc: RscIx) -> Option<NodeIx> {
        self[rsc].assigned
    }
}

impl Scoring for Placement {
    fn table(&mut self, rsc: RscIx) -> &mut ScoreTable {
        &mut self[rsc].allowed
    }
}

impl Lists for Placement {
    fn colocations(&mut self) -> &mut Vec<Colocation> {
        &mut self.colocations
    }

    fn priority(&self, rsc: RscIx) -> ScoreSum {
        self[rsc].priority
    }

    fn list(&mut self, rsc: RscIx, side: Side) -> &mut Vec<ColocationIx> {
        match side {
            Side::Dependent => &mut self[rsc].this_with,
            Side::Primary => &mut self[rsc].with_this,
        }
    }
}

/// A placement in progress.
struct Placing<'a> {
    /// What will be the result.
    c: &'a mut Placement,
    /// What is printed, in order.
    lines: Vec<ScoreLine>,
    /// Rank of each node by byte order of names (P-9).
    name_rank: Vec<u32>,
    /// The score of the table entry that each leaf was assigned with (P-92).
    assigned_score: Vec<Score>,
    /// Every node has the attributes that hold its id and its name.
    all_named: bool,
    /// There are guest nodes, which may stand for their hosts.
    has_guests: bool,
    /// For node attributes that colocations name: which nodes have equal values.
    classes: BTreeMap<Arc<str>, Arc<[u32]>>,
    /// How often the preferences of a resource may still be merged into another table. A resource
    /// is met again over every way that leads to it, and there are exponentially many.
    merges_left: u64,
    /// The colocations of each resource itself, where the lists have more.
    own: Vec<Own>,
    /// An instance is asked whether it stays: who finds no node meanwhile is not to stop yet (N-41).
    tentative: bool,
}

impl<'a> Placing<'a> {
    fn new(c: &'a mut Placement) -> Placing<'a> {
        let mut by_name: Vec<usize> = (0..c.nodes.len()).collect();
        by_name.sort_by(|&a, &b| c.nodes[a].name.as_bytes().cmp(c.nodes[b].name.as_bytes()));
        let mut name_rank = vec![0; c.nodes.len()];
        for (rank, node) in (0u32..).zip(by_name) {
            name_rank[node] = rank;
        }
        let assigned_score = vec![Score::ZERO; c.resources.len()];
        let all_named =
            c.nodes.iter().all(|n| n.attr("#id").is_some() && n.attr("#uname").is_some());
        let has_guests = c.node_order.iter().any(|&node| c.is_guest(node));
        let (lines, classes) = (Vec::new(), BTreeMap::new());
        let merges_left = 1_000_000 + 1_000 * c.resources.len() as u64;
        Placing {
            c,
            lines,
            name_rank,
            assigned_score,
            all_named,
            has_guests,
            classes,
            merges_left,
            own: Vec::new(),
            tentative: false,
        }
    }

    /// Assigns connections of remote nodes first, then everything else.
    fn assign_all(&mut self) {
        if self.c.release.parts_see_colocations() {
            self.complete_lists();
        }
        if self.c.options.placement != PlacementStrategy::Default {
            self.sort_top_resources();
        }
        self.show_capacities(false);
        let top = self.c.top.clone();
        if self.c.has_remote_nodes() {
            for &rsc in &top {
                if self.c[rsc].is_remote_connection {
                    let target = self.c[rsc].partial_migration.map(|m| m.target);
                    self.assign(rsc, target);
                }
            }
        }
        for &rsc in &top {
            if !self.c[rsc].is_remote_connection {
                self.assign(rsc, None);
            }
        }
        self.show_capacities(true);
    }

    /// Assigns a resource of any kind, and first what it depends on. Returns its node, `None` if
    /// it has none, has several, or is being assigned further up.
    fn assign(&mut self, rsc: RscIx, preferred: Option<NodeIx>) -> Option<NodeIx> {
        stack::with_room(|| match self.c[rsc].variant {
            Variant::Primitive => self.assign_leaf(rsc, preferred),
            Variant::Group(_) => self.assign_group(rsc, preferred),
            Variant::Clone(_) => self.assign_clone(rsc, preferred),
            Variant::Bundle(_) => self.assign_bundle(rsc, preferred),
        })
    }

    /// As [`assign`](Self::assign). What finds no node is to stop, unless the request is `tentative`.
    fn assign_anew(
        &mut self,
        rsc: RscIx,
        preferred: Option<NodeIx>,
        tentative: bool,
    ) -> Option<NodeIx> {
        let outer = std::mem::replace(&mut self.tentative, tentative);
        let node = self.assign(rsc, preferred);
        self.tentative = outer;
        node
    }

    /// True if the table has an available node with a score of at least 0.
    fn any_usable(&self, table: &ScoreTable) -> bool {
        let mut usable = table.matching(|entry| entry.score >= Score::ZERO && !entry.unusable);
        usable.any(|(node, _)| self.c[node].available())
    }

    /// The nodes that a resource or its leaves are assigned to, each once.
    fn locations_of(&self, rsc: RscIx) -> Vec<NodeIx> {
        if self.c[rsc].children.is_empty() {
            return self.c[rsc].assigned.into_iter().collect();
        }
        let mut nodes = Vec::new();
        for &child in &self.c[rsc].children {
            for node in self.locations_of(child) {
                if !nodes.contains(&node) {
                    nodes.push(node);
                }
            }
        }
        nodes
    }

    /// The node of a resource, if it is exactly one.
    fn location_of(&self, rsc: RscIx) -> Option<NodeIx> {
        if self.c[rsc].children.is_empty() {
            return self.c[rsc].assigned;
        }
        match self.locations_of(rsc)[..] {
            [node] => Some(node),
            _ => None,
        }
    }

    /// The next role of a leaf; of a collective the highest next role of its leaves.
    fn next_role_of(&self, rsc: RscIx) -> Role {
        let children = &self.c[rsc].children;
        if children.is_empty() {
            return self.c[rsc].next_role;
        }
        children.iter().map(|&c| self.next_role_of(c)).max().unwrap_or_default()
    }

    /// The current role of a leaf; of a collective the highest role of its leaves.
    fn current_role_of(&self, rsc: RscIx) -> Role {
        let children = &self.c[rsc].children;
        if children.is_empty() {
            return self.c[rsc].role;
        }
        children.iter().map(|&c| self.current_role_of(c)).max().unwrap_or_default()
    }

    /// Notes the table of a resource and of everything below it (P-148, P-149).
    fn show_scores(&mut self, step: &'static str, rsc: RscIx, recursive: bool) {
        if !self.c.show_scores || self.c[rsc].orphan {
            return;
        }
        for &node in &self.c.node_order {
            if let Some(score) = self.c[rsc].allowed.score(node) {
                self.lines.push(ScoreLine::Allocation { step, rsc, node, score });
            }
        }
        if recursive {
            for child in self.c[rsc].children.clone() {
                self.show_scores(step, child, true);
            }
        }
    }

    /// Changes the next role of a resource.
    fn set_next_role(&mut self, rsc: RscIx, role: Role) {
        self.c[rsc].next_role = role;
    }
}

/// Adds −INFINITY on every node of the cluster, dropping an assignment (P-21).
fn ban_everywhere(placement: &mut Placement, rsc: RscIx, cause: Cause) {
    placement.add_score_everywhere(rsc, Score::MINUS_INFINITY, cause);
    placement[rsc].assigned = None;
}
