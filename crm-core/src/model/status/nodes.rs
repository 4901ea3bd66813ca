//! `node_state`: what the cluster knows about one node. `transitions.rs` changes its membership.

use std::fmt;
use std::sync::Arc;

use super::lookup::Wanted;
use super::{SECTION, StatusMut, section};
use crate::cib::{Child, Element};
use crate::scalar::{parse_bool, parse_int};

pub(super) const TAG: &str = "node_state";
pub(super) const NAME: &str = "uname";
pub(super) const ORIGIN: &str = "crm-debug-origin";
// Attributes that Pacemaker does not have.
pub(super) const AWAY: &str = "away";
const BOOT: &str = "boot";
pub(super) const FENCE_ERROR: &str = "fence-trouble";

/// A node's membership state, which summarizes the attributes of its `node_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// An active member.
    Member,
    /// In the ring, but not synchronized.
    Pending,
    /// Unreachable; the state of its resources is unknown.
    Lost,
    /// Unreachable without fencing, and its lease has not expired yet.
    Leased,
    /// Its daemon has announced a restart; its resources keep running.
    Away,
    /// Left cleanly.
    Left,
    /// Confirmed as off. It is read back as [`Standing::Left`]; see [`NodeState::was_fenced`].
    Fenced,
}

/// The ID of a `node_state`: the number of a member, or the name of a remote node.
pub trait StateId: fmt::Display + Copy {}

impl<T: fmt::Display + Copy> StateId for T {}

/// A node on which operations run. `N` is the caller's type for node numbers. It displays as the ID of its state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host<N> {
    /// A member of the ring.
    Member(N),
    /// A remote or guest node.
    Remote(String),
}

impl<N> Host<N> {
    /// The node that an order or a result is about: `remote` unless that is empty.
    pub fn of(member: N, remote: &str) -> Host<N> {
        if remote.is_empty() { Host::Member(member) } else { Host::Remote(remote.into()) }
    }
}

impl<N: fmt::Display> fmt::Display for Host<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Member(node) => node.fmt(f),
            Host::Remote(name) => name.fmt(f),
        }
    }
}

/// How far a daemon has joined the cluster, or is expected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Join {
    /// It is synchronized.
    Member,
    /// It is joining.
    Pending,
    /// It is not running.
    Down,
    /// Pacemaker's coordinator has rejected it.
    Banned,
    /// Any other value.
    Unknown,
}

impl Join {
    fn parse(text: &str) -> Join {
        let known = [
            ("member", Join::Member),
            ("pending", Join::Pending),
            ("down", Join::Down),
            ("banned", Join::Banned),
        ];
        let found = known.into_iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
        found.map_or(Join::Unknown, |(_, join)| join)
    }
}

/// The membership attributes of a node, in any of the spellings that releases of Pacemaker write (I-49, N-20).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Membership {
    /// It is in the ring or, as a remote node, connected. None if the cluster has never seen it.
    pub is_present: Option<bool>,
    /// Since when, in seconds of the epoch. Pacemaker records that from 2.1.7 on.
    pub since: Option<i64>,
    /// Its daemon runs.
    pub has_daemon: bool,
    /// How far its daemon has joined.
    pub join: Join,
    /// What the cluster expects of it.
    pub expected: Option<Join>,
}

/// The state of one node.
#[derive(Clone, Copy, Debug)]
pub struct NodeState<'a>(pub(super) &'a Element);

impl<'a> NodeState<'a> {
    /// A state that another member has sent.
    pub fn from_xml(element: &'a Element) -> NodeState<'a> {
        NodeState(element)
    }

    /// The state as it is sent to other members.
    pub fn xml(self) -> &'a Element {
        self.0
    }

    /// The node's ID.
    pub fn id(self) -> Option<&'a str> {
        self.0.id()
    }

    /// The number of a member.
    pub fn number(self) -> Option<u32> {
        self.id()?.parse().ok()
    }

    /// The node's name. Pacemaker records none before the node's daemon has joined.
    pub fn name(self) -> Option<&'a str> {
        self.0.attr(NAME)
    }

    /// The details behind [`NodeState::standing`].
    pub fn membership(self) -> Membership {
        let time = |text: &str| parse_int(text).filter(|time| *time > 0);
        let present = self.0.attr("in_ccm");
        let is_online = |text: &str| text.eq_ignore_ascii_case("online") || time(text).is_some();
        Membership {
            is_present: present.map(|text| parse_bool(text).unwrap_or(time(text).is_some())),
            since: present.filter(|text| parse_bool(text).is_none()).and_then(time),
            has_daemon: self.0.attr("crmd").is_some_and(is_online),
            join: self.0.attr("join").map_or(Join::Unknown, Join::parse),
            expected: self.0.attr("expected").map(Join::parse),
        }
    }

    /// The standing of a member. None if the cluster has never seen it, and has only recorded something else about it,
    /// such as a failed fencing. It may then run anything.
    pub fn standing(self) -> Option<Standing> {
        if self.0.attr(AWAY).is_some() {
            return Some(Standing::Away);
        }
        let Membership { is_present, has_daemon, join, expected, .. } = self.membership();
        Some(match (is_present?, has_daemon) {
            (true, true) if join == Join::Member => Standing::Member,
            (true, true) => Standing::Pending,
            (true, false) => Standing::Leased,
            (false, _) if expected == Some(Join::Member) => Standing::Lost,
            (false, _) => Standing::Left,
        })
    }

    /// Whether it is a member, or was expected to be one when it departed.
    pub fn is_expected(self) -> bool {
        self.membership().expected == Some(Join::Member)
    }

    /// Whether it was fenced or confirmed as off, and has not been a member since.
    pub fn was_fenced(self) -> bool {
        self.0.attr(ORIGIN) == Some("fenced")
    }

    /// Why the last attempt to fence it has failed.
    pub fn fence_error(self) -> Option<&'a str> {
        self.0.attr(FENCE_ERROR)
    }
}

