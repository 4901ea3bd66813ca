//! The state machine that connects rounds, ordering, leases and votes.

mod views;

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use crm_messaging::config::Keyring;
use crm_messaging::group::{Event, NodeId, SendError};
use crm_messaging::quorum::NodeList;

use crate::confirmations::Confirmations;
use crate::lease::{Grants, Lease};
use crate::order::{Order, Received};
use crate::outbox::Outbox;
use crate::peers::Peers;
use crate::round::Round;
use crate::seal::Seal;
use crate::votes::Votes;
use crate::wire::{Body, Data, Frame, from_ms, to_ms};
use crate::{CorosyncRing, Notice, Process, Timing};
use views::{Candidacy, LastView, Numbers};

/// How long a daemon may stall while its Corosync runs. Its supervisor replaces it after 20 s.
const TOLERATED_STALL: Duration = Duration::from_secs(25);

/// What an adapter starts with.
pub struct Config {
    /// This daemon, as Corosync names it.
    pub local: Process,
    /// A random number that identifies this start.
    pub incarnation: u64,
    /// The cluster keys.
    pub keys: Keyring,
    /// The name from which, with the keys, the encryption keys are derived.
    pub cluster_name: String,
    /// The node list in effect.
    pub list: NodeList,
    /// Corosync's timeouts.
    pub timing: Timing,
    /// Ring numbers that this node has never used, and has reserved on its disk.
    pub numbers: Range<u64>,
}

/// What the adapter's driver has to do.
#[derive(Debug)]
pub enum Output {
    /// Send this to the process group. Frames must keep their order, but may be lost.
    Multicast(Bytes),
    /// Store that ring numbers below this one may be used, then call [`Adapter::reserved`].
    Reserve(u64),
    /// Set Corosync's key `quorum.cancel_wait_for_all`.
    CancelWaitForAll,
    /// Pass this to the controller.
    Event(Event),
    /// Leave the process group. Nothing follows.
    Stopped,
}

/// Counters and findings, for the status.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    /// Own messages that were ordered.
    pub ordered: u64,
    /// Messages of all members that were delivered.
    pub delivered: u64,
    /// Frames that were sent again after a loss.
    pub resent: u64,
    /// Views since the start.
    pub views: u64,
    /// Frames sent.
    pub frames_out: u64,
    /// Frames received.
    pub frames_in: u64,
    /// Frames that were not sealed with a cluster key by their sender.
    pub unauthentic: u64,
    /// Frames that had been received before.
    pub replayed: u64,
    /// The processes whose last frame was unauthentic.
    pub strangers: Vec<Process>,
    /// The other daemons do not admit this node, because it is not in their node list.
    pub is_unlisted: bool,
    /// How much longer a view is withheld for the watchdogs of absent nodes.
    pub withheld_for: Option<Duration>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Life {
    Running,
    Leaving,
    Stopped,
}

/// Corosync's current ring.
struct Ring {
    id: CorosyncRing,
    nodes: BTreeSet<NodeId>,
    since: Duration,
}

/// This node's frames on their way through CPG.
#[derive(Default)]
struct Sending {
    serial: u64,
    /// The serial number of the last frame that has come back.
    returned: u64,
    /// The count in the last echo of this view.
    echoed: u64,
    /// The outstanding heartbeat, and when it was sent.
    heartbeat: Option<(u64, Duration)>,
    next_heartbeat: Duration,
}

/// See the [crate]. Call [`Adapter::poll`] after any other method that changes it, and at [`Adapter::wake_at`].
pub struct Adapter {
    local: Process,
    incarnation: u64,
    timing: Timing,
    watchdog: Duration,
    life: Life,
    seal: Seal,
    peers: Peers,
    ring: Option<Ring>,
    verdict: Option<(CorosyncRing, bool)>,
    verdict_since: Duration,
    round: Round,
    candidacy: Candidacy,
    numbers: Numbers,
    votes: Votes,
    confirmations: Confirmations,
    view: LastView,
    /// Present while the last view delivers messages through CPG.
    order: Option<Order>,
    /// Absent while this node is in a view of its own that does not use CPG.
    lease: Option<Lease>,
    /// When the next call was due after the last [`Adapter::poll`].
    call_due: Option<Duration>,
    grants: Grants,
    outbox: Outbox,
    sending: Sending,
    /// Events, each with the time before which it is withheld.
    events: VecDeque<(Duration, Event)>,
    outputs: Vec<Output>,
    stats: Stats,
}

