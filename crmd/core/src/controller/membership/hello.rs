//! The `Hello`, with which a member reports its state at the start of a synchronization.
//!
//! From the `Hello`s of all members, each [decides](super::resolution) whose replica wins and which member coordinates.
//! Their central field is the *position*: the ring in which the sender was last in sync, and the number of messages
//! that it has applied since. The protobuf definition of [`Hello`] documents every field.

use crm_core::model::status::transient::AttributeSets;
use crm_core::model::status::{self, NodeState};
use crm_core::scheduler::model::DAEMON_FEATURE_SET;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Hello, Position};

use super::peers;
use crate::controller::cib::replica::mark_to_wire;
use crate::controller::cib::xml_length;
use crate::controller::context::Context;
use crate::controller::wire::{activity_to_wire, ring_to_wire};
use crate::replication::Activity;

/// Bytes that the transient attributes of all nodes may take in a `Hello`.
const MAX_HELLO_ATTRIBUTES: usize = 16 << 20;

/// What components outside the context contribute to a `Hello`.
#[derive(Debug, Default)]
pub struct Introduction {
    /// The daemon is new, and the others know this node's state better than it does. It then reports no position, so
    /// that its state does not replace theirs.
    pub is_fresh: bool,
    /// Parts of the status that are merged into whichever replica wins, as XML.
    pub memory: String,
    /// The daemon is stopping or restarting.
    pub is_exiting: bool,
    /// The daemon exits for a restart, during which its resources keep running.
    pub is_restarting: bool,
    /// What this partition is doing for clients. The side that has been serving wins when partitions meet again.
    pub activity: Activity,
    /// The nodes against which this member is running a fence agent, or whose fencing it has yet to report.
    pub fence_targets: Vec<NodeId>,
    /// Which fence devices are proved or disproved.
    pub fence_proofs: String,
}

/// Whether the transient attributes of a node may be part of a `Hello`, which is never sent in parts. Larger ones
/// survive a restart only in the replicas of the other members.
pub fn fits_hello(cx: &Context, attributes: &AttributeSets) -> bool {
    xml_length(attributes.xml()) <= MAX_HELLO_ATTRIBUTES / cx.nodes().len().max(1)
}

/// Builds this member's `Hello`.
pub fn hello(cx: &Context, introduction: Introduction) -> Hello {
    let membership = &cx.membership;
    let settings = cx.settings();
    let replica = cx.replica();

    let away = restarting_node_states(cx);
    let position =
        if introduction.is_fresh { None } else { membership.reported_position(cx.local()) };
    let node_list_id = cx.roster.newest().id;

    Hello {
        ring: cx.wire_ring(),
        name: cx.local_name(),
        incarnation: settings.incarnation.clone(),
        boot: settings.boot.clone(),
        machine: settings.machine.clone(),
        position: position
            .map(|(ring, applied)| Position { ring: Some(ring_to_wire(ring)), applied }),
        last_quorate: cx.claimed_quorum(),
        links: replica.links_to_wire(),
        // On the wire, 0 stands for no coordinator.
        coordinator: membership.coordinator.map_or(0, |node| node.0),
        left: membership.left.iter().map(|node| node.0).collect(),
        storage_ok: cx.cib.disk_error().is_none(),
        daemon_version: settings.version.clone(),
        leaving: introduction.is_exiting,
        restarts: Some(introduction.is_restarting),
        // Release 0.5 merges commits only if every member sets this.
        merges: true,
        feature_set: DAEMON_FEATURE_SET.into(),
        // The mark ranks this replica against the others: it has its latest era (Raft's term) and newest
        // acknowledged commit.
        copy: Some(mark_to_wire(&replica.mark())),
        num_updates: Some(replica.version().num_updates),
        away,
        memory: introduction.memory,
        // The members that this one does not wait for, because they did not synchronize in time.
        without: membership.silent_members().iter().map(|node| node.0).collect(),
        list_ring: node_list_id.ring,
        list_step: node_list_id.step,
        feature_level: peers::LEVEL,
        // Whether this node's configuration is known to be the newest.
        current: Some(cx.authority.is_current()),
        // Despite its name, this field has the absent nodes that cannot have newer commits.
        excluded: cx.cib.ruled_out().iter().map(|node| node.0).collect(),
        effective_list: cx.roster.changed_list().map(Into::into),
        tie_breaker: cx.tie_breaker().into(),
        // Whether this node has not been in a partition that may act since it booted or stopped cleanly.
        is_newcomer: cx.authority.is_newcomer(),
        uptime_ms: uptime_ms(cx),
        activity: Some(activity_to_wire(introduction.activity)),
        fence_targets: introduction.fence_targets.iter().map(|node| node.0).collect(),
        fence_proofs: introduction.fence_proofs,
    }
}

/// The `node_state` of each node that has announced a restart, as XML. If all other daemons have restarted
/// meanwhile, only their disks know that such a node still runs resources. Once this daemon has been in sync with
/// quorum, its replica carries that knowledge, and none are sent.
fn restarting_node_states(cx: &Context) -> Vec<String> {
    if cx.membership.last_quorate != 0 {
        return Vec::new();
    }
    status::away(cx.document()).map(|state| bounded_xml(cx, state)).collect()
}

/// A `node_state` as XML, without its transient attributes if they are too large for a `Hello`.
fn bounded_xml(cx: &Context, state: NodeState<'_>) -> String {
    match state.attribute_sets() {
        Some(attributes) if !fits_hello(cx, &attributes) => state.without_attributes().to_string(),
        _ => state.xml().to_string(),
    }
}

/// A lower bound on the time since this machine booted, if one is known.
fn uptime_ms(cx: &Context) -> Option<u64> {
    let now_ms = i64::try_from(cx.now.mono.as_millis()).ok()?;
    let booted_ms = cx.settings().booted_by_ms?;
    let uptime_ms = now_ms.checked_sub(booted_ms)?;
    u64::try_from(uptime_ms).ok()
}
