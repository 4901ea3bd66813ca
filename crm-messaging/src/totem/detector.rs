//! The failure detector, which the paper does not have. It records who hears whom.
//!
//! Every probe reports when its sender last heard each other node. A node therefore knows when *any* survivor last
//! heard a silent member, and all survivors exclude that member at the same moment. A probe speaks only for its
//! sender, so a faulty node cannot separate two others.
//!
//! This file records the observations. [`failure`] decides which members have failed, and [`assessment`] which nodes
//! could share the next ring. Nodes of type `usize` are indices in the [`Roster`].

mod assessment;
mod failure;
mod peer;

use std::time::Duration;

pub(super) use self::assessment::{Assessment, LocalState};
use self::peer::Peer;
use super::nodeset::{NodeSet, Reindexing, Roster};
use super::pauses::Pauses;
use super::timing::Timing;
use super::types::{Incarnation, Time};
use super::wire::{Contact, Probe};
use crate::group::{NodeId, RingId};

/// The upper limit of [`Detector::recent`], however long the failure timeout is.
const LONGEST_RECENT: Duration = Duration::from_millis(800);

/// What this node knows about the reachability of all nodes.
#[derive(Debug)]
pub(super) struct Detector {
    me: usize,
    roster: Roster,
    /// The votes of each node, by index.
    votes: Vec<u32>,
    /// By index. This node's own entry has only `resumed_at`.
    peers: Vec<Peer>,
    /// The nodes that this one would take into its ring.
    accepted: NodeSet,

    timing: Timing,
    /// See [`Detector::recent`].
    recent: Duration,
    /// No failure timeout counts from before this time.
    timeouts_from: Time,

    /// This process's recent pauses, of any length.
    pauses: Pauses,
    /// The total length of its long pauses, after which it discards the packets in its sockets.
    long_pauses: Duration,
    /// When the last long pause ended.
    listening_since: Time,
}

impl Detector {
    /// A detector that has heard no node. `votes` are those of the roster's nodes.
    pub(super) fn new(me: usize, timing: Timing, roster: Roster, votes: Vec<u32>) -> Detector {
        Detector {
            me,
            peers: (0..roster.len()).map(|_| Peer::new(roster.len())).collect(),
            roster,
            votes,
            accepted: NodeSet::default(),
            timing,
            recent: recent_for(&timing),
            timeouts_from: Time::default(),
            pauses: Pauses::default(),
            long_pauses: Duration::ZERO,
            listening_since: Time::default(),
        }
    }

    /// Changes to another roster, in which this node has the index `me`.
    pub(super) fn reindex(
        &mut self,
        me: usize,
        reindexing: &Reindexing,
        roster: Roster,
        votes: Vec<u32>,
    ) {
        for peer in &mut self.peers {
            peer.has_heard = reindexing.list(std::mem::take(&mut peer.has_heard), || None);
            peer.accepted = reindexing.set(peer.accepted);
            peer.members = reindexing.set(peer.members);
            peer.closed_ports = reindexing.set(peer.closed_ports);
        }
        self.peers = reindexing.list(std::mem::take(&mut self.peers), || Peer::new(roster.len()));
        self.accepted = reindexing.set(self.accepted);

        self.me = me;
        self.roster = roster;
        self.votes = votes;
    }

    pub(super) fn set_timing(&mut self, timing: Timing) {
        self.timing = timing;
        self.recent = recent_for(&timing);
    }

    /// The age up to which a contact shows that a node is reachable now. It allows for a few lost probes.
    pub(super) fn recent(&self) -> Duration {
        self.recent
    }

    /// How long small packets count as contact after the last full-size probe. A longer gap indicates an MTU problem.
    fn full_probe_timeout(&self) -> Duration {
        self.recent * 10
    }

    /// The index of a node other than this one.
    fn peer_index(&self, node: NodeId) -> Option<usize> {
        self.roster.index(node).filter(|index| *index != self.me)
    }

