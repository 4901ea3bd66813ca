//! The state machine: what comes in, and the parts that every state shares.
//!
//! [`Ring`] is told packets, messages to send and the time; it answers with [`Effect`]s. It reads
//! no clock and keeps nothing between calls but its fields, so a test can drive many of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::circle::{Circle, Resend};
use super::detect::Detector;
use super::gather::{Choice, Gather, Opinion};
use super::nodeset::{NodeSet, Roster};
use super::pack::{Outbox, Reassembly};
use super::parts::Assemblies;
use super::recovery::{Forming, Recovery};
use super::suspect::Suspect;
use super::timing::Timing;
use super::types::{Effect, Incarnation, RingConfig, Seq, Target, Time};
use super::wire::{Packet, WireError};
use crate::engine::MAX_MESSAGE;
use crate::group::{NodeId, RingId, Takeover, View};
use crate::invariant;
use crate::quorum::{self, Register};

/// Ring numbers that are stored ahead, so that the disk is seldom waited for.
pub const RESERVE: u64 = 1000;
/// How long after new times were taken everybody is sure to have them.
pub const CHANGE: Duration = Duration::from_secs(10);
/// After a pause of this length, packets in the sockets are too old to show that their senders are still reachable.
const STALE: Duration = Duration::from_millis(300);

/// Where the protocol is.
#[derive(Debug)]
pub(super) enum State {
    /// The ring works.
    Operational,
    /// Looking for an agreement on members.
    Gather(Gather),
    /// The agreement goes round.
    Commit(Forming),
    /// Members of the new ring bring each other up to date.
    Recovery(Box<Recovery>),
}

/// Whether the installed ring is known to stand. After a pause it may have gone on without this
/// node, so nothing is ordered or delivered before the token has been at every member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// It is.
    Given,
    /// The token has not been here since the pause.
    Wanted,
    /// It has, and left with that hop number.
    Asked(u64),
}

/// What the protocol counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages handed up.
    pub delivered: u64,
    /// Own messages ordered.
    pub sent: u64,
    /// Packets sent again.
    pub retransmitted: u64,
    /// Tokens received.
    pub tokens: u64,
    /// Views installed.
    pub views: u64,
    /// Times this node began to gather.
    pub gathers: u64,
    /// The token's last way round the ring.
    pub rotation: Duration,
}

/// One node's part of the ring.
#[derive(Debug)]
pub struct Ring {
    pub(super) config: RingConfig,
    pub(super) state: State,
    /// The node list. Its own `config.nodes` has members beside that are not listed any more.
    pub(super) listed: BTreeMap<NodeId, u32>,
    /// The installed ring.
    pub(super) circle: Circle,
    pub(super) incarnations: BTreeMap<NodeId, Incarnation>,
    /// Its verdict.
    pub(super) quorate: bool,
    /// Whom this node would have in its next ring if a quorum device agreed, and since when it waits.
    pub(super) undecided: Option<(NodeSet, Time)>,
    pub(super) proof: Proof,
    /// When the installed ring came together.
    pub(super) since: Time,
    pub(super) delivered: Seq,
    pub(super) outbox: Outbox,
    pub(super) reassembly: Reassembly,
    /// Members whose word of leaving was delivered.
    pub(super) left: BTreeSet<NodeId>,
    /// Members whose new daemon another member has heard.
    pub(super) replaced: BTreeSet<NodeId>,
    pub(super) detector: Detector,
    /// The members that are suspected.
    pub(super) suspects: BTreeMap<NodeId, Suspect>,
    pub(super) roster: Roster,
    /// This node's place in the roster.
    pub(super) me: usize,
    /// Whom this node would have as its next ring, if that is to be another one, and how often it
    /// has changed its mind.
    pub(super) choice: Option<Choice>,
    pub(super) attempt: u64,
    /// What the others have said, by their places.
    pub(super) opinions: Vec<Opinion>,
    /// The agreement on its way round, and whether all its members take it in parts.
    pub(super) assemblies: Assemblies,
    pub(super) in_parts: bool,
    /// The highest ring number heard of.
    pub(super) known_ring: u64,
    /// The highest ring number this node has taken part in.
    pub(super) max_ring: u64,
    pub(super) reserved: u64,
    reserving: u64,
    /// Who counts for quorum.
    pub(super) register: Register,
    /// As set by the layer above; see [`Ring::set_takeover`].
    pub(super) takeover: Takeover,
    pub(super) congested: bool,
    /// Other times were taken: when they alone hold.
    pub(super) changing: Option<(Time, Timing)>,
    /// When each outdated node last sent a full-size probe.
    pub(super) outdated: BTreeMap<NodeId, Time>,
    pub(super) next_probe: Time,
    /// From then on probes come more seldom, unless something is amiss meanwhile.
    pub(super) calm_from: Time,
    /// Probes until the next one of full size.
    pub(super) small_probes: u32,
    pub(super) next_judgement: Time,
    /// Since when there is somebody to merge with.
    pub(super) merge_since: Option<Time>,
    /// Until then survivors that have a majority wait for others, so that a node that is back at once costs one view
    /// and not two. Nothing is delivered meanwhile.
    pub(super) patient_until: Time,
    pub(super) wake_at: Option<Time>,
    /// This node leaves: when it goes without waiting for the others any longer, and the place of
    /// its word in the order.
    pub(super) leaving: Option<Time>,
    pub(super) leave_at: Option<Seq>,
    stopped: bool,
    pub(super) effects: Vec<Effect>,
    /// See [`Counters`].
    pub counters: Counters,
}

