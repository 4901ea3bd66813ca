//! Choosing a node from a finished table (P-97 to P-100).

use std::cmp::Ordering;

use crate::Score;
use crate::scheduler::model::{
    Cluster, NodeIx, PlacementStrategy, RscIx, ScoreEntry, ScoreTable, View,
};

use super::sort::merge_sort;
use super::utilization::compare_capacity;
use super::{Host, Placing};

impl Placing<'_> {
    /// The nodes of a table, best first (P-97).
    pub(super) fn sorted_nodes(
        &self,
        table: &ScoreTable,
        active: Option<NodeIx>,
    ) -> Vec<(NodeIx, Score)> {
        if self.c.options.placement == PlacementStrategy::Balanced {
            // Comparing capacities is not transitive, so where they start from decides: the
            // reference lists a table from its end.
            let mut nodes = self.c.walk(table);
            nodes.reverse();
            merge_sort(&mut nodes, &mut |a, b| self.compare_nodes(a, b, active));
            return nodes;
        }
        let mut nodes: Vec<(NodeIx, Score)> =
            table.iter().map(|(node, entry)| (node, entry.score)).collect();
        nodes.sort_by(|&a, &b| self.compare_nodes(a, b, active));
        nodes
    }

    /// The first of [`sorted_nodes`](Self::sorted_nodes). May be `None` if that could not be assigned.
    fn best_node(&self, table: &ScoreTable, active: Option<NodeIx>) -> Option<(NodeIx, Score)> {
        if self.c.options.placement == PlacementStrategy::Balanced {
            return self.sorted_nodes(table, active).first().copied();
        }
        let scored = |(node, entry): (NodeIx, &ScoreEntry)| (node, entry.score);
        let order = |a: &(NodeIx, Score), b: &(NodeIx, Score)| self.compare_nodes(*a, *b, active);
        let allowed = table.matching(|entry| !entry.score.is_forbidden()).map(scored);
        let best = allowed.filter(|&(node, _)| self.c[node].available()).min_by(order);
        // Unavailable nodes rank like banned ones, but a guest node can be assigned before it is up.
        best.or_else(|| self.has_guests.then(|| table.iter().map(scored).min_by(order)).flatten())
    }

    /// Which of two nodes comes first, given the node where the resource is active (P-97).
    pub(super) fn compare_nodes(
        &self,
        a: (NodeIx, Score),
        b: (NodeIx, Score),
        active: Option<NodeIx>,
    ) -> Ordering {
        let by_name = || self.name_rank[a.0.ix()].cmp(&self.name_rank[b.0.ix()]);
        compare(&self.c.hosts, self.c.options.placement, (a, b), active, by_name)
    }

    /// Assigns a leaf whose table is complete to the best node (P-98).
    pub(super) fn choose_node(&mut self, leaf: RscIx, preferred: Option<NodeIx>) {
        let most_free = self.ban_by_capacity(leaf);
        let preferred = preferred.or(most_free);
        let current = self.c.current_node(leaf);
        let Some(best) = self.best_node(&self.c[leaf].allowed, current) else {
            self.finish(leaf, None, false);
            return;
        };
        let liked = preferred.and_then(|node| {
            let score = self.c[leaf].allowed.score(node)?;
            let good = score >= best.1 && score >= Score::ZERO && self.c[node].available();
            good.then_some((node, score))
        });
        let chosen = liked.unwrap_or_else(|| self.stay_if_equal(leaf, best, current));
        self.finish(leaf, Some(chosen), false);
    }

    /// The current node if it is as good as the best, which must be wanted (P-99).
    fn stay_if_equal(
        &self,
        leaf: RscIx,
        best: (NodeIx, Score),
        current: Option<NodeIx>,
    ) -> (NodeIx, Score) {
        let unique_instance = self.c[leaf]
            .parent
            .is_some_and(|parent| self.c[parent].clone_data().is_some() && self.c[parent].unique);
        if unique_instance || best.1 <= Score::ZERO || !self.c[best.0].available() {
            return best;
        }
        let Some(current) = current else { return best };
        if !self.c[current].available() || self.c[current].score < Score::ZERO {
            return best;
        }
        let equal = self.c[leaf].allowed.score(current) == Some(best.1);
        if equal { (current, best.1) } else { best }
    }
}

/// P-97, with a way to compare the names.
fn compare(
    hosts: &[Host],
    strategy: PlacementStrategy,
    (a, b): ((NodeIx, Score), (NodeIx, Score)),
    active: Option<NodeIx>,
    by_name: impl Fn() -> Ordering,
) -> Ordering {
    let (host_a, host_b) = (&hosts[a.0.ix()], &hosts[b.0.ix()]);
    let effective =
        |host: &Host, score: Score| if host.available() { score } else { Score::MINUS_INFINITY };
    let order = effective(host_b, b.1).cmp(&effective(host_a, a.1));
    if order.is_ne() {
        return order;
    }
    if strategy == PlacementStrategy::Minimal {
        return by_name();
    }
    if strategy == PlacementStrategy::Balanced {
        let order = compare_capacity(host_a, host_b);
        if order.is_ne() {
            return order;
        }
    }
    let load = |host: &Host| host.assigned.len();
    let elsewhere = |node: NodeIx| active != Some(node);
    load(host_a).cmp(&load(host_b)).then(elsewhere(a.0).cmp(&elsewhere(b.0))).then_with(by_name)
}

/// The nodes of a table, the most wanted first (P-97 for a resource that runs nowhere).
pub fn best_first(cluster: &Cluster, hosts: &[Host], table: &ScoreTable) -> Vec<NodeIx> {
    let known = |&node: &NodeIx| Some((node, table.score(node)?));
    let mut nodes: Vec<_> = cluster.node_order.iter().filter_map(known).collect();
    merge_sort(&mut nodes, &mut |a, b| {
        let name = |(node, _): (NodeIx, Score)| cluster[node].name.as_bytes();
        compare(hosts, cluster.options.placement, (a, b), None, || name(a).cmp(name(b)))
    });
    nodes.into_iter().map(|(node, _)| node).collect()
}
