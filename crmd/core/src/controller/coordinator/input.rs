//! What the coordinator reads from the CIB, what it adds to the configuration, and the scheduler's input.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::model::properties::{Properties, clock, name, override_value, written};
use crm_core::model::status::history::{self, Operation, ResourceHistory};
use crm_core::model::status::{self, Standing, StatusMut, planning, remote_state};
use crm_core::scheduler::model::QuorumPolicy;
use crm_messaging::group::NodeId;

use super::{minority, remote};
use crate::controller::Settings;
use crate::controller::cib::calls::Host;
use crate::controller::cib::configuration;
use crate::controller::context::Context;
use crate::controller::leases::holds;
use crate::controller::roster::removed;

/// The non-recurring operations whose result a member has yet to report: the node, the resource and the entry.
pub(super) fn pending(cx: &Context) -> impl Iterator<Item = (Host, &str, Operation<'_>)> {
    let cib = cx.document();
    let members = cx.members().iter();
    let members =
        members.filter_map(|&node| Some((Host::Member(node), status::node_state(cib, node)?)));
    let remote = remote_state::all(cib)
        .filter(|state| cx.supports_remote_nodes() && cx.holder_of(*state).is_some())
        .map(|state| (Host::Remote(state.name().into()), state.node()));
    members.chain(remote).flat_map(|(host, state)| {
        let once = state.pending().filter(|(_, op)| op.is_pending_once());
        once.map(move |(resource, op)| (host.clone(), resource, op))
    })
}

/// Whether an expected node has been lost, and this partition may fence it.
pub(super) fn has_lost_node(cx: &Context) -> bool {
    let is_lost = |&node: &NodeId| {
        !cx.is_member(node)
            && cx.standing(node) == Some(Standing::Lost)
            && status::is_expected(cx.document(), node)
    };
    cx.may_act() && cx.is_fencing_enabled() && cx.nodes().keys().any(is_lost)
}

/// Whether the entry of a member has been erased, and this view may restore it. No sensible plan can be made before.
pub(super) fn misses_a_member(cx: &Context) -> bool {
    // A removed node stays a member until it has handed over its resources.
    let mut listed = cx.members().iter().filter(|node| cx.cib.is_listed(**node));
    cx.may_commit() && listed.any(|node| !configuration::has_entry(cx.document(), *node))
}

/// The document that the scheduler gets.
pub(super) fn scheduler_input(cx: &Context) -> Element {
    let mut input = planning_view(cx.document(), cx.has_quorum(), cx.nodes());
    planning::remove_abandoned_restarts(&mut input);
    remote::adjust_input(cx, &mut input, |member| {
        cx.node_named(member).is_some_and(|node| is_left_alone(cx.document(), node))
    });
    removed::restore_entries(cx, &mut input);
    removed::mark_unlisted(cx, &mut input);
    minority::keep_newcomers_idle(cx, &mut input);
    if cx.is_outdated() || cx.awaits_confirmation() {
        freeze(&mut input);
    }
    if cx.lacks_required_fencing() {
        override_value(&mut input, name::MAINTENANCE, "true");
    }
    input
}

/// Makes the scheduler keep what runs, and do nothing else.
pub fn freeze(input: &mut Element) {
    StatusMut::new(input).set_quorum(false);
    override_value(input, name::QUORUM_POLICY, "freeze");
}