impl Ring {
    /// A ring of this node alone, in which the node list says who counts for quorum; its view is
    /// the first effect.
    pub fn new(config: RingConfig, now: Time) -> Ring {
        let register = Register::plain(config.me, config.nodes.clone(), config.quorum);
        Ring::with_register(config, register, now)
    }

    /// As [`Ring::new`], with what this node knows about who counts for quorum.
    pub fn with_register(config: RingConfig, register: Register, now: Time) -> Ring {
        let me = config.me;
        let id = RingId { seq: config.first_ring, representative: me };
        let circle = Circle::new(id, me, BTreeSet::from([me]), config.window, now);
        let roster = Roster::new(config.nodes.keys().copied());
        let votes = config.nodes.values().copied().collect();
        // Without a place of its own, this node would speak for another one. It then stops below.
        let is_listed = roster.place(me).is_some();
        let place = roster.place(me).unwrap_or_default();
        let mut ring = Ring {
            detector: Detector::new(place, config.timing, roster.clone(), votes),
            suspects: BTreeMap::new(),
            me: place,
            choice: None,
            opinions: (0..roster.len()).map(|_| Opinion::default()).collect(),
            assemblies: Assemblies::default(),
            in_parts: false,
            known_ring: 0,
            roster,
            quorate: false,
            undecided: None,
            listed: config.nodes.clone(),
            state: State::Operational,
            circle,
            incarnations: BTreeMap::from([(me, config.incarnation)]),
            proof: Proof::Given,
            since: now,
            delivered: Seq(0),
            outbox: Outbox::default(),
            reassembly: Reassembly::new(MAX_MESSAGE),
            left: BTreeSet::new(),
            replaced: BTreeSet::new(),
            attempt: 0,
            max_ring: config.first_ring,
            reserved: config.reserved,
            reserving: config.reserved,
            register,
            takeover: Takeover::default(),
            congested: false,
            changing: None,
            outdated: BTreeMap::new(),
            next_probe: now,
            calm_from: now,
            small_probes: 0,
            next_judgement: now,
            merge_since: None,
            patient_until: Time::default(),
            wake_at: None,
            leaving: None,
            leave_at: None,
            stopped: false,
            effects: Vec::new(),
            counters: Counters::default(),
            config,
        };
        if !invariant!(is_listed, "{me:?} is not in its node list") {
            ring.fail();
            return ring;
        }
        let members = BTreeSet::from([me]);
        let verdict = quorum::count(&BTreeMap::from([(me, ring.register.ballot(&members))]));
        ring.quorate = verdict.quorate;
        ring.counters.views += 1;
        let view = View {
            ring: id,
            joined: members.clone(),
            members,
            departed: Vec::new(),
            quorate: verdict.quorate,
            votes: verdict.votes,
            expected_votes: verdict.expected_votes,
        };
        ring.register.installed(&view, verdict.seen_all, now);
        ring.effects.push(Effect::View(view));
        ring
    }

