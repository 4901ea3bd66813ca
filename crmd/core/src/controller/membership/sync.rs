//! Synchronization: collecting the `Hello`s, and exchanging state if the replicas differ.
//!
//! 1. Every member broadcasts a [`Hello`]. From these, each computes the same [`Resolution`]: the *holders* have the
//!    winning replica, and the *receivers* adopt it.
//! 2. Each receiver broadcasts a [`Rejoin`] with what only it knows. If its commits have to be merged, that includes
//!    its configuration, which is called a *branch*.
//! 3. The *first holder*, the one with the lowest node ID, broadcasts the winning replica as a [`State`]: at once, or
//!    after it has merged all branches.
//!
//! The members compute and apply all this at the same points in the ring's message order. When a phase is complete,
//! this file raises an event, and [`view_change`](crate::controller::view_change) makes the next call:
//!
//! - [`Event::HellosComplete`] leads to [`Membership::compare`] and [`Membership::begin_exchange`].
//! - [`Event::BranchesComplete`] leads to the merge, and then to [`Membership::send_state`].
//! - [`Event::ExchangeComplete`] leads to [`Membership::finish_exchange`].
//!
//! Terms from other files:
//!
//! - A *position* is a ring and the number of messages applied in it. Equal positions mean equal replicas.
//! - A large message is [sent in parts](super::transfer). Its *trailer* follows them, and states only their length.
//! - The members continue without an *excluded* member. That is one that is [*silent*](super::silence) (it has sent
//!   nothing in time) or cannot receive the state.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::{Element, parse};
use crm_core::model::status::{self, NodeState};
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Part, Rejoin, Secret, State};

use super::resolution::{Resolution, resolve};
use super::{Agreement, Env, Membership, Phase, Queued};
use crate::controller::cib::replica::Replica;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_from_wire;

/// The most messages that are queued during a synchronization. With more, something is wrong with the other members.
const MAX_QUEUED: usize = 100_000;

/// What the members have sent during one synchronization.
#[derive(Clone, Debug)]
pub struct Exchange {
    pub hellos: BTreeMap<NodeId, Hello>,
    pub resolution: Resolution,
    /// The replica of the first holder, once it has arrived. A member that does not adopt it may have only its trailer.
    pub state: Option<State>,
    /// The length of `state` if it was sent in parts, and otherwise 0.
    parts_bytes: u64,
    /// An entry for each receiver whose `Rejoin` has arrived: its own `node_state`, if it has sent one.
    pub(super) node_states: BTreeMap<NodeId, Option<Element>>,
    /// The secrets that the receivers have sent.
    secrets: Vec<Secret>,
    /// On the first holder: the configurations that it has to merge.
    branches: BTreeMap<NodeId, Branch>,
}

/// What a member whose commits have to be merged has sent.
#[derive(Clone, Debug)]
pub struct Branch {
    /// Its configuration and revisions.
    pub replica: State,
    /// Its `node_state`, unless its daemon has just started.
    pub node_state: Option<Element>,
    /// The durable parts of its status, as XML.
    pub memory: String,
}

impl Exchange {
    /// The `Hello`s of the members whose replica wins.
    pub fn holders(&self) -> impl Iterator<Item = &Hello> {
        self.resolution.holders.iter().filter_map(|node| self.hellos.get(node))
    }

    /// The secrets of all members that have sent theirs.
    pub fn secrets(&self) -> impl Iterator<Item = &Secret> {
        self.state.iter().flat_map(|state| &state.secrets).chain(&self.secrets)
    }

    fn new(hellos: BTreeMap<NodeId, Hello>, resolution: Resolution) -> Exchange {
        Exchange {
            hellos,
            resolution,
            state: None,
            parts_bytes: 0,
            node_states: BTreeMap::new(),
            secrets: Vec::new(),
            branches: BTreeMap::new(),
        }
    }

    /// Whether every member whose commits have to be merged has sent its `Rejoin`.
    fn has_all_branches(&self) -> bool {
        self.resolution.branches.iter().all(|node| self.has_rejoin_of(*node))
    }