    fn peer(&self, node: NodeId) -> Option<&Peer> {
        self.peer_index(node).map(|index| &self.peers[index])
    }

    fn peer_mut(&mut self, node: NodeId) -> Option<&mut Peer> {
        self.peer_index(node).map(|index| &mut self.peers[index])
    }

    // --- observations of other nodes ---

    /// Records a packet of any kind. Returns whether its sender is new, has restarted, or is back after a failure timeout.
    pub(super) fn on_packet(&mut self, node: NodeId, incarnation: Incarnation, now: Time) -> bool {
        let Some(index) = self.peer_index(node) else { return false };
        let peer = &mut self.peers[index];

        let has_restarted = peer.incarnation != incarnation;
        if has_restarted {
            peer.restart(incarnation, now);
        }
        if peer.is_excluded {
            return false;
        }

        let silence = peer.heard_at.map(|heard_at| now.since(heard_at));
        if silence.is_some_and(|silence| silence > self.recent) {
            peer.resumed_at = Some(now);
        }

        peer.heard_at = Some(now);
        peer.own_pauses = self.long_pauses;
        peer.refusals = 0;
        peer.is_declared_dead = false;

        silence.is_none_or(|silence| silence > self.timing.dead_after)
    }

    /// Records what a probe reports. `shared_ring` is the installed ring, if the sender is a member of it.
    pub(super) fn on_probe(
        &mut self,
        node: NodeId,
        probe: &Probe,
        shared_ring: Option<RingId>,
        now: Time,
    ) {
        let Some(index) = self.peer_index(node) else { return };
        let peer = &mut self.peers[index];

        if probe.is_full_size() {
            peer.full_probe_at = Some(now);
        }

        let mut accepted = NodeSet::default();
        peer.closed_ports = NodeSet::default();
        for contact in &probe.contacts {
            let Some(other) = self.roster.index(contact.node) else { continue };

            if contact.age < Contact::NEVER {
                let heard_at = now.before(contact.age);
                let previous = peer.has_heard[other].replace(heard_at);

                // A contact that suddenly becomes much older shows a jump of the sender's clock, which is a pause to it.
                if previous.is_some_and(|previous| previous > heard_at + self.recent) {
                    peer.resumed_at = Some(now);
                }
            }
            if contact.accepted {
                accepted = accepted.with(other);
            }
            if contact.refused {
                peer.closed_ports = peer.closed_ports.with(other);
            }
        }

        // A member's probe may have been sent before it installed the shared ring.
        let is_obsolete = shared_ring.is_some_and(|ring| probe.ring.seq < ring.seq);
        if !is_obsolete {
            peer.accepted = accepted;
            peer.ring_seq = probe.ring.seq;
            peer.operational = probe.operational;
            peer.members = self.roster.set(&probe.members);
        }
    }

    /// Records that these nodes share a new ring, before their probes report it.
    pub(super) fn on_install(&mut self, ring: RingId, members: NodeSet) {
        for member in members.without(self.me).iter() {
            let peer = &mut self.peers[member];
            peer.ring_seq = ring.seq;
            peer.operational = true;
            peer.members = members;
        }
    }

    /// Records that a node's host has answered a packet with "port unreachable". Anybody can forge that, so it only makes
    /// [`Timing::refused_after`] the node's failure timeout.
    pub(super) fn on_port_unreachable(&mut self, node: NodeId) {
        if let Some(peer) = self.peer_mut(node) {
            peer.refusals = peer.refusals.saturating_add(1);
        }
    }

    /// Records that a node has disrupted a quorate ring: it was lost, or has failed to join.
    pub(super) fn count_failure(&mut self, node: NodeId, now: Time) {
        if let Some(peer) = self.peer_mut(node) {
            peer.count_failure(now);
        }
    }

