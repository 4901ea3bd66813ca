//! The cfg service: node addresses, and expelling a node.

use std::net::IpAddr;

use crm_messaging::group::{NodeId, View};
use nix::libc::{AF_INET, AF_INET6};

use super::peer::{Body, Kill, Sender};
use crate::Cluster;
use crate::wire::{Builder, CfgRequest, Packet, Status, count};

/// The IDs of replies.
mod id {
    pub const TRACK_START: u32 = 2;
    pub const TRACK_STOP: u32 = 3;
    pub const KILL_NODE: u32 = 8;
    pub const GET_NODE_ADDRS: u32 = 11;
    pub const LOCAL_GET: u32 = 12;
}

pub(super) fn request(
    request: CfgRequest,
    cluster: &Cluster,
    view: &View,
    sender: &mut Sender,
) -> Packet {
    match request {
        CfgRequest::KillNode { node, .. } if !view.members.contains(&NodeId(node)) => {
            Packet::status(id::KILL_NODE, Status::NotExist)
        }
        // Also with a full send window: `dlm_controld` does not retry.
        CfgRequest::KillNode { node, reason } => {
            let status = if sender.send_urgent(Body::Kill(Kill { node, reason })) {
                Status::Ok
            } else {
                Status::TryAgain
            };
            Packet::status(id::KILL_NODE, status)
        }
        CfgRequest::GetNodeAddrs { node } => match cluster.node(node) {
            Some(node) => addresses(&node.addresses),
            // The library reads the count before it looks at the status.
            None => Builder::with_status(id::GET_NODE_ADDRS, Status::NotExist).pad(32).build(),
        },
        CfgRequest::LocalGet => {
            Builder::new(id::LOCAL_GET).u32(24, cluster.local.0).pad(32).build()
        }
        // Tracking only subscribes to `corosync_cfg_try_shutdown`, which is not supported.
        CfgRequest::TrackStart => Packet::status(id::TRACK_START, Status::Ok),
        CfgRequest::TrackStop => Packet::status(id::TRACK_STOP, Status::Ok),
    }
}

/// The reply has one address family, so links of another family than the first are left out.
fn addresses(all: &[IpAddr]) -> Packet {
    let is_v6 = all.first().is_some_and(IpAddr::is_ipv6);
    let octets = |address: &IpAddr| match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(address) => address.octets(),
    };
    let list: Vec<[u8; 16]> =
        all.iter().filter(|address| address.is_ipv6() == is_v6).map(octets).collect();
    let family = if is_v6 { AF_INET6 } else { AF_INET };
    let reply =
        Builder::new(id::GET_NODE_ADDRS).u32(24, family.unsigned_abs()).u32(28, count(list.len()));
    reply.append(list.as_flattened()).build()
}
