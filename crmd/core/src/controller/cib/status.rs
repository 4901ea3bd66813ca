//! `node_state`: what the cluster knows about the membership of a node, as Pacemaker 2.1 writes it.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::attributes::{AttributeChange, set_attribute, value_of};
use crm_core::cib::{Child, Element};
use crm_core::model::properties::{Properties, clock};
use crm_core::scalar::{milliseconds, parse_bool};
use crm_messaging::group::NodeId;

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
    /// Off, confirmed.
    Fenced,
}

/// The ID of a `node_state`: the number of a member, or the name of a remote node.
pub trait StateId: std::fmt::Display + Copy {}

impl<T: std::fmt::Display + Copy> StateId for T {}

/// The position of a `node_state` in the status.
///
/// One message needs the state of its node many times, and there may be a thousand. The search therefore begins where
/// the last long one has ended. IDs are unique, so that does not affect the result.
fn position(status: &Element, id: &str) -> Option<usize> {
    /// The states of members come first, and are found soon in any case.
    const NEAR: usize = 16;
    thread_local!(static LAST: Cell<usize> = const { Cell::new(0) });
    let is = |child: &Child| matches!(child, Child::Element(state) if state.id() == Some(id) && state.name() == "node_state");
    let last = LAST.get();
    if last >= NEAR && status.nodes().get(last).is_some_and(is) {
        return Some(last);
    }
    let at = status.nodes().iter().position(is)?;
    if at >= NEAR {
        LAST.set(at);
    }
    Some(at)
}

/// The `node_state` of a node.
pub fn node_state(cib: &Element, id: impl StateId) -> Option<&Element> {
    let status = cib.child("status")?;
    match &status.nodes()[position(status, &id.to_string())?] {
        Child::Element(state) => Some(state),
        _ => None,
    }
}

/// The same, for changing it. It is created if it is missing.
pub fn node_state_mut<'a>(cib: &'a mut Element, id: impl StateId, name: &str) -> &'a mut Element {
    let (id, status) = (id.to_string(), cib.child_or_insert("status"));
    let at = position(status, &id).unwrap_or_else(|| {
        status.push(Element::new("node_state").with("id", &id).with("uname", name));
        status.nodes().len() - 1
    });
    match &mut status.nodes_mut()[at] {
        Child::Element(state) => std::sync::Arc::make_mut(state),
        _ => unreachable!("position() finds elements only"),
    }
}

/// Whether the node is in the membership, by the status.
pub fn is_in_ccm(cib: &Element, id: NodeId) -> bool {
    node_state(cib, id).and_then(|s| s.attr("in_ccm")) == Some("true")
}

/// Whether the status has operations of the node, so that it may run something.
pub fn is_known_to_run(cib: &Element, id: impl StateId) -> bool {
    node_state(cib, id).is_some_and(|state| state.child("lrm").is_some())
}

/// The section of the status that records ticket changes. Clients do not see it.
pub(crate) const TICKET_CHANGES: &str = "ticket_changes";

/// Whether only time shows that a lost node has stopped its resources: there is no fencing, and `no-quorum-policy` does
/// not let both sides of a partition continue.
pub fn relies_on_leases(cib: &Element) -> bool {
    !property_is_on(cib, "stonith-enabled", true)
        && property(cib, "no-quorum-policy") != Some("ignore")
}

/// Whether the node was expected to be a member when it departed.
pub fn is_expected(cib: &Element, id: NodeId) -> bool {
    node_state(cib, id).and_then(|s| s.attr("expected")) == Some("member")
}

/// The standing of a node, if it has a state.
pub fn standing(cib: &Element, id: NodeId) -> Option<Standing> {
    let state = node_state(cib, id)?;
    if state.attr(AWAY).is_some() {
        return Some(Standing::Away);
    }
    let is = |name: &str, value: &str| state.attr(name) == Some(value);
    Some(match (is("in_ccm", "true"), is("crmd", "online"), is("expected", "member")) {
        (true, true, _) if is("join", "member") => Standing::Member,
        (true, true, _) => Standing::Pending,
        (true, false, _) => Standing::Leased,
        (false, _, true) => Standing::Lost,
        (false, _, false) => Standing::Left,
    })
}

