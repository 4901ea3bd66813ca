//! One node's instance of the protocol: its variables, and the dispatch of packets and timeouts.
//!
//! [`Ring`] reads no clock and does no input or output, so a simulation can drive many instances. The handlers are in
//! the modules that [`super`] lists.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::detector::Detector;
use super::nodeset::{NodeSet, Roster};
use super::pack::{Outbox, Reassembly};
use super::parts::Assemblies;
use super::state::{Confirmation, Proposal, ReceivedJoin, State};
use super::suspect::Suspect;
use super::timing::Timing;
use super::token_ring::TokenRing;
use super::types::{Counters, Effect, Incarnation, RingConfig, Seq, Target, Time};
use super::wire::{DATA_OVERHEAD, Packet, WireError};
use crate::engine::MAX_MESSAGE;
use crate::group::{NodeId, RingId, Takeover, View};
use crate::invariant;
use crate::quorum::{self, Register};

/// How many ring sequence numbers one write to the disk reserves.
pub const RESERVE: u64 = 1000;
/// The time within which all nodes adopt new timeouts.
pub const CHANGE: Duration = Duration::from_secs(10);

/// One node's instance of the ring protocol.
#[derive(Debug)]
pub struct Ring {
    pub(super) config: RingConfig,
    pub(super) state: State,
    stopped: bool,
    pub(super) effects: Vec<Effect>,
    /// Statistics for monitoring.
    pub counters: Counters,

    // The nodes.
    /// The node list. `config.nodes` also has the removed nodes that are still members or voters.
    pub(super) listed: BTreeMap<NodeId, u32>,
    /// Assigns an index to each node of `config.nodes`.
    pub(super) roster: Roster,
    /// This node's index in the roster.
    pub(super) me: usize,

    // The installed ring. It stays in place, as the old ring, until Recovery installs the next one.
    pub(super) current: TokenRing,
    pub(super) installed_at: Time,
    /// The incarnations with which its members entered it.
    pub(super) incarnations: BTreeMap<NodeId, Incarnation>,
    pub(super) confirmation: Confirmation,
    /// The members that have announced that they leave.
    pub(super) left: BTreeSet<NodeId>,
    /// The members that have restarted, according to another member.
    pub(super) reported_restarts: BTreeSet<NodeId>,

    // Ordering.
    pub(super) outbox: Outbox,
    pub(super) reassembly: Reassembly,
    /// The last packet of the installed ring that has been delivered.
    pub(super) delivered: Seq,
    /// The application does not keep up with the deliveries.
    pub(super) congested: bool,
    /// When to ask the representative for the token again, while messages wait for it.
    pub(super) wake_at: Option<Time>,

    // Failure detection.
    pub(super) detector: Detector,
    pub(super) suspects: BTreeMap<NodeId, Suspect>,
    /// When each outdated node last sent a full-size probe.
    pub(super) outdated: BTreeMap<NodeId, Time>,
    pub(super) next_probe_at: Time,
    /// When probes change to the lower rate, unless something happens before.
    pub(super) calm_from: Time,
    /// The number of probes before the next full-size one.
    pub(super) small_probes_left: u32,
    /// Incoming probes cause no review of the membership before this time.
    pub(super) next_review_at: Time,
    /// New timeouts, and when they fully replace the old ones.
    pub(super) next_timing: Option<(Time, Timing)>,

    // The next ring.
    pub(super) proposal: Option<Proposal>,
    /// Increases whenever this node announces another proposal.
    pub(super) join_attempt: u64,
    /// The latest join message of each node, by its index.
    pub(super) joins: Vec<ReceivedJoin>,
    /// Since when the installed ring could merge with other nodes.
    pub(super) can_merge_since: Option<Time>,
    /// Until then, a surviving majority waits for a restarting member, so that the restart costs only one view.
    pub(super) awaits_restarts_until: Time,
    pub(super) commit_parts: Assemblies,
    /// The commit token that is being passed on travels in parts.
    pub(super) splits_commit_token: bool,

    // Ring sequence numbers.
    /// The highest one to which this node has committed.
    pub(super) my_ring_seq: u64,
    /// The highest one in any probe.
    pub(super) highest_probed_ring_seq: u64,
    /// The numbers below this are reserved on disk.
    pub(super) reserved: u64,
    /// The highest reservation that has been requested.
    requested_reservation: u64,

    // Quorum.
    pub(super) register: Register,
    /// The installed ring has quorum.
    pub(super) quorate: bool,
    pub(super) takeover: Takeover,
    /// The members that wait for the quorum device's decision, and since when.
    pub(super) device_wait: Option<(NodeSet, Time)>,

    // Leaving.
    /// When this node stops even if the others lack some of its messages.
    pub(super) leave_deadline: Option<Time>,
    /// The packet of the installed ring that announces its departure.
    pub(super) leave_seq: Option<Seq>,
}

