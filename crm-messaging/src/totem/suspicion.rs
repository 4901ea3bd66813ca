//! Reports members that are silent, long before the failure timeout excludes them.
//!
//! A suspicion changes nothing in the ring. The layer above may look for proof that the node is off, and pass it to
//! [`Ring::declare_dead`].

use std::collections::BTreeSet;
use std::time::Duration;

use super::ring::Ring;
use super::suspect::Suspect;
use super::types::{Effect, Time};
use crate::group::{NodeId, Silence};

impl Ring {
    /// Reports the suspicions that have begun or ended. A new view ends them all.
    pub(super) fn review_suspicions(&mut self, now: Time) {
        let members = self.roster.set(&self.circle.members);
        let restarted = self.restarted(&self.incarnations);
        let (timeout, suspect_after) =
            (self.config.timing.dead_after, self.config.timing.suspect_after());
        for place in (members - restarted).without(self.me).iter() {
            if self.detector.has_left(place) {
                continue;
            }
            let node = self.roster.node(place);
            let last = self.detector.last_heard(place, members, self.since);
            let silence = match self.suspects.get_mut(&node) {
                Some(suspect) => suspect.review(node, last, &self.config.timing, now),
                None if now.since(last) >= suspect_after => {
                    self.suspects.insert(node, Suspect::new(last));
                    Some(Silence::Began {
                        node,
                        length: now.since(last),
                        timeout,
                        may_end_early: true,
                    })
                }
                None => None,
            };
            if matches!(silence, Some(Silence::Ended { .. })) {
                self.suspects.remove(&node);
            }
            self.effects.extend(silence.map(Effect::Silence));
        }
    }

    /// Reports the members that the `next` view excludes although they have a new daemon, which may be about to join.
    pub(super) fn report_restarts(&mut self, next: &BTreeSet<NodeId>, now: Time) {
        let restarted = self.restarted(&self.incarnations) | self.roster.set(&self.replaced);
        let absent = self.roster.nodes(restarted - self.roster.set(next.union(&self.left)));
        for (&node, &start) in self.incarnations.iter().filter(|(node, _)| absent.contains(node)) {
            if let Some(remaining) = self.detector.timeout_left(node, start, now) {
                self.effects.push(Effect::Silence(Silence::Restarted { node, remaining }));
            }
        }
    }

    /// Reports a pause of this process that is long enough for the other members to have suspected it. Without
    /// any, only one as long as the failure timeout matters, as an outage of its services.
    pub(super) fn report_pause(&mut self, length: Duration) {
        let timing = &self.config.timing;
        let timeout = timing.dead_after;
        let was_alone = self.circle.members.len() <= 1;

        let shortest = if was_alone { timeout } else { timing.suspect_after() };
        if length >= shortest {
            self.effects.push(Effect::Silence(Silence::Paused { length, timeout, was_alone }));
        }
    }

    /// How soon the others may exclude this node if it stops running now: the failure timeout, minus the real time for
    /// which it has lacked contact, in either direction, with enough members for quorum.
    pub fn time_to_exclusion(&self, now: Time) -> Duration {
        let silence =
            |node: &NodeId| Some((self.detector.real_silence(*node, self.since, now)?, *node));
        let mut others: Vec<_> = self.circle.members.iter().filter_map(silence).collect();
        others.sort_unstable();
        let (mut heard, mut elapsed) = (BTreeSet::from([self.config.me]), Duration::ZERO);
        for (silence, node) in others {
            if self.register.expects_quorum(&heard) {
                break;
            }
            heard.insert(node);
            elapsed = silence;
        }
        self.config.timing.dead_after.saturating_sub(elapsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::QuorumConfig;
    use crate::totem::{Incarnation, RingConfig, Timing};

    #[test]
    fn a_lone_node_reports_a_pause_as_long_as_the_failure_timeout() {
        let timing = Timing::scaled(Duration::from_secs(3));
        let timeout = timing.dead_after;
        let config = RingConfig {
            me: NodeId(1),
            incarnation: Incarnation::default(),
            nodes: [(NodeId(1), 1), (NodeId(2), 1)].into(),
            quorum: QuorumConfig::default(),
            timing,
            max_packet: 1400,
            window: 40,
            first_ring: 1,
            reserved: 100,
        };
        let mut ring = Ring::new(config, Time::default());

        ring.resumed(timeout / 2, Time::default());
        ring.resumed(timeout * 2, Time::default());

        let silences = ring.take_effects().into_iter().filter_map(|effect| match effect {
            Effect::Silence(silence) => Some(silence),
            _ => None,
        });
        let expected = Silence::Paused { length: timeout * 2, timeout, was_alone: true };
        assert_eq!(Vec::from_iter(silences), [expected]);
    }
}
