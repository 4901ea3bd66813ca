//! The Recovery state, and the installation of the new ring.
//!
//! The *transitional members* are those that come from the same old ring as this node. They must deliver the same
//! packets of that ring, but each may lack some. They therefore retransmit the old packets inside packets of the new
//! ring, whose token ensures that all arrive. Then each delivers the rest of the old ring, followed by the new view.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::buffer::StoredPacket;
use super::ring::Ring;
use super::state::{Confirmation, Recovery, State};
use super::token_ring::TokenRing;
use super::types::{Effect, Seq, Time};
use super::wire::{CommitToken, MemberState, Token};
use crate::group::{Departure, NodeId, RingId, View};
use crate::{invariant, quorum};

impl Ring {
    /// Begins Recovery with a commit token in which all members have entered their states.
    pub(super) fn enter_recovery(&mut self, token: &CommitToken, now: Time) {
        let is_complete = token.entries.iter().all(|entry| entry.state.is_some());
        if !invariant!(is_complete, "the commit token of {:?} lacks a state", token.ring) {
            return self.fail();
        }

        let members: BTreeMap<NodeId, MemberState> =
            token.entries.iter().filter_map(|entry| Some((entry.node, entry.state?))).collect();
        let smallest_window = members.values().map(|state| state.window_size).min();
        let window_size = smallest_window.unwrap_or(1).max(1);

        let recovery = Recovery {
            new_ring: TokenRing::new(token.ring, self.config.me, token.members(), window_size, now),
            retransmit_queue: self.packets_to_retransmit(&members),
            members,
            entered_at: now,
            commit_token_seq: token.token_seq,
            commit_retransmission: None,
            has_reported: false,
            was_complete: false,
        };

        if recovery.new_ring.is_singleton() {
            self.install(recovery, now);
        } else {
            self.state = State::Recovery(Box::new(recovery));
        }
    }

    /// The packets of the old ring that this node retransmits, because a transitional member may lack them.
    fn packets_to_retransmit(&self, members: &BTreeMap<NodeId, MemberState>) -> VecDeque<Seq> {
        let transitional: Vec<(&NodeId, &MemberState)> =
            members.iter().filter(|(_, state)| state.old_ring == self.current.id).collect();
        if transitional.len() < 2 {
            return VecDeque::new();
        }

        let low_aru = transitional.iter().map(|(_, state)| state.aru).min().unwrap_or_default();
        let high_aru = transitional.iter().map(|(_, state)| state.aru).max().unwrap_or_default();
        let high_seq = transitional.iter().map(|(_, it)| it.high_seq).max().unwrap_or_default();

        // All have the packets up to `low_aru`. The first member that has all up to `high_aru` sends those. Beyond
        // that, nobody knows who has which packet, so every member sends what it has.
        let source = transitional.iter().find(|(_, state)| state.aru == high_aru);
        let is_source = source.is_some_and(|(node, _)| **node == self.config.me);
        let after = if is_source { low_aru } else { high_aru };

        self.current.packets.range(after, high_seq).map(|(seq, _)| seq).collect()
    }

    /// Handles one visit of the new ring's token, and installs that ring once all members have all old packets.
    pub(super) fn handle_recovery_token(&mut self, mut token: Token, now: Time) {
        let State::Recovery(recovery) = &mut self.state else {
            _ = invariant!(false, "the token of {:?} is handled outside Recovery", token.ring);
            return self.fail();
        };
        let new_ring = &mut recovery.new_ring;
        recovery.commit_retransmission = None;

        let mut allowance =
            new_ring.accept_token(&mut token, now, &mut self.counters, &mut self.effects);
        token.set_congested(self.config.me, self.congested);

        while allowance > 0
            && let Some(old_seq) = recovery.retransmit_queue.pop_front()
        {
            let Some(original) = self.current.packets.get(old_seq) else { continue };
            let recovered = Some((self.current.id, old_seq));
            let packet = StoredPacket { recovered, ..original.clone() };
            new_ring.broadcast(&mut token, packet, &mut self.effects);
            allowance -= 1;
        }
        new_ring.update_aru(&mut token);

        // Each member counts itself once it has sent everything. The last one marks the end of the old packets.
        if recovery.retransmit_queue.is_empty() && !recovery.has_reported {
            recovery.has_reported = true;
            token.recovered_members += 1;
            if token.recovered_members as usize == new_ring.members.len() {
                token.install_seq = Some(token.seq);
            }
        }

        // One visit is not enough: a member that lacks a packet may not have lowered the aru yet.
        let is_complete = token.install_seq.is_some_and(|install_seq| token.aru >= install_seq);
        let may_install = is_complete && recovery.was_complete;
        recovery.was_complete = is_complete;

        new_ring.last_aru = token.aru;
        new_ring.last_seq = token.seq;
        new_ring.forward_token(token, self.config.timing.retransmit, now, &mut self.effects);

        if may_install
            && let State::Recovery(recovery) =
                std::mem::replace(&mut self.state, State::Operational)
        {
            self.install(*recovery, now);
        }
    }