impl Ring {
    /// Starts in a ring of this node alone, whose view is the first effect. The node list decides quorum.
    pub fn new(config: RingConfig, now: Time) -> Ring {
        let register = Register::plain(config.me, config.nodes.clone(), config.quorum);
        Ring::with_register(config, register, now)
    }

    /// As [`Ring::new`], with a register that decides quorum.
    pub fn with_register(config: RingConfig, register: Register, now: Time) -> Ring {
        let me = config.me;
        let id = RingId { seq: config.first_ring, representative: me };
        let roster = Roster::new(config.nodes.keys().copied());
        let votes = config.nodes.values().copied().collect();

        let is_listed = roster.index(me).is_some();
        let my_index = roster.index(me).unwrap_or_default();

        let mut ring = Ring {
            state: State::Operational,
            stopped: false,
            effects: Vec::new(),
            counters: Counters::default(),

            listed: config.nodes.clone(),
            roster: roster.clone(),
            me: my_index,

            current: TokenRing::new(id, me, BTreeSet::from([me]), config.window, now),
            installed_at: now,
            incarnations: BTreeMap::from([(me, config.incarnation)]),
            confirmation: Confirmation::Confirmed,
            left: BTreeSet::new(),
            reported_restarts: BTreeSet::new(),

            outbox: Outbox::default(),
            reassembly: Reassembly::new(MAX_MESSAGE),
            delivered: Seq(0),
            congested: false,
            wake_at: None,

            detector: Detector::new(my_index, config.timing, roster.clone(), votes),
            suspects: BTreeMap::new(),
            outdated: BTreeMap::new(),
            next_probe_at: now,
            calm_from: now,
            small_probes_left: 0,
            next_review_at: now,
            next_timing: None,

            proposal: None,
            join_attempt: 0,
            joins: (0..roster.len()).map(|_| ReceivedJoin::default()).collect(),
            can_merge_since: None,
            awaits_restarts_until: Time::default(),
            commit_parts: Assemblies::default(),
            splits_commit_token: false,

            my_ring_seq: config.first_ring,
            highest_probed_ring_seq: 0,
            reserved: config.reserved,
            requested_reservation: config.reserved,

            register,
            quorate: false,
            takeover: Takeover::default(),
            device_wait: None,

            leave_deadline: None,
            leave_seq: None,

            config,
        };

        // Without an index of its own, this node would speak for another one.
        if invariant!(is_listed, "{me:?} is not in its node list") {
            ring.report_first_view(now);
        } else {
            ring.fail();
        }
        ring
    }

    fn report_first_view(&mut self, now: Time) {
        let members = self.current.members.clone();
        let ballot = self.register.ballot(&members);
        let verdict = quorum::count(&BTreeMap::from([(self.config.me, ballot)]));

        let view = View {
            ring: self.current.id,
            joined: members.clone(),
            members,
            departed: Vec::new(),
            quorate: verdict.quorate,
            votes: verdict.votes,
            expected_votes: verdict.expected_votes,
        };
        self.report_view(view, verdict.seen_all, now);
    }

    /// Takes the effects that the driver has to perform, in their order.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    // --- packets ---

    /// Handles an authenticated packet from this incarnation of a node.
    ///
    /// # Errors
    /// The packet is malformed. It still counts as a sign of life.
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

        // A node that has just appeared cannot join until it learns that it is heard.
        let has_appeared = self.detector.on_packet(from, incarnation, now);
        if has_appeared {
            self.hurry(now);
        }

