//! Synchronization: collecting the `Hello`s, and exchanging state if the replicas differ.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::{Element, parse};
use crm_core::model::status::{self, NodeState};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Rejoin, Secret, State};

use super::resolution::{Resolution, resolve};
use super::transfer::Sending;
use super::{Agreement, Capability, Env, Held, Membership, Phase};
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::replica::Replica;
use crate::controller::wire::ring_from_wire;

/// Messages that are held during a synchronization. With more, something is wrong with the other members.
const MAX_HELD: usize = 100_000;

/// What the members have sent during one synchronization.
#[derive(Clone, Debug)]
pub struct Exchange {
    pub hellos: BTreeMap<NodeId, Hello>,
    pub resolution: Resolution,
    /// The replica of the first holder.
    pub state: Option<State>,
    /// The length of that state, if it was sent in parts.
    parts_bytes: u64,
    /// The `node_state` that each receiver has sent for itself.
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

    fn has_all_branches(&self) -> bool {
        self.resolution.branches.iter().all(|node| self.node_states.contains_key(node))
    }

    /// Members that have not sent what the others need.
    pub(super) fn missing(&self) -> BTreeSet<NodeId> {
        let receivers = &self.resolution.receivers;
        if receivers.is_empty() {
            return BTreeSet::new();
        }
        let holder = self
            .resolution
            .holders
            .first()
            .filter(|_| self.state.is_none() && self.has_all_branches());
        let rejoining = receivers.iter().filter(|node| !self.node_states.contains_key(node));
        holder.into_iter().chain(rejoining).copied().collect()
    }
}

impl Membership {
    /// Begins to synchronize with a new view.
    pub fn collect_hellos(&mut self, env: Env<'_>) {
        self.silence.nodes.clear();
        self.enter_phase(env, Phase::Hellos(BTreeMap::new()));
    }

    /// Takes a message from the ring. Returns it if it is for another component and can be applied now.
    pub fn receive(
        &mut self,
        env: Env<'_>,
        from: NodeId,
        body: Body,
        out: &mut Outbox,
    ) -> Option<Body> {
        let ring = match &body {
            Body::Hello(hello) => hello.ring,
            Body::State(state) => state.ring,
            Body::Rejoin(rejoin) => rejoin.ring,
            Body::Part(part) => part.ring,
            Body::Silent(silent) => silent.ring,
            _ if self.is_in_sync() => return Some(body),
            _ => {
                if !self.is_self_excluded() && self.held.len() < MAX_HELD {
                    self.held.push(Held::Message(from, Box::new(body)));
                }
                return None;
            }
        };
        if ring_from_wire(ring.as_ref()) == self.ring() {
            self.synchronize(env, from, body, out);
        }
        None
    }

    fn synchronize(&mut self, env: Env<'_>, from: NodeId, body: Body, out: &mut Outbox) {
        let (local, ring) = (env.roster.local(), self.ring());
        match (body, &mut self.phase) {
            (Body::Silent(silent), _) => self.on_silent(env, &silent, out),
            (Body::Hello(hello), _) if self.silence.nodes.contains(&from) => {
                self.readmit(env, from, hello, out)
            }
            (Body::Hello(hello), Phase::Hellos(hellos)) => {
                hellos.insert(from, hello);
                self.check_hellos(out);
            }
            (Body::State(state), Phase::Exchange(e))
                if e.resolution.holders.first() == Some(&from) =>
            {
                e.parts_bytes = state.parts_bytes;
                e.state = Some(self.transfer.assemble(from, state.parts_bytes).unwrap_or(state));
                self.check_exchange(local, out);
            }
            (Body::Rejoin(rejoin), Phase::Exchange(e))
                if e.resolution.receivers.contains(&from) =>
            {
                let rejoin: Rejoin =
                    self.transfer.assemble(from, rejoin.parts_bytes).unwrap_or(rejoin);
                let state = parse(&rejoin.node_state).ok();
                e.node_states.insert(from, state.clone());
                e.secrets.extend(rejoin.secrets);
                let Resolution { holders, branches, .. } = &e.resolution;
                if holders.first() == Some(&local) && branches.contains(&from) {
                    let memory =
                        e.hellos.get(&from).map(|hello| hello.memory.clone()).unwrap_or_default();
                    let branch =
                        rejoin.branch.map(|replica| Branch { replica, node_state: state, memory });
                    e.branches.extend(branch.map(|branch| (from, branch)));
                    if e.has_all_branches() {
                        out.raise(Event::BranchesComplete {
                            holders: holders.clone(),
                            branches: e.branches.clone(),
                        });
                    }
                }
                self.check_exchange(local, out);
            }
            (Body::Part(part), Phase::Exchange(e)) => {
                if e.resolution.receivers.contains(&from) || e.resolution.adopts(local) {
                    self.transfer.receive(from, &part);
                }
                if from == local {
                    self.transfer.send_part(ring, out);
                }
                // The timeout is for a sender that makes no progress.
                self.restart_timeout(env);
            }
            _ => {}
        }
    }

