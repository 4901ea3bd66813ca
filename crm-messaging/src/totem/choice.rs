//! Which nodes are to be the next ring: a pure function of facts that all of them share.
//!
//! A ring needs a *clique*: nodes that all hear each other. Every node looks for the best clique
//! that it belongs to itself. Since a node hears all members of such a clique, it knows
//! everything that they know about each other, and since all of them rank cliques in the same way,
//! the members of the best one choose the same. `docs/design/messaging.md` says why this ends.

use super::nodeset::NodeSet;

/// The search gives up improving after so many steps. Networks of up to twenty nodes do not need
/// as many, whatever they look like, and neither do a hundred nodes with some broken pairs.
const STEPS: u32 = 5_000;

/// What a node knows about who could be in a ring with whom.
#[derive(Clone, Debug)]
pub struct Outlook {
    /// The node that chooses.
    pub me: usize,
    /// The votes of each node.
    pub votes: Vec<u32>,
    /// For each node those that it could be in a ring with; the same from both sides.
    pub links: Vec<NodeSet>,
    /// The ring in which each node works now; the node alone if there is none.
    pub rings: Vec<NodeSet>,
    /// This node's ring, or what is left of it, is quorate: it grows, but nobody is given up for others.
    pub keep: bool,
}

impl Outlook {
    /// The nodes that should be this node's next ring, or are its present one.
    ///
    /// Of the cliques with this node that everybody in them would come to, the one with the most
    /// votes; of equals the one with the lowest numbers.
    pub fn choose(&self) -> NodeSet {
        let mine = self.rings[self.me];
        let base = if self.keep { mine } else { NodeSet::one(self.me) };
        let common = |candidates: NodeSet, member: usize| candidates & self.links[member];
        let mut candidates = base.iter().fold(self.links[self.me] - base, |rest, member| {
            if member == self.me { rest } else { common(rest, member) }
        });
        loop {
            let best = self.largest(base, candidates);
            let unwilling: NodeSet = best.iter().filter(|node| !self.comes(*node, best)).collect();
            if unwilling.is_empty() {
                return best;
            }
            if unwilling.contains(self.me) {
                return mine;
            }
            // Nobody has a larger clique with this node to offer them.
            candidates = candidates - unwilling;
        }
    }

    fn weight(&self, set: NodeSet) -> u64 {
        set.iter().map(|node| u64::from(self.votes[node])).sum()
    }

    /// Whether a node gains by that ring: it brings its whole present ring along, or leaves it for
    /// one with more votes.
    fn comes(&self, node: usize, next: NodeSet) -> bool {
        let present = self.rings[node];
        present.within(next) || self.weight(next) > self.weight(present)
    }

    /// The best clique made of all of `base` and some of `candidates`, who all have links to `base`.
    fn largest(&self, base: NodeSet, candidates: NodeSet) -> NodeSet {
        let mut search = Search { outlook: self, best: None, steps: 0 };
        search.extend(base, candidates);
        search.best.map_or(base, |(_, set)| set)
    }
}

struct Search<'a> {
    outlook: &'a Outlook,
    best: Option<(u64, NodeSet)>,
    steps: u32,
}

