//! Node states and tickets (I-47 to I-62, I-63).

use crate::Score;
use crate::cib::Element;
use crate::cib::planning::HELD;
use crate::cib::remote::phase::Phase;
use crate::scalar::{is_true, parse_bool, parse_count, parse_int};
use crate::scheduler::model::{
    Cluster, Fact, NO_QUORUM, NodeFact, NodeIx, NodeKind, QuorumPolicy, Reason, Role, RscIx,
    Severity, Subject, Ticket, TicketIx,
};

use super::doc::Document;
use super::fencing::mark_for_fencing;
use super::nodes;

/// Reads the `status` section but for histories. Returns the node states, in document order, or
/// nothing if there is no such section.
pub fn load<'a>(cluster: &mut Cluster, doc: &Document<'a>) -> Option<Vec<&'a Element>> {
    let status = doc.root.child("status")?;
    let mut states: Vec<&'a Element> = Vec::new();
    for element in status.children() {
        match element.name() {
            "tickets" => tickets(cluster, element),
            "node_state" => {
                states.push(element);
                match find_node(cluster, element) {
                    Some(node) => first_pass(cluster, doc, node, element),
                    None => unknown_node(cluster, element),
                }
            }
            _ => {}
        }
    }
    Some(states)
}

/// The node a state is about: by id, then by name (I-47).
pub fn find_node(cluster: &Cluster, state: &Element) -> Option<NodeIx> {
    let id = state.id()?;
    let name = state.attr("uname").or(cluster.release.states_need_no_name().then_some(""))?;
    cluster.node_ids.get(id).or_else(|| cluster.node_named(name))
}

fn unknown_node(cluster: &mut Cluster, state: &Element) {
    let name = state.attr("uname").or_else(|| state.id()).unwrap_or("?");
    let text = format!(
        "Ignoring recorded node state for '{name}' because it is no longer in the configuration"
    );
    cluster.run.say(Severity::ConfigWarning, Subject::Cluster, text);
}

/// Reads what does not depend on histories: attributes, and whether a member is online (I-48).
fn first_pass<'a>(cluster: &mut Cluster, doc: &Document<'a>, node: NodeIx, state: &'a Element) {
    cluster[node].has_state = true;
    if cluster[node].is_remote() {
        cluster[node].remote_was_fenced = parse_count(state.attr("node_fenced"), 0) > 0;
        cluster[node].remote_accounted_for = Phase::of(state).is_accounted_for();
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

/// What a member's state says, as far as it matters (I-49).
struct Peer {
    in_ccm: Option<bool>,
    /// Since when it is in the membership, if that is known.
    member_since: Option<i64>,
    crmd: bool,
    join: String,
    expected: Option<String>,
}

fn member_state(cluster: &mut Cluster, node: NodeIx, state: &Element) {
    let word = |name: &str| state.attr(name).map(str::to_ascii_lowercase);
    // Daemons since Pacemaker 2.1.7 write since when a node is a member, whatever rules are in force (N-20).
    let is_since = |text: &str| parse_int(text).is_some_and(|time| time > 0);
    // What only says that it is a member counts from now on.
    let since = |text: &str| match parse_bool(text) {
        Some(member) => member.then_some(cluster.now.epoch),
        None => parse_int(text).filter(|time| *time > 0),
    };
    let peer = Peer {
        member_since: state.attr("in_ccm").and_then(since),
        in_ccm: state.attr("in_ccm").map(|v| parse_bool(v) == Some(true) || is_since(v)),
        crmd: word("crmd").is_some_and(|v| v == "online" || is_since(&v)),
        join: word("join").unwrap_or_default(),
        expected: word("expected"),
    };
    let shutdown = nodes::shutdown_requested(&cluster[node]);
    cluster[node].shutdown = shutdown;
    cluster[node].expected_up = !shutdown && peer.expected.as_deref() == Some("member");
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
fn with_fencing(cluster: &mut Cluster, node: NodeIx, peer: &Peer) -> bool {
    let in_ccm = peer.in_ccm == Some(true);
    let terminate = nodes::termination_requested(&cluster[node]);
    let expects_down = matches!(peer.expected.as_deref(), None | Some("down"));
    let new = cluster.release.joining_may_time_out();
    let is_gone = peer.join == "down" && !in_ccm && !peer.crmd;
    let (text, delay) = if cluster[node].shutdown {
        return peer.crmd;
    } else if peer.in_ccm.is_none() {
        ("peer has not been seen by the cluster", false)
    } else if peer.join == "banned" {
        ("peer failed Pacemaker membership criteria", false)
    } else if new && terminate && !is_gone {
        (cluster.release.termination(), false)
    } else if new && !terminate && expects_down && joins_too_long(cluster, peer) {
        ("peer pending timed out on joining the process group", false)
    } else if !terminate && expects_down {
        if in_ccm || peer.crmd {
            set_pending(cluster, node);
        }
        return in_ccm;
    } else if terminate && is_gone {
        return false;
    } else if !in_ccm {
        ("peer is no longer part of the cluster", true)
    } else if !peer.crmd {
        ("peer process is no longer available", false)
    } else if terminate {
        (cluster.release.termination(), false)
    } else if peer.join == "member" {
        return in_ccm;
    } else if peer.join == "pending" || peer.join == "down" {
        set_pending(cluster, node);
        return in_ccm;
    } else {
        ("peer was in an unknown state", false)
    };
    let reason = Reason::Membership(node, text);
    mark_for_fencing(cluster, node, reason, text, delay);
    in_ccm
}

/// Whether a member has been without a running daemon for longer than `node-pending-timeout` (N-21).
fn joins_too_long(cluster: &mut Cluster, peer: &Peer) -> bool {
    let patience = cluster.options.node_pending_timeout;
    let Some(since) = peer.member_since.filter(|_| patience > 0 && !peer.crmd) else {
        return false;
    };
    let end = since.saturating_add(patience);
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
fn without_fencing(cluster: &mut Cluster, node: NodeIx, peer: &Peer) -> bool {
    if peer.in_ccm != Some(true) {
        return false;
    }
    if peer.crmd {
        return peer.join == "member";
    }
    if cluster[node].expected_up {
        let text = "peer is unexpectedly down";
        let reason = Reason::Membership(node, text);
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
    state: &'a Element,
) {
    let maintenance = state.attr("node_in_maintenance").and_then(parse_int).unwrap_or(0);
    cluster[node].remote_maintenance = maintenance > 0;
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
    if connection.is_some_and(|c| !cluster[c].managed) || state.attr(HELD).is_some() {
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

/// Reads which tickets are granted or in standby (I-63).
fn tickets(cluster: &mut Cluster, section: &Element) {
    for element in section.children_named("ticket_state") {
        let Some(id) = element.id().filter(|id| !id.is_empty()) else { continue };
        let ticket = ticket(cluster, id);
        let t = &mut cluster[ticket];
        t.granted = is_true(element.attr("granted"));
        t.standby = is_true(element.attr("standby"));
        t.last_granted = element.attr("last-granted").and_then(parse_int).unwrap_or(0);
        for (name, value) in element.attrs().filter(|(n, _)| *n != "id") {
            t.state.insert(name.into(), value.into());
        }
    }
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