    /// Handles the token's loss and retransmission timeouts in Recovery.
    pub(super) fn tick_recovery(&mut self, now: Time) {
        let State::Recovery(recovery) = &mut self.state else { return };

        let is_token_lost = now.since(recovery.new_ring.token_seen_at) >= self.config.timing.token;
        if is_token_lost {
            self.abandon_new_ring(now);
            return;
        }

        let timeout = self.config.timing.retransmit;
        if let Some(commit_token) = &mut recovery.commit_retransmission {
            commit_token.tick(timeout, now, &mut self.effects);
        }
        if let Some(token) = &mut recovery.new_ring.retransmission {
            token.tick(timeout, now, &mut self.effects);
        }
    }

    /// Delivers the rest of the old ring and the new view, and becomes Operational in the new ring.
    fn install(&mut self, recovery: Recovery, now: Time) {
        let ring = recovery.new_ring.id;
        let members = recovery.new_ring.members.clone();
        let transitional = recovery.transitional_members(self.current.id);
        if !self.may_install(ring, &transitional) {
            return self.fail();
        }

        self.confirmation = Confirmation::Confirmed;
        self.deliver_rest(&transitional);

        // This node may have excluded a member early, because another member has found it powered off. The suspicion is
        // reported before the view, so that the application knows that the failure timeout has not expired.
        self.review_suspicions(now);
        self.report_restarts(&members, now);

        let ballots = recovery.members.iter().map(|(node, state)| (*node, state.ballot)).collect();
        let verdict = quorum::count(&ballots);
        let view = View {
            ring,
            joined: members.difference(&transitional).copied().collect(),
            members,
            departed: self.departures(&transitional),
            quorate: verdict.quorate,
            votes: verdict.votes,
            expected_votes: verdict.expected_votes,
        };

        for &(node, departure) in &view.departed {
            if view.quorate && departure == Departure::Lost {
                self.detector.count_failure(node, now);
            }
        }

        self.enter_operational(recovery, now);
        self.report_view(view, verdict.seen_all, now);

        // Members that installed the ring earlier may already have sent new messages.
        self.deliver();
        self.flush(now);
    }

    /// The preconditions of a view. The application orders its commits and coordinators by ring sequence numbers.
    fn may_install(&self, ring: RingId, transitional: &BTreeSet<NodeId>) -> bool {
        let old_ring = self.current.id;

        invariant!(transitional.contains(&self.config.me), "this node departs in {ring:?}")
            && invariant!(ring.seq > old_ring.seq, "{ring:?} follows {old_ring:?}")
            && invariant!(ring.seq < self.reserved, "{ring:?} has an unstored number")
    }

    /// Delivers the end of the old ring, which is the same for all transitional members.
    ///
    /// After a packet that none of them has, only their own messages are delivered. A message of a departed node might
    /// depend on the missing one.
    fn deliver_rest(&mut self, transitional: &BTreeSet<NodeId>) {
        self.deliver();

        let packets = &self.current.packets;
        let mut after_gap = Vec::new();
        for (_, packet) in packets.range(self.delivered, packets.high_seq()) {
            if transitional.contains(&packet.sender) && packet.recovered.is_none() {
                after_gap.push(packet.clone());
            }
        }

        if !after_gap.is_empty() {
            self.effects.push(Effect::Gap);
        }
        for packet in after_gap {
            self.deliver_payload(packet.sender, packet.payload);
        }
    }

    /// The members of the old ring that have not come along, and why.
    fn departures(&self, transitional: &BTreeSet<NodeId>) -> Vec<(NodeId, Departure)> {
        let mut departures = Vec::new();

        for &node in self.current.members.difference(transitional) {
            let has_left = self.left.contains(&node);
            departures.push((node, if has_left { Departure::Left } else { Departure::Lost }));
        }
        departures
    }

    /// Replaces the old ring by the new one.
    fn enter_operational(&mut self, recovery: Recovery, now: Time) {
        self.incarnations = recovery.incarnations();
        self.current = recovery.new_ring;
        self.installed_at = now;
        self.state = State::Operational;

        // The negotiation is over.
        let members = self.members();
        self.proposal = None;
        self.can_merge_since = None;
        self.awaits_restarts_until = Time::default();
        self.device_wait = None;
        for member in members.iter() {
            self.joins[member].expire();
        }

        // What was known about the old ring's members is in the view.
        self.detector.on_install(self.current.id, members);
        self.suspects.clear();
        self.left.clear();
        self.reported_restarts.clear();

        // New members lack the beginning of a partly sent message, so every sender starts its message again.
        self.delivered = Seq(0);
        self.reassembly.clear();
        self.outbox.rewind();
        self.leave_seq = None;
        self.wake_at = None;
    }
}
