//! The `node_state` of remote and guest nodes. Its ID is the node's name, which is also the ID of its connection.

use super::StatusMut;
use super::history::{self, Call, Outcome, ResourceHistory, TransitionKey};
use super::nodes::{NodeState, NodeStateMut, node_state, node_states};
use crate::cib::{Element, remote};
use crate::model::properties::Properties;
use crate::scalar::{is_true, parse_count, parse_int};

const MARK: &str = "remote_node";
/// The member that holds the connection or last held it, as in Pacemaker 2.1.6.
const HOLDER: &str = "connection_host";
const FENCED_AT: &str = "node_fenced";
const MAINTENANCE: &str = "node_in_maintenance";
// Attributes that Pacemaker does not have.
const PHASE: &str = "connection_state";
const AWAITED: &str = "awaited";
const CONNECTED_AT: &str = "connected_at";
const CONTAINER: &str = "container";
const WATCHDOG: &str = "watchdog_timeout";

/// What is known of a remote node's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has never been connected. Its state exists only for a fencing error, and the scheduler does not see it.
    Unseen,
    /// Its holder has a connection, or had one when it was last a member.
    Up,
    /// Its holder has given the connection up. Its resources keep running.
    Released,
    /// The connection has failed.
    Lost,
    /// The connection was stopped by a plan.
    Stopped,
    /// It has been fenced or, as a guest, stopped.
    Fenced,
}

const PHASES: [(Phase, &str); 5] = [
    (Phase::Up, "up"),
    (Phase::Released, "released"),
    (Phase::Lost, "lost"),
    (Phase::Stopped, "stopped"),
    (Phase::Fenced, "fenced"),
];

impl Phase {
    /// Whether the node's history has everything that may run there; none if nothing is known of the node.
    pub fn is_accounted_for(self) -> Option<bool> {
        match self {
            Phase::Stopped | Phase::Fenced => Some(true),
            Phase::Up | Phase::Released | Phase::Lost => Some(false),
            Phase::Unseen => None,
        }
    }
}

/// The state of one remote or guest node.
#[derive(Clone, Copy, Debug)]
pub struct RemoteState<'a>(&'a Element);

impl<'a> NodeState<'a> {
    /// The state of a remote or guest node; none for a member.
    pub fn remote(self) -> Option<RemoteState<'a>> {
        is_true(self.0.attr(MARK)).then_some(self.as_remote())
    }

    /// The same for a node that the configuration defines as remote, whether or not its state is marked so.
    pub(crate) fn as_remote(self) -> RemoteState<'a> {
        RemoteState(self.0)
    }
}

impl<'a> RemoteState<'a> {
    /// What it has in common with the state of a member.
    pub fn node(self) -> NodeState<'a> {
        NodeState(self.0)
    }

    /// The node's name.
    pub fn name(self) -> &'a str {
        self.0.id().unwrap_or_default()
    }

    /// [`Phase::Unseen`] in a document of Pacemaker, which records no phase.
    pub fn phase(self) -> Phase {
        let word = self.0.attr(PHASE);
        let found = PHASES.iter().find(|(_, known)| word == Some(known));
        found.map_or(Phase::Unseen, |(phase, _)| *phase)
    }

    /// The name of the member that holds the connection, while it is up.
    pub fn holder(self) -> Option<&'a str> {
        self.0.attr(HOLDER).filter(|_| self.phase() == Phase::Up)
    }

    /// Whether any member has ever held the connection.
    pub fn was_connected(self) -> bool {
        self.0.attr(HOLDER).is_some()
    }

    /// When its daemon was last connected to, in seconds of the epoch.
    pub fn connected_at(self) -> Option<u64> {
        self.0.attr(CONNECTED_AT)?.parse().ok()
    }

    /// The resource that runs it, if it is a guest.
    pub fn container(self) -> Option<&'a str> {
        self.0.attr(CONTAINER)
    }

    /// The value of `stonith-watchdog-timeout` that it has accepted.
    pub fn watchdog_timeout(self) -> Option<&'a str> {
        self.0.attr(WATCHDOG)
    }

    /// Whether it is known to be unreachable; see [`awaited`](super::planning::awaited).
    pub fn is_awaited(self) -> bool {
        self.0.attr(AWAITED).is_some()
    }

    /// Whether a plan has put it into maintenance.
    pub fn is_in_maintenance(self) -> bool {
        self.0.attr(MAINTENANCE).and_then(parse_int).is_some_and(|value| value > 0)
    }

    /// Whether it has been fenced since it was last connected.
    pub fn is_fenced(self) -> bool {
        parse_count(self.0.attr(FENCED_AT), 0) > 0
    }
}

/// The states of all remote and guest nodes.
pub fn all(cib: &Element) -> impl Iterator<Item = RemoteState<'_>> {
    node_states(cib).filter_map(NodeState::remote)
}

/// The state of one.
pub fn find<'a>(cib: &'a Element, name: &str) -> Option<RemoteState<'a>> {
    node_state(cib, name)?.remote()
}

/// The phase of one; [`Phase::Unseen`] if it has no state.
pub fn phase(cib: &Element, name: &str) -> Phase {
    find(cib, name).map_or(Phase::Unseen, RemoteState::phase)
}

/// Whether a document has a remote, guest or bundle node of this name, in its status or its configuration.
pub fn is_node(cib: &Element, name: &str) -> bool {
    let is_configured = |all| remote::nodes(all).iter().any(|node| node.name == name);
    find(cib, name).is_some() || cib.child("configuration").is_some_and(is_configured)
}