/// Writes the standing of a node, and erases what ends with it.
///
/// Transient attributes end with the membership, except in an announced restart. That includes a lost node's, because a
/// `shutdown` request would otherwise keep the crashed node from being fenced. The operation history ends only when the
/// node is known to be off.
pub fn set_standing(cib: &mut Element, id: NodeId, name: &str, standing: Standing) {
    let may_run =
        standing == Standing::Away || (standing == Standing::Lost && is_expected(cib, id));
    let departure = may_run.then(|| clock::time_of_departure(cib)).flatten();
    let state = node_state_mut(cib, id, name);
    clock::record_departure(state, departure);
    state.set_attr("uname", name);
    let expected_before = state.attr("expected").unwrap_or("down").to_string();
    let (in_ccm, crmd, origin, join, expected) = match standing {
        Standing::Member => ("true", "online", "join", "member", "member"),
        Standing::Pending => ("true", "online", "join", "pending", "down"),
        Standing::Lost => ("false", "offline", "view", "down", &*expected_before),
        Standing::Leased => ("true", "offline", "view", "down", &*expected_before),
        Standing::Away => ("true", "online", "restart", "pending", "member"),
        Standing::Left => ("false", "offline", "view", "down", "down"),
        Standing::Fenced => ("false", "offline", "fenced", "down", "down"),
    };
    state.set_attr("in_ccm", in_ccm);
    state.set_attr("crmd", crmd);
    state.set_attr("crm-debug-origin", origin);
    state.set_attr("join", join);
    state.set_attr("expected", expected);
    if standing != Standing::Away {
        state.remove_attr(AWAY);
    }
    match standing {
        Standing::Away => {}
        Standing::Member => {
            // It has rejoined, so why it could not be fenced no longer matters.
            state.remove_attr("fence-trouble");
        }
        Standing::Fenced => {
            state.retain(|c| !matches!(c.name(), "lrm" | "transient_attributes"));
        }
        Standing::Pending | Standing::Lost | Standing::Leased | Standing::Left => {
            state.retain(|c| c.name() != "transient_attributes");
        }
    }
}

/// The state of a node that is offline and not expected.
pub fn offline_state(id: &str, name: &str) -> Element {
    let state = Element::new("node_state").with("id", id).with("uname", name);
    let offline =
        [("in_ccm", "false"), ("crmd", "offline"), ("join", "down"), ("expected", "down")];
    offline.into_iter().fold(state, |state, (name, value)| state.with(name, value))
}

/// The `<node>` entries of the configuration.
pub fn node_entries(cib: &Element) -> impl Iterator<Item = &Element> {
    cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children)
}

/// Whether the configuration has an entry for a node.
pub fn has_entry(cib: &Element, node: NodeId) -> bool {
    let id = node.to_string();
    node_entries(cib).any(|entry| entry.id() == Some(&id))
}

/// Whether any resource is configured.
pub fn has_resources(cib: &Element) -> bool {
    cib.at(&["configuration", "resources"]).is_some_and(|r| r.children().next().is_some())
}

/// Records that the daemon of a node restarts within `seconds`.
pub fn set_away(cib: &mut Element, id: NodeId, name: &str, seconds: u64) {
    set_standing(cib, id, name, Standing::Away);
    node_state_mut(cib, id, name).set_attr(AWAY, seconds.to_string());
}

/// The states of all nodes that are [`Standing::Away`].
pub fn away(cib: &Element) -> impl Iterator<Item = &Element> {
    let states = cib.child("status").into_iter().flat_map(|s| s.children_named("node_state"));
    states.filter(|state| state.attr(AWAY).is_some())
}

/// The IDs of those nodes.
pub fn away_nodes(cib: &Element) -> BTreeSet<NodeId> {
    away(cib).filter_map(|state| Some(NodeId(state.id()?.parse().ok()?))).collect()
}

/// Adds a child to the status, replacing one with the same name and ID.
pub fn put_state(cib: &mut Element, state: Element) {
    let status = cib.child_or_insert("status");
    status.retain(|s| (s.name(), s.id()) != (state.name(), state.id()));
    status.push(state);
}

/// The announced restart time of a node that is [`Standing::Away`].
pub fn away_seconds(cib: &Element, id: NodeId) -> Option<u64> {
    node_state(cib, id)?.attr(AWAY)?.parse().ok()
}

/// Resets the state of a node whose daemon has just started. Its history is erased, so that its resources are probed.
/// Unless it has rebooted, it keeps its transient attributes, such as fail counts and promotion scores, except for
/// `shutdown`.
pub fn start_afresh(cib: &mut Element, id: NodeId, name: &str, boot: &str) {
    let state = node_state_mut(cib, id, name);
    let same = state.attr(BOOT) == Some(boot);
    state.retain(|c| c.name() != "lrm" && (same || c.name() != "transient_attributes"));
    if same {
        set_transient(cib, name, "shutdown", None);
    }
}

/// The boot id of a node's kernel.
pub fn boot(cib: &Element, id: NodeId) -> Option<&str> {
    node_state(cib, id)?.attr(BOOT)
}

/// Records the boot ID of a node's kernel.
pub fn set_boot(cib: &mut Element, id: NodeId, name: &str, boot: &str) {
    node_state_mut(cib, id, name).set_attr(BOOT, boot);
}

/// Attributes of `node_state` that Pacemaker does not have.
const AWAY: &str = "away";
const BOOT: &str = "boot";

