//! Derives from the detector's observations which nodes could share the next ring.
//!
//! Two nodes are *linked* if they can be in one ring. Members of the installed ring are linked until they lose contact.
//! Any other two are linked only if each *accepts* the other, which it announces in its probes.

use super::Detector;
use crate::group::RingId;
use crate::totem::choice::Topology;
use crate::totem::nodeset::NodeSet;
use crate::totem::types::Time;

/// The state of this node's ring, as far as it matters to the detector.
#[derive(Clone, Debug)]
pub(in crate::totem) struct LocalState {
    /// The installed ring.
    pub ring: RingId,
    pub members: NodeSet,
    /// The members that have restarted since it was installed.
    pub restarted: NodeSet,
    pub installed_at: Time,
    pub operational: bool,
    pub quorate: bool,
    /// This node is in Gather, and has stopped waiting for restarting members.
    pub is_restart_wait_over: bool,
    /// This node accepts only nodes whose ring sequence number is below this. One node's high number thus does not close
    /// it to all others while the disk reserves more.
    pub ring_seq_limit: u64,
    /// For each node that is in Gather, the nodes that its proposal excludes.
    pub fail_sets: Vec<NodeSet>,
    /// The nodes with which this one has failed to reach consensus.
    pub given_up: NodeSet,
}

/// The detector's conclusions.
pub(in crate::totem) struct Assessment {
    /// All members of the installed ring are still in it, and hear each other.
    pub is_ring_intact: bool,
    /// The facts from which the next ring is chosen.
    pub topology: Topology,
}

impl Detector {
    /// Decides which nodes this one would take into its ring.
    pub(in crate::totem) fn update_accepted(&mut self, local: &LocalState, now: Time) {
        let others = self.roster.all().without(self.me);
        self.accepted = others.filter(|node| self.is_acceptable(node, local, now));
    }

    fn is_acceptable(&self, node: usize, local: &LocalState, now: Time) -> bool {
        let peer = &self.peers[node];
        let is_on_probation = local.quorate && peer.is_on_probation(now);
        if peer.is_excluded || is_on_probation || peer.ring_seq >= local.ring_seq_limit {
            return false;
        }

        // A quorate ring that is working accepts only a node that has contact with all of its members.
        let mut required = NodeSet::one(self.me);
        if local.operational && local.quorate {
            required = required | (local.members - local.restarted).without(node);
        }

        // Once a node is accepted, a few lost packets do not change that.
        let was_accepted = self.accepted.contains(node);
        let within = if was_accepted { self.timing.dead_after } else { self.recent };
        required.iter().all(|member| {
            self.hears(member, node, within, now) && self.hears(node, member, within, now)
        })
    }

    /// Whether `node` accepts `other`, according to its own probes.
    fn accepts(&self, node: usize, other: usize, now: Time) -> bool {
        if node == self.me {
            return self.accepted.contains(other);
        }

        let peer = &self.peers[node];
        (peer.accepted | peer.members).contains(other)
            && self.is_alive(node, now)
            && self.hears(node, other, self.timing.dead_after, now)
    }

