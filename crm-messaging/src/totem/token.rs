//! The token in the Operational state: ordering new messages, flow control, and holding an idle token.
//!
//! A ring is *settled* if every member has every packet, and none has anything to send. The representative then holds
//! the token, and releases it for one rotation from time to time. A member with a new message *wakes* it earlier.

use std::sync::Arc;

use super::buffer::StoredPacket;
use super::ring::Ring;
use super::state::{Confirmation, State};
use super::token_ring::HeldToken;
use super::types::{Target, Time};
use super::wire::{Packet, Token};
use crate::group::RingId;
use crate::invariant;

/// The representative holds the token after so many settled visits. In the two rotations between them, every member
/// has seen the final aru twice, and so knows that all members have all packets.
const SETTLED_VISITS: u32 = 3;
/// How many windows of packets the slowest member may be behind before all stop sending.
const MAX_WINDOWS_BEHIND: u64 = 8;

impl Ring {
    pub(super) fn on_token(&mut self, token: Token, now: Time) {
        match &self.state {
            State::Operational if token.ring == self.current.id => {
                if token.token_seq > self.current.token_seq {
                    self.handle_operational_token(token, now);
                } else {
                    self.on_duplicate_token();
                }
            }
            State::Recovery(recovery) if token.ring == recovery.new_ring.id => {
                if token.token_seq > recovery.new_ring.token_seq {
                    self.handle_recovery_token(token, now);
                }
            }
            State::Operational | State::Gather(_) | State::Commit(_) | State::Recovery(_) => {}
        }
    }

    /// Sends the queued messages, or asks for the token that allows it.
    pub fn flush(&mut self, now: Time) {
        if self.is_stopped() || self.outbox.is_empty() || !self.is_operational() {
            return;
        }

        if self.current.is_singleton() {
            self.deliver_own_messages();
        } else if let Some(held) = self.current.held.take() {
            self.current.idle_visits = 0;
            self.current.settled_visits = 0;
            self.handle_operational_token(held.token, now);
        } else if self.wake_at.is_none() {
            // In a busy ring the token is about to arrive, so the first request waits for the timeout.
            self.wake_at = Some(now + self.config.timing.retransmit);
            if self.current.idle_visits > 0 {
                self.send_wake();
            }
        }

        // A leaving node without other members has nobody to wait for.
        if self.leave_seq.is_some() && self.current.is_singleton() {
            self.stop();
        }
    }

    /// Handles one visit of the installed ring's token.
    fn handle_operational_token(&mut self, mut token: Token, now: Time) {
        let is_expected = self.operational_ring() == Some(token.ring);
        if !invariant!(is_expected, "the token of {:?} is handled outside its ring", token.ring) {
            return self.fail();
        }

        if let Confirmation::Requested(forwarded_seq) = self.confirmation
            && token.token_seq > forwarded_seq
        {
            self.confirmation = Confirmation::Confirmed;
        }
        self.wake_at = None;

        let allowance =
            self.current.accept_token(&mut token, now, &mut self.counters, &mut self.effects);

        // Only a member that has delivered everything knows whether the receivers have room for a large message. The
        // others pause until it has caught up.
        let must_catch_up = self.outbox.needs_room() && self.delivered < token.seq;
        token.set_congested(self.config.me, self.congested || must_catch_up);

        self.broadcast_new_messages(&mut token, allowance);
        self.current.update_aru(&mut token);

        // Every member has the packets that the aru has covered in two successive rotations.
        let safe_seq = token.aru.min(self.current.last_aru);
        let fails_to_receive = self.check_failure_to_receive(&token, now);
        self.count_idle_visits(&token);
        self.current.last_aru = token.aru;
        self.current.last_seq = token.seq;

        // The token leaves before the delivery, so that the next member does not wait for it.
        self.hold_or_forward(token, now);
        self.deliver();
        self.current.packets.discard(safe_seq.min(self.delivered));

        if self.leave_seq.is_some_and(|leave_seq| safe_seq >= leave_seq) {
            self.stop();
        } else if fails_to_receive {
            self.exclude_self(now);
        }
    }

    /// Broadcasts as many queued messages as flow control allows, and updates the token's backlog.
    fn broadcast_new_messages(&mut self, token: &mut Token, allowance: u32) {
        let others_backlog = token.backlog.saturating_sub(self.current.my_backlog);
        let limit = self.new_packet_limit(token, allowance, others_backlog);

        for sent in 0..limit {
            // A large message must be the first of a visit, so that the members that wait for room take turns.
            let may_begin_large = sent == 0 && self.reassembly.has_room();
            if self.outbox.needs_room() && !may_begin_large {
                break;
            }

            let Some(packed) = self.outbox.pack(self.max_payload()) else { break };
            self.report_ordered(&packed);

            let packet =
                StoredPacket { sender: self.config.me, recovered: None, payload: packed.payload };
            self.current.broadcast(token, packet, &mut self.effects);
        }

        self.current.my_backlog = self.backlog();
        token.backlog = others_backlog.saturating_add(self.current.my_backlog);
    }

