//! The real quorum server and its clients, with a simulated network between them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crm_messaging::group::NodeId;
use crm_messaging::quorum::Claim;
use crm_witness::client::{Client, Order, Settings};
use crm_witness::server::{ClientId, Output, Rules, Server};
use crm_witness::wire::{Algorithm, Message, TieBreaker, Tls};

use crate::ring::World;

/// As the daemon.
const PAUSE: Duration = Duration::from_secs(1);

struct Side {
    client: Client,
    connection: Option<ClientId>,
    again: Duration,
    /// What the ring knows.
    claim: Option<Claim>,
}

enum Packet {
    Up(NodeId, ClientId, Message),
    Down(NodeId, ClientId, Message),
    /// The other end is gone.
    Reset(NodeId, ClientId),
}

/// A quorum server, and the client of each node.
pub struct Qnetd {
    start: Instant,
    now: Duration,
    /// What the clients ask for.
    pub algorithm: Algorithm,
    sides: BTreeMap<NodeId, Side>,
    server: Option<Server>,
    connections: BTreeMap<ClientId, NodeId>,
    last: u64,
    wire: BTreeMap<(Duration, u64), Packet>,
    /// Packets of nodes that are cut off. TCP delivers them late, and never skips one.
    stalled: Vec<(NodeId, Packet)>,
    sent: u64,
    /// Nodes that do not reach the server.
    pub cut: BTreeSet<NodeId>,
    /// One way between nodes and server.
    pub delay: Duration,
}

impl Qnetd {
    /// A running server without clients.
    pub fn new(algorithm: Algorithm) -> Qnetd {
        Qnetd {
            start: Instant::now(),
            now: Duration::ZERO,
            algorithm,
            sides: BTreeMap::new(),
            server: Some(server()),
            connections: BTreeMap::new(),
            last: 0,
            wire: BTreeMap::new(),
            stalled: Vec::new(),
            sent: 0,
            cut: BTreeSet::new(),
            delay: Duration::from_millis(2),
        }
    }

    /// Gives a node that has just started its client, if it is configured for a witness.
    pub fn equip(&mut self, world: &World, id: NodeId) {
        self.now = world.now;
        let settings = Settings {
            cluster: "web".to_owned(),
            node: id,
            algorithm: self.algorithm,
            tie_breaker: TieBreaker::Lowest,
            keep_active: true,
            tls: Tls::Unsupported,
            patient: Duration::from_secs(8),
            brisk: Duration::from_secs(1),
            checks: false,
        };
        self.sides.remove(&id);
        let Some(partition) = world.ring(id).partition() else { return };
        let client = Client::new(settings, partition, self.instant());
        self.sides.insert(id, Side { client, connection: None, again: self.now, claim: None });
    }

    /// See [`Client::set_yielding`].
    pub fn set_yielding(&mut self, id: NodeId, yields: bool) {
        let now = self.instant();
        if let Some(side) = self.sides.get_mut(&id) {
            side.client.set_yielding(yields, now);
        }
    }

    /// Clients and server process what has arrived. Of a node that has crashed the server hears nothing more.
    pub fn step(&mut self, world: &mut World) {
        self.now = world.now;
        self.sides.retain(|id, _| world.is_up(*id));
        for (node, packet) in std::mem::take(&mut self.stalled) {
            let is_open = |id: &ClientId| {
                self.sides.get(&node).is_some_and(|side| side.connection == Some(*id))
            };
            let (Packet::Up(_, id, _) | Packet::Down(_, id, _) | Packet::Reset(_, id)) = &packet;
            if is_open(id) {
                self.carry(node, packet);
            }
        }
        self.arrive();
        for id in world.ids() {
            if world.runs(id) {
                self.follow(world, id);
            }
        }
        self.serve();
    }

    fn instant(&self) -> Instant {
        self.start + self.now
    }

    /// Whether the server runs.
    pub fn is_running(&self) -> bool {
        self.server.is_some()
    }

