//! The process groups, replicated on all nodes that serve the API.
//!
//! Joins, leaves and messages are applied in the engine's order. When nodes join a view, all members first exchange
//! their process lists, and hold everything else until the exchange is complete. Messages that were queued in the
//! previous view arrive before those lists, but clients must see the new membership first.
//!
//! Every member waits for the same messages. Nodes that move to the next view together have therefore all completed
//! an exchange, or none of them has.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crm_messaging::group::{NodeId, RingId, View};

use super::ClientId;
use super::peer::{Body, Membership, ProcessList, Sender};
use crate::wire::MAX_GROUP_NAME;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Process {
    pub node: NodeId,
    pub pid: u32,
}

/// `cpg_reason_t`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Join = 1,
    Leave = 2,
    NodeDown = 3,
    NodeUp = 4,
    ProcDown = 5,
}

/// A ring as clients see it.
#[derive(Clone, Debug)]
pub(super) struct Ring {
    pub id: RingId,
    pub members: BTreeSet<NodeId>,
}

/// Something that the local clients in `to` must be told.
pub(super) struct Delivery {
    pub to: Vec<ClientId>,
    pub what: Event,
}

pub(super) enum Event {
    /// The processes in `changed` have all joined or all left, according to `reason`.
    Change {
        group: Bytes,
        members: Vec<Process>,
        changed: Vec<Process>,
        reason: Reason,
    },
    Message {
        group: Bytes,
        from: Process,
        payload: Bytes,
    },
    Ring(Ring),
    /// The client's own join has been applied, in this ring.
    Joined(Ring),
    /// The client's own leave has been applied.
    Left,
}

/// The members of one group, each with its connection on its own node.
type Members = BTreeMap<Process, ClientId>;

/// An exchange of process lists.
struct Exchange {
    waiting_for: BTreeSet<NodeId>,
    lists: BTreeMap<NodeId, Vec<Membership>>,
    /// Sender, message and encoded size. The senders' windows bound it.
    held: Vec<(NodeId, Body, usize)>,
}

pub(super) struct Groups {
    local: NodeId,
    ring: Ring,
    groups: BTreeMap<Bytes, Members>,
    /// The nodes whose processes are in `groups`. Messages of other nodes are skipped.
    known: BTreeSet<NodeId>,
    /// Members that were found not to serve the API since a node last joined.
    without_api: BTreeSet<NodeId>,
    exchange: Option<Exchange>,
    deliveries: Vec<Delivery>,
}

impl Groups {
    pub(super) fn new(local: NodeId, view: &View) -> Groups {
        Groups {
            local,
            ring: Ring { id: view.ring, members: view.members.clone() },
            groups: BTreeMap::new(),
            known: BTreeSet::from([local]),
            without_api: BTreeSet::new(),
            exchange: None,
            deliveries: Vec::new(),
        }
    }

    pub(super) fn take_deliveries(&mut self) -> Vec<Delivery> {
        std::mem::take(&mut self.deliveries)
    }

    pub(super) fn is_synchronizing(&self) -> bool {
        self.exchange.is_some()
    }

    /// The members of a group, sorted by node and PID.
    pub(super) fn members(&self, group: &[u8]) -> Vec<Process> {
        self.groups.get(group).into_iter().flat_map(Members::keys).copied().collect()
    }

    /// The members of all groups, sorted by group.
    pub(super) fn all(&self) -> impl Iterator<Item = (&Bytes, Process)> {
        self.groups
            .iter()
            .flat_map(|(group, members)| members.keys().map(move |process| (group, *process)))
    }

    pub(super) fn on_view(&mut self, view: &View, sender: &mut Sender) {
        // An interrupted exchange ends without its lists, and is repeated in the new view.
        let interrupted =
            self.exchange.take().map(|exchange| self.resume(exchange.held, sender)).is_some();
        self.ring = Ring { id: view.ring, members: view.members.clone() };
        let local = self.local;
        let departed =
            |node: NodeId| node != local && view.departed.iter().any(|(gone, _)| *gone == node);
        self.known.retain(|node| !departed(*node));
        let names: Vec<Bytes> = self.groups.keys().cloned().collect();
        for group in names {
            let gone =
                self.members(&group).into_iter().filter(|process| departed(process.node)).collect();
            self.remove(&group, gone, Reason::NodeDown);
        }
        if view.joined.iter().any(|node| *node != local) {
            self.without_api.clear();
        } else if !interrupted {
            return self.resume(Vec::new(), sender);
        }
        let own = self.groups.iter().flat_map(|(group, members)| {
            let own = members.iter().filter(|(process, _)| process.node == local);
            own.map(|(process, client)| Membership {
                group: group.clone(),
                pid: process.pid,
                client: client.0,
                failed: false,
            })
        });
        sender.send(Body::List(ProcessList {
            ring_seq: view.ring.seq,
            ring_representative: view.ring.representative.0,
            processes: own.collect(),
        }));
        let waiting_for = &view.members - &self.without_api;
        self.exchange = Some(Exchange { waiting_for, lists: BTreeMap::new(), held: Vec::new() });
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        body: Body,
        size: usize,
        sender: &mut Sender,
    ) {
        match (&mut self.exchange, body) {
            (exchange, Body::List(list)) => {
                if from == self.local {
                    sender.release(size);
                }
                let ring =
                    RingId { seq: list.ring_seq, representative: NodeId(list.ring_representative) };
                if let Some(exchange) = exchange
                    && ring == self.ring.id
                    && exchange.waiting_for.remove(&from)
                {
                    exchange.lists.insert(from, list.processes);
                    self.complete_exchange(sender);
                }
            }
            (Some(exchange), body) => exchange.held.push((from, body, size)),
            (None, body) => self.apply(from, body, size, sender),
        }
    }

