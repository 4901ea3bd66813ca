//! The five services as one state machine. Its inputs are client requests and the engine's views and messages. It has
//! no I/O and no clock.

mod cfg;
mod cmap;
mod cpg;
mod groups;
mod peer;
mod quorum;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crm_messaging::group::{NodeId, RingId, View};

use crate::Cluster;
use crate::wire::{Api, Malformed, Packet, Request, Status};
use cmap::Cmap;
use cpg::Cpg;
use groups::Groups;
pub use peer::is_peer_message;
use peer::{Body, Sender};
use quorum::Quorum;

/// Identifies a connection. IDs are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId(pub u64);

/// What the transport knows about a connection.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    /// The service that it has connected to.
    pub api: Api,
    /// Its process, according to the kernel.
    pub pid: u32,
    /// The largest packet that it can receive; at least 16 KiB.
    pub max_message: usize,
}

/// What the transport has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Answer the client's current request.
    Reply(ClientId, Packet),
    /// Queue an event for the client.
    Event(ClientId, Packet),
    /// Close the connection, for this reason.
    Close(ClientId, &'static str),
    /// Inform the daemon.
    Notice(Notice),
}

/// What the daemon has to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A process of this node was added to a group.
    Joined(NodeId),
    /// A process was removed from a group.
    Left,
    /// A client on the node `by` has expelled this node (`corosync_cfg_kill_node`). The daemon must exit.
    Expelled {
        /// The node of that client.
        by: NodeId,
        /// Its reason.
        reason: String,
    },
}

/// A member of a process group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The group's name in printable form.
    pub group: String,
    /// Where the process runs.
    pub node: NodeId,
    /// The process.
    pub pid: u32,
}

/// See the module's description.
pub struct Service {
    cluster: Cluster,
    view: View,
    clients: BTreeMap<ClientId, Client>,
    sender: Sender,
    groups: Groups,
    cpg: Cpg,
    quorum: Quorum,
    cmap: Cmap,
    out: Vec<Output>,
}

impl Service {
    /// A service that has seen no view yet. The first view must precede the first request.
    pub fn new(cluster: Cluster) -> Service {
        let view = View {
            ring: RingId { seq: 0, representative: cluster.local },
            members: BTreeSet::from([cluster.local]),
            joined: BTreeSet::new(),
            departed: Vec::new(),
            quorate: false,
            votes: 0,
            expected_votes: 0,
        };
        Service {
            groups: Groups::new(cluster.local, &view),
            cpg: Cpg::new(cluster.local),
            cluster,
            view,
            clients: BTreeMap::new(),
            sender: Sender::default(),
            quorum: Quorum::default(),
            cmap: Cmap::default(),
            out: Vec::new(),
        }
    }

    /// Takes the outputs of all calls so far.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// Takes the messages to multicast, in order. Those that a view has caused must be queued before any message
    /// that the daemon's controller sends in that view; see [`Service::on_hello`].
    pub fn take_messages(&mut self) -> Vec<Bytes> {
        self.sender.take()
    }

    /// An authorized client has connected.
    pub fn connect(&mut self, id: ClientId, client: Client) {
        self.clients.insert(id, client);
    }

    /// A connection has ended.
    pub fn disconnect(&mut self, id: ClientId) {
        self.clients.remove(&id);
        self.cpg.disconnect(id, &mut self.sender);
        self.quorum.disconnect(id);
        self.cmap.disconnect(id);
    }

    /// Whether the client's next request may be read. Group members wait while the send window is full.
    pub fn accepts_request(&self, id: ClientId) -> bool {
        !(self.sender.is_congested() && self.cpg.is_in_group(id))
    }

    /// Handles one request.
    pub fn on_request(&mut self, id: ClientId, bytes: &Bytes) {
        let Some(client) = self.clients.get(&id).copied() else { return };
        let (cluster, view, out) = (&self.cluster, &self.view, &mut self.out);
        let reply = match Request::parse(client.api, bytes) {
            Ok(Request::Cpg(request)) => {
                self.cpg.request(id, client, request, &self.groups, &mut self.sender)
            }
            Ok(Request::Quorum(request)) => {
                Some(self.quorum.request(id, request, cluster, view, out))
            }
            Ok(Request::Vote(request)) => {
                Some(self.quorum.vote_request(id, request, cluster, view, out))
            }
            Ok(Request::Cfg(request)) => {
                Some(cfg::request(request, cluster, view, &mut self.sender))
            }
            Ok(Request::Cmap(request)) => Some(self.cmap.request(id, request, out)),
            Ok(Request::Unsupported(request)) => {
                Some(Packet::status(request, Status::NotSupported))
            }
            Err(Malformed) => return out.push(Output::Close(id, "it sent a malformed request")),
        };
        out.extend(reply.map(|reply| Output::Reply(id, reply)));
    }

    /// The engine has delivered a view.
    pub fn on_view(&mut self, view: &View) {
        self.view = view.clone();
        self.quorum.on_view(&self.cluster, view, &mut self.out);
        self.cmap.publish(&self.cluster, view, &mut self.out);
        self.groups.on_view(view, &mut self.sender);
        self.deliver();
    }

    /// The engine has delivered a message for which [`is_peer_message`] holds.
    pub fn on_message(&mut self, from: NodeId, data: &Bytes) {
        match peer::decode(data) {
            // It is not held during a state exchange, which its target may be delaying.
            Some(Body::Kill(kill)) => {
                if from == self.cluster.local {
                    self.sender.release(data.len());
                }
                if kill.node == self.cluster.local.0 {
                    self.out
                        .push(Output::Notice(Notice::Expelled { by: from, reason: kill.reason }));
                }
            }
            Some(body) => self.groups.on_message(from, body, data.len(), &mut self.sender),
            // From a later release.
            None => {}
        }
        self.deliver();
    }

    /// Whether a state exchange is waiting for members, so that [`Service::on_hello`] matters.
    pub fn is_synchronizing(&self) -> bool {
        self.groups.is_synchronizing()
    }

    /// The engine has delivered the greeting that the controller of `from` sends in the view `ring`. A node that
    /// serves this API sends its process list first. So if that list is still missing, the node does not serve it.
    pub fn on_hello(&mut self, from: NodeId, ring: RingId) {
        self.groups.on_hello(from, ring, &mut self.sender);
        self.deliver();
    }

    /// The node list or the cluster's name has changed.
    pub fn set_cluster(&mut self, cluster: Cluster) {
        self.cluster = cluster;
        self.cmap.publish(&self.cluster, &self.view, &mut self.out);
    }

    /// The members of all groups.
    pub fn members(&self) -> Vec<GroupMember> {
        let member = |(group, process): (&Bytes, groups::Process)| GroupMember {
            group: printable(group),
            node: process.node,
            pid: process.pid,
        };
        self.groups.all().map(member).collect()
    }

    /// Refuses all further joins, so that the daemon can exit without any client losing its group.
    ///
    /// # Errors
    /// The groups that local clients are in. Nothing has changed then.
    pub fn close_groups(&mut self) -> Result<(), Vec<String>> {
        self.cpg.close().map_err(|groups| groups.iter().map(|group| printable(group)).collect())
    }

    fn deliver(&mut self) {
        for delivery in self.groups.take_deliveries() {
            self.cpg.deliver(delivery, &self.clients, &mut self.out);
        }
    }
}

fn printable(group: &[u8]) -> String {
    group.strip_suffix(&[0]).unwrap_or(group).escape_ascii().to_string()
}