    /// Records that a fence device has found a node off.
    pub(super) fn declare_dead(&mut self, node: NodeId) {
        if let Some(peer) = self.peer_mut(node) {
            peer.is_declared_dead = true;
        }
    }

    /// Treats a node as absent until it restarts.
    pub(super) fn exclude_incarnation(&mut self, node: NodeId) {
        if let Some(peer) = self.peer_mut(node) {
            peer.is_excluded = true;
            peer.heard_at = None;
            peer.has_heard.fill(None);
        }
    }

    // --- pauses of this process ---

    pub(super) fn on_pause(&mut self, length: Duration, now: Time) {
        self.pauses.add(length, self.timing.dead_after, now);
        self.peers[self.me].resumed_at = Some(now);
    }

    /// Records a pause whose packets are discarded. This node's probes add it to the age of earlier contacts.
    pub(super) fn on_long_pause(&mut self, length: Duration, now: Time) {
        self.listening_since = now;
        self.long_pauses += length;
    }

    /// Gives every node, and every pair of nodes, a whole failure timeout from now on.
    pub(super) fn restart_timeouts(&mut self, now: Time) {
        self.timeouts_from = now;
    }

    /// Limits all times at which a node was last heard to at most `latest`.
    pub(super) fn backdate_contacts(&mut self, latest: Time) {
        for peer in &mut self.peers {
            peer.first_heard_at = peer.first_heard_at.min(latest);
            peer.heard_at = peer.heard_at.map(|heard_at| heard_at.min(latest));
            for heard_at in peer.has_heard.iter_mut().flatten() {
                *heard_at = latest.min(*heard_at);
            }
        }
    }

    // --- who hears whom ---

    /// When `listener` last heard `speaker`, as far as this node knows.
    fn last_heard_by(&self, listener: usize, speaker: usize) -> Option<Time> {
        if listener != self.me {
            return self.peers[listener].has_heard[speaker];
        }

        // Small packets count only for a limited time after a full-size one.
        let peer = &self.peers[speaker];
        let counts_until = peer.full_probe_at? + self.full_probe_timeout();
        Some(peer.heard_at?.min(counts_until))
    }

    fn hears(&self, listener: usize, speaker: usize, within: Duration, now: Time) -> bool {
        self.last_heard_by(listener, speaker).is_some_and(|at| at >= now.before(within))
    }

    /// Whether this node has heard `node` within the failure timeout.
    fn is_alive(&self, node: usize, now: Time) -> bool {
        node == self.me || self.hears(self.me, node, self.timing.dead_after, now)
    }

    /// When any other node of `listeners` last heard `node`, but not before `since` or the node's first packet.
    pub(super) fn last_heard(&self, node: usize, listeners: NodeSet, since: Time) -> Time {
        let earliest = since.max(self.peers[node].first_heard_at);
        let others = listeners.without(node).iter();
        others.filter_map(|listener| self.last_heard_by(listener, node)).fold(earliest, Time::max)
    }

    /// This node, and those that it has heard within that time.
    pub(super) fn heard_within(&self, within: Duration, now: Time) -> NodeSet {
        self.roster.all().filter(|node| node == self.me || self.hears(self.me, node, within, now))
    }

    /// Whether every node has heard the latest probe of every other one, if probes are sent at this interval.
    pub(super) fn are_all_probes_heard(&self, interval: Duration, now: Time) -> bool {
        let nodes = self.roster.all();

        nodes.iter().all(|listener| {
            // What another node has heard is known here one probe later.
            let within = if listener == self.me { interval * 3 / 2 } else { interval * 5 / 2 };
            nodes.without(listener).iter().all(|speaker| self.hears(listener, speaker, within, now))
        })
    }