/// Whether the node's history has everything that may run there, so that a failure to connect is no reason to fence it.
pub fn is_accounted_for(cib: &Element, name: &str) -> bool {
    let is_trusted = || !Properties::in_force(cib).is_on("startup-fencing");
    phase(cib, name).is_accounted_for().unwrap_or_else(is_trusted)
}

/// Whether the history of a node shows a resource as active, or an operation as pending.
pub fn has_active_resources(cib: &Element, name: &str) -> bool {
    history::resources(cib, name).any(ResourceHistory::is_active)
}

/// The members that have a history of a connection: their numbers, their names and that history.
pub fn histories<'a>(
    cib: &'a Element,
    connection: &'a str,
) -> impl Iterator<Item = (u32, &'a str, ResourceHistory<'a>)> {
    let members = node_states(cib).filter(|state| state.remote().is_none());
    members.filter_map(|state| Some((state.number()?, state.name()?, state.resource(connection)?)))
}

/// Whether the history of a member shows a connection as running.
pub fn is_started_on(cib: &Element, connection: &str, member: u32) -> bool {
    history::resource(cib, member, connection).is_some_and(ResourceHistory::is_started)
}

/// A connection that has been made.
#[derive(Clone, Copy, Debug)]
pub struct Connection<'a> {
    /// The name of the member that holds it.
    pub holder: &'a str,
    /// When it was made, in seconds of the epoch.
    pub time_s: u64,
    /// See [`RemoteState::watchdog_timeout`].
    pub watchdog_timeout: &'a str,
    /// See [`RemoteState::container`].
    pub container: Option<&'a str>,
}

/// Write access to the state of one remote or guest node.
#[derive(Debug)]
pub struct RemoteStateMut<'a>(&'a mut Element);

impl RemoteStateMut<'_> {
    /// What it has in common with the state of a member.
    pub fn node(&mut self) -> NodeStateMut<'_> {
        NodeStateMut(self.0)
    }

    /// Records the phase of the connection.
    pub fn set_phase(&mut self, phase: Phase) {
        self.0.set_attr("in_ccm", if phase == Phase::Up { "true" } else { "false" });
        if let Some((_, word)) = PHASES.iter().find(|(known, _)| *known == phase) {
            self.0.set_attr(PHASE, word);
        }
    }

    /// Records a new connection, and erases what it makes obsolete.
    pub fn set_connected(&mut self, connection: &Connection<'_>) {
        self.set_phase(Phase::Up);
        self.0.set_attr(HOLDER, connection.holder);
        self.0.set_attr(FENCED_AT, "0");
        self.0.set_attr(CONNECTED_AT, connection.time_s.to_string());
        self.set_watchdog_timeout(connection.watchdog_timeout);
        self.node().set(CONTAINER, connection.container);
        self.set_awaited(false);
        self.node().set_fence_error(None);
    }

    /// Records that the node has been fenced or, as a guest, stopped.
    pub fn set_fenced(&mut self, time_s: u64) {
        self.set_phase(Phase::Fenced);
        self.node().erase_contents();
        if RemoteState(self.0).container().is_none() {
            self.0.set_attr(FENCED_AT, time_s.max(1).to_string());
        }
    }

    /// Sets what [`RemoteState::is_awaited`] returns.
    pub fn set_awaited(&mut self, is_awaited: bool) {
        self.node().set(AWAITED, is_awaited.then_some("true"));
    }

    /// Sets what [`RemoteState::watchdog_timeout`] returns.
    pub fn set_watchdog_timeout(&mut self, timeout: &str) {
        self.0.set_attr(WATCHDOG, timeout);
    }

    /// Sets what [`RemoteState::is_in_maintenance`] returns.
    pub fn set_maintenance(&mut self, is_on: bool) {
        self.0.set_attr(MAINTENANCE, if is_on { "1" } else { "0" });
    }
}

impl StatusMut<'_> {
    /// The state of a remote or guest node, which is created if it is missing.
    pub fn remote(&mut self, name: &str) -> RemoteStateMut<'_> {
        let state = self.node(name, name).0;
        state.set_attr(MARK, "true");
        RemoteStateMut(state)
    }

    /// Records that a connection is stopped on the members with the selected names, unless an operation on it is pending
    /// there. Returns the members on which it was not stopped before.
    pub fn record_connection_stop(
        &mut self,
        connection: &str,
        is_selected: impl Fn(&str) -> bool,
        time_s: u64,
    ) -> Vec<u32> {
        let (before, key) = (self.cib.clone(), TransitionKey::unordered(0).to_string());
        let mut stopped = Vec::new();
        for (member, name, recorded) in histories(&before, connection) {
            let Some(newest) = recorded.newest_unless_stopped().filter(|_| is_selected(name))
            else {
                continue;
            };
            let stop = Call {
                resource: connection,
                agent: recorded.agent(),
                operation: "stop",
                transition_key: &key,
                digest: newest.digest().unwrap_or_default(),
                time_s,
                ..Call::default()
            };
            let call_id = history::next_call_id(&before, member, connection);
            self.forget_operations(member, connection, |op| op.recurs());
            self.record_result(member, name, &stop, &Outcome { call_id, ..Outcome::default() });
            stopped.push(member);
        }
        stopped
    }
}
