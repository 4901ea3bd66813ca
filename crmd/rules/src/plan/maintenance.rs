//! Rules that hold back stops because of a node in maintenance, or an absent node that is shown as in maintenance.
//!
//! The scheduler plans as Pacemaker's does, which is unsafe in two areas.
//!
//! **Migrations.** A live migration is `migrate_to` on the *source*, `migrate_from` on the *target*, and a *concluding*
//! stop on the source. The scheduler plans that stop even on a source in maintenance. If the source is lost, it plans a
//! stop even on a target in maintenance. Both violate invariant R6: a resource in maintenance is left alone.
//!
//! **Duplicates.** After a split brain or a failed migration, a resource may be active on a node in maintenance and on
//! another. This *duplicate* is unmanaged on both, and keeps running. The scheduler would still:
//!
//! - stop the resources that it depends on (against invariant R5: constraints hold at every step);
//! - shut the other node down (against invariant D6: a node stops or moves its resources before it leaves).
//!
//! A node is *absent* while it cannot take orders and its resources must not be recovered yet ([`is_left_alone`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use crm_core::cib::attributes::value_of;
use crm_core::lease::{StopOrder, step};
use crm_core::model::status::facts::{self, Fact};
use crm_core::model::status::history::base;
use crm_core::model::status::{self, Host, holds};
use crm_core::scheduler::model::{Cluster, Resource};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Action, ActionKind, Graph};

use super::situation::Analysis;
use super::{Selection, Situation, Verdict};
use crate::leases::is_left_alone;
use crate::nodes::{self, node_entries};

/// The rule `postponed-source-stop`: skips the concluding stop on a source in maintenance, if the resource has left it.
/// The stop becomes a pseudo action, so that it delays neither a recovery nor a further move.
pub(super) fn waive_on_sources(situation: &Situation<'_>, graph: &mut Graph) -> Verdict {
    if !may_be_affected(situation, graph, is_stop_or_demote) {
        return Verdict::Complete;
    }

    let cluster = &situation.analysis().cluster;
    let stops: Vec<_> = graph
        .included()
        .filter(|(_, action)| concluding_stop(cluster, action) == Some(OnSource::Gone))
        .map(|(ix, _)| ix)
        .collect();
    for &stop in &stops {
        graph.waive(stop);
    }

    if stops.is_empty() { Verdict::Complete } else { Verdict::Reduced }
}

/// The rule `migration-in-maintenance`: omits the stop of a migrating resource on a node in maintenance:
///
/// - on a source that still has the resource;
/// - on a target. The target is probed instead, once the source has been fenced.
pub(super) fn omit_migration_stops(
    situation: &Situation<'_>,
    selection: &mut Selection,
) -> Verdict {
    if !may_be_affected(situation, &selection.graph, is_stop_or_demote) {
        return Verdict::Complete;
    }

    let cluster = &situation.analysis().cluster;
    let targets = targets_in_maintenance(situation, cluster);
    selection.omit(|action| {
        concluding_stop(cluster, action) == Some(OnSource::StillActive)
            || is_stop_on_target(action, &targets)
    })
}

/// The state of a migrating resource on its source.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnSource {
    StillActive,
    Gone,
}

/// If an action is the stop that concludes a migration on a source in maintenance, the state of the resource there.
fn concluding_stop(cluster: &Cluster, action: &Action) -> Option<OnSource> {
    if !is_stop_or_demote(action) {
        return None;
    }

    let resource = &cluster[cluster.resource(action.owner.as_deref()?)?];
    let node = cluster.node_named(&action.node.as_ref()?.name)?;
    // `dangling` has the sources of migrations whose concluding stop is outstanding.
    if !cluster[node].maintenance || !resource.dangling.contains(&node) {
        return None;
    }

    Some(if resource.active_on.contains(&node) { OnSource::StillActive } else { OnSource::Gone })
}

/// A resource, and the node to which it is migrating.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MigrationTarget {
    node: String,
    resource: String,
}

/// The recorded migrations whose target node is in maintenance.
fn targets_in_maintenance(
    situation: &Situation<'_>,
    cluster: &Cluster,
) -> BTreeSet<MigrationTarget> {
    let mut targets = BTreeSet::new();
    for fact in facts::all(situation.cib) {
        let Fact::Migration(migration) = fact else { continue };
        let name = match migration.target {
            Host::Member(node) => situation.nodes.get(&node).cloned(),
            Host::Remote(name) => Some(name),
        };
        let Some(name) = name else { continue };

        if cluster.node_named(&name).is_some_and(|node| cluster[node].maintenance) {
            targets.insert(MigrationTarget { node: name, resource: migration.resource });
        }
    }
    targets
}