    fn has_rejoin_of(&self, node: NodeId) -> bool {
        self.node_states.contains_key(&node)
    }

    /// Members that have not sent what the others need.
    pub(super) fn missing(&self) -> BTreeSet<NodeId> {
        let receivers = &self.resolution.receivers;
        // All replicas are equal, so nothing is sent.
        if receivers.is_empty() {
            return BTreeSet::new();
        }

        let mut missing = receivers.clone();
        missing.retain(|node| !self.has_rejoin_of(*node));

        // The first holder cannot send its replica before it has all branches.
        let is_state_due = self.state.is_none() && self.has_all_branches();
        if is_state_due && let Some(&holder) = self.resolution.holders.first() {
            missing.insert(holder);
        }
        missing
    }

    /// Records the `Rejoin` of a receiver. The first holder also keeps the branch in it, and starts the merge once it
    /// has all branches.
    fn add_rejoin(&mut self, local: NodeId, from: NodeId, rejoin: Rejoin, out: &mut Outbox) {
        let node_state = parse(&rejoin.node_state).ok();
        self.node_states.insert(from, node_state.clone());
        self.secrets.extend(rejoin.secrets);

        let merges_this_branch =
            self.resolution.is_first_holder(local) && self.resolution.branches.contains(&from);
        if !merges_this_branch {
            return;
        }

        // The branch is missing if the `Rejoin` was too large to transfer, so that only its trailer has arrived.
        if let Some(replica) = rejoin.branch {
            // Every receiver has sent a `Hello`, so the default is never used.
            let memory =
                self.hellos.get(&from).map(|hello| hello.memory.clone()).unwrap_or_default();
            self.branches.insert(from, Branch { replica, node_state, memory });
        }
        if self.has_all_branches() {
            out.raise(Event::BranchesComplete {
                holders: self.resolution.holders.clone(),
                branches: self.branches.clone(),
            });
        }
    }
}

impl Membership {
    /// Begins to synchronize with a new view.
    pub fn collect_hellos(&mut self, env: Env<'_>) {
        self.silence.nodes.clear();
        self.enter_phase(env, Phase::Hellos(BTreeMap::new()));
    }

    /// Takes a message from the ring, and returns it if the caller has to apply it now.
    pub fn receive(
        &mut self,
        env: Env<'_>,
        from: NodeId,
        body: Body,
        out: &mut Outbox,
    ) -> Option<Body> {
        match ring_of_sync_message(&body) {
            Some(ring) if ring == self.ring() => self.on_sync_message(env, from, body, out),
            // It belongs to the synchronization of an earlier ring.
            Some(_) => {}
            // It is for another component.
            None if self.is_in_sync() => return Some(body),
            // A refusal may last, and the restart that would end it has to wait for its own announcement.
            None if self.is_refusing()
                && from == env.roster.local()
                && matches!(body, Body::Away(_)) =>
            {
                return Some(body);
            }
            None => self.queue_message(from, body),
        }
        None
    }

    /// Keeps a message until this member is in sync. An excluded member drops it.
    fn queue_message(&mut self, from: NodeId, body: Body) {
        if !self.is_self_excluded() && self.queue.len() < MAX_QUEUED {
            self.queue.push(Queued::Message(from, Box::new(body)));
        }
    }

    /// Handles a synchronization message of the current ring. One that does not fit the current phase is ignored.
    fn on_sync_message(&mut self, env: Env<'_>, from: NodeId, body: Body, out: &mut Outbox) {
        let local = env.roster.local();
        match body {
            Body::Silent(silent) if self.is_refusing() => {
                self.on_silent_while_refusing(local, &silent)
            }
            Body::Silent(silent) => self.on_silent(env, &silent, out),
            Body::Hello(hello) => self.on_hello(env, from, hello, out),
            Body::State(state) => self.on_state(local, from, state, out),
            Body::Rejoin(rejoin) => self.on_rejoin(local, from, rejoin, out),
            Body::Part(part) => self.on_part(env, from, &part, out),
            _ => {}
        }
    }

