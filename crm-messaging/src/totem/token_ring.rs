//! One ring as a member sees it, and the steps of a token visit that Operational and Recovery have in common.
//!
//! A visit consists of [`TokenRing::accept_token`], any number of [`TokenRing::broadcast`] within the allowance,
//! [`TokenRing::update_aru`] and [`TokenRing::forward_token`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::buffer::{PacketBuffer, StoredPacket};
use super::types::{Counters, Effect, Seq, Target, Time};
use super::wire::{Data, MAX_RTR, Packet, Token};
use crate::group::{NodeId, RingId};

/// A ring that is installed, or in Recovery.
#[derive(Clone, Debug)]
pub(super) struct TokenRing {
    pub(super) id: RingId,
    me: NodeId,
    pub(super) members: BTreeSet<NodeId>,
    /// The members other than this node.
    pub(super) others: Arc<[NodeId]>,
    pub(super) packets: PacketBuffer,

    // Flow control.
    /// How many packets all members together may send in one rotation.
    pub(super) window_size: u32,
    /// This node's part of the token's `fcc`.
    my_fcc: u32,
    /// This node's part of the token's `backlog`.
    pub(super) my_backlog: u32,

    // The token's latest visit.
    /// The highest `token_seq` that this node has received or sent.
    pub(super) token_seq: u64,
    /// The token loss timeout counts from this time.
    pub(super) token_seen_at: Time,
    forwarded_at: Option<Time>,
    /// The forwarded token, until there is evidence that the successor has it.
    pub(super) retransmission: Option<Retransmission>,
    /// The token's `seq` at the end of the visit.
    pub(super) last_seq: Seq,
    /// The token's `aru` at the end of the visit.
    pub(super) last_aru: Seq,
    /// The aru at which this node holds the ring back, and since when.
    pub(super) stalled: Option<(Seq, Time)>,

    // Holding an idle token.
    /// Consecutive visits that found the ring settled and brought no new packet.
    pub(super) idle_visits: u32,
    /// Consecutive visits that found the ring settled at the same `seq`.
    pub(super) settled_visits: u32,
    pub(super) held: Option<HeldToken>,
    /// A member has asked for the token while it was circulating, so it is not held the next time.
    pub(super) is_token_wanted: bool,
}

/// A token that the representative keeps, because no member has anything to send.
#[derive(Clone, Debug)]
pub(super) struct HeldToken {
    pub(super) token: Token,
    pub(super) until: Time,
}

impl TokenRing {
    pub(super) fn new(
        id: RingId,
        me: NodeId,
        members: BTreeSet<NodeId>,
        window_size: u32,
        now: Time,
    ) -> TokenRing {
        TokenRing {
            id,
            me,
            others: members.iter().copied().filter(|node| *node != me).collect(),
            members,
            packets: PacketBuffer::default(),
            window_size,
            my_fcc: 0,
            my_backlog: 0,
            token_seq: 0,
            token_seen_at: now,
            forwarded_at: None,
            retransmission: None,
            last_seq: Seq(0),
            last_aru: Seq(0),
            stalled: None,
            idle_visits: 0,
            settled_visits: 0,
            held: None,
            is_token_wanted: false,
        }
    }

    /// Whether this node is the only member. Such a ring has no token.
    pub(super) fn is_singleton(&self) -> bool {
        self.members.len() == 1
    }

    pub(super) fn representative(&self) -> NodeId {
        self.members.first().copied().unwrap_or(self.me)
    }

    pub(super) fn is_representative(&self) -> bool {
        self.representative() == self.me
    }

    /// The member from which this node receives the token.
    pub(super) fn predecessor(&self) -> NodeId {
        let lower = self.members.range(..self.me).next_back();
        lower.or_else(|| self.members.last()).copied().unwrap_or(self.me)
    }

    /// Begins a visit: answers the token's retransmission requests, and adds those of this node. Returns how many more
    /// packets flow control allows in this visit.
    pub(super) fn accept_token(
        &mut self,
        token: &mut Token,
        now: Time,
        counters: &mut Counters,
        effects: &mut Vec<Effect>,
    ) -> u32 {
        counters.tokens += 1;

        // In an idle ring, only the representative can measure a rotation without the time for which it holds the token.
        if let Some(forwarded_at) = self.forwarded_at
            && (self.idle_visits == 0 || self.is_representative())
        {
            counters.rotation = now.since(forwarded_at);
        }

        self.token_seq = token.token_seq;
        self.token_seen_at = now;
        self.drop_token();

        // What this node sent in the previous rotation leaves the count.
        let sent_by_others = token.fcc.saturating_sub(self.my_fcc);
        let allowance = self.window_size.saturating_sub(sent_by_others);

        let retransmitted = self.answer_requests(token, allowance, effects);
        counters.retransmitted += u64::from(retransmitted);
        self.my_fcc = retransmitted;
        token.fcc = sent_by_others + retransmitted;

        self.request_missing(token);
        allowance - retransmitted
    }

