//! In a planned switchover of a replicated database, the old server shuts down after the promotion of the new one.
//!
//! The scheduler orders a clone's actions as demote, stop, promote, so clients would wait while a read-only server
//! flushes its buffers. The built-in `mysql` agent needs only the demotion, as in a move of the promoted role. Other
//! agents may rely on the scheduler's order of notifications, and keep it.
//!
//! The rule moves the clone's whole stop [`Phase`], with its notifications, behind its promote phase: demote, promote,
//! stop. It works on a copy of the graph, and keeps the original if the new order cannot run.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::scheduler::model::Cluster;
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Mark, Presence};

use super::Situation;
use super::dependencies::awaited_by;

/// The pseudo actions that enclose one kind of operation of a clone.
struct Phase {
    /// Precedes the notifications before the operations.
    pre_notify: ActionIx,
    /// Follows those notifications.
    pre_notified: ActionIx,
    /// Precedes the operations.
    begin: ActionIx,
    /// Follows the operations.
    end: ActionIx,
    /// Follows the notifications after the operations.
    post_notified: ActionIx,
}

impl Phase {
    /// Finds the pseudo actions by their keys, which contain a verb such as "stop", or a participle such as "stopped".
    fn find(graph: &Graph, clone: &str, verb: &str, participle: &str) -> Option<Phase> {
        let pseudo: BTreeMap<&str, ActionIx> = graph
            .included()
            .filter(|(_, action)| action.kind == ActionKind::Pseudo)
            .map(|(ix, action)| (action.key.as_str(), ix))
            .collect();
        let step = |prefix, word| pseudo.get(&*format!("{clone}_{prefix}{word}_0")).copied();

        Some(Phase {
            pre_notify: step("pre_notify_", verb)?,
            pre_notified: step("confirmed-pre_notify_", verb)?,
            begin: step("", verb)?,
            end: step("", participle)?,
            post_notified: step("confirmed-post_notify_", participle)?,
        })
    }
}

/// The rule `promote-before-stopping`. It applies only with quorum, and in a plan without fencing.
pub(super) fn promote_before_stopping(situation: &Situation<'_>, graph: &mut Graph) {
    let has_stop = graph.included().any(|(_, action)| is_on_database(action, "stop"));
    let has_fencing = graph.actions().any(|(_, action)| action.operation == "stonith");
    if !has_stop || has_fencing || !situation.has_quorum {
        return;
    }

    let clones: BTreeSet<&str> = graph
        .included()
        .filter(|(_, action)| is_on_database(action, "promote"))
        .filter_map(|(_, action)| healthy_clone(&situation.analysis().cluster, action))
        .collect();

    for clone in clones {
        if let Some(changed) = reordered(graph, clone) {
            *graph = changed;
        }
    }
}

/// Whether an action is this operation of the built-in `mysql` agent.
fn is_on_database(action: &Action, operation: &str) -> bool {
    action.operation == operation
        && action.resource.as_ref().is_some_and(|resource| {
            resource.agent.provider.as_deref() == Some("crm") && resource.agent.kind == "mysql"
        })
}

/// The clone of an action's instance, if all its instances are managed, reachable and not failed.
///
/// Any other clone keeps the scheduler's order. A failed instance may accept writes until it has stopped, so an earlier
/// promotion could violate invariant R1: no more promoted instances than allowed.
fn healthy_clone<'a>(cluster: &'a Cluster, action: &Action) -> Option<&'a str> {
    let instance = cluster.resource(action.owner.as_deref()?)?;
    let clone = &cluster[cluster.top_of(instance)];

    let is_healthy = clone.children.iter().map(|&child| &cluster[child]).all(|child| {
        let mut nodes = child.active_on.iter().map(|&node| &cluster[node]);
        let is_reachable = nodes.all(|node| node.online && !node.unclean);
        child.is_primitive() && child.managed && !child.failed && is_reachable
    });

    is_healthy.then_some(&*clone.id)
}

/// The graph with the clone's stops after its promotions. None if the promotions need the stops for another reason,
/// as in a restart, or cannot run.
fn reordered(original: &Graph, clone: &str) -> Option<Graph> {
    let stop = Phase::find(original, clone, "stop", "stopped")?;
    let promote = Phase::find(original, clone, "promote", "promoted")?;

    let mut graph = original.clone();
    // The scheduler links the two phases twice: through their notifications, and through their operations.
    graph.remove_order(stop.post_notified, promote.pre_notify);
    graph.remove_order(stop.end, promote.begin);

    // The promotions still wait for whatever precedes the stops, such as the demotion. The notifications that announce
    // the stops are the exception, because they move with the stops.
    for input in [original.inputs(stop.pre_notify), original.inputs(stop.begin)].concat() {
        if input != stop.pre_notified {
            graph.order(input, promote.begin, Presence::Trigger);
        }
    }

    // Give up if the promotions still wait for the stops, or for an action that will not run.
    let mut prerequisites = awaited_by(&graph, promote.post_notified);
    prerequisites.insert(promote.post_notified);
    for ix in prerequisites {
        if ix == stop.pre_notify || graph.get(ix)?.mark != Mark::Included {
            return None;
        }
    }

    // The two phases cannot run in parallel: a plan that is made meanwhile would wait for the running stop.
    graph.order(promote.post_notified, stop.pre_notify, Presence::Trigger);
    Some(graph)
}
