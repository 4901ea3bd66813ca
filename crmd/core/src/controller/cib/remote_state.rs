//! The `node_state` of remote and guest nodes. Its ID is the node's name, which is also the ID of its connection.

use std::fmt;

use crm_core::cib::Element;
pub use crm_core::cib::remote::awaited::AWAITED;
use crm_core::cib::remote::is_connection_agent;
pub use crm_core::cib::remote::phase::Phase;
pub use crm_core::cib::remote::{connection, has_reconnect_interval, probe_parameters};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Agent, Result as OpResult};

use super::history;
use super::status::{node_state, node_state_mut, property_is_on};

/// The member that holds the connection or last held it, as in Pacemaker 2.1.6.
pub const HOLDER: &str = "connection_host";
pub const MAINTENANCE: &str = "node_in_maintenance";
// Attributes that Pacemaker does not have.
/// When the node's daemon was last connected to, in seconds of the epoch.
pub const CONNECTED_AT: &str = "connected_at";
/// The resource that runs a guest.
pub const CONTAINER: &str = "container";
/// The value of `stonith-watchdog-timeout` that the node has accepted.
pub const WATCHDOG: &str = "watchdog_timeout";

/// A node on which operations run. It displays as the ID of its `node_state`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    Member(NodeId),
    /// A remote or guest node.
    Remote(String),
}

impl Host {
    /// The node that an order or a result is about: `remote` unless that is empty.
    pub fn of(member: NodeId, remote: &str) -> Host {
        if remote.is_empty() { Host::Member(member) } else { Host::Remote(remote.into()) }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Member(node) => node.fmt(f),
            Host::Remote(name) => name.fmt(f),
        }
    }
}

/// The state of one remote or guest node.
#[derive(Clone, Copy, Debug)]
pub struct RemoteState<'a>(pub &'a Element);

impl<'a> RemoteState<'a> {
    pub fn name(self) -> &'a str {
        self.0.id().unwrap_or_default()
    }

    pub fn phase(self) -> Phase {
        Phase::of(self.0)
    }

    /// The name of the member that holds the connection, while it is up.
    pub fn holder(self) -> Option<&'a str> {
        self.0.attr(HOLDER).filter(|_| self.phase() == Phase::Up)
    }

    /// The resource that runs it, if it is a guest.
    pub fn container(self) -> Option<&'a str> {
        self.0.attr(CONTAINER)
    }

    pub fn is_awaited(self) -> bool {
        self.0.attr(AWAITED).is_some()
    }

    pub fn is_in_maintenance(self) -> bool {
        self.0.attr(MAINTENANCE) == Some("1")
    }
}

/// The states of all remote and guest nodes.
pub fn all(cib: &Element) -> impl Iterator<Item = RemoteState<'_>> {
    let states = cib.child("status").into_iter().flat_map(Element::children);
    states.filter(|state| is_remote(state)).map(RemoteState)
}

pub fn is_remote(state: &Element) -> bool {
    state.attr("remote_node").is_some()
}

pub fn find<'a>(cib: &'a Element, name: &str) -> Option<RemoteState<'a>> {
    node_state(cib, name).filter(|state| is_remote(state)).map(RemoteState)
}

pub fn phase(cib: &Element, name: &str) -> Phase {
    find(cib, name).map_or(Phase::Unseen, RemoteState::phase)
}

/// The state, for changing it. It is created if it is missing.
pub fn state_mut<'a>(cib: &'a mut Element, name: &str) -> &'a mut Element {
    let state = node_state_mut(cib, name, name);
    state.set_attr("remote_node", "true");
    state
}

/// Writes the phase, and returns the state.
pub fn set_phase<'a>(cib: &'a mut Element, name: &str, phase: Phase) -> &'a mut Element {
    let state = state_mut(cib, name);
    state.set_attr("in_ccm", if phase == Phase::Up { "true" } else { "false" });
    phase.write(state);
    state
}