    /// Chooses the facts for the next ring. The *survivors* are the members of the installed ring that can continue, and
    /// all other nodes are *outsiders*. There are three cases:
    ///
    /// 1. A ring that may have quorum is broken, and its survivors first restore a majority among themselves.
    /// 2. It is intact, or its survivors are a majority. Outsiders may join, but no survivor is dropped for one.
    /// 3. Otherwise any clique of linked nodes may become the next ring.
    pub(in crate::totem) fn assess(&self, local: &LocalState, now: Time) -> Assessment {
        let missed_ring = self.missed_ring(local);
        let own_ring = (local.ring.seq, local.members - local.restarted);
        let (ring_seq, members) = missed_ring.unwrap_or(own_ring);

        // A member that is already in a later ring is an outsider.
        let members =
            members.filter(|node| node == self.me || self.peers[node].ring_seq <= ring_seq);
        let survivors = self.survivors(members, local, now);
        let links = self.links(survivors, members - survivors, local, now);

        let are_all_linked =
            survivors.iter().all(|node| survivors.without(node).is_subset(links[node]));
        let is_ring_intact = are_all_linked && survivors == local.members;
        let is_ring_running = is_ring_intact && local.operational;
        let may_have_quorum = local.quorate || missed_ring.is_some();

        // Case 1 applies at once if some survivors have lost contact with each other. After an ordinary crash they are all
        // linked, and use case 2 or 3, which can include a restarted member, until the wait for restarts is over.
        let may_choose_now = local.is_restart_wait_over || !are_all_linked;
        if may_have_quorum && !is_ring_running && may_choose_now {
            let topology = self.topology_among(survivors, &links);
            if self.is_majority(topology.best_ring()) {
                return Assessment { is_ring_intact, topology };
            }
        }

        // Case 2 if `keeps_ring` is set, and otherwise case 3.
        let is_linked_majority = are_all_linked && self.is_majority(survivors);
        let keeps_ring = may_have_quorum && (is_ring_running || is_linked_majority);
        let rings = self.present_rings(survivors, is_ring_running || keeps_ring);
        let links = self.usable_links(&links, &rings);

        let topology =
            Topology { me: self.me, votes: self.votes.clone(), links, rings, keeps_ring };
        Assessment { is_ring_intact, topology }
    }

    /// The sequence number and the members of a ring that this node has abandoned, although others have installed it.
    /// They are about to leave it again, and all must start from the same ring in order to choose the same next one.
    fn missed_ring(&self, local: &LocalState) -> Option<(u64, NodeSet)> {
        if local.operational {
            return None;
        }

        let installers = self
            .peers
            .iter()
            .filter(|peer| peer.ring_seq > local.ring.seq && peer.members.contains(self.me));
        let latest = installers.max_by_key(|peer| (peer.ring_seq, peer.heard_at))?;
        Some((latest.ring_seq, latest.members))
    }

    /// The members that can continue.
    fn survivors(&self, members: NodeSet, local: &LocalState, now: Time) -> NodeSet {
        let fail_sets = members.iter().map(|member| local.fail_sets[member]);
        let accused = fail_sets.fold(NodeSet::default(), |all, fail_set| all | fail_set);
        let running = members - self.failed(members, |_| local.installed_at, accused, now);

        // If a member has lost contact with another because of its own pause, it is the one to be excluded.
        let resumed = running.filter(|member| self.has_just_resumed(member, now));
        let steady = running - resumed;
        let at_fault = resumed.without(self.me).filter(|member| {
            steady.iter().any(|other| {
                self.have_lost_contact(member, other, local.installed_at, now)
                    && self.hears(other, member, self.timing.dead_after, now)
            })
        });

        running - at_fault
    }

    /// For each node, those with which it is linked. The `failed` members have no links.
    fn links(
        &self,
        survivors: NodeSet,
        failed: NodeSet,
        local: &LocalState,
        now: Time,
    ) -> Vec<NodeSet> {
        let returning = self.returning_members(survivors, local, now);
        let mut links = vec![NodeSet::default(); self.roster.len()];

        for (a, b) in (self.roster.all() - failed).pairs() {
            let pair = NodeSet::one(a).with(b);

            let is_linked = if pair.contains(self.me) && pair.intersects(local.given_up) {
                false
            } else if pair.is_subset(survivors) {
                self.are_survivors_linked(a, b, local, now)
            } else if pair.is_subset(survivors | returning) {
                true
            } else {
                self.accepts(a, b, now) && self.accepts(b, a, now)
            };

            if is_linked {
                links[a] = links[a].with(b);
                links[b] = links[b].with(a);
            }
        }
        links
    }

    fn are_survivors_linked(&self, a: usize, b: usize, local: &LocalState, now: Time) -> bool {
        let is_accused = local.fail_sets[a].contains(b) || local.fail_sets[b].contains(a);

        if is_accused {
            !self.is_accusation_upheld(a, b, local.installed_at, now)
        } else {
            !self.have_lost_contact(a, b, local.installed_at, now)
        }
    }