impl Search<'_> {
    /// Tries every clique between `chosen` and `chosen | candidates`, those with low numbers first,
    /// so that of equals the first found is the best.
    fn extend(&mut self, chosen: NodeSet, candidates: NodeSet) {
        self.steps += 1;
        let outlook = self.outlook;
        let torn = |node: usize| !candidates.without(node).within(outlook.links[node]);
        // Whoever has links to all others is in the best clique in any case.
        let torn: NodeSet = candidates.iter().filter(|node| torn(*node)).collect();
        let chosen = chosen | (candidates - torn);
        let possible = outlook.weight(chosen) + self.bound(torn);
        if self.best.is_some_and(|(votes, _)| possible <= votes) || self.steps > STEPS {
            return;
        }
        match torn.first() {
            None => self.best = Some((possible, chosen)),
            Some(node) => {
                self.extend(chosen.with(node), torn & outlook.links[node]);
                self.extend(chosen, torn.without(node));
            }
        }
    }

    /// More votes than this has no clique of these nodes: of a pair without a link one stays away.
    fn bound(&self, mut nodes: NodeSet) -> u64 {
        let votes = |node: usize| u64::from(self.outlook.votes[node]);
        let mut sum = 0;
        while let Some(node) = nodes.first() {
            nodes = nodes.without(node);
            let apart = (nodes - self.outlook.links[node]).first();
            sum += match apart {
                Some(other) => votes(node).max(votes(other)),
                None => votes(node),
            };
            nodes = apart.map_or(nodes, |other| nodes.without(other));
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A network with one vote a node, and the ring of each.
    struct Net {
        links: Vec<NodeSet>,
        rings: Vec<NodeSet>,
    }

    impl Net {
        /// Everybody hears everybody but for the broken pairs; everybody is alone.
        fn new(nodes: usize, broken: &[(usize, usize)]) -> Net {
            let all: NodeSet = (0..nodes).collect();
            let mut links: Vec<NodeSet> = (0..nodes).map(|node| all.without(node)).collect();
            for (a, b) in broken {
                links[*a] = links[*a].without(*b);
                links[*b] = links[*b].without(*a);
            }
            Net { links, rings: (0..nodes).map(NodeSet::one).collect() }
        }

        /// The graph with that number.
        fn numbered(nodes: usize, mut number: u64) -> Net {
            let mut broken = Vec::new();
            for a in 0..nodes {
                for b in a + 1..nodes {
                    if number & 1 == 1 {
                        broken.push((a, b));
                    }
                    number >>= 1;
                }
            }
            Net::new(nodes, &broken)
        }

        fn quorate(&self, set: NodeSet) -> bool {
            set.iter().count() * 2 > self.links.len()
        }

        fn whole(&self, set: NodeSet) -> bool {
            set.iter().all(|node| set.without(node).within(self.links[node]))
        }

        /// What a node that hears only its neighbours can know.
        fn outlook(&self, me: usize) -> Outlook {
            let near = self.links[me].with(me);
            let known = |node: usize| {
                if near.contains(node) { self.links[node] & near } else { NodeSet::default() }
            };
            let closed = |node: usize, other: usize| {
                // Members of a quorate ring take only those in whom all of them hear.
                let ring = self.rings[node];
                self.quorate(ring) && !ring.contains(other) && !ring.within(self.links[other])
            };
            let links = (0..self.links.len()).map(|node| {
                let open = |other: &usize| !closed(node, *other) && !closed(*other, node);
                known(node).iter().filter(open).collect()
            });
            Outlook {
                me,
                votes: vec![1; self.links.len()],
                links: links.collect(),
                rings: self.rings.clone(),
                keep: self.quorate(self.rings[me]),
            }
        }

        /// Lets rings form wherever all members of a set choose it, until nothing changes.
        fn settle(&mut self) {
            for _ in 0..self.links.len() * 2 {
                let choices: Vec<NodeSet> =
                    (0..self.links.len()).map(|node| self.outlook(node).choose()).collect();
                let agreed = |node: &usize| {
                    let set = choices[*node];
                    set != self.rings[*node] && set.iter().all(|other| choices[other] == set)
                };
                let Some(set) = (0..choices.len()).find(agreed).map(|node| choices[node]) else {
                    let rest = (0..choices.len()).all(|node| choices[node] == self.rings[node]);
                    assert!(rest, "{:?} want {choices:?} of {:?}", self.rings, self.links);
                    return;
                };
                for node in 0..self.rings.len() {
                    if set.contains(node) {
                        self.rings[node] = set;
                    } else if !(self.rings[node] & set).is_empty() {
                        // Its ring was left by others.
                        self.rings[node] = NodeSet::one(node);
                    }
                }
            }
            panic!("no end: {:?} {:?}", self.rings, self.links);
        }

        fn check(&self) {
            let all: NodeSet = (0..self.links.len()).collect();
            let possible = (0..1u32 << self.links.len())
                .map(|bits| all.iter().filter(|node| bits >> node & 1 == 1).collect::<NodeSet>())
                .any(|set| self.quorate(set) && self.whole(set));
            assert!(self.rings.iter().all(|ring| self.whole(*ring)), "{:?}", self.rings);
            let found = self.rings.iter().any(|ring| self.quorate(*ring));
            assert_eq!(found, possible, "{:?} of {:?}", self.rings, self.links);
        }
    }

    #[test]
    fn every_network_of_up_to_six_nodes_comes_to_rest_with_a_majority_if_there_is_one() {
        for nodes in 2..=6 {
            for number in 0..1 << (nodes * (nodes - 1) / 2) {
                let mut net = Net::numbered(nodes, number);
                net.settle();
                net.check();
            }
        }
    }

    #[test]
    fn from_any_rings_the_next_network_comes_to_rest_too() {
        // Each network follows on another one, whose rings fall apart where they must.
        let mut number = 1u64;
        for nodes in [4, 5, 6, 7] {
            let mut net = Net::numbered(nodes, 0);
            for _ in 0..20_000 {
                net.settle();
                net.check();
                number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let next = Net::numbered(nodes, number >> 33 & number >> 11);
                net.links = next.links;
                for node in 0..nodes {
                    if !net.whole(net.rings[node]) {
                        let ring = net.rings[node];
                        ring.iter().for_each(|member| net.rings[member] = NodeSet::one(member));
                    }
                }
            }
        }
    }

    #[test]
    fn a_quorate_ring_is_not_left_for_a_larger_one() {
        // Four of seven work together; six could, but for one of the four.
        let mut net = Net::new(7, &[(0, 4), (0, 5), (0, 6)]);
        let ring: NodeSet = [0, 1, 2, 3].into_iter().collect();
        ring.iter().for_each(|node| net.rings[node] = ring);
        net.settle();
        assert_eq!(net.rings[1], ring);
        // Without a quorum to lose, they are.
        let mut net = Net::new(7, &[(0, 4), (0, 5), (0, 6)]);
        let ring: NodeSet = [0, 1, 2].into_iter().collect();
        ring.iter().for_each(|node| net.rings[node] = ring);
        net.settle();
        assert_eq!(net.rings[1], (1..7).collect());
    }

    #[test]
    fn many_nodes_with_a_few_broken_pairs_are_no_effort() {
        let broken: Vec<(usize, usize)> = (0..40).map(|node| (node, node + 60)).collect();
        let outlook = Net::new(128, &broken).outlook(0);
        assert_eq!(outlook.choose().iter().count(), 88);
    }

    #[test]
    fn twenty_nodes_are_searched_to_the_end() {
        let mut number = 7u64;
        for share in 1..100u64 {
            let mut broken = Vec::new();
            for a in 0..20 {
                for b in a + 1..20 {
                    number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    if (number >> 33) % 100 < share {
                        broken.push((a, b));
                    }
                }
            }
            let net = Net::new(20, &broken);
            let outlook = net.outlook(0);
            let mut search = Search { outlook: &outlook, best: None, steps: 0 };
            search.extend(NodeSet::one(0), net.links[0]);
            assert!(search.steps < STEPS, "{share} %: {}", search.steps);
        }
    }
}
