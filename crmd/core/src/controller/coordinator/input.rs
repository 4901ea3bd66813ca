//! What the coordinator reads from the CIB, and what it adds to the configuration.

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
