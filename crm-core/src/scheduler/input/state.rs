//! Node states and tickets (I-47 to I-62, I-63).

use crate::Score;
use crate::model::status::{self, Join, Membership, NodeState};
use crate::scheduler::model::{
    Cluster, Fact, NEVER_SEEN, NO_QUORUM, NodeFact, NodeIx, NodeKind, QuorumPolicy, Reason, Role,
    RscIx, Severity, Subject, Ticket, TicketIx,
};

use super::doc::Document;
use super::fencing::mark_for_fencing;
use super::nodes;

/// Reads the `status` section but for histories. Returns the node states, in document order, or
/// nothing if there is no such section.
pub fn load<'a>(cluster: &mut Cluster, doc: &Document<'a>) -> Option<Vec<NodeState<'a>>> {
    status::section(doc.root)?;
    status::tickets::all(doc.root).for_each(|state| ticket_state(cluster, state));
    let states: Vec<NodeState<'a>> = status::node_states(doc.root).collect();
    for &state in &states {
        match find_node(cluster, state) {
            Some(node) => first_pass(cluster, doc, node, state),
            None => unknown_node(cluster, state),
        }
    }
    Some(states)
}

/// The node a state is about: by id, then by name (I-47).
pub fn find_node(cluster: &Cluster, state: NodeState<'_>) -> Option<NodeIx> {
    let id = state.id()?;
    let name = state.name().or(cluster.release.states_need_no_name().then_some(""))?;
    cluster.node_ids.get(id).or_else(|| cluster.node_named(name))
}

fn unknown_node(cluster: &mut Cluster, state: NodeState<'_>) {
    let name = state.name().or_else(|| state.id()).unwrap_or("?");
    let text = format!(
        "Ignoring recorded node state for '{name}' because it is no longer in the configuration"
    );
    cluster.run.say(Severity::ConfigWarning, Subject::Cluster, text);
}

/// Reads what does not depend on histories: attributes, and whether a member is online (I-48).
fn first_pass<'a>(cluster: &mut Cluster, doc: &Document<'a>, node: NodeIx, state: NodeState<'a>) {
    cluster[node].has_state = true;
    if cluster[node].is_remote() {
        cluster[node].remote_was_fenced = state.as_remote().is_fenced();
        cluster[node].remote_accounted_for = state.as_remote().phase().is_accounted_for();
        return;
    }
    cluster[node].unclean = false;
    cluster[node].unseen = false;
    nodes::transient_attributes(cluster, doc, node, state);
    nodes::derive_flags(cluster, node);
    member_state(cluster, node, state);
    let options = &cluster.options;
    let suicide = options.quorum_policy == QuorumPolicy::Suicide && !options.have_quorum;
    if suicide && cluster[node].online {
        let text = "cluster does not have quorum";
        mark_for_fencing(cluster, node, NO_QUORUM, text, false);
    }
}

fn member_state(cluster: &mut Cluster, node: NodeIx, state: NodeState<'_>) {
    let peer = state.membership();
    let shutdown = nodes::shutdown_requested(&cluster[node]);
    cluster[node].shutdown = shutdown;
    cluster[node].expected_up = !shutdown && peer.expected == Some(Join::Member);
    // The node counts as online only from here on, so what is decided about its fencing on the way
    // is decided about a node that is not in the membership.
    let online = if cluster[node].kind == NodeKind::Ping {
        false
    } else if cluster.options.fencing {
        with_fencing(cluster, node, &peer)
    } else {
        without_fencing(cluster, node, &peer)
    };
    // A second state of a node that is online does not take that back.
    cluster[node].online |= online;
    if !online || cluster[node].shutdown {
        cluster[node].score = Score::MINUS_INFINITY;
    }
}

/// Whether a member is online where lost nodes are fenced, and whether it has to be: the first case
/// that matches decides (I-53).
fn with_fencing(cluster: &mut Cluster, node: NodeIx, peer: &Membership) -> bool {
    let is_present = peer.is_present == Some(true);
    let terminate = nodes::termination_requested(&cluster[node]);
    let expects_down = matches!(peer.expected, None | Some(Join::Down));
    let new = cluster.release.joining_may_time_out();
    let is_gone = peer.join == Join::Down && !is_present && !peer.has_daemon;
    let mut delay = false;
    let terminated = (cluster.release.termination(), "its node attribute terminate is set");
    // In the words of Pacemaker, and in ours.
    let (text, words) = if cluster[node].shutdown {
        return peer.has_daemon;
    } else if peer.is_present.is_none() {
        ("peer has not been seen by the cluster", NEVER_SEEN)
    } else if peer.join == Join::Banned {
        ("peer failed Pacemaker membership criteria", "it was refused as a member")
    } else if new && terminate && !is_gone {
        terminated
    } else if new && !terminate && expects_down && joins_too_long(cluster, peer) {
        (
            "peer pending timed out on joining the process group",
            "its daemon has not joined within node-pending-timeout",
        )
    } else if !terminate && expects_down {
        if is_present || peer.has_daemon {
            set_pending(cluster, node);
        }
        return is_present;
    } else if terminate && is_gone {
        return false;
    } else if !is_present {
        delay = true;
        ("peer is no longer part of the cluster", "contact with it was lost")
    } else if !peer.has_daemon {
        ("peer process is no longer available", "its daemon has stopped or does not respond")
    } else if terminate {
        terminated
    } else if peer.join == Join::Member {
        return is_present;
    } else if peer.join == Join::Pending || peer.join == Join::Down {
        set_pending(cluster, node);
        return is_present;
    } else {
        ("peer was in an unknown state", "its membership state is unknown")
    };
    let reason = Reason::Membership(node, words);
    mark_for_fencing(cluster, node, reason, text, delay);
    is_present
}

