//! Chooses the next ring, as a pure function of facts that all its members share.
//!
//! A ring must be a *clique*: every two of its members are linked. Each node searches for the best clique that it
//! belongs to. It hears all members of such a clique, so it knows what they know about each other. All nodes rank
//! cliques alike, so the members of the best one make the same choice. `docs/design/messaging.md` shows that this
//! terminates.

use super::nodeset::NodeSet;

/// The search stops improving its result after so many steps. No network of up to twenty nodes needs as many, and
/// neither do a hundred nodes with some broken links.
const MAX_STEPS: u32 = 5_000;

/// What one node knows about the network. All lists are by index in the roster.
#[derive(Clone, Debug)]
pub struct Topology {
    /// The node that chooses.
    pub me: usize,
    /// The votes of each node.
    pub votes: Vec<u32>,
    /// For each node, those with which it could be in a ring. The relation is symmetric.
    pub links: Vec<NodeSet>,
    /// The present ring of each node, or the node alone if it has none.
    pub rings: Vec<NodeSet>,
    /// The next ring must contain all of this node's entry in `rings`. It may grow, but no member is dropped.
    pub keeps_ring: bool,
}

impl Topology {
    /// The nodes that should be this node's next ring. That may be its present one.
    ///
    /// Of the cliques that contain this node and that all their members would move to, it is the one with the most
    /// votes. Ties go to the lowest node IDs.
    pub fn best_ring(&self) -> NodeSet {
        let present = self.rings[self.me];
        let required = if self.keeps_ring { present } else { NodeSet::one(self.me) };

        let mut candidates = self.links[self.me] - required;
        for member in required.iter() {
            candidates = candidates & self.links[member];
        }

        loop {
            let best = self.best_clique(required, candidates);
            let unwilling = best.filter(|node| !self.would_move(node, best));
            if unwilling.is_empty() {
                return best;
            }
            if unwilling.contains(self.me) {
                return present;
            }

            // No other clique with this node has more votes to offer them.
            candidates = candidates - unwilling;
        }
    }

    /// Whether a node would move to `next`: either with its whole present ring, or because `next` has more votes.
    fn would_move(&self, node: usize, next: NodeSet) -> bool {
        let present = self.rings[node];
        present.is_subset(next) || next.votes(&self.votes) > present.votes(&self.votes)
    }

    /// The best clique of all `required` nodes and some `candidates`, each of which is linked with all required ones.
    fn best_clique(&self, required: NodeSet, candidates: NodeSet) -> NodeSet {
        let mut search = Search { topology: self, best: None, steps: 0 };
        search.extend(required, candidates);
        search.best.map_or(required, |(_, clique)| clique)
    }
}

/// A branch-and-bound search for the clique with the most votes.
struct Search<'a> {
    topology: &'a Topology,
    /// The best clique so far, after its votes.
    best: Option<(u64, NodeSet)>,
    steps: u32,
}

impl Search<'_> {
    /// Tries the cliques that consist of `chosen` and some `candidates`. Low indices come first, so that the first of
    /// several equal cliques wins.
    fn extend(&mut self, chosen: NodeSet, candidates: NodeSet) {
        self.steps += 1;
        let Topology { links, votes, .. } = self.topology;

        // A candidate that is linked with all others is in the best clique in any case.
        let contested = candidates.filter(|node| !candidates.without(node).is_subset(links[node]));
        let chosen = chosen | (candidates - contested);

        let upper_bound = chosen.votes(votes) + self.upper_bound(contested);
        let cannot_improve = self.best.is_some_and(|(best_votes, _)| upper_bound <= best_votes);
        if cannot_improve || self.steps > MAX_STEPS {
            return;
        }

        match contested.first() {
            None => self.best = Some((upper_bound, chosen)),
            Some(node) => {
                self.extend(chosen.with(node), contested & links[node]);
                self.extend(chosen, contested.without(node));
            }
        }
    }

    /// An upper bound for the votes of any clique of these nodes. Of two nodes without a link, only one can count.
    fn upper_bound(&self, mut nodes: NodeSet) -> u64 {
        let Topology { links, votes, .. } = self.topology;
        let mut bound = 0;

        while let Some(node) = nodes.first() {
            nodes = nodes.without(node);
            let mut most_votes = votes[node];

            if let Some(unlinked) = (nodes - links[node]).first() {
                nodes = nodes.without(unlinked);
                most_votes = most_votes.max(votes[unlinked]);
            }
            bound += u64::from(most_votes);
        }
        bound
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
            set.iter().all(|node| set.without(node).is_subset(self.links[node]))
        }

        /// What a node that hears only its neighbours can know.
        fn topology(&self, me: usize) -> Topology {
            let near = self.links[me].with(me);
            let known = |node: usize| {
                if near.contains(node) { self.links[node] & near } else { NodeSet::default() }
            };
            let closed = |node: usize, other: usize| {
                // Members of a quorate ring take only those in whom all of them hear.
                let ring = self.rings[node];
                self.quorate(ring) && !ring.contains(other) && !ring.is_subset(self.links[other])
            };
            let links = (0..self.links.len()).map(|node| {
                let open = |other: &usize| !closed(node, *other) && !closed(*other, node);
                known(node).iter().filter(open).collect()
            });
            Topology {
                me,
                votes: vec![1; self.links.len()],
                links: links.collect(),
                rings: self.rings.clone(),
                keeps_ring: self.quorate(self.rings[me]),
            }
        }

        /// Lets rings form wherever all members of a set choose it, until nothing changes.
        fn settle(&mut self) {
            for _ in 0..self.links.len() * 2 {
                let choices: Vec<NodeSet> =
                    (0..self.links.len()).map(|node| self.topology(node).best_ring()).collect();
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
        let topology = Net::new(128, &broken).topology(0);
        assert_eq!(topology.best_ring().iter().count(), 88);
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
            let topology = net.topology(0);
            let mut search = Search { topology: &topology, best: None, steps: 0 };
            search.extend(NodeSet::one(0), net.links[0]);
            assert!(search.steps < MAX_STEPS, "{share} %: {}", search.steps);
        }
    }
}
