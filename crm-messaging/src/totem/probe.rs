//! Probes: the periodic packets from which the failure detector learns who hears whom.
//!
//! Every fourth probe is padded to the full packet size, so that a path that drops large packets counts as broken. The
//! padding carries the *statement*: the sender's stored electorates, and its claim on the quorum device.
//!
//! A ring is *calm* if nothing has been amiss for a failure timeout, and then probes at half the rate.

use std::time::Duration;

use bytes::Bytes;

use super::ring::Ring;
use super::types::{Incarnation, Target, Time};
use super::wire::{LEVEL, Packet, Probe};
use crate::group::NodeId;

/// The number of small probes between two full-size ones.
const SMALL_PROBES: u32 = 3;
/// With more nodes than this, some probe is always late, and the cost of probes and of judging them grows with the square of
/// the number. A member is suspected only if all others miss it, so such a ring can afford the lower rate.
const LARGE_CLUSTER: usize = 16;

impl Ring {
    /// Sends a full-size probe at the next tick, because the other nodes should learn of a change at once.
    pub fn hurry(&mut self, now: Time) {
        self.probe_at_full_rate(now);
        self.next_probe_at = now;
        self.small_probes_left = 0;
    }

    pub(super) fn send_probe(&mut self, now: Time) {
        let local = self.update_accepted_nodes(now);

        // A member that has restarted has to be accepted again, like any outsider.
        let members = local.members - local.restarted;
        let mut probe = Probe {
            ring: self.current.id,
            operational: local.operational,
            members: self.roster.nodes(members).into_iter().collect(),
            contacts: self.detector.contacts(members, now),
            padding: 0,
            statement: Bytes::new(),
            level: LEVEL,
        };

        // A claim on the quorum device expires quickly, so every probe repeats it.
        if self.small_probes_left == 0 || self.register.has_device() {
            let unpadded_size = Packet::Probe(probe.clone()).encode().len();
            probe.padding = self.config.max_packet.saturating_sub(unpadded_size).max(1);
            probe.statement = self.register.statement().into();
            self.small_probes_left = SMALL_PROBES;
        } else {
            self.small_probes_left -= 1;
        }

        self.send(Target::All, &Packet::Probe(probe));
    }

    pub(super) fn on_probe(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        probe: &Probe,
        now: Time,
    ) {
        let is_member = self.is_member(from, incarnation);
        let shared_ring = is_member.then_some(self.current.id);

        self.check_level(from, probe, now);
        self.detector.on_probe(from, probe, shared_ring, now);
        self.register.on_statement(from, &probe.statement, self.operational_ring());
        self.highest_probed_ring_seq = self.highest_probed_ring_seq.max(probe.ring.seq);

        // A probe omits the members that its sender knows to have restarted.
        if shared_ring == Some(probe.ring) && probe.members.len() < self.current.members.len() {
            let omitted = self.current.members.iter().filter(|node| !probe.members.contains(node));
            self.reported_restarts.extend(omitted);
        }

        // Sending the next probe early aligns the members' timers, so that an idle ring wakes each of them only once
        // in an interval. That probe is followed by a review.
        let is_probe_due_soon = self.next_probe_at <= now + self.probe_interval(now) / 2;
        if is_member && self.is_operational() && is_probe_due_soon {
            self.next_probe_at = now;
        } else if now >= self.next_review_at {
            self.review_membership(now);
        }
    }

    pub(super) fn schedule_next_probe(&mut self, now: Time) {
        if self.is_anything_amiss(now) {
            self.probe_at_full_rate(now);
        }

        self.next_probe_at = now + self.probe_interval(now);
    }

    fn is_anything_amiss(&self, now: Time) -> bool {
        let is_changing = !self.is_operational()
            || self.proposal.is_some()
            || self.leave_deadline.is_some()
            || self.next_timing.is_some();
        if is_changing || self.register.has_device() {
            return true;
        }
        if self.roster.len() > LARGE_CLUSTER {
            return false;
        }

        let has_all_nodes = self.members() == self.roster.all();
        !has_all_nodes || !self.detector.are_all_probes_heard(self.config.timing.calm_probe(), now)
    }

    /// Probes at the full rate for one failure timeout.
    pub(super) fn probe_at_full_rate(&mut self, now: Time) {
        self.calm_from = now + self.config.timing.dead_after;
        self.next_probe_at = self.next_probe_at.min(now + self.config.timing.probe);
    }

    fn probe_interval(&self, now: Time) -> Duration {
        let timing = &self.config.timing;
        if now < self.calm_from { timing.probe } else { timing.calm_probe() }
    }

    /// The shortest time between two reviews of the membership that incoming probes cause.
    pub(super) fn review_interval(&self, now: Time) -> Duration {
        let probe = self.config.timing.probe;
        let is_large_and_calm = self.roster.len() > LARGE_CLUSTER && now >= self.calm_from;
        if is_large_and_calm { probe } else { probe / 5 }
    }
}
