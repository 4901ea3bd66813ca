//! The local side of CPG: the state of each connection, its requests, and the events that it receives.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use crm_messaging::group::NodeId;

use super::groups::{Delivery, Event, Groups, Process, Reason, Ring};
use super::peer::{Body, Data, Membership, Sender};
use super::{Client, ClientId, Notice, Output};
use crate::wire::{Builder, CpgRequest, Fragment, Packet, Status, count};

/// The most members of a group. libcpg has fixed arrays of this size.
const MAX_MEMBERS: usize = 128;
/// The largest message.
const MAX_MESSAGE: usize = 16 << 20;
/// The total size of the fragmented messages that clients may be sending at one time.
const MAX_REASSEMBLY: usize = 64 << 20;
/// Open iterations per connection.
const MAX_ITERATIONS: usize = 8;
/// The part of a client's buffer that is left for the fields before a payload.
const HEADROOM: usize = 1024;

/// The IDs of replies and events.
mod id {
    pub const JOIN: u32 = 0;
    pub const LEAVE: u32 = 1;
    pub const MEMBERSHIP: u32 = 3;
    pub const CONFCHG: u32 = 4;
    pub const DELIVER: u32 = 5;
    pub const LOCAL_GET: u32 = 7;
    pub const ITERATION_INITIALIZE: u32 = 9;
    pub const ITERATION_NEXT: u32 = 10;
    pub const ITERATION_FINALIZE: u32 = 11;
    pub const FINALIZE: u32 = 12;
    pub const TOTEM_CONFCHG: u32 = 13;
    pub const PARTIAL_DELIVER: u32 = 17;
    pub const PARTIAL_SEND: u32 = 18;
}

/// A connection from its `cpg_join` until its leave has been applied.
struct Session {
    group: Bytes,
    pid: u32,
    /// It asked for the current ring right after its join.
    wants_ring: bool,
    is_leaving: bool,
    /// The announced size and the fragments so far of a large message. Such a message is multicast whole, so a
    /// change of membership never interrupts it.
    partial: Option<(usize, Vec<u8>)>,
}

impl Session {
    fn membership(&self, id: ClientId, failed: bool) -> Membership {
        Membership { group: self.group.clone(), pid: self.pid, client: id.0, failed }
    }

    fn send(&self, payload: Bytes, sender: &mut Sender) {
        sender.send(Body::Data(Data { group: self.group.clone(), pid: self.pid, payload }));
    }
}

pub(super) struct Cpg {
    local: NodeId,
    sessions: BTreeMap<ClientId, Session>,
    /// The remaining entries of each open iteration, by connection and handle.
    iterations: BTreeMap<(ClientId, u64), VecDeque<(Bytes, Process)>>,
    last_handle: u64,
    /// The daemon is about to restart.
    is_closed: bool,
}

impl Cpg {
    pub(super) fn new(local: NodeId) -> Cpg {
        Cpg {
            local,
            sessions: BTreeMap::new(),
            iterations: BTreeMap::new(),
            last_handle: 0,
            is_closed: false,
        }
    }

    pub(super) fn is_in_group(&self, id: ClientId) -> bool {
        self.sessions.contains_key(&id)
    }

    /// Refuses further joins, or returns the groups in use.
    pub(super) fn close(&mut self) -> Result<(), BTreeSet<Bytes>> {
        if !self.sessions.is_empty() {
            return Err(self.sessions.values().map(|session| session.group.clone()).collect());
        }
        self.is_closed = true;
        Ok(())
    }

    pub(super) fn disconnect(&mut self, id: ClientId, sender: &mut Sender) {
        self.iterations.retain(|(client, _), _| *client != id);
        if let Some(session) = self.sessions.remove(&id).filter(|session| !session.is_leaving) {
            sender.send(Body::Leave(session.membership(id, true)));
        }
    }