/// The state with this ID.
fn wanted(id: &str) -> Wanted<'_> {
    Wanted { tag: TAG, id }
}

/// The states of all nodes, in document order.
pub fn node_states(cib: &Element) -> impl Iterator<Item = NodeState<'_>> {
    section(cib).into_iter().flat_map(|status| status.children_named(TAG)).map(NodeState)
}

/// The state of the node with this ID.
pub fn node_state(cib: &Element, id: impl StateId) -> Option<NodeState<'_>> {
    wanted(&id.to_string()).find(section(cib)?).map(NodeState)
}

/// The state of the node with this name.
pub fn node_named<'a>(cib: &'a Element, name: &str) -> Option<NodeState<'a>> {
    node_states(cib).find(|state| state.name() == Some(name))
}

/// The standing of a member. None if the cluster has never seen it.
pub fn standing(cib: &Element, id: impl StateId) -> Option<Standing> {
    node_state(cib, id)?.standing()
}

/// See [`NodeState::is_expected`].
pub fn is_expected(cib: &Element, id: impl StateId) -> bool {
    node_state(cib, id).is_some_and(NodeState::is_expected)
}

/// Whether the status has an operation history of the node, so that it may run something.
pub fn has_operation_history(cib: &Element, id: impl StateId) -> bool {
    node_state(cib, id).is_some_and(NodeState::has_history)
}

/// The states of all nodes that are [`Standing::Away`].
pub fn away(cib: &Element) -> impl Iterator<Item = NodeState<'_>> {
    node_states(cib).filter(|state| state.0.attr(AWAY).is_some())
}

/// The announced restart time of a node that is [`Standing::Away`].
pub fn away_seconds(cib: &Element, id: impl StateId) -> Option<u64> {
    node_state(cib, id)?.0.attr(AWAY)?.parse().ok()
}

/// The boot ID of a node's kernel.
pub fn boot(cib: &Element, id: impl StateId) -> Option<&str> {
    node_state(cib, id)?.0.attr(BOOT)
}

/// A transient attribute of a node.
pub fn transient<'a>(cib: &'a Element, id: impl StateId, name: &str) -> Option<&'a str> {
    node_state(cib, id)?.attribute(name)
}

/// Whether the node has requested a clean stop.
pub fn is_shutting_down(cib: &Element, id: impl StateId) -> bool {
    transient(cib, id, "shutdown").is_some_and(|value| value != "0")
}

/// Write access to the state of one node.
#[derive(Debug)]
pub struct NodeStateMut<'a>(pub(super) &'a mut Element);

impl NodeStateMut<'_> {
    /// Records the boot ID of the node's kernel.
    pub fn set_boot(&mut self, boot: &str) {
        self.0.set_attr(BOOT, boot);
    }

    /// Records why the node cannot be fenced, or erases that.
    pub fn set_fence_error(&mut self, error: Option<&str>) {
        self.set(FENCE_ERROR, error);
    }

    pub(super) fn set(&mut self, name: &str, value: Option<&str>) {
        match value {
            Some(value) => self.0.set_attr(name, value),
            None => _ = self.0.remove_attr(name),
        }
    }
}

impl StatusMut<'_> {
    /// The state of a node, which is created if it is missing.
    pub fn node(&mut self, id: impl StateId, name: &str) -> NodeStateMut<'_> {
        NodeStateMut(
            wanted(&id.to_string()).find_or_push(self.section(), |new| new.with(NAME, name)),
        )
    }

    /// The state of a node, if it has one.
    pub fn existing_node(&mut self, id: impl StateId) -> Option<NodeStateMut<'_>> {
        wanted(&id.to_string()).find_mut(self.cib.child_mut(SECTION)?).map(NodeStateMut)
    }

    /// Changes the selected states. All others stay shared with the copies of the document.
    pub fn change_nodes(
        &mut self,
        is_selected: impl Fn(NodeState<'_>) -> bool,
        mut change: impl FnMut(NodeStateMut<'_>),
    ) {
        if !node_states(self.cib).any(&is_selected) {
            return;
        }
        for child in self.section().nodes_mut() {
            if let Child::Element(state) = child
                && state.name() == TAG
                && is_selected(NodeState(state))
            {
                change(NodeStateMut(Arc::make_mut(state)));
            }
        }
    }

    /// Adds a state from another document, in place of the node's present one.
    pub fn put_node(&mut self, state: NodeState<'_>) {
        self.put(state.0.clone());
    }

    /// Removes the state of a node.
    pub fn forget_node(&mut self, id: impl StateId) {
        let id = id.to_string();
        if let Some(status) = self.cib.child_mut(SECTION) {
            status.retain(|state| state.id() != Some(&id));
        }
    }
}