    fn on_hello(&mut self, env: Env<'_>, from: NodeId, hello: Hello, out: &mut Outbox) {
        if self.is_silent(from) {
            self.readmit(env, from, hello, out);
        } else if let Phase::Hellos(hellos) = &mut self.phase {
            hellos.insert(from, hello);
            self.check_hellos(out);
        }
    }

    /// Takes the winning replica, or the trailer that follows its parts.
    fn on_state(&mut self, local: NodeId, from: NodeId, state: State, out: &mut Outbox) {
        let Phase::Exchange(exchange) = &mut self.phase else { return };
        if !exchange.resolution.is_first_holder(from) {
            return;
        }

        exchange.parts_bytes = state.parts_bytes;
        // There is nothing to assemble if the state came whole, or if this member has not collected its parts (see
        // `on_part`). The message is then kept as it is.
        exchange.state = Some(self.transfer.assemble(from, state.parts_bytes).unwrap_or(state));
        self.check_exchange(local, out);
    }

    /// Takes the `Rejoin` of a receiver, or the trailer that follows its parts.
    fn on_rejoin(&mut self, local: NodeId, from: NodeId, rejoin: Rejoin, out: &mut Outbox) {
        let Phase::Exchange(exchange) = &mut self.phase else { return };
        if !exchange.resolution.receivers.contains(&from) {
            return;
        }

        let rejoin = self.transfer.assemble(from, rejoin.parts_bytes).unwrap_or(rejoin);
        exchange.add_rejoin(local, from, rejoin, out);
        self.check_exchange(local, out);
    }

    fn on_part(&mut self, env: Env<'_>, from: NodeId, part: &Part, out: &mut Outbox) {
        let Phase::Exchange(exchange) = &self.phase else { return };
        let local = env.roster.local();

        // All members need a receiver's `Rejoin`, but only those that adopt the winning replica need the `State`.
        if exchange.resolution.receivers.contains(&from) || exchange.resolution.adopts(local) {
            self.transfer.receive(from, part);
        }

        // The delivery of one of this member's own parts makes room for the next.
        if from == local {
            self.transfer.send_part(self.ring(), out);
        }

        // The timeout is for a sender that makes no progress.
        self.restart_timeout(env);
    }

    pub(super) fn enter_phase(&mut self, env: Env<'_>, phase: Phase) {
        self.phase = phase;
        self.restart_timeout(env);
    }

    /// Raises [`Event::HellosComplete`] if no `Hello` is missing.
    pub(super) fn check_hellos(&self, out: &mut Outbox) {
        if let Phase::Hellos(hellos) = &self.phase
            && self.missing().is_empty()
        {
            out.raise(Event::HellosComplete(hellos.clone()));
        }
    }

    /// Cancels what this member is sending, before it sends another `Hello`.
    pub fn cancel_transfer(&mut self) {
        self.transfer.cancel_outgoing();
    }

    /// Decides whose replica wins, and which members are excluded.
    pub fn compare(&mut self, hellos: &BTreeMap<NodeId, Hello>) -> Resolution {
        let resolution = resolve(hellos);
        self.transfer.begin();

        // The `Hello`s are complete, so a member without one has been excluded for its silence.
        self.silence.nodes =
            self.members().iter().filter(|node| !hellos.contains_key(node)).copied().collect();
        self.excluded = self.silence.nodes.clone();
        self.peers.record_hellos(hellos);
        resolution
    }

    /// Records that the others continue without this member, under this coordinator.
    pub fn exclude_self(&mut self, coordinator: Option<NodeId>) {
        self.phase = Phase::Excluded;
        self.coordinator = coordinator;
    }