    /// The server ends and forgets everything.
    pub fn stop_server(&mut self) {
        self.server = None;
        for (id, node) in std::mem::take(&mut self.connections) {
            self.carry(node, Packet::Reset(node, id));
        }
    }

    /// Starts the server with no state.
    pub fn start_server(&mut self) {
        self.server = Some(server());
    }

    fn carry(&mut self, node: NodeId, packet: Packet) {
        if self.cut.contains(&node) {
            self.stalled.push((node, packet));
        } else {
            self.sent += 1;
            self.wire.insert((self.now + self.delay, self.sent), packet);
        }
    }

    fn arrive(&mut self) {
        while let Some(entry) = self.wire.first_entry() {
            if entry.key().0 > self.now {
                return;
            }
            let packet = entry.remove();
            let now = self.instant();
            match packet {
                Packet::Up(node, id, message) => match &mut self.server {
                    Some(server) if self.connections.contains_key(&id) => {
                        server.message(id, message, now);
                    }
                    _ => self.carry(node, Packet::Reset(node, id)),
                },
                Packet::Down(node, id, message) => {
                    let side = self.sides.get_mut(&node).filter(|s| s.connection == Some(id));
                    side.into_iter().for_each(|side| side.client.message(&message, now));
                }
                Packet::Reset(node, id) => {
                    let side = self.sides.get_mut(&node).filter(|s| s.connection == Some(id));
                    side.into_iter().for_each(|side| {
                        side.client.disconnected();
                        side.connection = None;
                    });
                }
            }
        }
    }

    /// What the daemon does around a client.
    fn follow(&mut self, world: &mut World, id: NodeId) {
        let (now, at) = (self.instant(), self.now);
        let (server, reached) = (&mut self.server, !self.cut.contains(&id));
        let Some(side) = self.sides.get_mut(&id) else { return };
        if side.connection.is_none() && reached && at >= side.again {
            side.again = at + PAUSE;
            if let Some(server) = server {
                self.last += 1;
                server.connected(ClientId(self.last), id.to_string(), now);
                self.connections.insert(ClientId(self.last), id);
                side.connection = Some(ClientId(self.last));
                side.client.connected(now);
            }
        }
        side.client.stands(world.ring(id).partition().unwrap(), now);
        if side.client.deadline().is_some_and(|deadline| deadline <= now) {
            side.client.tick(now);
        }
        let mut claim = side.client.claim();
        if claim.until <= now {
            claim.members.clear();
        }
        let same = |known: &Claim| (known.number, &known.members) == (claim.number, &claim.members);
        if !side.claim.as_ref().is_some_and(same) {
            side.claim = Some(claim.clone());
            world.with(id, |ring, now| ring.claim(claim, now));
        }
        let (orders, connection) = (side.client.take_orders(), side.connection);
        for order in orders {
            match (order, connection) {
                (Order::Send(message), Some(to)) => self.carry(id, Packet::Up(id, to, message)),
                (Order::Close(_), _) => {
                    if let Some(side) = self.sides.get_mut(&id) {
                        side.connection = None;
                    }
                    // The server hears of it unless the network is cut.
                    if let (Some(server), Some(old), true) = (&mut self.server, connection, reached)
                    {
                        self.connections.remove(&old);
                        server.disconnected(old, now);
                    }
                }
                _ => {}
            }
        }
    }

    fn serve(&mut self) {
        let now = self.instant();
        let Some(server) = &mut self.server else { return };
        server.tick(now);
        for output in server.take_outputs() {
            match output {
                Output::Send(id, message) => {
                    if let Some(node) = self.connections.get(&id).copied() {
                        self.carry(node, Packet::Down(node, id, message));
                    }
                }
                Output::Close(id, _) => {
                    if let Some(node) = self.connections.remove(&id) {
                        self.carry(node, Packet::Reset(node, id));
                    }
                }
                Output::StartTls(_) => unreachable!("there is no TLS here"),
            }
        }
    }
}

fn server() -> Server {
    Server::new(Rules { tls: Tls::Unsupported, client_certificate: false })
}
