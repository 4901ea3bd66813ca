//! What the failure detector knows about one other node.

use std::time::Duration;

use crate::totem::nodeset::NodeSet;
use crate::totem::types::{Incarnation, Time};

/// A node's first failure delays nothing. After the second, it must run for this long before a quorate ring accepts it
/// again, and each further one doubles that. A crash loop thus cannot keep the ring changing.
const FIRST_PROBATION: Duration = Duration::from_secs(1);
const LONGEST_PROBATION: Duration = Duration::from_secs(64);
/// A failure counts as the first one again if the previous one was so long ago.
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);
/// The number of refused packets that counts as evidence that a daemon is not running.
const ENOUGH_REFUSALS: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct Peer {
    /// The latest incarnation, or zero if the node has never been heard.
    pub(super) incarnation: Incarnation,
    pub(super) first_heard_at: Time,
    /// The last packet of the previous incarnation, unless that one has left.
    pub(super) predecessor_heard_at: Option<Time>,

    // What this node has observed.
    pub(super) heard_at: Option<Time>,
    pub(super) full_probe_at: Option<Time>,
    /// When the peer was last seen to resume from a pause.
    pub(super) resumed_at: Option<Time>,
    /// The total length of this node's own long pauses, as it was at `heard_at`.
    pub(super) own_pauses: Duration,
    /// How many packets the peer's host has refused since `heard_at`.
    pub(super) refusals: u32,
    /// This incarnation has left, or is outdated. Further packets do not bring it back.
    pub(super) is_excluded: bool,
    /// A fence device has reported the peer as off, and it has not been heard since.
    pub(super) is_declared_dead: bool,

    // What its probes report.
    /// When it last heard each node, by index.
    pub(super) has_heard: Vec<Option<Time>>,
    /// The nodes outside its ring that it accepts.
    pub(super) accepted: NodeSet,
    /// The nodes whose hosts refuse its packets.
    pub(super) closed_ports: NodeSet,
    pub(super) ring_seq: u64,
    pub(super) members: NodeSet,
    pub(super) operational: bool,

    // Its recent failures, across incarnations.
    failures: u32,
    failed_at: Time,
}

impl Peer {
    pub(super) fn new(roster_len: usize) -> Peer {
        Peer { has_heard: vec![None; roster_len], ..Peer::default() }
    }

    /// Forgets everything about the previous incarnation, except for its recent failures.
    pub(super) fn restart(&mut self, incarnation: Incarnation, now: Time) {
        // A clean stop is no crash loop, and neither is a restart long after the last failure.
        let stable_for = now.since(self.failed_at.max(self.first_heard_at));
        let is_forgiven = self.is_excluded || stable_for > FORGIVEN_AFTER + LONGEST_PROBATION;

        *self = Peer {
            incarnation,
            first_heard_at: now,
            predecessor_heard_at: self.heard_at,
            failures: if is_forgiven { 0 } else { self.failures },
            failed_at: self.failed_at,
            ..Peer::new(self.has_heard.len())
        };
    }

    pub(super) fn count_failure(&mut self, now: Time) {
        if now.since(self.failed_at) > FORGIVEN_AFTER {
            self.failures = 0;
        }

        self.failures = self.failures.saturating_add(1);
        self.failed_at = now;
    }

    /// Whether the peer has failed repeatedly, and has not run for long enough since.
    pub(super) fn is_on_probation(&self, now: Time) -> bool {
        if self.failures < 2 {
            return false;
        }

        let doublings = self.failures.min(8) - 2;
        let probation = (FIRST_PROBATION * 2u32.pow(doublings)).min(LONGEST_PROBATION);
        now.since(self.failed_at.max(self.first_heard_at)) < probation
    }

    /// Whether the peer's host keeps refusing this node's packets.
    pub(super) fn is_refusing(&self) -> bool {
        self.refusals >= ENOUGH_REFUSALS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_failures_delay_only_a_node_that_keeps_crashing() {
        let waits = |stops_cleanly: bool, after_s: u64| {
            let start = Time::default() + Duration::from_secs(1_000);
            let mut peer = Peer::new(2);
            peer.restart(Incarnation(1), start);
            (0..4).for_each(|_| peer.count_failure(start));
            peer.is_excluded = stops_cleanly;

            let now = start + Duration::from_secs(after_s);
            peer.restart(Incarnation(2), now);
            peer.is_on_probation(now)
        };

        assert_eq!([waits(false, 10), waits(true, 10), waits(false, 3_600)], [true, false, false]);
    }
}