        match Packet::decode(body)? {
            Packet::Probe(probe) => self.on_probe(from, incarnation, &probe, now),
            Packet::Token(token) => self.on_token(token, now),
            Packet::Data(data) => self.on_data(data),
            Packet::Join(join) => self.on_join(from, incarnation, &join, now),
            Packet::Commit(token) => {
                self.splits_commit_token = false;
                self.on_commit_token(token, now);
            }
            Packet::Part(part) => {
                if let Some(token) = self.commit_parts.add(from, incarnation, part) {
                    self.splits_commit_token = true;
                    self.on_commit_token(token, now);
                }
            }
            Packet::Wake(ring) => self.on_wake(ring, now),
            Packet::Held(ring, token_seq) => self.on_held(ring, token_seq),
        }
        Ok(())
    }

    /// Handles a packet that has arrived by multicast. It is no sign of life: the token needs unicast, so only unicast
    /// may decide who is a member.
    ///
    /// # Errors
    /// The packet is malformed. Nothing has changed.
    pub fn multicast_packet(&mut self, body: Bytes) -> Result<(), WireError> {
        if let Packet::Data(data) = Packet::decode(body)?
            && !self.stopped
        {
            self.on_data(data);
        }
        Ok(())
    }

    // --- timeouts ---

    /// The latest time at which [`Ring::tick`] must be called.
    pub fn deadline(&self) -> Time {
        let token_loss = self.config.timing.token;
        let proposal_due = self.proposal.as_ref().map(|it| it.repeat_at.min(it.deadline));

        let mut earliest = self.next_probe_at;
        let mut consider = |time: Option<Time>| earliest = earliest.min(time.unwrap_or(earliest));
        consider(self.leave_deadline);

        match &self.state {
            State::Operational => {
                consider(proposal_due);
                if !self.current.is_singleton() {
                    // A held token has no timer of its own. It is released with the next probe after its time.
                    let is_circulating = self.current.held.is_none();
                    consider(is_circulating.then(|| self.current.token_seen_at + token_loss));
                    consider(self.current.retransmission.as_ref().map(|it| it.due_at));
                    consider(self.wake_at);
                }
            }
            State::Gather(_) => consider(proposal_due),
            State::Commit(commit) => {
                consider(Some(commit.deadline));
                consider(Some(commit.retransmission.due_at));
            }
            State::Recovery(recovery) => {
                consider(Some(recovery.new_ring.token_seen_at + token_loss));
                consider(recovery.commit_retransmission.as_ref().map(|it| it.due_at));
                consider(recovery.new_ring.retransmission.as_ref().map(|it| it.due_at));
            }
        }
        earliest
    }

    /// Handles the timeouts that have expired.
    pub fn tick(&mut self, now: Time) {
        if self.stopped {
            return;
        }

        if let Some((_, timing)) = self.next_timing.take_if(|(at, _)| now >= *at) {
            self.config.timing = timing;
            self.detector.set_timing(timing);
        }

        if now >= self.next_probe_at {
            self.on_probe_timeout(now);
        }

        if self.leave_deadline.is_some_and(|at| now >= at) {
            self.stop();
            return;
        }

        match self.state {
            State::Operational => {
                self.tick_token(now);
                self.tick_proposal(now);
            }
            State::Gather(_) => self.tick_proposal(now),
            State::Commit(_) => self.tick_commit(now),
            State::Recovery(_) => self.tick_recovery(now),
        }
    }

    /// Does the periodic work, all at once so that an idle node wakes up only for its probes.
    fn on_probe_timeout(&mut self, now: Time) {
        self.schedule_next_probe(now);
        self.update_roster(now);

        // Quorum is part of the view, so a change of the verdict needs a new ring.
        self.register.tick(self.operational_ring(), now);
        self.review_outdated_nodes(now);
        if self.is_operational() && self.register.wants_another_vote() {
            self.enter_gather(now);
        }

        self.send_probe(now);
        self.review_suspicions(now);
        self.review_membership(now);
    }

    // --- requests of the driver and the application ---

    /// Queues a message. Call [`Ring::flush`] after the last of several.
    pub fn submit(&mut self, data: Bytes) {
        self.outbox.push(data);
    }

    /// Sets whether the application is behind with the deliveries. While it is, no member orders new messages.
    pub fn set_congested(&mut self, congested: bool, now: Time) {
        let has_caught_up = self.congested && !congested;
        self.congested = congested;

        if has_caught_up {
            self.flush(now);
        }
    }

    /// Confirms an [`Effect::Reserve`]: the ring sequence numbers below `upto` are reserved on disk.
    pub fn reserved(&mut self, upto: u64, now: Time) {
        self.reserved = self.reserved.max(upto);
        self.check_consensus(now);
    }

    /// Confirms that the register's electorates are on disk.
    pub fn electorates_stored(&mut self, now: Time) {
        self.register.stored();

        // If this node failed before the others know, they might wait for a vote that does not count any more.
        self.hurry(now);
    }

    /// Reports that a node's host has refused a packet, because no process listens there.
    pub fn on_port_unreachable(&mut self, node: NodeId) {
        self.detector.on_port_unreachable(node);
    }

    /// Reports that a fence device has found a node off. It is excluded as soon as it has missed a few probes while the
    /// other members are heard. Any later packet from it revokes the report.
    pub fn declare_dead(&mut self, node: NodeId) {
        self.detector.declare_dead(node);
    }

    /// Ends `wait_for_all`. The ring is formed again if that gives it quorum.
    pub fn stop_waiting(&mut self) {
        self.register.stop_waiting();
    }

    /// Counts these nodes as off until they return. The ring is formed again if that gives it quorum.
    pub fn continue_without(&mut self, nodes: BTreeSet<NodeId>) {
        self.register.continue_without(nodes);
    }

    /// Sets what the other nodes wait for before they take over the resources of this one.
    pub fn set_takeover(&mut self, takeover: Takeover) {
        self.takeover = takeover;
    }

    /// Changes the timeouts of a running ring. The other nodes must do the same within [`CHANGE`]. Until then, this
    /// node satisfies both the old and the new timeouts.
    pub fn set_timing(&mut self, timing: Timing, now: Time) {
        let longest_probe = self.config.timing.probe.max(timing.probe);
        self.config.timing = self.config.timing.until_all_have(&timing);
        self.next_timing = Some((now + CHANGE, timing));

        // This node probes at the higher rate, but the others may use the lower one.
        self.detector.set_timing(Timing { probe: longest_probe, ..self.config.timing });
        self.probe_at_full_rate(now);
    }

    // --- queries ---

    /// The timeouts in force.
    pub fn timing(&self) -> &Timing {
        &self.config.timing
    }

    /// The name of the protocol's state.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            State::Operational => "operational",
            State::Gather(_) => "gather",
            State::Commit(_) => "commit",
            State::Recovery(_) => "recovery",
        }
    }

    /// How many rings can be formed before more sequence numbers must be reserved.
    pub fn numbers_left(&self) -> u64 {
        self.reserved.saturating_sub(self.my_ring_seq + 1)
    }

    /// The ID of the installed ring.
    pub fn id(&self) -> RingId {
        self.current.id
    }

    /// The time since the last packet of a node.
    pub fn silence(&self, node: NodeId, now: Time) -> Option<Duration> {
        self.detector.silence(node, now)
    }

    /// The pairs of running nodes of which the first does not hear the second.
    pub fn deaf(&self, now: Time) -> Vec<(NodeId, NodeId)> {
        self.detector.deaf_pairs(now)
    }

    /// Whether a node's small packets arrive, but none of its large ones.
    pub fn hears_only_small(&self, node: NodeId, now: Time) -> bool {
        self.detector.hears_only_small(node, now)
    }

    /// The number of packets that the queued messages will fill.
    pub fn backlog(&self) -> u32 {
        self.outbox.packets(self.max_payload())
    }

    /// The memory that the incomplete messages of all senders take, in bytes.
    pub fn unfinished(&self) -> usize {
        self.reassembly.reserved()
    }

    /// The quorum register, whose changes the driver stores.
    pub fn register(&mut self) -> &mut Register {
        &mut self.register
    }

    // --- shared by the handlers ---

    pub(super) fn is_operational(&self) -> bool {
        matches!(self.state, State::Operational)
    }

    /// Whether this node has committed to a new ring that it has not installed yet.
    pub(super) fn is_forming(&self) -> bool {
        matches!(self.state, State::Commit(_) | State::Recovery(_))
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped
    }

    /// The ID of the installed ring, if this node is Operational in it.
    pub(super) fn operational_ring(&self) -> Option<RingId> {
        self.is_operational().then_some(self.current.id)
    }

    /// The members of the installed ring.
    pub(super) fn members(&self) -> NodeSet {
        self.roster.set(&self.current.members)
    }

    /// The largest payload of a data packet.
    pub(super) fn max_payload(&self) -> usize {
        self.config.max_packet.saturating_sub(DATA_OVERHEAD).max(64)
    }

    pub(super) fn send(&mut self, to: Target, packet: &Packet) {
        self.effects.push(Effect::Send { to, body: packet.encode() });
    }

    /// Reports the view of the ring that has just been installed.
    pub(super) fn report_view(&mut self, view: View, seen_all: bool, now: Time) {
        self.quorate = view.quorate;
        self.counters.views += 1;
        self.register.installed(&view, seen_all, now);
        self.effects.push(Effect::View(view));
    }

    /// Asks the disk for more ring sequence numbers if few are reserved beyond `ring_seq`.
    pub(super) fn reserve_ahead(&mut self, ring_seq: u64) {
        let needed = ring_seq + RESERVE / 2;
        if needed >= self.reserved && needed >= self.requested_reservation {
            self.requested_reservation = ring_seq + RESERVE;
            self.effects.push(Effect::Reserve(self.requested_reservation));
        }
    }

    /// Whether a ring may have this sequence number. An unreserved one could be used again after a crash.
    pub(super) fn is_reserved(&self, ring_seq: u64) -> bool {
        ring_seq < self.reserved
    }

    /// Announces that this node has left, and stops.
    pub(super) fn stop(&mut self) {
        if self.stopped {
            return;
        }

        self.stopped = true;
        self.send_farewell();
        self.effects.push(Effect::Stopped);
    }

    /// Stops as if the process had crashed, which the other nodes recover from safely. A farewell would tell them that
    /// this node need not be fenced.
    pub(super) fn fail(&mut self) {
        self.stopped = true;
        self.quorate = false;
        self.effects.push(Effect::Failed);
    }
}
