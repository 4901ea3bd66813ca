//! What the kernel says beside the table.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::table::{Server, Service, ServiceId};

/// Counters since the start, and rates of the last seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Connections so far.
    pub connections: u64,
    /// Packets from clients.
    pub packets_in: u64,
    /// Packets to clients; with direct routing they do not come by.
    pub packets_out: u64,
    /// Bytes from clients.
    pub bytes_in: u64,
    /// Bytes to clients.
    pub bytes_out: u64,
    /// New connections a second.
    pub connections_per_second: u64,
    /// Bytes from clients a second.
    pub bytes_in_per_second: u64,
    /// Bytes to clients a second.
    pub bytes_out_per_second: u64,
}

/// A virtual service at work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceState {
    /// Which.
    pub id: ServiceId,
    /// How it distributes.
    pub service: Service,
    /// What went through it.
    pub traffic: Traffic,
    /// Its servers.
    pub servers: Vec<ServerState>,
}

/// A real server at work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerState {
    /// Which.
    pub at: SocketAddr,
    /// How it is served.
    pub server: Server,
    /// Connections in which both sides talk.
    pub active: u32,
    /// Connections that begin or end.
    pub inactive: u32,
    /// Clients that will come back to it.
    pub persistent: u32,
    /// What went to it.
    pub traffic: Traffic,
}

/// Seconds for which idle connections are remembered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timeouts {
    /// Of TCP.
    pub tcp: u32,
    /// Of TCP after one side has ended.
    pub tcp_fin: u32,
    /// Of UDP.
    pub udp: u32,
}

/// What a sync daemon does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SyncRole {
    /// Tells the others.
    Director,
    /// Learns from the director.
    Backup,
}

/// A thread of the kernel that carries connections from director to director.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncDaemon {
    /// What it does.
    pub role: SyncRole,
    /// The interface on which it multicasts.
    pub interface: String,
    /// Directors with another number do not listen.
    pub id: u8,
}

/// Whether the kernel can hold the name of an interface.
pub fn sync_interface_fits(name: &str) -> bool {
    (1..16).contains(&name.len()) && !name.contains(['/', ' ', '\0'])
}