    /// Returns the reply, if the request has one.
    pub(super) fn request(
        &mut self,
        id: ClientId,
        client: Client,
        request: CpgRequest,
        groups: &Groups,
        sender: &mut Sender,
    ) -> Option<Packet> {
        Some(match request {
            CpgRequest::Join { group, wants_ring } => {
                let session = Session {
                    group,
                    pid: client.pid,
                    wants_ring,
                    is_leaving: false,
                    partial: None,
                };
                Packet::status(id::JOIN, self.join(id, session, groups, sender))
            }
            CpgRequest::Leave { group } => {
                let Some(session) = self.active(id).filter(|session| session.group == group) else {
                    return Some(Packet::status(id::LEAVE, Status::NotExist));
                };
                session.is_leaving = true;
                sender.send(Body::Leave(session.membership(id, false)));
                Packet::status(id::LEAVE, Status::Ok)
            }
            CpgRequest::Mcast(payload) => {
                // The protocol has no reply with which to refuse a sender that is in no group.
                self.active(id)?.send(payload, sender);
                return None;
            }
            CpgRequest::PartialMcast { total, position, data } => Packet::status(
                id::PARTIAL_SEND,
                self.add_fragment(id, total, position, &data, sender),
            ),
            CpgRequest::MembershipGet { group } => {
                let mut members = groups.members(&group);
                members.truncate(MAX_MEMBERS);
                append(
                    Builder::new(id::MEMBERSHIP).u32(24, count(members.len())).pad(32),
                    &members,
                    0,
                )
                .build()
            }
            CpgRequest::LocalGet => {
                Builder::new(id::LOCAL_GET).u32(24, self.local.0).pad(32).build()
            }
            CpgRequest::IterationInitialize { kind, group } => {
                match self.iterate(id, kind, &group, groups) {
                    Ok(handle) => Builder::new(id::ITERATION_INITIALIZE).u64(24, handle).build(),
                    Err(status) => Packet::status(id::ITERATION_INITIALIZE, status),
                }
            }
            CpgRequest::IterationNext(handle) => {
                match self.iterations.get_mut(&(id, handle)).map(VecDeque::pop_front) {
                    Some(Some((group, Process { node, pid }))) => Builder::new(id::ITERATION_NEXT)
                        .group(24, &group)
                        .u32(160, node.0)
                        .u32(164, pid)
                        .build(),
                    // The library copies the name before it looks at the status.
                    Some(None) => Builder::with_status(id::ITERATION_NEXT, Status::NoSections)
                        .pad(168)
                        .build(),
                    None => Builder::with_status(id::ITERATION_NEXT, Status::InvalidParam)
                        .pad(168)
                        .build(),
                }
            }
            CpgRequest::IterationFinalize(handle) => {
                let status = self
                    .iterations
                    .remove(&(id, handle))
                    .map_or(Status::InvalidParam, |_| Status::Ok);
                Packet::status(id::ITERATION_FINALIZE, status)
            }
            CpgRequest::Finalize => {
                self.disconnect(id, sender);
                Packet::status(id::FINALIZE, Status::Ok)
            }
        })
    }

    /// The session of a connection that may send.
    fn active(&mut self, id: ClientId) -> Option<&mut Session> {
        self.sessions.get_mut(&id).filter(|session| !session.is_leaving)
    }

    fn join(&mut self, id: ClientId, new: Session, groups: &Groups, sender: &mut Sender) -> Status {
        let same_process =
            self.sessions.values().find(|other| other.pid == new.pid && other.group == new.group);
        match self.sessions.get(&id).or(same_process) {
            Some(session) if session.is_leaving => Status::TryAgain,
            Some(_) => Status::Exist,
            None if self.is_closed || sender.is_congested() => Status::TryAgain,
            None if groups.members(&new.group).len() >= MAX_MEMBERS => Status::NoResources,
            None => {
                sender.send(Body::Join(new.membership(id, false)));
                self.sessions.insert(id, new);
                Status::Ok
            }
        }
    }

    fn add_fragment(
        &mut self,
        id: ClientId,
        total: usize,
        position: Fragment,
        data: &[u8],
        sender: &mut Sender,
    ) -> Status {
        let others = self.sessions.iter().filter(|(client, _)| **client != id);
        let reserved: usize =
            others.filter_map(|(_, session)| Some(session.partial.as_ref()?.0)).sum();
        let Some(session) = self.active(id) else { return Status::NotExist };
        let mut message = match (position, session.partial.take()) {
            (Fragment::First, _) if total > MAX_MESSAGE => return Status::TooBig,
            (Fragment::First, _) if reserved + total > MAX_REASSEMBLY => return Status::TryAgain,
            (Fragment::First, _) => Vec::new(),
            (_, Some((announced, message))) if announced == total => message,
            _ => return Status::InvalidParam,
        };
        message.extend_from_slice(data);
        match (position == Fragment::Last, message.len().cmp(&total)) {
            (true, std::cmp::Ordering::Equal) => session.send(message.into(), sender),
            (false, std::cmp::Ordering::Less) => session.partial = Some((total, message)),
            _ => return Status::InvalidParam,
        }
        Status::Ok
    }