    pub(super) fn enter_phase(&mut self, env: Env<'_>, phase: Phase) {
        self.phase = phase;
        self.restart_timeout(env);
    }

    pub(super) fn check_hellos(&self, out: &mut Outbox) {
        if let Phase::Hellos(hellos) = &self.phase
            && self.missing().is_empty()
        {
            out.raise(Event::HellosComplete(hellos.clone()));
        }
    }

    /// Cancels what this member is sending, before it sends another `Hello`.
    pub fn cancel_transfer(&mut self) {
        self.transfer.cancel();
    }

    /// Decides whose replica wins, and which members are excluded.
    pub fn compare(&mut self, hellos: &BTreeMap<NodeId, Hello>) -> Resolution {
        let resolution = resolve(hellos);
        self.transfer.begin();
        self.silence.nodes =
            self.members().iter().filter(|node| !hellos.contains_key(node)).copied().collect();
        self.excluded = &resolution.excluded | &self.silence.nodes;
        self.capabilities.compare(hellos);
        resolution
    }

    /// The others continue without this member, under this coordinator.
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
        let (local, replica) = (env.roster.local(), env.cib.replica());
        if resolution.holders.first() == Some(&local)
            && !resolution.receivers.is_empty()
            && resolution.branches.is_empty()
        {
            self.send_state(replica, secrets, out);
        }
        if resolution.receivers.contains(&local) {
            let own = status::node_state(replica.cib(), local).filter(|_| self.position.is_some());
            let branch = resolution.branches.contains(&local).then_some(replica);
            self.transfer.send_rejoin(
                self.sending(),
                own.map(NodeState::xml),
                branch,
                secrets.to_vec(),
                out,
            );
        }
        let exchange = Exchange {
            hellos,
            resolution,
            state: None,
            parts_bytes: 0,
            node_states: BTreeMap::new(),
            secrets: Vec::new(),
            branches: BTreeMap::new(),
        };
        self.enter_phase(env, Phase::Exchange(Box::new(exchange)));
        self.check_exchange(local, out);
    }

    /// On the first holder: sends the replica that the members adopt.
    pub fn send_state(&mut self, replica: &Replica, secrets: &[Secret], out: &mut Outbox) {
        self.transfer.send_state(self.sending(), replica, secrets.to_vec(), out);
    }

    fn sending(&self) -> Sending {
        Sending { ring: self.ring(), single_message: self.needs_single_message() }
    }

    fn check_exchange(&mut self, local: NodeId, out: &mut Outbox) {
        if !matches!(&self.phase, Phase::Exchange(e) if e.missing().is_empty()) {
            return;
        }
        let Phase::Exchange(mut e) = std::mem::take(&mut self.phase) else { return };
        self.transfer.exclude_unreached(&self.capabilities, &mut e.resolution, e.parts_bytes);
        self.excluded.extend(&e.resolution.excluded);
        if e.resolution.excluded.contains(&local) {
            return self.exclude_self(e.resolution.coordinator);
        }
        e.node_states.retain(|node, _| e.resolution.receivers.contains(node));
        out.raise(Event::ExchangeComplete(e));
    }

    /// Takes over the position of the holders, whose replica all members have now.
    pub fn finish_exchange(&mut self, exchange: &Exchange, is_adopted: bool) -> Agreement {
        self.capabilities.finish_exchange(&exchange.hellos);
        // If a member of this ring was readmitted, the count of the ring's messages continues.
        let position = exchange.holders().next().and_then(|holder| holder.position.as_ref());
        self.position = position.map(|at| (ring_from_wire(at.ring.as_ref()), at.applied));
        self.last_quorate =
            exchange.holders().map(|holder| holder.last_quorate).fold(self.last_quorate, u64::max);
        self.left.clear();
        let restarts =
            |(_, hello): &(&NodeId, &Hello)| hello.leaving && hello.restarts.unwrap_or(true);
        let is_active_fork = |node: &NodeId| {
            self.capabilities.all_support(Capability::Release03)
                && !self.is_unreached(*node)
                && exchange.hellos.get(node).is_some_and(|hello| hello.last_quorate > 0)
        };
        Agreement {
            coordinator: exchange.resolution.coordinator,
            is_cold_start: exchange.resolution.is_cold_start,
            is_adopted,
            left: exchange
                .holders()
                .flat_map(|holder| &holder.left)
                .map(|&node| NodeId(node))
                .collect(),
            same_daemon: exchange.hellos.iter().filter(restarts).map(|(&node, _)| node).collect(),
            active_forks: exchange
                .resolution
                .excluded
                .iter()
                .copied()
                .filter(is_active_fork)
                .collect(),
        }
    }
}
