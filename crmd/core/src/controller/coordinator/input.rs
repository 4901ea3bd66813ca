//! What the coordinator reads from the CIB, and what it adds to the configuration.
//!
//! - Queries that decide when to plan: which operations are pending, and whether a node has to be fenced.
//! - The *cluster facts*: the `node` entries and the properties that the cluster writes itself.
//! - A reduced input for the scheduler, with which fencing can start before the full plan is ready.
//!
//! A node is *listed* if it is in the cluster's node list. A removed node is not, although it may still be a member.

use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use crm_core::model::properties::{name, written};
use crm_core::model::status::history::{self, Operation, ResourceHistory};
use crm_core::model::status::{self, Standing, StatusMut, remote_state};
use crm_messaging::group::NodeId;
use crm_rules::nodes::node_entries;

use crate::controller::Settings;
use crate::controller::cib::calls::Host;
use crate::controller::cib::configuration;
use crate::controller::context::Context;

/// The non-recurring operations whose result has yet to be reported, on the members and on the remote nodes whose
/// connection runs on a member. Each item is the node, the resource's ID, and the entry in the operation history.
pub(super) fn pending(cx: &Context) -> impl Iterator<Item = (Host, &str, Operation<'_>)> {
    let cib = cx.document();
    let members = cx
        .members()
        .iter()
        .filter_map(|&node| Some((Host::Member(node), status::node_state(cib, node)?)));
    let remote_nodes = remote_state::all(cib)
        .filter(|state| cx.holder_of(*state).is_some())
        .map(|state| (Host::Remote(state.name().into()), state.node()));

    members.chain(remote_nodes).flat_map(|(node, state)| {
        let non_recurring = state.pending().filter(|(_, operation)| operation.is_pending_once());
        non_recurring.map(move |(resource, operation)| (node.clone(), resource, operation))
    })
}

pub(super) fn has_pending_operations(cx: &Context) -> bool {
    pending(cx).next().is_some()
}

/// Whether an expected node has been lost, and this partition may fence it.
pub(super) fn has_lost_node(cx: &Context) -> bool {
    cx.may_act() && cx.is_fencing_enabled() && cx.nodes().keys().any(|&node| is_lost(cx, node))
}

/// Whether a node is unreachable, although it had not announced that it would leave.
fn is_lost(cx: &Context, node: NodeId) -> bool {
    !cx.is_member(node)
        && cx.standing(node) == Some(Standing::Lost)
        && status::is_expected(cx.document(), node)
}

/// Whether the configuration lacks the `node` entry of a member, and this partition may commit it. Planning waits for
/// that commit, because no sensible plan can be made without the entry.
pub(super) fn is_member_entry_missing(cx: &Context) -> bool {
    // A removed node stays a member until it has handed over its resources, and needs no entry.
    let mut listed_members = cx.members().iter().filter(|node| cx.cib.is_listed(**node));
    cx.may_commit() && listed_members.any(|node| !configuration::has_entry(cx.document(), *node))
}

/// Whether the configuration has the attribute `maintenance` for a node, with any value.
pub(super) fn configures_maintenance(cx: &Context, node: &str) -> bool {
    node_entries(cx.document())
        .any(|entry| entry.attr("uname") == Some(node) && value_of(entry, "maintenance").is_some())
}

/// Adds the node entries, and the properties that the cluster maintains, where Pacemaker keeps them.
pub(super) fn add_cluster_facts(
    cib: &mut Element,
    settings: &Settings,
    is_listed: impl Fn(NodeId) -> bool,
    have_watchdog: bool,
) {
    let configuration = cib.child_or_insert("configuration");

    let entries = configuration.child_or_insert("nodes");
    for (&node, name) in &settings.nodes {
        let id = node.to_string();
        if let Some(entry) = entries.find_child_mut(|entry| entry.id() == Some(&id)) {
            entry.set_attr("uname", name);
        } else if is_listed(node) {
            entries.push(Element::new("node").with("id", &id).with("uname", name));
        }
    }

    let properties = [
        (name::HAVE_WATCHDOG, if have_watchdog { "true" } else { "false" }),
        (name::VERSION, &settings.version),
        (name::INFRASTRUCTURE, "corosync"),
        (name::CLUSTER_NAME, &settings.cluster_name),
    ];
    for (property, value) in properties {
        // The administrator may have given the cluster another name.
        let overwrites_existing = property != name::CLUSTER_NAME;
        written::maintain(configuration, property, value, overwrites_existing);
    }
}

/// The document without any resources but the fence devices. Returns none if one of those uses an `id-ref`, whose
/// target may have been removed.
pub(super) fn with_only_fence_devices(mut cib: Element) -> Option<Element> {
    let configuration = cib.child_mut("configuration")?;
    if let Some(constraints) = configuration.child_mut("constraints") {
        // The scheduler fences no node if no resource is managed, so everything that decides whether the devices are
        // managed has to stay. Among the constraints, those are the ones for tickets.
        constraints.retain(|constraint| constraint.name() == "rsc_ticket");
    }

    let resources = configuration.child_mut("resources")?;
    resources.retain(contains_fence_device);
    if resources.descendants().any(|element| element.attr("id-ref").is_some()) {
        return None;
    }

    // The operation histories of the removed resources go too.
    let primitives = resources.descendants().filter(|element| element.name() == "primitive");
    let kept_ids: Vec<String> = primitives.filter_map(Element::id).map(str::to_string).collect();
    let is_kept = |resource: ResourceHistory<'_>| {
        kept_ids.iter().any(|id| id == history::base(resource.id()))
    };
    StatusMut::new(&mut cib).change_nodes(|_| true, |mut state| state.retain_resources(is_kept));
    Some(cib)
}

fn contains_fence_device(resource: &Element) -> bool {
    resource.descendants().any(|element| element.attr("class") == Some("stonith"))
}