fn is_stop_on_target(action: &Action, targets: &BTreeSet<MigrationTarget>) -> bool {
    let Some(node) = &action.node else { return false };
    let Some(resource) = &action.resource else { return false };

    is_stop_or_demote(action)
        && targets
            .contains(&MigrationTarget { node: node.name.clone(), resource: resource.id.clone() })
}

/// The rule `duplicate-in-maintenance`: omits the stops, demotions and shutdowns that have to wait for the stop of a
/// duplicate.
pub(super) fn omit_for_duplicates(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    let is_relevant = |action: &Action| is_stop_or_demote(action) || is_shutdown(action);
    if !may_be_affected(situation, &selection.graph, is_relevant) {
        return Verdict::Complete;
    }

    let Analysis { input, cluster } = situation.analysis();
    // A duplicate is unmanaged, so its stop will not happen, and its nodes must not shut down.
    let mut blocked_stops = Vec::new();
    let mut nodes_that_must_stay = BTreeSet::new();
    for duplicate in cluster.resources.iter().filter(|resource| is_duplicate(cluster, resource)) {
        blocked_stops.push(step(&duplicate.xml_id, "stop"));
        for &node in &duplicate.active_on {
            let name = cluster[node].name.to_string();
            // A hold would record that the duplicate keeps running there, so that node may leave.
            if !would_be_held(situation, &name, &duplicate.xml_id) {
                nodes_that_must_stay.insert(name);
            }
        }
    }
    if blocked_stops.is_empty() {
        return Verdict::Complete;
    }

    // A partition without quorum has to follow `no-quorum-policy` (invariant R4), so its stops do not wait.
    // Shutdowns still do.
    let is_under_quorum_policy = !situation.has_quorum && !situation.properties().ignores_quorum();
    if is_under_quorum_policy {
        blocked_stops.clear();
    }

    // By the constraints, these stops and demotions may only follow the stop of a duplicate.
    let input = Input::new(input, situation.now);
    let order = StopOrder::of(&scheduler::constraints(Arc::clone(cluster), &input));
    let waiting = order.waiting_for(blocked_stops.iter().map(String::as_str));
    selection.omit(|action| match (&action.resource, &action.node) {
        (Some(resource), _) => {
            is_stop_or_demote(action)
                && waiting.contains(&*step(base(&resource.id), &action.operation))
        }
        (None, Some(node)) => is_shutdown(action) && nodes_that_must_stay.contains(&node.name),
        (None, None) => false,
    })
}

/// Whether an unmanaged service is active both on a node in maintenance and on a node that is not.
fn is_duplicate(cluster: &Cluster, resource: &Resource) -> bool {
    let is_service = resource.is_primitive() && !resource.is_fence_device;
    is_service
        && !resource.managed
        && resource.active_on.iter().any(|&node| cluster[node].maintenance)
        && resource.active_on.iter().any(|&node| !cluster[node].maintenance)
}

/// Whether a node has a hold for a resource: the record by which the cluster remembers that it runs there after the
/// node has left.
fn would_be_held(situation: &Situation<'_>, node: &str, resource: &str) -> bool {
    let Some(member) = nodes::find(situation.nodes, node) else { return false };
    holds::on_member(situation.cib, member).any(|hold| base(hold.resource) == resource)
}

/// Whether a node may be in maintenance, and the graph has a relevant action. This quick test spares most plans the
/// expensive analysis.
fn may_be_affected(
    situation: &Situation<'_>,
    graph: &Graph,
    is_relevant: fn(&Action) -> bool,
) -> bool {
    let cib = situation.cib;
    let may_be_in_maintenance = node_entries(cib)
        .any(|entry| value_of(entry, "maintenance").is_some())
        || situation.nodes.keys().any(|&node| {
            is_left_alone(cib, node) || status::transient(cib, node, "maintenance").is_some()
        });

    may_be_in_maintenance && graph.included().any(|(_, action)| is_relevant(action))
}

/// Whether an action stops or demotes a resource.
fn is_stop_or_demote(action: &Action) -> bool {
    action.kind == ActionKind::RscOp && matches!(action.operation.as_str(), "stop" | "demote")
}

fn is_shutdown(action: &Action) -> bool {
    action.operation == "do_shutdown"
}