    /// The contacts for this node's probe. `members` are the members of its ring that have not restarted.
    pub(super) fn contacts(&self, members: NodeSet, now: Time) -> Vec<Contact> {
        let mut contacts = Vec::with_capacity(self.roster.len());

        for node in self.roster.all().without(self.me).iter() {
            let peer = &self.peers[node];
            let paused_since = self.long_pauses.saturating_sub(peer.own_pauses);
            let age = match self.last_heard_by(self.me, node) {
                Some(heard_at) => (now.since(heard_at) + paused_since).min(Contact::NEVER),
                None => Contact::NEVER,
            };

            contacts.push(Contact {
                node: self.roster.node(node),
                age,
                accepted: !members.contains(node) && self.accepted.contains(node),
                refused: peer.is_refusing(),
            });
        }
        contacts
    }

    // --- queries ---

    /// The incarnation of another node that was heard last.
    pub(super) fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        let incarnation = self.peer(node)?.incarnation;
        (incarnation != Incarnation(0)).then_some(incarnation)
    }

    /// Whether a node's latest incarnation has left, or is outdated.
    pub(super) fn is_excluded(&self, node: usize) -> bool {
        self.peers[node].is_excluded
    }

    /// Those members of `ring` that have since installed a later ring without this node.
    pub(super) fn in_later_ring(&self, ring: RingId, members: NodeSet) -> NodeSet {
        members.without(self.me).filter(|member| {
            let peer = &self.peers[member];
            peer.ring_seq > ring.seq && !peer.members.contains(self.me)
        })
    }

    /// The time since the last packet of a node.
    pub(super) fn silence(&self, node: NodeId, now: Time) -> Option<Duration> {
        self.peer(node)?.heard_at.map(|heard_at| now.since(heard_at))
    }

    /// The time since the last contact with a member in the worse direction, including the pauses of this process.
    /// Until the member has reported a contact, the last known one is `installed_at`.
    pub(super) fn real_silence(
        &self,
        node: NodeId,
        installed_at: Time,
        now: Time,
    ) -> Option<Duration> {
        let peer = self.peer(node)?;
        let inbound = self.pauses.real_age(peer.heard_at?, now);

        // What the member has heard is known here one probe later.
        let reported_at = peer.has_heard[self.me].unwrap_or(installed_at);
        let reported_age = self.pauses.real_age(reported_at, now);
        let outbound = reported_age.saturating_sub(self.timing.calm_probe());

        Some(inbound.max(outbound))
    }

    /// What is left of the failure timeout of this incarnation of a node, unless the node has announced that it leaves.
    pub(super) fn timeout_left(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        now: Time,
    ) -> Option<Duration> {
        let peer = self.peer(node).filter(|peer| !peer.is_excluded)?;
        let is_latest = peer.incarnation == incarnation;
        let heard_at = if is_latest { peer.heard_at? } else { peer.predecessor_heard_at? };

        self.timing.dead_after.checked_sub(self.pauses.real_age(heard_at, now))
    }

    /// The pairs of running nodes of which the first does not hear the second.
    pub(super) fn deaf_pairs(&self, now: Time) -> Vec<(NodeId, NodeId)> {
        let running = self.roster.all().filter(|node| self.is_alive(node, now));
        let mut pairs = Vec::new();

        for listener in running.iter() {
            for speaker in running.without(listener).iter() {
                if !self.hears(listener, speaker, self.timing.dead_after, now) {
                    pairs.push((self.roster.node(listener), self.roster.node(speaker)));
                }
            }
        }
        pairs
    }

    /// Whether a node's small packets arrive, but no full-size probe has for a long time.
    pub(super) fn hears_only_small(&self, node: NodeId, now: Time) -> bool {
        let Some(peer) = self.peer(node) else { return false };

        let is_heard = peer.heard_at.is_some_and(|heard_at| now.since(heard_at) <= self.recent);
        let full_probe_at = peer.full_probe_at.unwrap_or(peer.first_heard_at);
        is_heard && now.since(full_probe_at) > self.full_probe_timeout()
    }
}

fn recent_for(timing: &Timing) -> Duration {
    (timing.dead_after / 3).min(LONGEST_RECENT).max(timing.probe * 4)
}
