//! Nodes of release 0.2 or older, with which this release forms no ring.
//!
//! They have other timeouts, so a common ring could not guarantee that an isolated node stops before the others take
//! over. Ignoring them is not enough either: in a pair, both sides would have quorum and fence each other. An outdated
//! node is therefore excluded and reported, and this node gives up quorum while the outdated nodes could have it.
//!
//! Nodes of later releases join the ring. The daemon refuses those that it does not support.

use std::collections::BTreeSet;
use std::time::Duration;

use super::ring::Ring;
use super::types::Time;
use super::wire::Probe;
use crate::group::NodeId;

/// An outdated node counts as running for this long after its last full-size probe.
const FORGET_AFTER: Duration = Duration::from_secs(5);

impl Ring {
    /// The running nodes that are too old for a common ring.
    pub fn outdated_nodes(&self) -> BTreeSet<NodeId> {
        self.outdated.keys().copied().collect()
    }

    /// Records whether the sender of a probe is outdated, and excludes it if so.
    ///
    /// Only a full-size probe has the sender's level. No node is accepted before such a probe has arrived.
    pub(super) fn check_level(&mut self, from: NodeId, probe: &Probe, now: Time) {
        if !probe.is_full_size() {
            return;
        }

        if probe.level == 0 {
            self.outdated.insert(from, now);
            self.detector.exclude_incarnation(from);
        } else {
            self.outdated.remove(&from);
        }
    }

    /// Gives up quorum if the outdated nodes could have it, and allows it again when they have stopped.
    pub(super) fn review_outdated_nodes(&mut self, now: Time) {
        self.outdated.retain(|_, heard_at| now.since(*heard_at) < FORGET_AFTER);

        // A ballot must not change while a ring is being formed.
        if !self.is_operational() {
            return;
        }

        self.register.set_outdated_nodes(&self.outdated_nodes());
        if self.quorate && self.register.yields_to_outdated_nodes() {
            self.enter_gather(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::group::RingId;
    use crate::quorum::QuorumConfig;
    use crate::totem::wire::{Contact, LEVEL, Packet};
    use crate::totem::{Effect, Incarnation, RingConfig, Timing};

    const ME: NodeId = NodeId(1);
    const PEER: NodeId = NodeId(2);

    /// A node that has quorum alone: as one of a pair, or with most of the votes.
    struct Bench {
        ring: Ring,
        now: Time,
    }

    impl Bench {
        fn new(own_votes: u32) -> Bench {
            let quorum = QuorumConfig {
                expected_votes: own_votes + 1,
                two_node: own_votes == 1,
                wait_for_all: false,
            };
            let config = RingConfig {
                me: ME,
                incarnation: Incarnation(1),
                nodes: [(ME, own_votes), (PEER, 1)].into(),
                quorum,
                timing: Timing::default(),
                max_packet: 1200,
                window: 40,
                first_ring: 1,
                reserved: 1000,
            };
            let now = Time::default();
            Bench { ring: Ring::new(config, now), now }
        }

        /// Runs for some seconds, in which the peer sends probes of this level, or is silent. Returns whether each
        /// new view has quorum.
        fn run(&mut self, seconds: u32, level: Option<u8>) -> Vec<bool> {
            for _ in 0..seconds * 20 {
                self.now = self.now + Duration::from_millis(50);
                if let Some(level) = level {
                    let incarnation = Incarnation(10 + u64::from(level));
                    self.ring.packet(PEER, incarnation, probe(level), self.now).unwrap();
                }
                self.ring.tick(self.now);
            }

            let verdict = |effect| match effect {
                Effect::View(view) => Some(view.quorate),
                _ => None,
            };
            self.ring.take_effects().into_iter().filter_map(verdict).collect()
        }
    }

    /// A full-size probe of a peer that hears this node and accepts it.
    fn probe(level: u8) -> Bytes {
        let probe = Probe {
            ring: RingId { seq: 1, representative: PEER },
            operational: true,
            members: vec![PEER],
            contacts: vec![Contact {
                node: ME,
                age: Duration::ZERO,
                accepted: true,
                refused: false,
            }],
            padding: 100,
            statement: Bytes::new(),
            level,
        };
        Packet::Probe(probe).encode()
    }

    #[test]
    fn a_node_of_a_pair_has_no_quorum_while_its_outdated_peer_runs() {
        let mut bench = Bench::new(1);
        assert_eq!(bench.run(1, None), [true]);

        assert_eq!(bench.run(20, Some(0)), [false]);
        assert_eq!(bench.ring.outdated_nodes(), [PEER].into());
        assert_eq!(bench.ring.proposed_members(), None);

        assert_eq!(bench.run(6, None), [true]);
        assert_eq!(bench.ring.outdated_nodes(), [].into());
    }

    #[test]
    fn an_outdated_minority_is_excluded_until_it_is_upgraded() {
        let mut bench = Bench::new(2);
        assert_eq!(bench.run(20, Some(0)), [true]);
        assert_eq!(bench.ring.outdated_nodes(), [PEER].into());
        assert_eq!(bench.ring.proposed_members(), None);

        bench.run(1, Some(LEVEL));
        assert_eq!(bench.ring.outdated_nodes(), [].into());
        assert_eq!(bench.ring.proposed_members(), Some([ME, PEER].into()));
    }
}