    /// What is to be done, in order; empties the list.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// A packet came in from that start of a node of the list.
    ///
    /// # Errors
    /// It is no packet; nothing changed but that the node was heard.
    pub fn packet(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        body: Bytes,
        now: Time,
    ) -> Result<(), WireError> {
        if self.stopped || from == self.config.me || !self.config.nodes.contains_key(&from) {
            return Ok(());
        }
        if self.detector.heard(from, incarnation, now) {
            // It should know at once that it is heard: that is what it waits for.
            self.hurry(now);
        }
        match Packet::decode(body)? {
            Packet::Probe(probe) => self.on_probe(from, incarnation, &probe, now),
            Packet::Token(token) => self.on_token(token, now),
            Packet::Data(data) => self.on_data(data),
            Packet::Join(join) => self.on_join(from, incarnation, &join, now),
            Packet::Commit(commit) => {
                self.in_parts = false;
                self.on_commit(commit, now);
            }
            Packet::Part(part) => {
                if let Some(commit) = self.assemblies.add(from, incarnation, part) {
                    self.in_parts = true;
                    self.on_commit(commit, now);
                }
            }
            Packet::Wake(id) => self.on_wake(id, now),
            Packet::Held(id, hop) => {
                if id == self.circle.id && hop >= self.circle.hop {
                    self.circle.resend = None;
                }
            }
        }
        Ok(())
    }

    /// A packet came by multicast. It does not count as a sign of life: the token needs unicast, so only that may
    /// decide who is a member.
    ///
    /// # Errors
    /// It is no packet; nothing changed.
    pub fn multicast_packet(&mut self, body: Bytes) -> Result<(), WireError> {
        if let Packet::Data(data) = Packet::decode(body)?
            && !self.stopped
        {
            self.on_data(data);
        }
        Ok(())
    }

    /// Somebody new is there: says at once what it must know to come together with this node.
    pub fn hurry(&mut self, now: Time) {
        self.be_alert(now);
        self.next_probe = now;
        self.small_probes = 0;
    }

    /// Queues a message. Call [`Ring::flush`] after the last of several.
    pub fn submit(&mut self, data: Bytes) {
        self.outbox.push(data);
    }

    /// Sends what is queued, if that is possible now.
    pub fn flush(&mut self, now: Time) {
        if self.stopped || self.outbox.is_empty() || !matches!(self.state, State::Operational) {
            return;
        }
        if self.circle.members.len() == 1 {
            self.order_alone();
        } else if let Some((token, _)) = self.circle.held.take() {
            (self.circle.idle, self.circle.settled) = (0, 0);
            self.visit_circle(token, now);
        } else if self.wake_at.is_none() {
            self.wake_at = Some(now + self.config.timing.retransmit);
            if self.circle.idle > 0 {
                self.wake();
            }
        }
        self.finish_leave();
    }

    /// Ring numbers below `upto` are stored.
    pub fn reserved(&mut self, upto: u64, now: Time) {
        self.reserved = self.reserved.max(upto);
        self.check_agreement(now);
    }

    /// The disk has what the register wanted to keep. The others are told at once: if this node were lost
    /// before, they might go on waiting for the vote of one that does not count any more.
    pub fn electorates_stored(&mut self, now: Time) {
        self.register.stored();
        self.hurry(now);
    }

    /// The host of a node says that nothing listens there.
    pub fn refused(&mut self, node: NodeId) {
        self.detector.refused(node);
    }

    /// A device reports that a node is off: it is given up as soon as it has missed a few probes and
    /// the other members are heard. If it is heard after this (it was switched on again meanwhile), nothing happens.
    pub fn declare_dead(&mut self, node: NodeId) {
        self.detector.declared_dead(node);
    }

    /// Ends `wait_for_all`; the ring is formed again if that gives it quorum.
    pub fn stop_waiting(&mut self) {
        self.register.stop_waiting();
    }

    /// Takes these nodes for off until they return; the ring is formed again if that gives it quorum.
    pub fn continue_without(&mut self, nodes: BTreeSet<NodeId>) {
        self.register.continue_without(nodes);
    }

    /// Sets what the other nodes wait for before they take over the resources of this one.
    pub fn set_takeover(&mut self, takeover: Takeover) {
        self.takeover = takeover;
    }