    /// Sends what the resolution requires of this member, and waits for the others.
    pub fn begin_exchange(
        &mut self,
        env: Env<'_>,
        hellos: BTreeMap<NodeId, Hello>,
        resolution: Resolution,
        secrets: &[Secret],
        out: &mut Outbox,
    ) {
        let local = env.roster.local();
        let replica = env.cib.replica();

        // With branches, the replica is sent only after they have been merged into it.
        let sends_state_now = resolution.is_first_holder(local)
            && !resolution.receivers.is_empty()
            && resolution.branches.is_empty();
        if sends_state_now {
            self.send_state(replica, secrets, out);
        }

        if resolution.receivers.contains(&local) {
            // A daemon that has never been in sync has no node state of its own to report.
            let node_state = match self.position {
                Some(_) => status::node_state(replica.cib(), local).map(NodeState::xml),
                None => None,
            };
            let branch = resolution.branches.contains(&local).then_some(replica);
            self.transfer.send_rejoin(self.ring(), node_state, branch, secrets.to_vec(), out);
        }

        let exchange = Exchange::new(hellos, resolution);
        self.enter_phase(env, Phase::Exchange(Box::new(exchange)));
        self.check_exchange(local, out);
    }

    /// On the first holder: sends the replica that the members adopt.
    pub fn send_state(&mut self, replica: &Replica, secrets: &[Secret], out: &mut Outbox) {
        self.transfer.send_state(self.ring(), replica, secrets.to_vec(), out);
    }

    /// Ends the exchange if nothing is missing: raises [`Event::ExchangeComplete`], or excludes this member.
    fn check_exchange(&mut self, local: NodeId, out: &mut Outbox) {
        let is_complete =
            matches!(&self.phase, Phase::Exchange(exchange) if exchange.missing().is_empty());
        if !is_complete {
            return;
        }
        // Moving the exchange out leaves the default phase as a placeholder. Both endings below replace it:
        // `exclude_self`, and the event, which leads to `enter_sync`.
        let Phase::Exchange(mut exchange) = std::mem::take(&mut self.phase) else { return };

        let resolution = &mut exchange.resolution;
        self.transfer.exclude_unreached(resolution, exchange.parts_bytes);
        self.excluded.extend(&resolution.excluded);
        if resolution.excluded.contains(&local) {
            self.exclude_self(resolution.coordinator);
            return;
        }

        // Drop what the receivers that have just been excluded had sent.
        exchange.node_states.retain(|node, _| resolution.receivers.contains(node));
        out.raise(Event::ExchangeComplete(exchange));
    }

    /// Takes over the position of the holders, whose replica all members have from here on.
    pub fn finish_exchange(&mut self, exchange: &Exchange, is_adopted: bool) -> Agreement {
        // All holders have the same position. `enter_sync` continues its count if it is in the current ring.
        let position = exchange.holders().next().and_then(|holder| holder.position.as_ref());
        self.position =
            position.map(|position| (ring_from_wire(position.ring.as_ref()), position.applied));
        for holder in exchange.holders() {
            self.last_quorate = self.last_quorate.max(holder.last_quorate);
        }

        // The nodes that have left cleanly must match the winning replica, so the holders' list replaces this member's.
        self.left.clear();
        let left = exchange.holders().flat_map(|holder| &holder.left).map(|&id| NodeId(id));

        // These `Hello`s come from daemons that are still exiting, so their announced restart is yet to come.
        let restarting = exchange.hellos.iter().filter(|(_, hello)| is_about_to_restart(hello));
        Agreement {
            coordinator: exchange.resolution.coordinator,
            is_cold_start: exchange.resolution.is_cold_start,
            is_adopted,
            left: left.collect(),
            not_yet_restarted: restarting.map(|(&node, _)| node).collect(),
        }
    }
}

/// The ring for which a synchronization message was sent; none for any other message.
fn ring_of_sync_message(body: &Body) -> Option<RingId> {
    let ring = match body {
        Body::Hello(hello) => hello.ring,
        Body::State(state) => state.ring,
        Body::Rejoin(rejoin) => rejoin.ring,
        Body::Part(part) => part.ring,
        Body::Silent(silent) => silent.ring,
        _ => return None,
    };
    Some(ring_from_wire(ring.as_ref()))
}

/// Whether the sender is exiting in order to restart.
fn is_about_to_restart(hello: &Hello) -> bool {
    hello.leaving && hello.restarts()
}
