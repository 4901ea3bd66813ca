//! Our Totem ring as the group communication engine, with the client of its quorum device.

use std::collections::{BTreeSet, VecDeque};
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use crm_api::proto::{Deaf, LinkState, PeerState, QuorumDevice, Refused, RingState, StateReply};
use crm_api::trouble::Trouble;
use crm_messaging::config::Keyring;
use crm_messaging::engine::{self, EngineConfig, Events, Handle, Nodes, StartError, Stats};
use crm_messaging::group::{Event, NodeId, SendError, Takeover};
use crm_messaging::totem::Timing;
use crm_witness::{Follower, Report};
use tokio::sync::watch;

use super::{BoxFuture, Connection, DeviceClient, Engine, EventStream};

/// Starts the ring's thread and, on the current runtime, the client of the quorum device.
///
/// # Errors
/// A socket, the ring's state files or the thread are not available.
pub fn start(config: EngineConfig, device: Option<Follower>) -> Result<Connection, StartError> {
    let (handle, events) = engine::start(config)?;
    let device = device.map(|device| {
        let client = Witness { reports: device.report(), yields: device.yielding() };
        tokio::spawn(follow_device(device, handle.clone()));
        Box::new(client) as Box<dyn DeviceClient>
    });
    Ok(Connection { engine: Arc::new(handle), events: Box::new(events), device })
}

/// Runs the device's client, but not on a refused copy, which would compete for the original's place at the device.
async fn follow_device(device: Follower, ring: Handle) {
    tokio::select! {
        () = device.run(ring.clone()) => {}
        () = ring.refusal() => {}
    }
}

impl Engine for Handle {
    fn multicast_all(&self, messages: &mut VecDeque<Bytes>) -> Result<(), SendError> {
        Handle::multicast_all(self, messages)
    }

    fn send(&self, message: Bytes) -> BoxFuture<'_, Result<(), SendError>> {
        Box::pin(Handle::send(self, message))
    }

    fn leave(&self) {
        Handle::leave(self);
    }

    fn is_quorate(&self) -> bool {
        Handle::is_quorate(self)
    }

    fn is_unplugged(&self) -> bool {
        self.with_stats(|stats| stats.is_unplugged)
    }

    fn twins(&self) -> Vec<NodeId> {
        self.with_stats(|stats| stats.twins.clone())
    }

    fn is_refused(&self) -> bool {
        Handle::is_refused(self)
    }

    fn time_to_exclusion(&self) -> Duration {
        Handle::time_to_exclusion(self)
    }

    fn declare_dead(&self, node: NodeId) {
        Handle::declare_dead(self, node);
    }

    fn presume_dead(&self, node: NodeId) {
        Handle::declare_dead(self, node);
    }

    fn stop_waiting(&self) {
        Handle::stop_waiting(self);
    }

    fn continue_without(&self, nodes: BTreeSet<NodeId>) {
        Handle::continue_without(self, nodes);
    }

    fn set_timing(&self, timing: Timing) {
        Handle::set_timing(self, timing);
    }

    fn set_takeover(&self, takeover: Takeover) {
        Handle::set_takeover(self, takeover);
    }

    fn set_nodes(&self, nodes: Nodes) {
        Handle::set_nodes(self, nodes);
    }

    fn set_keys(&self, keys: Keyring) {
        Handle::set_keys(self, keys);
    }

    fn add_status(&self, state: &mut StateReply) {
        add_statistics(state, &self.stats(), self.dead_after());
    }
}

impl EventStream for Events {
    fn recv(&mut self) -> BoxFuture<'_, Option<Event>> {
        Box::pin(Events::recv(self))
    }

    fn try_recv(&mut self) -> Option<Event> {
        Events::try_recv(self)
    }
}

/// The channels to the task that follows the quorum device.
struct Witness {
    reports: watch::Receiver<Report>,
    yields: watch::Sender<bool>,
}

impl DeviceClient for Witness {
    fn set_yielding(&self, yields: bool) {
        self.yields.send_replace(yields);
    }

    fn next(&mut self) -> BoxFuture<'_, QuorumDevice> {
        Box::pin(async {
            if self.reports.changed().await.is_err() {
                return pending().await;
            }
            let Report { says, in_trouble, since } = self.reports.borrow_and_update().clone();
            let since = since.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
            QuorumDevice { says, in_trouble, since_ms: u64::try_from(since).unwrap_or(0) }
        })
    }
}

/// Adds the ring's statistics and warnings to a status reply.
fn add_statistics(state: &mut StateReply, stats: &Stats, failure_timeout: Duration) {
    let name = |node: NodeId| {
        let member = state.members.iter().find(|m| m.id == node.0);
        member.map_or_else(|| format!("node{node}"), |m| m.name.clone())
    };
    let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let peers = stats.peers.iter().map(|(node, peer)| {
        let up = |link: usize| peer.links_up.get(link).copied().unwrap_or_default();
        let links = peer.links.iter().enumerate().map(|(number, link)| LinkState {
            up: up(number),
            round_trip_us: link.round_trip.map(micros),
            asked: link.asked,
            lost: link.lost,
            multicast: peer.multicast.get(number) == Some(&true),
        });
        PeerState {
            id: node.0,
            name: name(*node),
            silent_ms: peer.silent_for.map(|time| micros(time) / 1000),
            links: links.collect(),
        }
    });
    let refused = [
        ("foreign", stats.foreign),
        ("unauthentic", stats.unauthentic),
        ("other cluster", stats.other_cluster),
        ("other version", stats.other_version),
        ("unlisted", stats.unlisted),
        ("replayed", stats.replayed),
        ("malformed", stats.malformed),
    ];
    let refused = refused.map(|(reason, packets)| Refused { reason: reason.into(), packets });
    let deaf = stats.deaf.iter().map(|(node, to)| Deaf { node: name(*node), to: name(*to) });
    let missing = stats.missing_addresses.iter();
    let missing =
        missing.filter_map(|(link, ip)| Some((u32::try_from(*link).ok()?, ip.to_string())));
    let ring = RingState {
        rotation_us: micros(stats.rotation),
        ordered: stats.sent,
        delivered: stats.delivered,
        sent_again: stats.retransmitted,
        views: stats.views,
        packets_out: stats.packets_out,
        packets_in: stats.packets_in,
        refused: refused.into(),
        peers: peers.collect(),
        deaf: deaf.collect(),
        missing_addresses: missing.collect(),
        priority_denied: stats.priority_denied,
        memory_lock_denied: stats.memory_lock_denied,
        failure_timeout_ms: micros(failure_timeout) / 1000,
        send_errors: stats.send_errors.clone(),
        corosync_api: None,
    };
    state.ring = Some(ring);
    for text in &stats.troubles {
        state.add_trouble(&Trouble::Other(text.clone()));
    }
}
