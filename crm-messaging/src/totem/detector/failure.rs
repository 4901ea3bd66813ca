//! Decides which members have failed, and which pairs of members have lost contact.
//!
//! A member is *accused* if it is in the fail set of another member's join message. An accusation alone excludes
//! nobody. It only shortens the silence that is needed, so that one member's proof of a failure serves all.

use std::time::Duration;

use super::Detector;
use crate::totem::nodeset::NodeSet;
use crate::totem::types::Time;

/// After a pause, this node listens for at most this long before it counts the pause as silence of the others.
const LONGEST_GRACE: Duration = Duration::from_millis(200);

impl Detector {
    /// Whether none of `members` has failed, and no two of them have lost contact. Each one's failure timeout counts
    /// from `member_since` at the earliest.
    pub(in crate::totem) fn are_all_connected(
        &self,
        members: NodeSet,
        member_since: impl Fn(usize) -> Time,
        now: Time,
    ) -> bool {
        if !self.failed(members, &member_since, NodeSet::default(), now).is_empty() {
            return false;
        }

        members.pairs().all(|(a, b)| {
            let since = member_since(a).max(member_since(b));
            !self.have_lost_contact(a, b, since, now)
        })
    }

    /// Those of `members` that have left, or that no surviving member hears.
    pub(super) fn failed(
        &self,
        members: NodeSet,
        member_since: impl Fn(usize) -> Time,
        accused: NodeSet,
        now: Time,
    ) -> NodeSet {
        let alive = members.filter(|member| self.is_alive(member, now));

        members.without(self.me).filter(|member| {
            let listeners = alive.without(member);
            let since = member_since(member).max(self.timeouts_from);
            let heard_at = self.last_heard(member, listeners, since);
            let timeout = self.failure_timeout(member, listeners, accused.contains(member));

            self.peers[member].is_excluded
                || now.since(heard_at) > timeout
                || self.is_proven_off(member, listeners, now)
                || self.has_timed_out_in_real_time(heard_at, now)
        })
    }

    /// The silence that suffices if there is other evidence of a failure.
    fn short_timeout(&self) -> Duration {
        self.recent.min(self.timing.suspect_after())
    }

    /// The silence after which a member has failed.
    fn failure_timeout(&self, member: usize, listeners: NodeSet, is_accused: bool) -> Duration {
        if is_accused {
            return self.short_timeout();
        }

        let is_refusing = self.peers[member].is_refusing()
            || listeners.iter().any(|listener| self.peers[listener].closed_ports.contains(member));
        if is_refusing {
            self.timing.refused_after.min(self.timing.dead_after)
        } else {
            self.timing.dead_after
        }
    }

    /// Whether a fence device has reported a member as off, and that report can end its timeout now.
    fn is_proven_off(&self, member: usize, listeners: NodeSet, now: Time) -> bool {
        let peer = &self.peers[member];
        let is_silent = peer.heard_at.is_none_or(|at| now.since(at) > self.short_timeout());
        if !peer.is_declared_dead || !is_silent {
            return false;
        }

        // It is excluded early only if every other member has just been heard, is declared dead, or is excluded. Otherwise
        // the new ring could drop a silent member before its failure timeout.
        listeners.without(self.me).iter().all(|other| {
            self.peers[other].is_declared_dead
                || self.peers[other].is_excluded
                || self.hears(self.me, other, self.short_timeout() / 2, now)
        })
    }

    /// Whether a failure timeout has expired if this node's own pauses are counted, as the other nodes count them.
    fn has_timed_out_in_real_time(&self, heard_at: Time, now: Time) -> bool {
        let listened_for = now.since(heard_at.max(self.listening_since));
        let grace = self.short_timeout().min(LONGEST_GRACE);

        listened_for > grace && self.pauses.real_age(heard_at, now) > self.timing.dead_after
    }

    /// Whether one of two members has not heard the other for so long that no ring can have both.
    ///
    /// This takes a little longer than the failure timeout, so that a node that nobody hears is excluded first.
    pub(super) fn have_lost_contact(&self, a: usize, b: usize, since: Time, now: Time) -> bool {
        let timeout = self.timing.dead_after + self.timing.settle;
        self.last_contact(a, b, since) < now.before(timeout)
    }

    /// As [`Detector::have_lost_contact`], for two members of which one accuses the other.
    pub(super) fn is_accusation_upheld(&self, a: usize, b: usize, since: Time, now: Time) -> bool {
        if self.has_just_resumed(a, now) || self.has_just_resumed(b, now) {
            return self.have_lost_contact(a, b, since, now);
        }

        self.last_contact(a, b, since) < now.before(self.recent)
    }

    /// When two nodes last heard each other, in the worse direction, but not before their timeout began.
    fn last_contact(&self, a: usize, b: usize, since: Time) -> Time {
        let a_heard_b = self.last_heard_by(a, b).unwrap_or_default();
        let b_heard_a = self.last_heard_by(b, a).unwrap_or_default();

        let both_known_at = self.peers[a].first_heard_at.max(self.peers[b].first_heard_at);
        let timeout_began_at = since.max(self.timeouts_from).max(both_known_at);
        a_heard_b.min(b_heard_a).max(timeout_began_at)
    }

    /// Whether a node's pause has ended so recently that it cannot have heard all others since.
    pub(super) fn has_just_resumed(&self, node: usize, now: Time) -> bool {
        self.peers[node].resumed_at.is_some_and(|at| now.since(at) <= self.recent)
    }
}