    /// This process did not run for so long, which `now` leaves out. `true`: what has come in
    /// meanwhile is out of date and must not be handed over.
    pub fn resumed(&mut self, pause: Duration, now: Time) -> bool {
        self.hurry(now);
        self.detector.woke(pause, now);
        self.report_pause(pause);
        let (fresh, dead_after) = (self.detector.fresh(), self.config.timing.dead_after);
        // On a starved machine shorter ones come in rows, and must not add up.
        let long = pause >= STALE.min(dead_after / 2);
        if long {
            self.detector.paused(pause, now);
            // Who still wants what it has said will say it again.
            self.opinions.iter_mut().for_each(Opinion::settle);
        }
        if pause >= dead_after {
            // The others have excluded this node, or have been paused too.
            if self.takeover == Takeover::AfterFencing {
                // In the first case their next probe shows it. In the second, they may resume a little later.
                self.detector.restart_timeouts(now);
            } else {
                // They may be taking over, so the view ends unless they are heard at once.
                let latest = now.before(dead_after - fresh.min(dead_after));
                self.detector.forget(latest);
                self.since = self.since.min(latest);
            }
            if matches!(self.state, State::Commit(_) | State::Recovery(_)) {
                self.gather(now);
            }
        }
        if matches!(self.state, State::Operational) && self.circle.members.len() > 1 {
            self.proof = Proof::Wanted;
            if let Some((token, _)) = self.circle.held.take() {
                self.release(token, now);
                self.proof = Proof::Asked(self.circle.hop);
            }
            self.wake();
        }
        long
    }

    /// Takes other times while the ring goes on. The other nodes are to take the same within
    /// [`CHANGE`]: for so long both the old and the new times are kept to.
    pub fn set_timing(&mut self, timing: Timing, now: Time) {
        let old = self.config.timing;
        let probe = old.probe.max(timing.probe);
        self.config.timing = old.until_all_have(&timing);
        // The others may go on probing as seldom as before.
        self.detector.set_timing(Timing { probe, ..self.config.timing });
        self.changing = Some((now + CHANGE, timing));
        self.be_alert(now);
    }

    /// The times in force.
    pub fn timing(&self) -> &Timing {
        &self.config.timing
    }

    /// Leaves after everything queued was ordered, or at the latest after two token times.
    pub fn leave(&mut self, now: Time) {
        if self.leaving.is_none() {
            self.leaving = Some(now + self.config.timing.token * 2);
            self.outbox.leave();
            self.flush(now);
        }
    }

    /// The layer above does not keep up (or does again): while so, nobody orders new messages.
    pub fn set_congested(&mut self, congested: bool, now: Time) {
        let relieved = self.congested && !congested;
        self.congested = congested;
        if relieved {
            self.flush(now);
        }
    }

    /// When [`Ring::tick`] must be called at the latest.
    pub fn deadline(&self) -> Time {
        let timing = &self.config.timing;
        let mut at = self.next_probe;
        let mut earlier = |time: Time| at = at.min(time);
        if let Some(time) = self.leaving {
            earlier(time);
        }
        let chooses = matches!(self.state, State::Operational | State::Gather(_));
        if let Some(choice) = self.choice.as_ref().filter(|_| chooses) {
            earlier(choice.resend_at);
            earlier(choice.deadline);
        }
        match &self.state {
            State::Operational if self.circle.members.len() > 1 => {
                let circle = &self.circle;
                // A token that rests goes on with the first probe after its time.
                if circle.held.is_none() {
                    earlier(circle.token_at + timing.token);
                }
                circle.resend.iter().for_each(|resend| earlier(resend.at));
                self.wake_at.into_iter().for_each(&mut earlier);
            }
            State::Operational | State::Gather(_) => {}
            State::Commit(forming) => {
                earlier(forming.deadline);
                forming.resend.iter().for_each(|resend| earlier(resend.at));
            }
            State::Recovery(recovery) => {
                earlier(recovery.circle.token_at + timing.token);
                recovery.resend.iter().for_each(|resend| earlier(resend.at));
                recovery.circle.resend.iter().for_each(|resend| earlier(resend.at));
            }
        }
        at
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Time) {
        if self.stopped {
            return;
        }
        if let Some((_, timing)) = self.changing.take_if(|(at, _)| now >= *at) {
            self.config.timing = timing;
            self.detector.set_timing(timing);
        }
        if now >= self.next_probe {
            self.plan_next_probe(now);
            self.follow_list(now);
            self.register.tick(self.working(), now);
            self.review_outdated_nodes(now);
            if self.working().is_some() && self.register.wants_another_vote() {
                self.gather(now);
            }
            self.probe(now);
            self.review_suspicions(now);
            self.judge(now);
        }
        if self.leaving.is_some_and(|at| now >= at) {
            self.go();
            return;
        }
        match &mut self.state {
            State::Operational => {
                self.tick_operational(now);
                self.tick_choice(now);
            }
            State::Gather(_) => self.tick_choice(now),
            State::Commit(_) | State::Recovery(_) => self.tick_forming(now),
        }
    }