    /// Retransmits up to `allowance` of the requested packets, and returns their number.
    fn answer_requests(&self, token: &mut Token, allowance: u32, effects: &mut Vec<Effect>) -> u32 {
        let mut retransmitted = 0;

        for seq in std::mem::take(&mut token.rtr) {
            match self.packets.get(seq) {
                Some(packet) if retransmitted < allowance => {
                    // By unicast, because multicast may have caused the loss.
                    let to = Target::Each(Arc::clone(&self.others));
                    effects.push(Effect::Send { to, body: self.encode(seq, packet.clone()) });
                    retransmitted += 1;
                }
                _ => token.rtr.push(seq),
            }
        }
        retransmitted
    }

    /// Requests the packets that this node lacks. Those sent since the previous visit may still be in transit.
    fn request_missing(&self, token: &mut Token) {
        let overdue_through = token.seq.min(self.last_seq);
        let room = MAX_RTR.saturating_sub(token.rtr.len());

        for seq in self.packets.missing(overdue_through, room) {
            if !token.rtr.contains(&seq) {
                token.rtr.push(seq);
            }
        }
    }

    /// Gives a packet the next sequence number, and sends it to the other members.
    pub(super) fn broadcast(
        &mut self,
        token: &mut Token,
        packet: StoredPacket,
        effects: &mut Vec<Effect>,
    ) {
        token.seq = token.seq.next();
        token.fcc += 1;
        self.my_fcc += 1;
        self.packets.insert(token.seq, packet.clone());

        let to = Target::Together(Arc::clone(&self.others));
        effects.push(Effect::Send { to, body: self.encode(token.seq, packet) });
    }

    fn encode(&self, seq: Seq, packet: StoredPacket) -> Bytes {
        let StoredPacket { sender, recovered, payload } = packet;
        Packet::Data(Data { ring: self.id, seq, sender, recovered, payload }).encode()
    }

    /// Updates the token's aru. Any member may lower it, but only the one that has lowered it may raise it again.
    pub(super) fn update_aru(&self, token: &mut Token) {
        let my_aru = self.packets.aru();
        let may_raise = token.aru_id.is_none_or(|node| node == self.me);

        if my_aru < token.aru || may_raise {
            token.aru = my_aru;
            token.aru_id = (my_aru < token.seq).then_some(self.me);
        }
    }

    /// Sends the token to the successor, and starts the token retransmission timeout.
    pub(super) fn forward_token(
        &mut self,
        mut token: Token,
        timeout: Duration,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        token.token_seq += 1;
        self.token_seq = token.token_seq;
        self.forwarded_at = Some(now);

        let to = successor(&self.members, self.me);
        let bodies = vec![Packet::Token(token).encode()];
        self.retransmission = Some(Retransmission::start(to, bodies, timeout, now, effects));
    }

    /// Forgets the token that this node holds or retransmits.
    pub(super) fn drop_token(&mut self) {
        self.held = None;
        self.retransmission = None;
    }

    /// Stores a received packet. Returns whether it is new.
    pub(super) fn receive(&mut self, seq: Seq, packet: StoredPacket) -> bool {
        // Only a later holder of the token can have sent it, so the token has arrived.
        if seq > self.last_seq {
            self.retransmission = None;
        }

        self.packets.insert(seq, packet)
    }
}

/// The member to which `node` forwards a token.
pub(super) fn successor(members: &BTreeSet<NodeId>, node: NodeId) -> NodeId {
    let higher = members.iter().find(|member| **member > node);
    higher.or_else(|| members.first()).copied().unwrap_or(node)
}

/// A token or commit token that is sent repeatedly, until its owner drops this.
#[derive(Clone, Debug)]
pub(super) struct Retransmission {
    to: NodeId,
    bodies: Vec<Bytes>,
    interval: Duration,
    pub(super) due_at: Time,
}

impl Retransmission {
    /// Sends the packets for the first time.
    pub(super) fn start(
        to: NodeId,
        bodies: Vec<Bytes>,
        timeout: Duration,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Retransmission {
        let retransmission =
            Retransmission { to, bodies, interval: timeout, due_at: now + timeout };
        retransmission.send(effects);
        retransmission
    }

    /// Sends the packets again if that is due.
    pub(super) fn tick(&mut self, timeout: Duration, now: Time, effects: &mut Vec<Effect>) {
        if now < self.due_at {
            return;
        }

        // With a longer backoff, five losses in a row would exceed the shortest token loss timeout.
        self.interval = (self.interval * 2).min(timeout * 4);
        self.due_at = now + self.interval;
        self.send(effects);
    }

    fn send(&self, effects: &mut Vec<Effect>) {
        for body in &self.bodies {
            effects.push(Effect::Send { to: Target::One(self.to), body: body.clone() });
        }
    }
}
