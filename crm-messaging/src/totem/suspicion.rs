//! Reports members that are silent, long before the failure timeout excludes them.
//!
//! A suspicion changes nothing in the ring. The application may look for proof that the node is off, and pass it to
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
        let members = self.members();
        let watched = members.without(self.me) - self.restarted(&self.incarnations);
        let watched = watched.filter(|member| !self.detector.is_excluded(member));

        for member in watched.iter() {
            let heard_at = self.detector.last_heard(member, members, self.installed_at);
            let report = self.review_suspicion(self.roster.node(member), heard_at, now);
            self.effects.extend(report.map(Effect::Silence));
        }
    }

    /// Begins, revises or ends the suspicion of a member that any other member last heard at `heard_at`.
    fn review_suspicion(&mut self, node: NodeId, heard_at: Time, now: Time) -> Option<Silence> {
        let timing = &self.config.timing;

        if let Some(suspect) = self.suspects.get_mut(&node) {
            let report = suspect.review(node, heard_at, timing, now);
            if matches!(report, Some(Silence::Ended { .. })) {
                self.suspects.remove(&node);
            }
            return report;
        }

        let length = now.since(heard_at);
        if length < timing.suspect_after() {
            return None;
        }

        self.suspects.insert(node, Suspect::new(heard_at));
        Some(Silence::Began { node, length, timeout: timing.dead_after })
    }

    /// Reports the members that the `next` view excludes although they have a new daemon, which may be about to join.
    pub(super) fn report_restarts(&mut self, next: &BTreeSet<NodeId>, now: Time) {
        let restarted =
            self.restarted(&self.incarnations) | self.roster.set(&self.reported_restarts);
        let lost = restarted - self.roster.set(next) - self.roster.set(&self.left);

        for node in self.roster.nodes(lost) {
            if let Some(&incarnation) = self.incarnations.get(&node)
                && let Some(remaining) = self.detector.timeout_left(node, incarnation, now)
            {
                self.effects.push(Effect::Silence(Silence::Restarted { node, remaining }));
            }
        }
    }

    /// Reports a pause of this process that is long enough for the other members to have suspected it. In a
    /// singleton ring, only a pause as long as the failure timeout matters, as an outage of its services.
    pub(super) fn report_pause(&mut self, length: Duration) {
        let timing = &self.config.timing;
        let timeout = timing.dead_after;
        let was_alone = self.current.is_singleton();

        let shortest = if was_alone { timeout } else { timing.suspect_after() };
        if length >= shortest {
            self.effects.push(Effect::Silence(Silence::Paused { length, timeout, was_alone }));
        }
    }

    /// How soon the others may exclude this node if it stops running now: the failure timeout, minus the real time for
    /// which it has lacked contact, in either direction, with enough members for quorum.
    pub fn time_to_exclusion(&self, now: Time) -> Duration {
        let mut silences = Vec::new();
        for &member in &self.current.members {
            if let Some(silence) = self.detector.real_silence(member, self.installed_at, now) {
                silences.push((silence, member));
            }
        }
        silences.sort_unstable();

        // The members that were heard last are added until they have quorum.
        let mut heard = BTreeSet::from([self.config.me]);
        let mut elapsed = Duration::ZERO;
        for (silence, member) in silences {
            if self.register.expects_quorum(&heard) {
                break;
            }
            heard.insert(member);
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