    /// How many new packets this node may send in this visit.
    fn new_packet_limit(&self, token: &Token, allowance: u32, others_backlog: u32) -> u32 {
        let window_size = u64::from(self.current.window_size);
        let unacknowledged = token.seq.0.saturating_sub(token.aru.0);

        let must_wait = self.confirmation != Confirmation::Confirmed
            || token.congested.is_some()
            || unacknowledged >= MAX_WINDOWS_BEHIND * window_size;
        if must_wait {
            return 0;
        }
        if others_backlog == 0 {
            return allowance;
        }

        // Competing senders share the window in proportion to their backlogs.
        let my_backlog = u64::from(self.backlog());
        let total_backlog = my_backlog + u64::from(others_backlog);
        let fair_share =
            u32::try_from(window_size * my_backlog / total_backlog).unwrap_or(u32::MAX);
        allowance.min(fair_share.max(1))
    }

    /// Returns whether this node has held the aru back at the same packet for two token loss timeouts. It then
    /// receives the token but not the data, and blocks the whole ring.
    fn check_failure_to_receive(&mut self, token: &Token, now: Time) -> bool {
        if token.aru_id != Some(self.config.me) {
            self.current.stalled = None;
            return false;
        }

        match self.current.stalled {
            Some((aru, since)) if aru == token.aru => {
                now.since(since) > self.config.timing.token * 2
            }
            _ => {
                self.current.stalled = Some((token.aru, now));
                false
            }
        }
    }

    fn count_idle_visits(&mut self, token: &Token) {
        let ring = &mut self.current;
        let is_settled = token.aru == token.seq && token.rtr.is_empty() && token.backlog == 0;

        if is_settled && token.seq == ring.last_seq {
            ring.idle_visits = ring.idle_visits.saturating_add(1);
            ring.settled_visits = ring.settled_visits.saturating_add(1);
        } else {
            ring.idle_visits = 0;
            ring.settled_visits = u32::from(is_settled);
        }
    }

    /// Ends a visit.
    fn hold_or_forward(&mut self, token: Token, now: Time) {
        if self.confirmation != Confirmation::Confirmed {
            self.forward_token(token, now);
            self.confirmation = Confirmation::Requested(self.current.token_seq);
            return;
        }

        let may_hold =
            self.current.is_representative() && self.current.settled_visits >= SETTLED_VISITS;
        if !may_hold {
            self.forward_token(token, now);
        } else if self.current.is_token_wanted {
            self.current.is_token_wanted = false;
            self.forward_token(token, now);
        } else {
            // Without this notice, the predecessor would keep retransmitting the token.
            let others = Target::Each(Arc::clone(&self.current.others));
            self.send(others, &Packet::Held(self.current.id, token.token_seq));
            self.current.held = Some(HeldToken { token, until: now + self.config.timing.hold });
        }
    }

    fn forward_token(&mut self, token: Token, now: Time) {
        self.current.forward_token(token, self.config.timing.retransmit, now, &mut self.effects);
    }

    /// Forwards the token if this node holds it. Returns whether it did.
    pub(super) fn release_token(&mut self, now: Time) -> bool {
        let Some(held) = self.current.held.take() else { return false };

        self.current.token_seen_at = now;
        self.forward_token(held.token, now);
        true
    }

    /// Repeats the notice that the token is held here, since the predecessor has evidently missed it.
    fn on_duplicate_token(&mut self) {
        let Some(held) = &self.current.held else { return };

        let notice = Packet::Held(self.current.id, held.token.token_seq);
        self.send(Target::One(self.current.predecessor()), &notice);
    }

    pub(super) fn on_held(&mut self, ring: RingId, token_seq: u64) {
        if ring == self.current.id && token_seq >= self.current.token_seq {
            self.current.retransmission = None;
        }
    }

    /// Asks the representative to release the token.
    pub(super) fn send_wake(&mut self) {
        if !self.current.is_representative() {
            let to = Target::One(self.current.representative());
            self.send(to, &Packet::Wake(self.current.id));
        }
    }

    pub(super) fn on_wake(&mut self, ring: RingId, now: Time) {
        if self.operational_ring() != Some(ring) {
            return;
        }

        if !self.release_token(now) {
            self.current.is_token_wanted = true;
        }
    }

    /// Handles the token's timeouts in the Operational state.
    pub(super) fn tick_token(&mut self, now: Time) {
        if self.current.is_singleton() {
            return;
        }

        if let Some(held) = &self.current.held {
            if now >= held.until {
                self.release_token(now);
            }
            return;
        }

        let is_token_lost = now.since(self.current.token_seen_at) >= self.config.timing.token;
        if is_token_lost {
            self.enter_gather(now);
            return;
        }

        let timeout = self.config.timing.retransmit;
        if let Some(retransmission) = &mut self.current.retransmission {
            retransmission.tick(timeout, now, &mut self.effects);
        }

        if self.wake_at.is_some_and(|at| now >= at) {
            self.wake_at = Some(now + timeout);
            self.send_wake();
        }
    }
}
