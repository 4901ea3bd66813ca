//! The cluster as one step sees it.
//!
//! What was read never changes. But a step may find that a node has to be fenced, sort instances, or
//! leave a resource alone; then it has its own copy of that, and later steps see it so, too. What
//! follows from both is written once, here.

use crate::Score;

use super::{
    Cause, Cluster, Discovery, Node, NodeIx, PartialMigration, Requires, RscIx, Run, ScoreTable,
};

/// What a step sees of the cluster. Without more said, that is what was read.
pub trait View {
    /// The cluster as it was read.
    fn cluster(&self) -> &Cluster;

    /// What the run carries.
    fn run(&mut self) -> &mut Run;

    /// Top-level resources, in their present order.
    fn top(&self) -> &[RscIx] {
        &self.cluster().top
    }

    /// A node.
    fn node(&self, node: NodeIx) -> &Node {
        &self.cluster()[node]
    }

    /// What a resource consists of.
    fn children(&self, rsc: RscIx) -> &[RscIx] {
        &self.cluster()[rsc].children
    }

    /// True if a failure keeps the resource from being touched.
    fn is_blocked(&self, rsc: RscIx) -> bool {
        self.cluster()[rsc].blocked
    }

    /// Whether the resource knows the node, be it as banned.
    fn knows(&self, rsc: RscIx, node: NodeIx) -> bool;

    /// A migration that goes on.
    fn migration(&self, rsc: RscIx) -> Option<PartialMigration> {
        self.cluster()[rsc].partial_migration
    }

    /// Where a resource will run, as far as that is decided.
    fn assigned(&self, _rsc: RscIx) -> Option<NodeIx> {
        None
    }

    /// The node that runs a guest node's container, for guests only.
    fn guest_host(&self, node: NodeIx) -> Option<NodeIx> {
        self.current_node(self.cluster().guest_container(node)?)
    }

    /// The node that counts as the current one of a resource (P-12, A-24.2, I-168): the source of
    /// a migration that is under way, else the first that is online and clean, or, where what is
    /// not clean is fenced first, just the first.
    fn current_node(&self, rsc: RscIx) -> Option<NodeIx> {
        let r = &self.cluster()[rsc];
        let first = r.active_on.first().copied();
        if let Some(migration) = self.migration(rsc) {
            return r.active_on.iter().copied().find(|&n| n == migration.source).or(first);
        }
        if matches!(r.requires, Requires::Fencing | Requires::Unfencing) {
            return first;
        }
        let clean = |&n: &NodeIx| self.node(n).online && !self.node(n).unclean;
        r.active_on.iter().copied().find(clean).or(first)
    }

    /// The primitives below a resource (itself if it is one), in child order.
    fn leaves(&self, rsc: RscIx) -> Vec<RscIx> {
        if self.cluster()[rsc].is_primitive() {
            return vec![rsc];
        }
        let mut leaves = Vec::new();
        let mut stack = vec![rsc];
        while let Some(next) = stack.pop() {
            if self.cluster()[next].is_primitive() {
                leaves.push(next);
            }
            stack.extend(self.children(next).iter().rev());
        }
        leaves
    }

    /// The resource and everything below it, parents first, in child order.
    fn descendants(&self, rsc: RscIx) -> Vec<RscIx> {
        if self.children(rsc).is_empty() {
            return vec![rsc];
        }
        let mut all = Vec::new();
        let mut stack = vec![rsc];
        while let Some(next) = stack.pop() {
            all.push(next);
            stack.extend(self.children(next).iter().rev());
        }
        all
    }

    /// True if the resource or anything below it is blocked.
    fn any_blocked(&self, rsc: RscIx) -> bool {
        self.is_blocked(rsc) || self.children(rsc).iter().any(|&c| self.any_blocked(c))
    }

    /// Remembers when the parameters of a resource may change by themselves (I-207). To be called
    /// where they decide something: comparing digests, and rules of locations.
    fn recheck_params(&mut self, rsc: RscIx, node: Option<NodeIx>) {
        if let Some(at) = self.cluster().params_change(rsc, node) {
            self.run().recheck(at);
        }
    }
}

impl View for Cluster {
    fn cluster(&self) -> &Cluster {
        self
    }

    fn run(&mut self) -> &mut Run {
        &mut self.run
    }

    fn knows(&self, rsc: RscIx, node: NodeIx) -> bool {
        self[rsc].allowed.get(node).is_some()
    }
}

/// A step that changes scores.
pub trait Scoring: View {
    /// The scores of a resource.
    fn table(&mut self, rsc: RscIx) -> &mut ScoreTable;

    /// Adds to the scores of a resource and everything below it on one node, making entries from
    /// the node's own score where there are none (P-21).
    fn add_score(&mut self, rsc: RscIx, node: NodeIx, score: Score, cause: Cause) {
        let (base, discovery) = (self.node(node).score, self.cluster().initial_discovery(node));
        for each in self.descendants(rsc) {
            add(self.table(each), node, (base, discovery), score, cause);
        }
    }

    /// [`add_score`](Scoring::add_score) on every node.
    fn add_score_everywhere(&mut self, rsc: RscIx, score: Score, cause: Cause) {
        let nodes = 0..NodeIx::next(self.cluster().nodes.len()).0;
        for each in self.descendants(rsc) {
            if self.table(each).covers(nodes.clone()) {
                self.table(each).add_to_all(score, cause);
                continue;
            }
            for node in nodes.clone().map(NodeIx) {
                let initial = (self.node(node).score, self.cluster().initial_discovery(node));
                add(self.table(each), node, initial, score, cause);
            }
        }
    }
}

fn add(
    table: &mut ScoreTable,
    node: NodeIx,
    (base, discovery): (Score, Discovery),
    score: Score,
    cause: Cause,
) {
    if table.get(node).is_none() {
        table.insert(node, base, discovery, Cause::NodeScore);
    }
    table.add(node, score, cause);
}

impl Scoring for Cluster {
    fn table(&mut self, rsc: RscIx) -> &mut ScoreTable {
        &mut self[rsc].allowed
    }
}