    /// The protocol's state, for people.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            State::Operational => "operational",
            State::Gather(_) => "gather",
            State::Commit(_) => "commit",
            State::Recovery(_) => "recovery",
        }
    }

    /// Rings that can be formed before the disk must have stored more numbers.
    pub fn numbers_left(&self) -> u64 {
        self.reserved.saturating_sub(self.max_ring + 1)
    }

    /// The installed ring.
    pub fn id(&self) -> RingId {
        self.circle.id
    }

    /// Time since each other node was heard.
    pub fn silence(&self, node: NodeId, now: Time) -> Option<Duration> {
        self.detector.silence(node, now)
    }

    /// Pairs of nodes that work and of which the first does not hear the second.
    pub fn deaf(&self, now: Time) -> Vec<(NodeId, NodeId)> {
        self.detector.deaf(now)
    }

    /// Whether a node is heard, but none of its large packets.
    pub fn hears_only_small(&self, node: NodeId, now: Time) -> bool {
        self.detector.hears_only_small(node, now)
    }

    /// Messages waiting in the outbox keep the driver from taking more than a window's worth.
    pub fn backlog(&self) -> u32 {
        self.outbox.packets(self.payload())
    }

    /// The memory that the unfinished messages of all senders take, in bytes.
    pub fn unfinished(&self) -> usize {
        self.reassembly.reserved()
    }

    /// Who counts for quorum: the driver stores what it wants to keep.
    pub fn register(&mut self) -> &mut Register {
        &mut self.register
    }

    // --- shared by the states ---

    /// The ring in which this node works and has not begun to agree on another one.
    pub(super) fn working(&self) -> Option<RingId> {
        matches!(self.state, State::Operational).then_some(self.circle.id)
    }

    /// The largest payload of a data packet.
    pub(super) fn payload(&self) -> usize {
        self.config.max_packet.saturating_sub(super::wire::DATA_OVERHEAD).max(64)
    }

    pub(super) fn send(&mut self, to: Target, packet: &Packet) {
        self.effects.push(Effect::Send { to, body: packet.encode() });
    }

    pub(super) fn resend(&mut self, resend: &Resend) {
        let to = Target::One(resend.to);
        let sends = resend.bodies.iter().map(|body| (to.clone(), body.clone()));
        self.effects.extend(sends.map(|(to, body)| Effect::Send { to, body }));
    }

    /// Makes sure that a ring number may be used; `false`: not yet, the disk was asked.
    pub(super) fn may_use(&mut self, seq: u64) -> bool {
        if seq + RESERVE / 2 >= self.reserved && self.reserving <= seq + RESERVE / 2 {
            self.reserving = seq + RESERVE;
            self.effects.push(Effect::Reserve(self.reserving));
        }
        seq < self.reserved
    }

    /// Alone, the word of leaving needs no answer.
    fn finish_leave(&mut self) {
        if self.leave_at.is_some() && self.circle.members.len() == 1 {
            self.go();
        }
    }

    /// Stops as if the process had crashed, which the other nodes recover from safely. A farewell would tell them that
    /// this node need not be fenced.
    pub(super) fn fail(&mut self) {
        (self.stopped, self.quorate) = (true, false);
        self.effects.push(Effect::Failed);
    }

    /// Says goodbye (three times, as packets get lost) and stops.
    pub(super) fn go(&mut self) {
        if self.stopped {
            return;
        }
        self.stopped = true;
        let leave = self.farewell();
        for _ in 0..3 {
            self.send(Target::All, &leave);
        }
        self.effects.push(Effect::Stopped);
    }
}