/// A transient attribute of a node.
pub fn transient<'a>(cib: &'a Element, id: impl StateId, name: &str) -> Option<&'a str> {
    value_of(node_state(cib, id)?.child("transient_attributes")?, name)
}

/// Whether the node has requested a clean stop.
pub fn is_shutting_down(cib: &Element, id: impl StateId) -> bool {
    transient(cib, id, "shutdown").is_some_and(|v| v != "0")
}

/// Sets or deletes a transient attribute of a node.
pub fn set_transient(cib: &mut Element, node: &str, name: &str, value: Option<&str>) -> bool {
    let change = AttributeChange { node, name, value, transient: true, ..Default::default() };
    set_attribute(cib, &change)
}

/// The value of a cluster property that is in force, in its standard spelling.
pub fn property<'a>(cib: &'a Element, name: &str) -> Option<&'a str> {
    Properties::in_force(cib).get(name)
}

/// A boolean cluster property.
pub fn property_is_on(cib: &Element, name: &str, default: bool) -> bool {
    property(cib, name).and_then(parse_bool).unwrap_or(default)
}

/// The timeout of an action that has none configured.
pub const DEFAULT_TIMEOUT_MS: u64 = 20_000;
/// `cluster-delay` unless configured.
const CLUSTER_DELAY: Duration = Duration::from_secs(60);
/// `cluster-delay`: how long after an action's timeout its result may still arrive.
pub fn cluster_delay(cib: &Element) -> Duration {
    let configured = property(cib, "cluster-delay").and_then(milliseconds);
    configured.map_or(CLUSTER_DELAY, Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    const N: NodeId = NodeId(1);

    #[test]
    fn a_node_state_has_the_words_of_pacemaker() {
        let mut cib = parse("<cib/>").unwrap();
        set_standing(&mut cib, N, "n1", Standing::Member);
        assert_eq!(
            cib.to_string(),
            "<cib><status><node_state id=\"1\" uname=\"n1\" in_ccm=\"true\" crmd=\"online\" \
             crm-debug-origin=\"join\" join=\"member\" expected=\"member\"/></status></cib>"
        );
        assert_eq!(standing(&cib, N), Some(Standing::Member));
    }

    #[test]
    fn a_lost_node_stays_expected_and_keeps_its_history_until_it_is_fenced() {
        let mut cib = parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/></nodes></configuration></cib>",
        )
        .unwrap();
        set_standing(&mut cib, N, "n1", Standing::Member);
        node_state_mut(&mut cib, N, "n1").push(Element::new("lrm").with("id", "1"));
        set_transient(&mut cib, "n1", "shutdown", Some("17"));
        assert!(is_shutting_down(&cib, N));
        set_standing(&mut cib, N, "n1", Standing::Lost);
        assert!(!is_shutting_down(&cib, N) && is_expected(&cib, N));
        assert!(node_state(&cib, N).unwrap().child("lrm").is_some());
        assert_eq!(standing(&cib, N), Some(Standing::Lost));
        node_state_mut(&mut cib, N, "n1").set_attr("fence-trouble", "no device");
        set_standing(&mut cib, N, "n1", Standing::Member);
        assert_eq!(node_state(&cib, N).unwrap().attr("fence-trouble"), None);
        set_standing(&mut cib, N, "n1", Standing::Fenced);
        assert!(node_state(&cib, N).unwrap().child("lrm").is_none());
        assert!(!is_expected(&cib, N));
    }

    #[test]
    fn a_restarted_daemon_keeps_what_its_kernel_keeps() {
        let mut cib = parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/></nodes></configuration></cib>",
        )
        .unwrap();
        let fill = |cib: &mut Element| {
            set_standing(cib, N, "n1", Standing::Member);
            set_boot(cib, N, "n1", "b1");
            node_state_mut(cib, N, "n1").child_or_insert("lrm");
            set_transient(cib, "n1", "fail-count-a#monitor_10", Some("2"));
            set_transient(cib, "n1", "shutdown", Some("17"));
            set_away(cib, N, "n1", 60);
        };
        fill(&mut cib);
        assert_eq!((standing(&cib, N), away_seconds(&cib, N)), (Some(Standing::Away), Some(60)));
        start_afresh(&mut cib, N, "n1", "b1");
        set_standing(&mut cib, N, "n1", Standing::Member);
        assert_eq!(transient(&cib, N, "fail-count-a#monitor_10"), Some("2"));
        assert!(!is_shutting_down(&cib, N) && node_state(&cib, N).unwrap().child("lrm").is_none());
        assert_eq!((standing(&cib, N), away_seconds(&cib, N)), (Some(Standing::Member), None));
        fill(&mut cib);
        start_afresh(&mut cib, N, "n1", "b2");
        assert_eq!(transient(&cib, N, "fail-count-a#monitor_10"), None);
    }
}
