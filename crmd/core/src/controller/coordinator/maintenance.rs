//! What a plan has to omit because of a node in maintenance, or one that the scheduler is shown as such.
//!
//! The scheduler plans as Pacemaker's does, which is unsafe in three cases:
//!
//! - After a split brain or a failed migration, a resource may be active on such a node and on another. It is then unmanaged on both, but what
//!   it depends on would still be stopped (R5), and the other node could leave with the resource running (D6).
//! - If the source of a live migration is lost, the resource would be stopped on the target even in maintenance (R6).
//! - The stop that concludes a migration would run on its source even in maintenance (R6).

use std::collections::BTreeSet;

use crm_core::cib::attributes::value_of;
use crm_core::lease::{StopOrder, step};
use crm_core::model::status::history::base;
use crm_core::model::status::{self, holds};
use crm_core::scheduler::model::{Cluster, Resource};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Action, ActionIx, ActionKind, Executor, Graph};

use super::input::{is_left_alone, scheduler_input};
use crate::controller::cib::configuration::node_entries;
use crate::controller::context::Context;
use crate::controller::facts;

/// Omits those actions. Returns whether there are any.
pub(super) fn withhold(cx: &Context, executor: &mut Executor) -> bool {
    if !may_leave_a_node_alone(cx)
        || !executor.graph().included().any(|(_, action)| is_stop(action) || is_shutdown(action))
    {
        return false;
    }
    let document = scheduler_input(cx);
    let input = Input::new(&document, cx.moment());
    let cluster = scheduler::status(&input);
    let on_sources: Vec<_> =
        concluding_stops(&cluster, executor.graph(), true).map(|(_, stop)| stop.id).collect();
    omit(executor, |action| on_sources.contains(&action.id))
        | withhold_on_targets(cx, &cluster, executor)
        | withhold_for_duplicates(cx, cluster, &input, executor)
}

/// Postpones the stop on a source that the resource has left, without holding up its recovery or a further move. Returns
/// whether there is any.
pub(super) fn waive(cx: &Context, graph: &mut Graph) -> bool {
    if !may_leave_a_node_alone(cx) || !graph.included().any(|(_, action)| is_stop(action)) {
        return false;
    }
    let document = scheduler_input(cx);
    let cluster = scheduler::status(&Input::new(&document, cx.moment()));
    let stops: Vec<_> = concluding_stops(&cluster, graph, false).map(|(ix, _)| ix).collect();
    stops.iter().for_each(|stop| graph.waive(*stop));
    !stops.is_empty()
}

/// The stops on the sources of migrations that are in maintenance, and on which the resource is still active, or is not.
fn concluding_stops<'a>(
    cluster: &'a Cluster,
    graph: &'a Graph,
    is_active: bool,
) -> impl Iterator<Item = (ActionIx, &'a Action)> {
    graph.included().filter(move |(_, action)| {
        let resource = action.owner.as_deref().and_then(|id| cluster.resource(id));
        let node = action.node.as_ref().and_then(|node| cluster.node_named(&node.name));
        is_stop(action)
            && resource.zip(node).is_some_and(|(resource, node)| {
                cluster[node].maintenance
                    && cluster[resource].dangling.contains(&node)
                    && cluster[resource].active_on.contains(&node) == is_active
            })
    })
}

fn is_stop(action: &Action) -> bool {
    action.kind == ActionKind::RscOp && matches!(action.operation.as_str(), "stop" | "demote")
}

fn is_shutdown(action: &Action) -> bool {
    action.operation == "do_shutdown"
}

fn omit(executor: &mut Executor, must_wait: impl Fn(&Action) -> bool) -> bool {
    let is_reduced = executor.graph().included().any(|(_, action)| must_wait(action));
    executor.withhold(must_wait);
    is_reduced
}

/// Omits the stop on the target of a migration. The target is probed once the source has been fenced.
fn withhold_on_targets(cx: &Context, cluster: &Cluster, executor: &mut Executor) -> bool {
    let targets: BTreeSet<(String, String)> = facts::migrations::all(cx.document())
        .map(|migration| (cx.name_of_host(&migration.target), migration.resource))
        .filter(|(name, _)| cluster.node_named(name).is_some_and(|node| cluster[node].maintenance))
        .collect();
    omit(executor, |action| {
        let place = action.node.as_ref().zip(action.resource.as_ref());
        is_stop(action)
            && place.is_some_and(|(node, it)| targets.contains(&(node.name.clone(), it.id.clone())))
    })
}

/// Omits the stops, demotions and shutdowns that have to wait for the stop of a resource that is active twice.
fn withhold_for_duplicates(
    cx: &Context,
    cluster: Cluster,
    input: &Input<'_>,
    executor: &mut Executor,
) -> bool {
    let is_stuck = |it: &&Resource| {
        let is_service = it.is_primitive() && !it.is_fence_device;
        let in_maintenance = it.active_on.iter().filter(|node| cluster[**node].maintenance).count();
        is_service && !it.managed && (1..it.active_on.len()).contains(&in_maintenance)
    };
    let (mut stops, mut staying) = (Vec::new(), BTreeSet::new());
    for resource in cluster.resources.iter().filter(is_stuck) {
        stops.push(step(&resource.xml_id, "stop"));
        let nodes = resource.active_on.iter().map(|node| cluster[*node].name.to_string());
        staying.extend(nodes.filter(|node| !would_be_held(cx, node, &resource.xml_id)));
    }
    if stops.is_empty() {
        return false;
    }
    // A partition that has to stop its resources does not wait (R4).
    if !cx.has_quorum() && !cx.ignores_quorum() {
        stops.clear();
    }
    let order = StopOrder::of(&scheduler::constraints(cluster, input));
    let waiting = order.waiting_for(stops.iter().map(String::as_str));
    omit(executor, |action| match &action.resource {
        Some(it) => is_stop(action) && waiting.contains(&*step(base(&it.id), &action.operation)),
        None => {
            is_shutdown(action) && action.node.as_ref().is_some_and(|it| staying.contains(&it.name))
        }
    })
}

/// Whether the configuration has the attribute `maintenance` for a node, with any value.
pub(super) fn is_configured_for(cx: &Context, node: &str) -> bool {
    node_entries(cx.document())
        .any(|entry| entry.attr("uname") == Some(node) && value_of(entry, "maintenance").is_some())
}

/// A quick test that spares most plans the analysis.
fn may_leave_a_node_alone(cx: &Context) -> bool {
    let cib = cx.document();
    node_entries(cib).any(|entry| value_of(entry, "maintenance").is_some())
        || cx.nodes().keys().any(|&node| {
            is_left_alone(cib, node) || status::transient(cib, node, "maintenance").is_some()
        })
}

/// Whether the cluster would remember that a resource runs on a node after that node has left.
fn would_be_held(cx: &Context, node: &str, resource: &str) -> bool {
    let members = cx.node_named(node).into_iter();
    let mut all = members.flat_map(|node| holds::on_member(cx.document(), node));
    all.any(|hold| base(hold.resource) == resource)
}