impl Adapter {
    /// An adapter whose process is joining the group. Unlike the ring, it does not begin with a view of this node alone.
    pub fn new(config: Config, now: Duration) -> Adapter {
        Adapter {
            local: config.local,
            incarnation: config.incarnation,
            timing: config.timing,
            watchdog: Duration::ZERO,
            life: Life::Running,
            seal: Seal::new(&config.keys, &config.cluster_name),
            peers: Peers::default(),
            ring: None,
            verdict: None,
            verdict_since: now,
            round: Round::new(),
            candidacy: Candidacy::default(),
            numbers: Numbers::new(config.numbers),
            votes: Votes::new(config.list),
            confirmations: Confirmations::default(),
            view: LastView::default(),
            order: None,
            lease: Some(Lease::new(now, config.timing.lease())),
            call_due: None,
            grants: Grants::new(now),
            outbox: Outbox::default(),
            sending: Sending::default(),
            events: VecDeque::new(),
            outputs: Vec::new(),
            stats: Stats::default(),
        }
    }

    /// Queues a message for all members.
    ///
    /// # Errors
    /// The queue is full, the message is too large, or the adapter is leaving.
    pub fn send(&mut self, message: &Bytes) -> Result<(), SendError> {
        if self.life == Life::Running { self.outbox.push(message) } else { Err(SendError::Stopped) }
    }

    /// Leaves once all queued messages are ordered.
    pub fn leave(&mut self) {
        if self.life == Life::Running {
            self.life = Life::Leaving;
        }
    }

    /// This node has been fenced or confirmed as off.
    pub fn declare_off(&mut self, node: NodeId) {
        self.confirmations.declare_off(node);
    }

    /// Ends the daemon's own `wait_for_all`, and Corosync's if all absent nodes are declared off.
    pub fn stop_waiting(&mut self) {
        self.confirmations.stop_waiting();
        self.candidacy.wants_round |= self.votes.stop_waiting();
    }

    /// No longer requires the daemons of these nodes, which are confirmed as off. Corosync's verdict is still required.
    pub fn continue_without(&mut self, nodes: BTreeSet<NodeId>) {
        self.votes.continue_without(nodes);
        self.candidacy.wants_round = true;
    }

    /// Begins a change to a node list that is on this node's disk.
    pub fn set_list(&mut self, list: NodeList) {
        self.candidacy.wants_round |= self.votes.add_list(list);
    }

    /// Uses these keys from now on.
    pub fn set_keys(&mut self, keys: &Keyring) {
        self.seal.set_keys(keys);
    }

    /// Corosync's timeouts have been read again. The members agree on their leases in a round.
    pub fn set_timing(&mut self, timing: Timing) {
        self.candidacy.wants_round |= std::mem::replace(&mut self.timing, timing) != timing;
    }

    /// This node's watchdog is armed with this timeout, or not at all.
    pub fn set_watchdog(&mut self, timeout: Option<Duration>) {
        self.watchdog = timeout.unwrap_or_default();
    }

    /// [`Output::Reserve`] is done.
    pub fn reserved(&mut self, upto: u64) {
        self.numbers.stored(upto);
    }

    /// Whether the newest view has quorum.
    pub fn is_quorate(&self) -> bool {
        self.view.quorate
    }

    /// Whether the last [`Adapter::poll`] has held back a view.
    pub fn withholds_view(&self) -> bool {
        self.events.front().is_some_and(|(not_before, _)| !not_before.is_zero())
    }

    /// Corosync's timeouts.
    pub fn timing(&self) -> Timing {
        self.timing
    }

    /// The time from the failure of a node until the view without it is delivered.
    pub fn failure_timeout(&self) -> Duration {
        match self.watchdog {
            Duration::ZERO => self.timing.token + self.timing.consensus,
            watchdog => self.timing.lease() + watchdog,
        }
    }

    /// The newest node list.
    pub fn list(&self) -> &NodeList {
        self.votes.newest()
    }

    /// The current counters and findings.
    pub fn stats(&self, now: Duration) -> Stats {
        Stats {
            strangers: self.peers.unauthentic().collect(),
            withheld_for: self
                .events
                .iter()
                .map(|(at, _)| *at)
                .max()
                .and_then(|at| at.checked_sub(now)),
            ..self.stats.clone()
        }
    }