/// Whether the node's history has everything that may run there, so that a failure to connect is no reason to fence it.
pub fn is_accounted_for(cib: &Element, name: &str) -> bool {
    let is_trusted = || !property_is_on(cib, "startup-fencing", true);
    phase(cib, name).is_accounted_for().unwrap_or_else(is_trusted)
}

/// Whether an agent is `ocf:pacemaker:remote`, which stands for a connection and is never run.
pub fn is_connection(agent: Option<&Agent>) -> bool {
    agent.is_some_and(|agent| is_connection_agent(&agent.class, &agent.provider, &agent.kind))
}

/// The members that have a history of a connection, with their names and that history.
pub fn histories<'a>(
    cib: &'a Element,
    connection: &'a str,
) -> impl Iterator<Item = (NodeId, &'a str, &'a Element)> {
    let states = cib.child("status").into_iter().flat_map(Element::children);
    states.filter(|state| !is_remote(state)).filter_map(move |state| {
        let mut resources = state.at(&["lrm", "lrm_resources"])?.children();
        let history = resources.find(|resource| resource.id() == Some(connection))?;
        Some((NodeId(state.id()?.parse().ok()?), state.attr("uname")?, history))
    })
}

/// The newest entry of a history, unless it shows a stopped resource or an operation is pending.
fn newest_unless_stopped(recorded: &Element) -> Option<&Element> {
    let newest = recorded.children().max_by_key(|op| history::call_id(op))?;
    let outcome = ["operation", "interval", "rc-code"].map(|name| newest.attr(name));
    // A probe of an agent that is not installed, or rejects its parameters, counts as "not running".
    let is_stopped = matches!(
        outcome.map(Option::unwrap_or_default),
        ["stop", _, "0"] | ["monitor", "0", "2" | "5" | "7"]
    );
    (!is_stopped && !recorded.children().any(history::is_pending_once)).then_some(newest)
}

/// The histories of a node that show a resource as active, or an operation as pending.
pub fn active_resources<'a>(cib: &'a Element, name: &'a str) -> impl Iterator<Item = &'a Element> {
    history::resources(cib, name).filter(|recorded| {
        newest_unless_stopped(recorded).is_some()
            || recorded.children().any(history::is_pending_once)
    })
}

pub fn has_active_resources(cib: &Element, name: &str) -> bool {
    active_resources(cib, name).next().is_some()
}

/// Whether the history of a member shows a connection as running.
pub fn is_started_on(cib: &Element, connection: &str, member: NodeId) -> bool {
    histories(cib, connection)
        .any(|(on, _, recorded)| on == member && newest_unless_stopped(recorded).is_some())
}

/// Records that a connection is stopped on the selected members, unless an operation on it is pending there. Returns
/// the members on which it was not stopped before.
pub fn record_stop(
    cib: &mut Element,
    connection: &str,
    is_selected: impl Fn(&str) -> bool,
    time_s: u64,
) -> Vec<NodeId> {
    let mut stops = Vec::new();
    for (member, name, recorded) in histories(cib, connection).filter(|(_, n, _)| is_selected(n)) {
        let Some(newest) = newest_unless_stopped(recorded) else { continue };
        let part = |name| recorded.attr(name).unwrap_or_default().to_string();
        let agent = Agent { class: part("class"), provider: part("provider"), kind: part("type") };
        let stop = OpResult {
            key: history::NO_TRANSITION.into(),
            resource: connection.into(),
            agent: Some(agent),
            operation: "stop".into(),
            call_id: history::next_call_id(cib, member, connection),
            last_change: time_s,
            digest: newest.attr("op-digest").unwrap_or_default().into(),
            ..OpResult::default()
        };
        stops.push((member, name.to_string(), stop));
    }
    for (member, name, stop) in &stops {
        history::forget_recurring_of(cib, *member, connection);
        history::record_result(cib, *member, name, stop);
    }
    stops.into_iter().map(|(member, ..)| member).collect()
}
