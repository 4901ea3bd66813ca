//! Sets of nodes as bit masks, since the failure detector computes with them for every probe.

use std::collections::BTreeSet;
use std::ops::{BitAnd, BitOr, Sub};

use super::wire::MAX_NODES;
use crate::group::NodeId;

/// The node list in ascending order. A node's index in it is its bit in a [`NodeSet`].
#[derive(Clone, Debug)]
pub struct Roster(Vec<NodeId>);

/// Translates the indices of one roster into those of the next.
#[derive(Debug)]
pub struct Reindexing {
    /// For each old index the new one, unless the node has been removed.
    new_indices: Vec<Option<usize>>,
    new_len: usize,
}

impl Reindexing {
    /// From one roster to the next.
    pub fn between(old: &Roster, new: &Roster) -> Reindexing {
        let new_indices = old.0.iter().map(|node| new.index(*node)).collect();
        Reindexing { new_indices, new_len: new.len() }
    }

    /// The same nodes with their new indices.
    pub fn set(&self, set: NodeSet) -> NodeSet {
        set.iter().filter_map(|index| self.new_indices.get(index).copied().flatten()).collect()
    }

    /// Rearranges a list that has an item for each node. `fresh` creates the items of added nodes.
    pub fn list<T>(&self, old: Vec<T>, fresh: impl Fn() -> T) -> Vec<T> {
        let mut new: Vec<T> = (0..self.new_len).map(|_| fresh()).collect();
        for (item, index) in old.into_iter().zip(&self.new_indices) {
            if let Some(index) = index {
                new[*index] = item;
            }
        }
        new
    }
}

/// A set of indices of a [`Roster`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeSet(u128);

impl Roster {
    /// The listed nodes; those beyond [`MAX_NODES`] are left out.
    pub fn new(nodes: impl Iterator<Item = NodeId>) -> Roster {
        let sorted: BTreeSet<NodeId> = nodes.collect();
        Roster(sorted.into_iter().take(MAX_NODES).collect())
    }

    /// How many nodes are listed.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// A node's index, if it is listed.
    pub fn index(&self, node: NodeId) -> Option<usize> {
        // Nearly all clusters number their nodes from 1 without gaps.
        let usual = (node.0 as usize).wrapping_sub(1);
        if self.0.get(usual) == Some(&node) {
            Some(usual)
        } else {
            self.0.binary_search(&node).ok()
        }
    }

    /// The node at an index.
    pub fn node(&self, index: usize) -> NodeId {
        self.0[index]
    }

    /// The listed ones of these nodes.
    pub fn set<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> NodeSet {
        nodes.into_iter().filter_map(|node| self.index(*node)).collect()
    }

    /// The nodes of a set.
    pub fn nodes(&self, set: NodeSet) -> BTreeSet<NodeId> {
        set.iter().map(|index| self.0[index]).collect()
    }

    /// Every listed node.
    pub fn all(&self) -> NodeSet {
        NodeSet(!u128::MAX.unbounded_shl(self.0.len() as u32))
    }
}

impl NodeSet {
    /// One node.
    pub fn one(index: usize) -> NodeSet {
        NodeSet(1 << index)
    }

    /// Whether a node is in it.
    pub fn contains(self, index: usize) -> bool {
        self.0 >> index & 1 == 1
    }

    /// Whether it has no node.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether all of these are in `other`.
    pub fn is_subset(self, other: NodeSet) -> bool {
        self.0 & !other.0 == 0
    }

    /// Whether any of these is in `other`.
    pub fn intersects(self, other: NodeSet) -> bool {
        self.0 & other.0 != 0
    }

    /// The sum of these nodes' votes, which are given by index.
    pub fn votes(self, votes: &[u32]) -> u64 {
        self.iter().map(|index| u64::from(votes[index])).sum()
    }

    /// The lowest node.
    pub fn first(self) -> Option<usize> {
        (self.0 != 0).then(|| self.0.trailing_zeros() as usize)
    }

    /// The indices in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let mut rest = self;
        std::iter::from_fn(move || {
            let index = rest.first()?;
            rest.0 &= rest.0 - 1;
            Some(index)
        })
    }

    /// Every pair of these nodes once, with the lower one first.
    pub fn pairs(self) -> impl Iterator<Item = (usize, usize)> {
        self.iter().flat_map(move |low| {
            let higher = NodeSet(self.0 & (u128::MAX << low)).without(low);
            higher.iter().map(move |high| (low, high))
        })
    }

    /// The nodes that satisfy a condition.
    #[must_use]
    pub fn filter(self, condition: impl Fn(usize) -> bool) -> NodeSet {
        self.iter().filter(|index| condition(*index)).collect()
    }

    /// With one more node.
    #[must_use]
    pub fn with(self, index: usize) -> NodeSet {
        self | NodeSet::one(index)
    }

    /// Without a node.
    #[must_use]
    pub fn without(self, index: usize) -> NodeSet {
        self - NodeSet::one(index)
    }
}

impl FromIterator<usize> for NodeSet {
    fn from_iter<I: IntoIterator<Item = usize>>(indices: I) -> NodeSet {
        indices.into_iter().fold(NodeSet::default(), NodeSet::with)
    }
}

impl BitAnd for NodeSet {
    type Output = NodeSet;

    fn bitand(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & other.0)
    }
}

impl BitOr for NodeSet {
    type Output = NodeSet;

    fn bitor(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 | other.0)
    }
}

impl Sub for NodeSet {
    type Output = NodeSet;

    fn sub(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & !other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_keeps_its_data_under_its_new_index() {
        let roster = |nodes: &[u32]| Roster::new(nodes.iter().map(|n| NodeId(*n)));
        let (old, new) = (roster(&[2, 3, 5]), roster(&[1, 2, 5, 9]));
        let reindexing = Reindexing::between(&old, &new);
        assert_eq!(reindexing.set(old.all()), new.set(&[NodeId(2), NodeId(5)]));
        assert_eq!(reindexing.list(vec!['b', 'c', 'e'], || '-'), ['-', 'b', 'e', '-']);
    }
}
