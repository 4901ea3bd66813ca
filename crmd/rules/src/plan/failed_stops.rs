//! What follows from a failed stop, besides what the scheduler does.

use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::model::marks::{self, Kind, Mark};
use crm_core::model::ownership::conflict;
use crm_core::model::status::history::{ResourceHistory, base};
use crm_core::model::status::{self, NodeState, StatusMut};
use crm_core::scheduler::model::{Cluster, Resource, Role, View as _};
use crm_core::scheduler::{self, Input};

use super::Situation;

/// The rule `unstopped-primary`: forbids the promotion of a clone whose only primary may have failed to stop.
///
/// The scheduler counts an instance as unpromoted after a failed demotion, and relies on the stop that follows. If that
/// fails too and the node is not fenced, it promotes another instance, although the old primary may still accept writes.
pub(super) fn withhold_promotions(situation: &Situation<'_>, input: &mut Element) {
    // This quick test spares most plans the expensive analysis below.
    let histories = status::node_states(input).flat_map(NodeState::resources);
    let has_failed_stop =
        histories.filter_map(ResourceHistory::last_failure).any(|failure| failure.name() == "stop");
    if !has_failed_stop {
        return;
    }

    let cluster = scheduler::status(&Input::new(input, situation.now));
    let nodes: Vec<&str> = cluster.nodes.iter().map(|node| &*node.name).collect();

    for &top in &cluster.top {
        let clone = &cluster[top];
        // Only a clone with a single primary is at risk from a second one.
        if !clone.clone_data().is_some_and(|data| data.promotable && data.promoted_max == 1) {
            continue;
        }

        let instances = || cluster.leaves(top).into_iter().map(|leaf| &cluster[leaf]);
        // If an instance is promoted already, forbidding promotions would demote it.
        let is_promoted = instances().any(|instance| instance.role == Role::Promoted);
        if !is_promoted
            && instances().any(|instance| is_stuck_primary(situation, &cluster, instance))
        {
            let constraint = format!("unstopped-primary-{}", clone.id);
            conflict::forbid_promotion(input, &constraint, &clone.id, &nodes);
        }
    }
}

/// Whether an instance is a database server that is blocked by a failure, and may be the primary.
///
/// The history does not keep the role that an instance had before its stop. The instance therefore counts as the
/// primary, unless its agent has recorded another node in the cluster property `ID-primary`.
fn is_stuck_primary(situation: &Situation<'_>, cluster: &Cluster, instance: &Resource) -> bool {
    let is_database = matches!(Facts::presumed(&instance.agent.kind).manages, Manages::Database(_));
    if !(is_database && instance.failed && instance.blocked) {
        return false;
    }

    // The first word of the property is the name of the primary's node.
    let record = situation.properties().text(&format!("{}-primary", instance.xml_id));
    let primary = record.and_then(|record| record.split_whitespace().next());
    let mut nodes = instance.active_on.iter().map(|&node| &*cluster[node].name);
    nodes.any(|node| primary.is_none_or(|primary| primary == node))
}

/// The rule `untried-resources`: a failed stop blocks a resource that has never run, unless the stop has an `on-fail`.
/// Once that resource is deleted, its history is ignored.
pub(super) fn block_untried(cib: &Element, input: &mut Element) {
    for mark in marks::all(cib) {
        if mark.kind != Kind::Untried || !has_failed_stop(cib, &mark) {
            continue;
        }
        let resources = input.at_mut(&["configuration", "resources"]);
        let Some(primitive) = resources.and_then(|all| all.find_id_mut(&mark.resource)) else {
            erase_history(cib, &mark, input);
            continue;
        };

        let operations = primitive.child_or_insert("operations");
        let is_stop = |op: &Element| op.attr("name") == Some("stop");
        if !operations.children().any(is_stop) {
            let id = format!("{}-untried-stop", mark.resource);
            operations
                .push(Element::new("op").with("id", id).with("name", "stop").with("interval", "0"));
        }

        for stop in
            operations.children_mut().filter(|op| is_stop(op) && op.attr("on-fail").is_none())
        {
            stop.set_attr("on-fail", "block");
        }
    }
}

fn erase_history(cib: &Element, mark: &Mark, input: &mut Element) {
    let Some(node) = status::node_named(cib, &mark.node).and_then(NodeState::id) else { return };
    if let Some(mut state) = StatusMut::new(input).existing_node(node) {
        state.retain_resources(|history| base(history.id()) != mark.resource);
    }
}

/// It reads the last operation, because the cluster clears the record of the failure once the resource is deleted.
fn has_failed_stop(cib: &Element, mark: &Mark) -> bool {
    let histories = status::node_named(cib, &mark.node).into_iter().flat_map(NodeState::resources);
    let own = histories.filter(|history| base(history.id()) == mark.resource);
    let active = own.filter(|history| history.activity().is_some());
    active.filter_map(ResourceHistory::last).any(|operation| operation.name() == "stop")
}
