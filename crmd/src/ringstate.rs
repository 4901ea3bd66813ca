//! The ring's numbers in the answer to who asks for the state.

use crm_api::proto::{Deaf, LinkState, PeerState, Refused, RingState, StateReply};
use crm_messaging::engine::Stats;
use crm_messaging::group::NodeId;

/// Puts the ring's numbers and troubles into an answer.
pub fn add(state: &mut StateReply, stats: &Stats) {
    let name = |node: NodeId| {
        let member = state.members.iter().find(|m| m.id == node.0);
        member.map_or_else(|| format!("node{node}"), |m| m.name.clone())
    };
    let micros = |time: std::time::Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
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
    };
    state.ring = Some(ring);
    for trouble in &stats.troubles {
        if !state.troubles.contains(trouble) {
            state.troubles.push(trouble.clone());
        }
    }
}
