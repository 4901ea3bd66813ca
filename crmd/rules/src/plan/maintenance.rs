//! What a plan has to omit because of a node in maintenance, or one that the scheduler is shown as such.
//!
//! The scheduler plans as Pacemaker's does, which is unsafe in three cases:
//!
//! - After a split brain or a failed migration, a resource may be active on such a node and on another. It is then unmanaged on both, but what
//!   it depends on would still be stopped (R5), and the other node could leave with the resource running (D6).
//! - If the source of a live migration is lost, the resource would be stopped on the target even in maintenance (R6).
//! - The stop that concludes a migration would run on its source even in maintenance (R6).

use std::collections::BTreeSet;
use std::sync::Arc;

use crm_core::cib::attributes::value_of;
use crm_core::lease::{StopOrder, step};
use crm_core::model::status::facts::{self, Fact};
use crm_core::model::status::history::base;
use crm_core::model::status::{self, Host, holds};
use crm_core::scheduler::model::{Cluster, Resource};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Action, ActionIx, ActionKind, Graph};

use super::{Selection, Situation, Verdict};
use crate::leases::is_left_alone;
use crate::nodes::{self, node_entries};

/// Postpones the stop on a source that the resource has left, without holding up its recovery or a further move.
pub(super) fn waive_on_sources(situation: &Situation<'_>, graph: &mut Graph) -> Verdict {
    if !may_concern(situation, graph, is_stop) {
        return Verdict::Complete;
    }
    let (_, cluster) = situation.analysis();
    let stops: Vec<_> = concluding_stops(cluster, graph, false).map(|(ix, _)| ix).collect();
    stops.iter().for_each(|stop| graph.waive(*stop));
    if stops.is_empty() { Verdict::Complete } else { Verdict::Reduced }
}

/// Omits the stop on a source that still has the resource, and on a target, which is probed once the source has been fenced.
pub(super) fn omit_migration_stops(
    situation: &Situation<'_>,
    selection: &mut Selection,
) -> Verdict {
    if !may_concern(situation, &selection.graph, is_stop) {
        return Verdict::Complete;
    }
    let (_, cluster) = situation.analysis();
    let on_sources: Vec<_> =
        concluding_stops(cluster, &selection.graph, true).map(|(_, stop)| stop.id).collect();
    let name = |host: Host<_>| match host {
        Host::Member(node) => situation.nodes.get(&node).cloned(),
        Host::Remote(name) => Some(name),
    };
    let targets: BTreeSet<(String, String)> = facts::all(situation.cib)
        .filter_map(|fact| match fact {
            Fact::Migration(migration) => Some(migration),
            _ => None,
        })
        .filter_map(|migration| Some((name(migration.target)?, migration.resource)))
        .filter(|(name, _)| cluster.node_named(name).is_some_and(|node| cluster[node].maintenance))
        .collect();
    selection.omit(|action| {
        let place = action.node.as_ref().zip(action.resource.as_ref());
        let is_on_target = || {
            place.is_some_and(|(node, it)| targets.contains(&(node.name.clone(), it.id.clone())))
        };
        on_sources.contains(&action.id) || (is_stop(action) && is_on_target())
    })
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

/// Omits the stops, demotions and shutdowns that have to wait for the stop of a resource that is active twice.
pub(super) fn omit_for_duplicates(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    if !may_concern(situation, &selection.graph, |it| is_stop(it) || is_shutdown(it)) {
        return Verdict::Complete;
    }
    let (document, cluster) = situation.analysis();
    let is_stuck = |it: &&Resource| {
        let is_service = it.is_primitive() && !it.is_fence_device;
        let in_maintenance = it.active_on.iter().filter(|node| cluster[**node].maintenance).count();
        is_service && !it.managed && (1..it.active_on.len()).contains(&in_maintenance)
    };
    let (mut stops, mut staying) = (Vec::new(), BTreeSet::new());
    for resource in cluster.resources.iter().filter(is_stuck) {
        stops.push(step(&resource.xml_id, "stop"));
        let nodes = resource.active_on.iter().map(|node| cluster[*node].name.to_string());
        staying.extend(nodes.filter(|node| !would_be_held(situation, node, &resource.xml_id)));
    }
    if stops.is_empty() {
        return Verdict::Complete;
    }
    // A partition that has to stop its resources does not wait (R4).
    if !situation.has_quorum && !situation.properties().ignores_quorum() {
        stops.clear();
    }
    let input = Input::new(document, situation.now);
    let order = StopOrder::of(&scheduler::constraints(Arc::clone(cluster), &input));
    let waiting = order.waiting_for(stops.iter().map(String::as_str));
    selection.omit(|action| match &action.resource {
        Some(it) => is_stop(action) && waiting.contains(&*step(base(&it.id), &action.operation)),
        None => {
            is_shutdown(action) && action.node.as_ref().is_some_and(|it| staying.contains(&it.name))
        }
    })
}

/// A quick test that spares most plans the analysis.
fn may_concern(
    situation: &Situation<'_>,
    graph: &Graph,
    is_concerned: fn(&Action) -> bool,
) -> bool {
    let cib = situation.cib;
    let may_be_in_maintenance = node_entries(cib).any(|it| value_of(it, "maintenance").is_some())
        || situation.nodes.keys().any(|&node| {
            is_left_alone(cib, node) || status::transient(cib, node, "maintenance").is_some()
        });
    may_be_in_maintenance && graph.included().any(|(_, action)| is_concerned(action))
}

/// Whether the cluster would remember that a resource runs on a node after that node has left.
fn would_be_held(situation: &Situation<'_>, node: &str, resource: &str) -> bool {
    let members = nodes::find(situation.nodes, node).into_iter();
    let mut all = members.flat_map(|node| holds::on_member(situation.cib, node));
    all.any(|hold| base(hold.resource) == resource)
}