/// Whether a member has been without a running daemon for longer than `node-pending-timeout` (N-21).
fn joins_too_long(cluster: &mut Cluster, peer: &Membership) -> bool {
    let timeout = cluster.options.node_pending_timeout;
    if timeout <= 0 || peer.has_daemon || peer.is_present != Some(true) {
        return false;
    }
    // A membership without a time counts from now on.
    let end = peer.since.unwrap_or(cluster.now.epoch).saturating_add(timeout);
    let is_over = cluster.now.epoch >= end;
    if !is_over {
        cluster.run.recheck(end);
    }
    is_over
}

/// A node that is still joining takes no resources (I-52).
fn set_pending(cluster: &mut Cluster, node: NodeIx) {
    cluster[node].standby = true;
    cluster[node].pending = true;
}

/// Whether a member is online where there is no fencing (I-55).
fn without_fencing(cluster: &mut Cluster, node: NodeIx, peer: &Membership) -> bool {
    if peer.is_present != Some(true) {
        return false;
    }
    if peer.has_daemon {
        return peer.join == Join::Member;
    }
    if cluster[node].expected_up {
        let text = "peer is unexpectedly down";
        let reason = Reason::Membership(node, "contact with its daemon was lost");
        mark_for_fencing(cluster, node, reason, text, false);
    }
    false
}

/// The state of a remote or guest node follows from its connection (I-58). Other than a member's
/// (I-51) its own score stays when it is not available, as the regression suite shows.
pub fn remote_online(cluster: &mut Cluster, node: NodeIx) {
    let Some(connection) = cluster[node].connection else {
        cluster[node].online = false;
        return;
    };
    let container = cluster[connection].container;
    let c = &cluster[connection];
    let active_on = c.active_on.clone();
    let (role, next_role, failed) = (c.role, c.next_role, c.failed);
    if role == Role::Started {
        cluster[node].online = true;
        if next_role == Role::Stopped {
            cluster[node].shutdown = true;
        }
    }
    if container.is_some_and(|k| cluster[k].failed) {
        cluster[node].online = false;
        cluster[node].remote_requires_reset = true;
    } else if failed {
        cluster[node].online = false;
    } else if role == Role::Stopped || container.is_some_and(|k| cluster[k].role == Role::Stopped) {
        cluster[node].online = false;
        cluster[node].remote_requires_reset = false;
    } else if container.is_some() && active_on.len() == 1 {
        let host = &cluster[active_on[0]];
        if !host.online && host.unclean {
            cluster[node].online = false;
            cluster[node].remote_requires_reset = true;
        }
    }
}

/// What its own state element adds (I-59).
pub fn remote_attributes<'a>(
    cluster: &mut Cluster,
    doc: &Document<'a>,
    node: NodeIx,
    state: NodeState<'a>,
) {
    cluster[node].remote_maintenance = state.as_remote().is_in_maintenance();
    let connection = cluster[node].connection;
    if !cluster[node].remote_requires_reset {
        cluster[node].unclean = false;
        cluster[node].unseen = false;
    }
    nodes::transient_attributes(cluster, doc, node, state);
    if nodes::shutdown_requested(&cluster[node]) {
        cluster[node].shutdown = true;
    }
    nodes::derive_flags(cluster, node);
    if connection.is_some_and(|c| !cluster[c].managed) || state.holds_resources() {
        cluster[node].maintenance = true;
    }
}

/// Takes down the connections of remote and guest nodes that shut down (I-60).
pub fn after_histories(cluster: &mut Cluster) {
    for node in cluster.node_order.clone() {
        if !cluster[node].is_remote() {
            continue;
        }
        if let Some(connection) = cluster[node].connection
            && cluster[node].shutdown
        {
            cluster[connection].next_role = Role::Stopped;
            if nodes::shutdown_requested(&cluster[node]) {
                let reason = Reason::Node(node, NodeFact::Shutdown);
                cluster.run.journal.resource(connection, Fact::NextRole, reason);
            }
        }
        if !cluster[node].history_read {
            remote_online(cluster, node);
        }
    }
}

/// Reads whether a ticket is granted or in standby (I-63).
fn ticket_state(cluster: &mut Cluster, state: status::tickets::Ticket<'_>) {
    if state.id().is_empty() {
        return;
    }
    let ticket = ticket(cluster, state.id());
    let t = &mut cluster[ticket];
    t.granted = state.is_granted();
    t.standby = state.is_standby();
    t.last_granted = state.last_granted().unwrap_or(0);
    t.state.extend(state.attributes().map(|(name, value)| (name.into(), value.into())));
}

/// The ticket of this id, made not granted if it is new (I-63).
pub fn ticket(cluster: &mut Cluster, id: &str) -> TicketIx {
    if let Some(at) = cluster.tickets.iter().position(|t| &*t.id == id) {
        return TicketIx::next(at);
    }
    let ix = TicketIx::next(cluster.tickets.len());
    cluster.tickets.push(Ticket {
        id: id.into(),
        granted: false,
        standby: false,
        last_granted: -1,
        state: crate::scheduler::model::Attributes::new(),
    });
    ix
}

/// True if a connection and its container are known to be started (I-122).
pub fn guest_is_up(cluster: &Cluster, connection: RscIx) -> bool {
    cluster[connection].role == Role::Started
        && cluster[connection].container.is_none_or(|k| cluster[k].role == Role::Started)
}