    /// Takes an event of Corosync.
    pub fn handle(&mut self, now: Duration, notice: Notice) {
        // Where a watchdog replaces fencing, a daemon that was paused must not act on its backlog as if it still had quorum.
        self.check_lease(now);
        if self.life == Life::Stopped {
            return;
        }
        match notice {
            Notice::Message { from, data } => self.receive(now, from, &data),
            Notice::Verdict { ring, quorate } => {
                if self.verdict.replace((ring, quorate)) != self.verdict {
                    self.verdict_since = now;
                }
            }
            Notice::Group { members, ended } => {
                self.peers.set_members(&members);
                for process in
                    ended.iter().filter(|process| !self.peers.has_process_on(process.node))
                {
                    self.grants.revoke(process.node);
                }
                self.restart_round();
                self.await_restarts(now, ended.iter().map(|process| process.node));
            }
            Notice::Ring { id, nodes } => {
                self.candidacy.restarts = None;
                self.confirmations.on_ring(&nodes);
                self.ring = Some(Ring { id, nodes, since: now });
                self.restart_round();
            }
        }
    }

    /// Does what is due, and returns what the driver has to do.
    pub fn poll(&mut self, now: Duration) -> Vec<Output> {
        self.check_lease(now);
        self.check_restarts(now);
        if self.life != Life::Stopped {
            self.follow_confirmations();
            if self.can_send() {
                self.take_part_in_round(now);
                self.send_messages();
            }
            if self.can_send() && now >= self.sending.next_heartbeat {
                self.send_heartbeat(now);
            }
            self.deliver_locally();
            self.outputs.extend(self.numbers.request().map(Output::Reserve));
        }
        while let Some((_, event)) = self.events.pop_front_if(|(at, _)| *at <= now) {
            self.stats.delivered += u64::from(matches!(event, Event::Message { .. }));
            self.outputs.push(Output::Event(event));
        }
        self.call_due = self.wake_at();
        std::mem::take(&mut self.outputs)
    }

    /// When [`Adapter::poll`] is needed, unless something else happens first.
    pub fn wake_at(&self) -> Option<Duration> {
        let heartbeat = self.can_send().then_some(self.sending.next_heartbeat);
        let times = [
            heartbeat,
            self.candidacy.restarts.as_ref().map(|(until, _)| *until),
            self.view_expires(),
            self.events.front().map(|(at, _)| *at),
        ];
        times.into_iter().flatten().min().filter(|_| self.life != Life::Stopped)
    }

    /// Whether the others may assume that a lost node has been reset once its lease and its watchdog have expired. Otherwise
    /// they wait for a fence device, and a lease may be exceeded.
    fn is_lease_binding(&self) -> bool {
        !self.watchdog.is_zero() || self.grants.knows_watchdog()
    }

    fn tolerated_stall(&self) -> Duration {
        if self.is_lease_binding() { Duration::ZERO } else { TOLERATED_STALL }
    }

    /// When this node gives up its view, unless the members confirm it.
    fn view_expires(&self) -> Option<Duration> {
        Some(self.lease.as_ref()?.expires(self.tolerated_stall()))
    }

