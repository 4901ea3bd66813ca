//! The `leases` section of the status: each node's lease, and the resources that it may still run while it is offline.
//!
//! ```xml
//! <leases>
//!   <lease node="1" ms="30000">
//!     <hold resource="db" class="ocf" provider="crm" type="mysql"/>
//!     <hold resource="disk" class="ocf" provider="crm" type="drbd" promoted="true" failed-stop="fs"/>
//!   </lease>
//! </leases>
//! ```
//!
//! A node with the default lease and no holds has no entry. The section is also kept on disk.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::lease::{self, StopOrder, step};
use crm_core::rules::Moment;
use crm_core::scheduler;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Agent, Result as OpResult};

use crate::controller::history::{self, base};
use crate::controller::status::{self, Standing};

/// The name of the section.
pub(crate) const SECTION: &str = "leases";
/// Names the resource whose failed stop causes a hold. Without it, the resource was unmanaged.
pub(in crate::controller) const FAILED_STOP: &str = "failed-stop";
/// The exit code of a monitor that finds a promoted instance.
const RC_PROMOTED: i32 = 8;

pub(in crate::controller) fn node_of(entry: &Element) -> Option<NodeId> {
    entry.attr("node")?.parse().ok().map(NodeId)
}

pub(in crate::controller) fn entry(cib: &Element, node: NodeId) -> Option<&Element> {
    cib.at(&["status", SECTION])?.children().find(|entry| node_of(entry) == Some(node))
}

/// An entry without holds.
pub(super) fn new_entry(node: NodeId, lease: Duration) -> Element {
    Element::new("lease").with("node", node.to_string()).with("ms", lease.as_millis().to_string())
}

pub(super) fn new_hold(resource: &str, agent: &Agent, promoted: bool) -> Element {
    let hold = Element::new("hold")
        .with("resource", resource)
        .with("class", &agent.class)
        .with("provider", &agent.provider)
        .with("type", &agent.kind);
    if promoted { hold.with("promoted", "true") } else { hold }
}

fn lease_in(entry: &Element) -> Duration {
    let ms = entry.attr("ms").and_then(|ms| ms.parse().ok());
    ms.map_or(lease::DEFAULT, Duration::from_millis).min(lease::MAX)
}

pub(super) fn is_default(entry: &Element) -> bool {
    lease_in(entry) == lease::DEFAULT && entry.children().next().is_none()
}

/// Replaces or removes the entry of a node.
pub(in crate::controller) fn put(cib: &mut Element, node: NodeId, new: Option<Element>) {
    let new = new.filter(|entry| !is_default(entry));
    if entry(cib, node) == new.as_ref() {
        return;
    }
    let status = cib.child_or_insert("status");
    let section = status.child_or_insert(SECTION);
    section.retain(|entry| node_of(entry) != Some(node));
    new.into_iter().for_each(|entry| section.push(entry));
    status.retain(|child| child.name() != SECTION || child.children().next().is_some());
}

/// The lease in the current configuration.
pub(super) fn configured_lease(cib: &Element) -> Duration {
    lease::duration(status::property(cib, lease::PROPERTY))
}

/// The lease to wait for. An unreachable node does not know that the property has been lowered.
pub(super) fn lease_of(cib: &Element, node: NodeId) -> Duration {
    entry(cib, node).map_or(lease::DEFAULT, lease_in).max(configured_lease(cib))
}

/// The holds that are in force: those of a node that is offline, with no lease or restart left to wait for.
pub(in crate::controller) fn in_force(cib: &Element, node: NodeId) -> Vec<&Element> {
    let Some(entry) = entry(cib, node) else { return Vec::new() };
    let is_held = match status::standing(cib, node) {
        Some(Standing::Member | Standing::Leased | Standing::Away) => false,
        Some(Standing::Left) => true,
        // With fencing, such a node is fenced instead.
        _ => status::relies_on_leases(cib),
    };
    entry.children().filter(|_| is_held).collect()
}

fn agent_of(element: &Element) -> Agent {
    let part = |name| element.attr(name).unwrap_or_default().to_string();
    Agent { class: part("class"), provider: part("provider"), kind: part("type") }
}

/// Makes the scheduler see the held resources, and nothing else, running on a node that it must not probe.
pub(in crate::controller) fn show(
    view: &mut Element,
    node: NodeId,
    name: &str,
    holds: &[&Element],
) {
    // The history of a node that left cleanly is still valid, and has its shutdown locks.
    if status::standing(view, node) != Some(Standing::Left) {
        status::node_state_mut(view, node, name).retain(|child| child.name() != "lrm");
    }
    for hold in holds {
        let resource = hold.attr("resource").unwrap_or_default();
        let rc = if hold.attr("promoted").is_some() { RC_PROMOTED } else { 0 };
        history::forget_resource(view, node, resource);
        let probe = OpResult {
            key: format!("0:0:{rc}:00000000-0000-0000-0000-000000000000"),
            resource: resource.to_string(),
            agent: Some(agent_of(hold)),
            operation: "monitor".into(),
            call_id: 1,
            rc,
            ..OpResult::default()
        };
        history::record_result(view, node, name, &probe);
    }
    forbid_probes(view, node, name);
}