    /// Takes a snapshot for `cpg_iteration_next`, and returns its handle.
    fn iterate(
        &mut self,
        id: ClientId,
        kind: u32,
        group: &Bytes,
        groups: &Groups,
    ) -> Result<u64, Status> {
        if self.iterations.range((id, 0)..=(id, u64::MAX)).count() >= MAX_ITERATIONS {
            return Err(Status::NoResources);
        }
        let all = groups.all().map(|(name, process)| (name.clone(), process));
        let entries = match kind {
            1 => {
                let names: BTreeSet<Bytes> = all.map(|(name, _)| name).collect();
                names.into_iter().map(|name| (name, Process { node: NodeId(0), pid: 0 })).collect()
            }
            2 => all.filter(|(name, _)| name == group).collect(),
            3 => all.collect(),
            _ => return Err(Status::InvalidParam),
        };
        self.last_handle += 1;
        self.iterations.insert((id, self.last_handle), entries);
        Ok(self.last_handle)
    }

    /// Turns a change of the replicated state into events for the local clients.
    pub(super) fn deliver(
        &mut self,
        delivery: Delivery,
        clients: &BTreeMap<ClientId, Client>,
        out: &mut Vec<Output>,
    ) {
        let Delivery { mut to, what } = delivery;
        to.retain(|id| self.sessions.contains_key(id));
        let mut to_all =
            |packet: Packet| out.extend(to.iter().map(|id| Output::Event(*id, packet.clone())));
        match what {
            Event::Change { group, members, changed, reason } => {
                let joined = matches!(reason, Reason::Join | Reason::NodeUp);
                if members.len().max(changed.len()) <= MAX_MEMBERS {
                    to_all(change(&group, &members, &changed, joined, reason));
                } else {
                    out.extend(
                        to.iter()
                            .map(|id| Output::Close(*id, "its group has more than 128 members")),
                    );
                }
                let notice = |process: &Process| {
                    if joined { Notice::Joined(process.node) } else { Notice::Left }
                };
                out.extend(changed.iter().map(notice).map(Output::Notice));
            }
            Event::Ring(ring) => to_all(ring_change(&ring)),
            Event::Joined(ring) => {
                if to
                    .iter()
                    .any(|id| self.sessions.get(id).is_some_and(|session| session.wants_ring))
                {
                    to_all(ring_change(&ring));
                }
            }
            Event::Left => self.sessions.retain(|id, _| !to.contains(id)),
            Event::Message { group, from, payload } => {
                for (id, client) in to.iter().filter_map(|id| Some((*id, clients.get(id)?))) {
                    let packets = message(&group, from, &payload, client.max_message - HEADROOM);
                    out.extend(packets.into_iter().map(|packet| Output::Event(id, packet)));
                }
            }
        }
    }
}

fn append(packet: Builder, processes: &[Process], reason: u32) -> Builder {
    processes
        .iter()
        .fold(packet, |packet, process| packet.member(process.node, process.pid, reason))
}

fn change(
    group: &[u8],
    members: &[Process],
    changed: &[Process],
    joined: bool,
    reason: Reason,
) -> Packet {
    let (joins, leaves) = if joined { (changed.len(), 0) } else { (0, changed.len()) };
    let packet = Builder::new(id::CONFCHG).group(24, group).u32(160, count(members.len()));
    let packet = packet.u32(168, count(joins)).u32(176, count(leaves)).pad(184);
    append(append(packet, members, 0), changed, reason as u32).build()
}

fn ring_change(ring: &Ring) -> Packet {
    Builder::new(id::TOTEM_CONFCHG)
        .ring(24, ring.id)
        .u32(40, count(ring.members.len()))
        .nodes(&ring.members)
        .build()
}

/// A message as one event or, if it exceeds `limit`, as fragments that the library reassembles.
fn message(group: &[u8], from: Process, payload: &Bytes, limit: usize) -> Vec<Packet> {
    let total = payload.len();
    let head = |id| Builder::new(id).group(24, group).u32(160, count(total));
    if total <= limit {
        return vec![
            head(id::DELIVER)
                .u32(168, from.node.0)
                .u32(176, from.pid)
                .pad(184)
                .with_payload(payload.clone()),
        ];
    }
    let fragment = |start: usize| {
        let end = total.min(start + limit);
        let position = match start {
            0 => Fragment::First,
            _ if end == total => Fragment::Last,
            _ => Fragment::Middle,
        };
        let packet = head(id::PARTIAL_DELIVER).u32(168, count(end - start)).u32(176, from.node.0);
        packet
            .u32(184, from.pid)
            .u32(192, position as u32)
            .pad(200)
            .with_payload(payload.slice(start..end))
    };
    (0..total).step_by(limit).map(fragment).collect()
}
