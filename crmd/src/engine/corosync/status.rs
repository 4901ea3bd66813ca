//! The statistics and warnings of the Corosync engine.

use std::time::Duration;

use crm_api::proto::{Refused, RingState, StateReply};
use crm_api::trouble::Trouble;
use crm_corosync_engine::library::Settings;
use crm_messaging::group::NodeId;
use crm_messaging::quorum::NodeList;

use super::State;

pub(super) fn add(reply: &mut StateReply, state: &State, now: Duration) {
    let stats = state.adapter.stats(now);
    let refused = [("unauthentic", stats.unauthentic), ("replayed", stats.replayed)];
    reply.ring = Some(RingState {
        ordered: stats.ordered,
        delivered: stats.delivered,
        sent_again: stats.resent,
        views: stats.views,
        packets_out: stats.frames_out,
        packets_in: stats.frames_in,
        refused: refused.map(|(reason, packets)| Refused { reason: reason.into(), packets }).into(),
        failure_timeout_ms: state
            .adapter
            .failure_timeout()
            .as_millis()
            .try_into()
            .unwrap_or(u64::MAX),
        ..RingState::default()
    });
    let node = &reply.local_node;
    let mut warnings = differences(state.adapter.list(), &state.corosync, node);
    warnings.extend(stats.strangers.iter().map(|process| {
        format!(
            "process {} on node {} sends messages that are not sealed with this cluster's key: compare \
             /etc/crm/authkey and cluster_name on both nodes",
            process.pid, process.node
        )
    }));
    if stats.is_unlisted {
        warnings.push(format!("{node} is not in the node list of the other nodes: run 'crm corosync reload' on one of them"));
    }
    warnings.extend(stats.withheld_for.map(|time| {
        format!(
            "waiting {} s until the watchdogs of the unreachable nodes have expired",
            time.as_secs() + 1
        )
    }));
    warnings.extend(state.disk_error.iter().map(|error| {
        format!("{node} cannot store its ring number in {error}; it leaves the cluster when the reserved numbers run out")
    }));
    let offline = reply.members.iter().filter(|member| !member.online && member.name != *node);
    let powered = offline.filter(|member| state.ring.contains(&NodeId(member.id)));
    let powered = powered.map(|member| Trouble::OnlyCorosync { node: member.name.clone() });
    let troubles: Vec<Trouble> = warnings.into_iter().map(Trouble::Other).chain(powered).collect();
    troubles.iter().for_each(|trouble| reply.add_trouble(trouble));
}

/// Where cluster.conf and the running Corosync count votes differently. Quorum then needs both counts.
fn differences(list: &NodeList, corosync: &Settings, node: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    // Without IDs in its node list, Corosync derives them from the addresses.
    let has_other_nodes = !corosync.votes.is_empty() && corosync.votes != list.votes;
    if has_other_nodes {
        warnings.push(format!(
            "Corosync on {node} has other nodes or votes than cluster.conf: correct corosync.conf and run \
             'corosync-cfgtool -R', then 'crm corosync reload'"
        ));
    }
    let is_pair =
        list.votes.len() == 2 && !corosync.has_device && list.options.tie_breaker.is_none();
    let options = [
        ("two_node", is_pair && !has_other_nodes && corosync.two_node != list.config.two_node),
        ("the quorum device", corosync.has_device != list.options.device.is_some()),
    ];
    warnings.extend(options.iter().filter(|(_, differs)| *differs).map(|(what, _)| {
        format!(
            "Corosync on {node} and cluster.conf disagree about {what}, so the loss of a node may stop the cluster: copy \
             the quorum section of corosync.conf to cluster.conf, then run 'crm cluster restart'"
        )
    }));
    warnings
}