    /// The members that have restarted so recently that their probes cannot list all contacts yet. They are assumed to
    /// be linked with the survivors, unless one of those accuses them.
    fn returning_members(&self, survivors: NodeSet, local: &LocalState, now: Time) -> NodeSet {
        local.restarted.filter(|member| {
            let peer = &self.peers[member];
            let has_just_started = now.since(peer.first_heard_at) <= self.timing.settle;
            let is_accused = survivors.iter().any(|it| local.fail_sets[it].contains(member));
            let is_on_probation = local.quorate && peer.is_on_probation(now);

            has_just_started && !peer.is_excluded && !is_accused && !is_on_probation
        })
    }

    /// A topology in which only the survivors can be chosen.
    fn topology_among(&self, survivors: NodeSet, links: &[NodeSet]) -> Topology {
        Topology {
            me: self.me,
            votes: self.votes.clone(),
            links: links.iter().map(|linked| *linked & survivors).collect(),
            rings: (0..links.len()).map(NodeSet::one).collect(),
            keeps_ring: false,
        }
    }

    /// For each node, the ring that it would give up for the next one. A node that is between rings is alone.
    fn present_rings(&self, survivors: NodeSet, survivors_are_a_ring: bool) -> Vec<NodeSet> {
        let mut rings = Vec::with_capacity(self.peers.len());

        for (node, peer) in self.peers.iter().enumerate() {
            let is_outsider = node != self.me && !survivors.contains(node);

            if survivors.contains(node) && survivors_are_a_ring {
                rings.push(survivors);
            } else if is_outsider && peer.operational {
                rings.push(peer.members.with(node));
            } else {
                rings.push(NodeSet::one(node));
            }
        }
        rings
    }

    /// Removes the links between a ring that has a majority and an outsider that is not linked with all of its members.
    ///
    /// Such a ring never splits, so an outsider that planned with a part of it would miss the ring that is possible. The
    /// members can differ for a while, since each counts the outsider's failures by itself.
    fn usable_links(&self, links: &[NodeSet], rings: &[NodeSet]) -> Vec<NodeSet> {
        let has_majority: Vec<bool> = rings.iter().map(|ring| self.is_majority(*ring)).collect();

        let is_closed_to = |node: usize, other: usize| {
            let ring = rings[node];
            has_majority[node] && !ring.contains(other) && !ring.is_subset(links[other])
        };

        (0..links.len())
            .map(|a| links[a].filter(|b| !is_closed_to(a, b) && !is_closed_to(b, a)))
            .collect()
    }

    /// More than half of the roster's votes. Unlike quorum, this ignores `two_node`, tie-breakers and the device.
    fn is_majority(&self, nodes: NodeSet) -> bool {
        let others = self.roster.all() - nodes;
        nodes.votes(&self.votes) > others.votes(&self.votes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::NodeId;
    use crate::totem::Timing;
    use crate::totem::nodeset::Roster;

    #[test]
    fn no_outsider_plans_with_a_part_of_a_majority_ring() {
        let roster = Roster::new((1..=7).map(NodeId));
        let detector = Detector::new(4, Timing::default(), roster.clone(), vec![1; 7]);
        let ring: NodeSet = [0, 1, 2, 6].into_iter().collect();
        let rest = roster.all() - ring;
        let rings: Vec<NodeSet> =
            (0..7).map(|node| if ring.contains(node) { ring } else { rest }).collect();
        // Everybody would be with everybody, but the last one has not yet forgiven the sixth.
        let mut links: Vec<NodeSet> = (0..7).map(|node| roster.all().without(node)).collect();
        links[6] = links[6].without(5);
        links[5] = links[5].without(6);
        let open = detector.usable_links(&links, &rings);
        assert_eq!(open[5], rest.without(5));
        assert_eq!(open[4], roster.all().without(4));
        assert_eq!(open[0], roster.all().without(0).without(5));
    }
}