/// Keeps the scheduler from probing a node.
pub(in crate::controller) fn forbid_probes(view: &mut Element, node: NodeId, name: &str) {
    let no_probes = Element::new("rsc_location")
        .with("id", format!("lease-no-probes-{node}"))
        .with("rsc-pattern", ".*")
        .with("node", name)
        .with("score", "0")
        .with("resource-discovery", "never");
    view.child_or_insert("configuration").child_or_insert("constraints").push(no_probes);
}

/// What the history of a resource on a node shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Stopped,
    Active { promoted: bool, stop_failed: bool },
}

fn state_of(record: &Element) -> State {
    let entry =
        |suffix| record.children().find(|op| op.id().is_some_and(|id| id.ends_with(suffix)));
    let Some(last) = entry("_last_0") else { return State::Stopped };
    let rc = last.attr("rc-code").filter(|_| last.attr("op-status") == Some("0"));
    let operation = last.attr("operation").unwrap_or_default();
    if matches!((operation, rc), ("stop", Some("0")) | ("monitor", Some("5" | "7"))) {
        return State::Stopped;
    }
    let promoted = matches!((operation, rc), ("promote", _) | ("monitor", Some("8" | "9")))
        || (operation == "demote" && rc != Some("0"));
    let is_stop = |op: &Element| op.attr("operation") == Some("stop");
    // A pending stop counts if it repeats one that has failed.
    let stop_failed = is_stop(last) && entry("_last_failure_0").is_some_and(is_stop);
    State::Active { promoted, stop_failed }
}

/// The lease of a node has expired. A resource whose stop failed there is not assumed to have stopped, nor are the
/// resources that have to stop after it.
pub(in crate::controller) fn hold_failed_stops(cib: &mut Element, node: NodeId) {
    let active = |record| match state_of(record) {
        State::Active { promoted, stop_failed } => {
            Some((Element::id(record)?, (record, promoted, stop_failed)))
        }
        State::Stopped => None,
    };
    let active: BTreeMap<&str, (&Element, bool, bool)> =
        history::resources(cib, node).filter_map(active).collect();
    let blocks = |id: &str| !ignores_failed_stop(cib, base(id));
    let failed: Vec<&str> =
        active.iter().filter(|(id, state)| state.2 && blocks(id)).map(|(id, _)| *id).collect();
    if failed.is_empty() {
        return;
    }
    let mut configuration = cib.clone();
    configuration.retain(|child| child.name() != "status");
    // A fixed time, because every member must get the same result.
    let input = scheduler::Input::new(&configuration, Moment::default());
    let order = StopOrder::of(&scheduler::check(&input));
    let mut new = entry(cib, node).cloned().unwrap_or_else(|| new_entry(node, lease::DEFAULT));
    new.retain(|hold| hold.attr(FAILED_STOP).is_none());
    for cause in failed {
        let waiting = order.waiting_for([step(base(cause), "stop").as_str()]);
        for (id, (record, promoted, _)) in &active {
            if *id == cause || waiting.contains(step(base(id), "stop").as_str()) {
                new.push(new_hold(id, &agent_of(record), *promoted).with(FAILED_STOP, cause));
            }
        }
    }
    put(cib, node, Some(new));
}

fn ignores_failed_stop(cib: &Element, resource: &str) -> bool {
    let primitive = cib.at(&["configuration", "resources"]).and_then(|all| all.find_id(resource));
    let operations = primitive.and_then(|primitive| primitive.child("operations"));
    let ignores =
        |op: &Element| op.attr("name") == Some("stop") && op.attr("on-fail") == Some("ignore");
    operations.is_some_and(|operations| operations.children().any(ignores))
}

/// Removes the holds that failed stops of the selected resources cause on a node. Returns those resources.
pub(super) fn clean_up(
    cib: &mut Element,
    node: NodeId,
    is_selected: impl Fn(&str) -> bool,
) -> Vec<String> {
    let Some(mut new) = entry(cib, node).cloned() else { return Vec::new() };
    let mut cleaned = Vec::new();
    new.retain(|hold| {
        let cause = hold.attr(FAILED_STOP).filter(|cause| is_selected(cause));
        cleaned.extend(cause.map(str::to_string));
        cause.is_none()
    });
    cleaned.dedup();
    put(cib, node, Some(new));
    cleaned
}