/// The document with the adjustments for leases, restarts and holds.
///
/// Without fencing, a partition without quorum stops its resources under every policy but `ignore`. On the other side,
/// a lost node is shown as in maintenance until its lease has expired, so that its resources are left alone. So is a
/// node whose daemon restarts, and an offline node on which resources are held. Their monitors cannot be cancelled.
/// With fencing, a partition that has to stop its resources does not see those of other nodes.
pub fn planning_view(cib: &Element, quorate: bool, nodes: &BTreeMap<NodeId, String>) -> Element {
    let mut view = status::published(cib);
    clock::pin(cib, &mut view);
    planning::forget_devices_of_stopped_nodes(&mut view);
    let properties = Properties::in_force(cib);
    let policy = properties.quorum_policy();
    let only_stops = !quorate && matches!(policy, QuorumPolicy::Stop | QuorumPolicy::Suicide);
    for (&node, name) in nodes {
        let held = holds::in_force(cib, node);
        if !held.is_empty() {
            holds::show(&mut view, node, name, &held);
        } else if only_stops && is_left_alone(cib, node) {
            // Stops would wait for probes that the node cannot run.
            holds::forbid_probes(&mut view, node, name);
        }
        if is_left_alone(cib, node) {
            let mut status = StatusMut::new(&mut view);
            status.forget_all_recurring(node);
            status.set_standing(node, name, Standing::Member);
            status.set_transient(name, "maintenance", Some("true"));
        }
    }
    let keeps_running = matches!(policy, QuorumPolicy::Ignore | QuorumPolicy::Freeze);
    if !quorate && properties.is_fencing_enabled() && !keeps_running {
        minority::hide_unreachable_resources(cib, &mut view);
    }
    if !quorate && properties.relies_on_leases() && policy != QuorumPolicy::Stop {
        override_value(&mut view, name::QUORUM_POLICY, "stop");
    }
    view
}

/// Whether the scheduler is shown a node as a member in maintenance although the node cannot take orders.
pub(super) fn is_left_alone(cib: &Element, node: NodeId) -> bool {
    matches!(status::standing(cib, node), Some(Standing::Leased | Standing::Away))
        || !holds::in_force(cib, node).is_empty()
}

/// Adds the node entries, and the properties that the cluster maintains, where Pacemaker keeps them.
pub(super) fn add_cluster_facts(
    cib: &mut Element,
    settings: &Settings,
    is_listed: impl Fn(NodeId) -> bool,
    watchdog: bool,
) {
    let configuration = cib.child_or_insert("configuration");
    let nodes = configuration.child_or_insert("nodes");
    for (&node, name) in &settings.nodes {
        let id = node.to_string();
        match nodes.find_child_mut(|n| n.id() == Some(&id)) {
            Some(node) => node.set_attr("uname", name),
            None if !is_listed(node) => {}
            None => nodes.push(Element::new("node").with("id", &id).with("uname", name)),
        }
    }
    let facts = [
        (name::HAVE_WATCHDOG, if watchdog { "true" } else { "false" }),
        (name::VERSION, &settings.version),
        (name::INFRASTRUCTURE, "corosync"),
        (name::CLUSTER_NAME, &settings.cluster_name),
    ];
    for (name, value) in facts {
        // The administrator may have named the cluster otherwise.
        written::maintain(configuration, name, value, name != name::CLUSTER_NAME);
    }
}

/// The document with no resources but fence devices; none if these refer to something else. Everything that decides
/// whether they are managed is kept, because no node is fenced if nothing is managed.
pub(super) fn without_services(mut cib: Element) -> Option<Element> {
    let configuration = cib.child_mut("configuration")?;
    if let Some(constraints) = configuration.child_mut("constraints") {
        constraints.retain(|constraint| constraint.name() == "rsc_ticket");
    }
    let resources = configuration.child_mut("resources")?;
    resources.retain(|top| top.descendants().any(|part| part.attr("class") == Some("stonith")));
    if resources.descendants().any(|part| part.attr("id-ref").is_some()) {
        return None;
    }
    let primitives = resources.descendants().filter(|part| part.name() == "primitive");
    let kept: Vec<String> = primitives.filter_map(Element::id).map(str::to_string).collect();
    let is_kept = |it: ResourceHistory<'_>| kept.iter().any(|id| id == history::base(it.id()));
    StatusMut::new(&mut cib).change_nodes(|_| true, |mut state| state.retain_resources(is_kept));
    Some(cib)
}
