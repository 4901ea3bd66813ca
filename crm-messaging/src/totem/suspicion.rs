//! Reports members that are silent, long before the failure timeout excludes them.
//!
//! A suspicion changes nothing in the ring. The layer above may look for proof that the node is off, and pass it to
//! [`Ring::declare_dead`].

use std::collections::BTreeSet;
use std::time::Duration;

use super::Timing;
use super::ring::Ring;
use super::types::{Effect, Time};
use crate::group::{NodeId, Silence};

/// When a suspected member was last heard. Other members report the age of their contact, so a report that is delayed on its way
/// moves that time forward, although the member is still silent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspect {
    /// As known when the suspicion began.
    initial: Time,
    /// As known to the layer above.
    reported: Time,
}

impl Suspect {
    fn new(last: Time) -> Suspect {
        Suspect { initial: last, reported: last }
    }

    /// What has to be reported if the member now counts as heard at `last`.
    fn review(&mut self, node: NodeId, last: Time, timing: &Timing, now: Time) -> Option<Silence> {
        let (length, timeout) = (last.since(self.initial), timing.dead_after);
        if length >= timing.suspect_after() {
            return Some(Silence::Ended { node, length, timeout });
        }
        (last.since(self.reported) > timing.suspect_after() / 2).then(|| {
            self.reported = last;
            Silence::Revised { node, remaining: timeout.saturating_sub(now.since(last)) }
        })
    }
}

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
                    let may_end_early = self.older_members().is_empty();
                    Some(Silence::Began { node, length: now.since(last), timeout, may_end_early })
                }
                None => None,
            };
            if matches!(silence, Some(Silence::Ended { .. })) {
                self.suspects.remove(&node);
            }
            self.effects.extend(silence.map(Effect::Silence));
        }
    }

    /// Reports a pause of this process that is long enough for the other members to have suspected it.
    pub(super) fn report_pause(&mut self, length: Duration) {
        let timing = &self.config.timing;
        if length >= timing.suspect_after() && self.circle.members.len() > 1 {
            let timeout = timing.dead_after;
            self.effects.push(Effect::Silence(Silence::Paused { length, timeout }));
        }
    }

    /// How soon the others may exclude this node if it stops running now: the failure timeout, minus the real time for
    /// which it has lacked contact, in either direction, with enough members for quorum.
    pub fn time_to_exclusion(&self, now: Time) -> Duration {
        let silence = |node: &NodeId| Some((self.detector.real_silence(*node, now)?, *node));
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

    #[test]
    fn a_late_report_moves_the_timeout_and_only_a_new_contact_ends_the_suspicion() {
        let (node, ms) = (NodeId(2), Duration::from_millis);
        let timing = Timing { dead_after: ms(3300), ..Timing::default() };
        let at = |time| Time::default() + ms(time);
        let mut suspect = Suspect::new(at(0));
        let mut review = |last, now| suspect.review(node, at(last), &timing, at(now));
        assert_eq!(review(100, 550), None);
        assert_eq!(review(300, 600), Some(Silence::Revised { node, remaining: ms(3000) }));
        assert_eq!(review(300, 700), None);
        let ended = Silence::Ended { node, length: ms(800), timeout: ms(3300) };
        assert_eq!(review(800, 800), Some(ended));
    }
}
