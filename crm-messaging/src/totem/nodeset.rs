//! Sets of listed nodes, small enough to be copied: membership is arithmetic over them.

use std::collections::BTreeSet;
use std::ops::{BitAnd, BitOr, Sub};

use super::wire::MAX_NODES;
use crate::group::NodeId;

/// The node list in ascending order. A node's place in it is its bit in a [`NodeSet`].
#[derive(Clone, Debug)]
pub struct Roster(Vec<NodeId>);

/// Where the places of a roster are in another one.
#[derive(Debug)]
pub struct Moves {
    to: Vec<Option<usize>>,
    places: usize,
}

impl Moves {
    /// From one roster to the next.
    pub fn between(old: &Roster, new: &Roster) -> Moves {
        Moves { to: old.0.iter().map(|node| new.place(*node)).collect(), places: new.len() }
    }

    /// The same nodes in their new places.
    pub fn set(&self, set: NodeSet) -> NodeSet {
        set.iter().filter_map(|place| self.to.get(place).copied().flatten()).collect()
    }

    /// What is kept for each node, in its new place; `fresh` is for who had none.
    pub fn list<T>(&self, old: Vec<T>, fresh: impl Fn() -> T) -> Vec<T> {
        let mut new: Vec<T> = (0..self.places).map(|_| fresh()).collect();
        for (item, place) in old.into_iter().zip(&self.to) {
            if let Some(place) = place {
                new[*place] = item;
            }
        }
        new
    }
}

/// Places of a [`Roster`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeSet(u128);

impl Roster {
    /// The listed nodes; more than the wire can name are left out.
    pub fn new(nodes: impl Iterator<Item = NodeId>) -> Roster {
        let sorted: BTreeSet<NodeId> = nodes.collect();
        Roster(sorted.into_iter().take(MAX_NODES).collect())
    }

    /// How many nodes are listed.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// A node's place, if it is listed.
    pub fn place(&self, node: NodeId) -> Option<usize> {
        // Nearly all clusters number their nodes from 1 without gaps.
        let usual = (node.0 as usize).wrapping_sub(1);
        if self.0.get(usual) == Some(&node) {
            Some(usual)
        } else {
            self.0.binary_search(&node).ok()
        }
    }

    /// The node at a place.
    pub fn node(&self, place: usize) -> NodeId {
        self.0[place]
    }

    /// The listed ones of these nodes.
    pub fn set<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> NodeSet {
        nodes.into_iter().filter_map(|node| self.place(*node)).collect()
    }

    /// The nodes of a set.
    pub fn nodes(&self, set: NodeSet) -> BTreeSet<NodeId> {
        set.iter().map(|place| self.0[place]).collect()
    }

    /// Every listed node.
    pub fn all(&self) -> NodeSet {
        NodeSet(!u128::MAX.unbounded_shl(self.0.len() as u32))
    }
}

impl NodeSet {
    /// One node.
    pub fn one(place: usize) -> NodeSet {
        NodeSet(1 << place)
    }

    /// Whether a node is in it.
    pub fn contains(self, place: usize) -> bool {
        self.0 >> place & 1 == 1
    }

    /// Whether there is nobody in it.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether all of these are in `other`.
    pub fn within(self, other: NodeSet) -> bool {
        self.0 & !other.0 == 0
    }

    /// The lowest node.
    pub fn first(self) -> Option<usize> {
        (self.0 != 0).then(|| self.0.trailing_zeros() as usize)
    }

    /// The places in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let mut rest = self;
        std::iter::from_fn(move || {
            let place = rest.first()?;
            rest.0 &= rest.0 - 1;
            Some(place)
        })
    }

    /// With one more node.
    #[must_use]
    pub fn with(self, place: usize) -> NodeSet {
        self | NodeSet::one(place)
    }

    /// Without a node.
    #[must_use]
    pub fn without(self, place: usize) -> NodeSet {
        self - NodeSet::one(place)
    }
}

impl FromIterator<usize> for NodeSet {
    fn from_iter<I: IntoIterator<Item = usize>>(places: I) -> NodeSet {
        places.into_iter().fold(NodeSet::default(), NodeSet::with)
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
    fn everybody_keeps_what_is_known_in_another_place() {
        let roster = |nodes: &[u32]| Roster::new(nodes.iter().map(|n| NodeId(*n)));
        let (old, new) = (roster(&[2, 3, 5]), roster(&[1, 2, 5, 9]));
        let moves = Moves::between(&old, &new);
        assert_eq!(moves.set(old.all()), new.set(&[NodeId(2), NodeId(5)]));
        assert_eq!(moves.list(vec!['b', 'c', 'e'], || '-'), ['-', 'b', 'e', '-']);
    }
}