    /// The processes that have been silent for `token` and this much longer.
    fn silent_processes(&self, stall: Duration) -> impl Iterator<Item = Process> + '_ {
        self.peers.silent(self.timing.missed_heartbeats(stall))
    }

    /// A node that waits for its disk stays silent, so that the others form a view without it if that takes too long.
    fn can_send(&self) -> bool {
        self.peers.contains(self.local) && !self.numbers.is_waiting()
    }

    fn stop(&mut self) {
        self.life = Life::Stopped;
        self.outputs.extend(self.events.drain(..).map(|(_, event)| Output::Event(event)));
        self.outputs.push(Output::Stopped);
    }

    fn fail(&mut self, reason: String) {
        self.events = [(Duration::ZERO, Event::Failed(reason))].into();
        self.stop();
    }

    fn receive(&mut self, now: Duration, from: Process, sealed: &[u8]) {
        self.stats.frames_in += 1;
        let Some((frame, hash)) = self.seal.open(from, sealed) else {
            self.stats.unauthentic += 1;
            return self.peers.note_unauthentic(from);
        };
        let is_own = from == self.local;
        if (is_own && frame.incarnation != self.incarnation) || !self.peers.accept(from, &frame) {
            self.stats.replayed += 1;
            return;
        }
        self.grants.note_watchdog(from.node, from_ms(frame.watchdog_ms));
        let heartbeat = if is_own { self.own_frame_returned(frame.serial) } else { None };
        match frame.body {
            Some(Body::Offer(offer)) => self.on_offer(from, offer, hash),
            Some(Body::Enter(enter)) => self.on_enter(now, from, enter),
            Some(Body::Data(data)) => self.on_data(now, from, data, hash, heartbeat),
            None => {}
        }
    }

    /// Detects lost frames. If this one is the outstanding heartbeat, returns when it was sent.
    fn own_frame_returned(&mut self, serial: u64) -> Option<Duration> {
        if std::mem::replace(&mut self.sending.returned, serial) + 1 != serial {
            self.stats.resent += self.outbox.rewind() as u64;
            self.sending.echoed = 0;
            self.candidacy.note_loss(serial);
        }
        let (_, sent) = self.sending.heartbeat.take_if(|(number, _)| *number == serial)?;
        self.sending.next_heartbeat = sent + self.timing.heartbeat();
        self.peers.count_heartbeat(self.local);
        self.check_silence();
        Some(sent)
    }

    fn on_data(
        &mut self,
        now: Duration,
        from: Process,
        data: Data,
        hash: u64,
        heartbeat: Option<Duration>,
    ) {
        let (Some(order), Some(lease)) = (&mut self.order, &mut self.lease) else { return };
        let leaves = data.leaves;
        let received =
            order.receive(from, data, hash, |event| self.events.push_back((Duration::ZERO, event)));
        if received == Received::Foreign {
            return;
        }
        self.grants.extend(from.node, now);
        if let Some(sent) = heartbeat {
            lease.note_heartbeat(order.count(), sent);
        }
        lease.renew(order.received_by_all(self.local));
        match received {
            Received::Content if from == self.local && leaves => self.stop(),
            Received::Content if from == self.local => {
                self.stats.ordered += self.outbox.acknowledge() as u64
            }
            Received::Oversized => {
                self.fail(format!("node {} has sent a message above the size limit", from.node))
            }
            Received::Content | Received::Echo | Received::Foreign => {}
        }
    }

    fn send_messages(&mut self) {
        let Some(order) = &self.order else { return };
        if self.life == Life::Leaving
            && self.outbox.is_empty()
            && !order.holds_message_of(self.local.node)
        {
            self.outbox.push_leave();
        }
        let (echo, awaited) = (order.echo(), order.awaited_echo());
        while let Some(content) = self.outbox.next() {
            let data = Data {
                sequence: content.sequence,
                pieces: content.pieces,
                leaves: content.leaves,
                ..echo.clone()
            };
            self.multicast(Some(Body::Data(data)));
        }
        if awaited.is_some_and(|count| count > self.sending.echoed) {
            self.multicast(Some(Body::Data(echo)));
        }
    }

    /// One heartbeat is outstanding at a time. After `token` it is presumed lost.
    fn send_heartbeat(&mut self, now: Duration) {
        let serial = self.multicast(self.order.as_ref().map(|order| Body::Data(order.echo())));
        self.sending.heartbeat = Some((serial, now));
        self.sending.next_heartbeat = now + self.timing.token;
    }

    /// In a view of its own, this node orders its messages itself.
    fn deliver_locally(&mut self) {
        if self.lease.is_some() {
            return;
        }
        for data in self.outbox.take() {
            self.stats.ordered += 1;
            self.events.push_back((Duration::ZERO, Event::Message { from: self.local.node, data }));
        }
        if self.life == Life::Leaving {
            self.stop();
        }
    }

    /// Returns the serial number of the frame.
    fn multicast(&mut self, body: Option<Body>) -> u64 {
        if let Some(Body::Data(data)) = &body {
            self.sending.echoed = data.count;
        }
        self.sending.serial += 1;
        self.stats.frames_out += 1;
        let frame = Frame {
            incarnation: self.incarnation,
            serial: self.sending.serial,
            watchdog_ms: to_ms(self.watchdog),
            body,
        };
        self.outputs.extend(self.seal.seal(self.local, &frame).map(Output::Multicast));
        frame.serial
    }
}
