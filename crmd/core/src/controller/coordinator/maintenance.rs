//! What a plan has to omit because of a node in maintenance, or one that the scheduler is shown as such.
//!
//! The scheduler plans as Pacemaker's does, which is unsafe in two cases:
//!
//! - After a split brain or a failed migration, a resource may be active on such a node and on another. It is then unmanaged on both, but what
//!   it depends on would still be stopped (R5), and the other node could leave with the resource running (D6).
//! - If the source of a live migration is lost, the resource would be stopped on the target even in maintenance (R6).

use std::collections::BTreeSet;

use crm_core::cib::attributes::value_of;
use crm_core::lease::{StopOrder, step};
use crm_core::model::status::history::base;
use crm_core::model::status::{self, holds};
use crm_core::scheduler::model::{Cluster, Resource};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Action, ActionKind, Executor};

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
    withhold_on_targets(cx, &cluster, executor)
        | withhold_for_duplicates(cx, cluster, &input, executor)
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