    pub(super) fn on_hello(&mut self, from: NodeId, ring: RingId, sender: &mut Sender) {
        if let Some(exchange) = &mut self.exchange
            && ring == self.ring.id
            && exchange.waiting_for.remove(&from)
        {
            self.without_api.insert(from);
            self.complete_exchange(sender);
        }
    }

    fn complete_exchange(&mut self, sender: &mut Sender) {
        let Some(exchange) = self.exchange.take_if(|exchange| exchange.waiting_for.is_empty())
        else {
            return;
        };
        let mut arrivals: BTreeMap<Bytes, Members> = BTreeMap::new();
        for (node, list) in exchange.lists {
            if self.known.insert(node) {
                for Membership { group, pid, client, .. } in list {
                    arrivals
                        .entry(group)
                        .or_default()
                        .insert(Process { node, pid }, ClientId(client));
                }
            }
        }
        for (group, members) in arrivals {
            self.add(&group, members, Reason::NodeUp);
        }
        self.resume(exchange.held, sender);
    }

    /// Reports the ring to all local members, then applies what was held.
    fn resume(&mut self, held: Vec<(NodeId, Body, usize)>, sender: &mut Sender) {
        let to = self.groups.keys().flat_map(|group| self.recipients(group)).collect();
        self.deliveries.push(Delivery { to, what: Event::Ring(self.ring.clone()) });
        for (from, body, size) in held {
            self.apply(from, body, size, sender);
        }
    }

    fn apply(&mut self, node: NodeId, body: Body, size: usize, sender: &mut Sender) {
        let is_own = node == self.local;
        if is_own {
            sender.release(size);
        }
        if !self.known.contains(&node) {
            return;
        }
        let own = |client: u64| Vec::from_iter(is_own.then_some(ClientId(client)));
        match body {
            Body::Join(Membership { group, pid, client, .. }) => {
                self.add(
                    &group,
                    Members::from([(Process { node, pid }, ClientId(client))]),
                    Reason::Join,
                );
                self.deliveries
                    .push(Delivery { to: own(client), what: Event::Joined(self.ring.clone()) });
            }
            Body::Leave(Membership { group, pid, client, failed }) => {
                let process = Process { node, pid };
                if self.is_member(&group, process) {
                    self.remove(
                        &group,
                        vec![process],
                        if failed { Reason::ProcDown } else { Reason::Leave },
                    );
                }
                self.deliveries.push(Delivery { to: own(client), what: Event::Left });
            }
            Body::Data(data) => {
                let from = Process { node, pid: data.pid };
                if self.is_member(&data.group, from) {
                    let to = self.recipients(&data.group);
                    let what = Event::Message { group: data.group, from, payload: data.payload };
                    self.deliveries.push(Delivery { to, what });
                }
            }
            Body::List(_) | Body::Kill(_) => {}
        }
    }

    fn is_member(&self, group: &[u8], process: Process) -> bool {
        self.groups.get(group).is_some_and(|members| members.contains_key(&process))
    }

    /// The local connections in a group.
    fn recipients(&self, group: &[u8]) -> Vec<ClientId> {
        let members = self.groups.get(group).into_iter().flatten();
        members
            .filter(|(process, _)| process.node == self.local)
            .map(|(_, client)| *client)
            .collect()
    }

    fn add(&mut self, group: &Bytes, new: Members, reason: Reason) {
        if group.len() > MAX_GROUP_NAME {
            return;
        }
        let changed = new.keys().copied().collect();
        // Copied, so that the name does not keep the engine's receive buffer allocated.
        self.groups.entry(Bytes::copy_from_slice(group)).or_default().extend(new);
        let what =
            Event::Change { group: group.clone(), members: self.members(group), changed, reason };
        self.deliveries.push(Delivery { to: self.recipients(group), what });
    }

    fn remove(&mut self, group: &Bytes, gone: Vec<Process>, reason: Reason) {
        // Taken first: a process that leaves is told of its own departure.
        let to = self.recipients(group);
        let Some(members) = self.groups.get_mut(group).filter(|_| !gone.is_empty()) else { return };
        members.retain(|process, _| !gone.contains(process));
        if members.is_empty() {
            self.groups.remove(group);
        }
        let what = Event::Change {
            group: group.clone(),
            members: self.members(group),
            changed: gone,
            reason,
        };
        self.deliveries.push(Delivery { to, what });
    }
}
