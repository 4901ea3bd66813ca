//! In a planned switchover, the demoted instance stops after the promotion of the new one.
//!
//! The scheduler orders a clone's actions as demote, stop, promote. Clients would then wait while a read-only server
//! flushes its buffers, or while DRBD runs its fence handler for a peer that has left. The built-in agents for databases,
//! DRBD and directors need only the demotion, as in a move of the promoted role. Other agents may rely on the
//! scheduler's order of notifications, and keep it.
//!
//! The rule moves the clone's whole stop [`Phase`], with its notifications, behind its promote phase: demote, promote,
//! stop. A second rule does the same with the start of a failed server, whose crash recovery may take long. Each works on
//! a copy of the graph, and keeps the original if the new order cannot run.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::agents::{Facts, Manages};
use crm_core::scheduler::model::{Cluster, Resource};
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Mark, Presence};

use super::Situation;
use super::dependencies::awaited_by;

/// The pseudo actions that enclose one kind of operation of a clone. Without notifications, they are `begin` and `end`.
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

        let begin = step("", verb)?;
        let end = step("", participle)?;
        Some(Phase {
            pre_notify: step("pre_notify_", verb).unwrap_or(begin),
            pre_notified: step("confirmed-pre_notify_", verb).unwrap_or(begin),
            begin,
            end,
            post_notified: step("confirmed-post_notify_", participle).unwrap_or(end),
        })
    }
}

/// The rule `promote-before-stopping`. It applies only with quorum, and in a plan without fencing.
pub(super) fn promote_before_stopping(situation: &Situation<'_>, graph: &mut Graph) {
    let has_stop = graph.included().any(|(_, action)| is_built_in(action, "stop"));
    let has_fencing = graph.actions().any(|(_, action)| action.operation == "stonith");
    if !has_stop || has_fencing || !situation.has_quorum {
        return;
    }

    let clones: BTreeSet<&str> = graph
        .included()
        .filter(|(_, action)| is_built_in(action, "promote"))
        .filter_map(|(_, action)| healthy_clone(&situation.analysis().cluster, action))
        .collect();

    for clone in clones {
        if let Some(changed) = reordered(graph, clone, "stop", "stopped") {
            *graph = changed;
        }
    }
}

/// The rule `promote-before-starting`. The failed instance still stops before the promotion.
pub(super) fn promote_before_starting(situation: &Situation<'_>, graph: &mut Graph) {
    let has_start = graph.included().any(|(_, action)| is_built_in(action, "start"));
    if !has_start || !situation.has_quorum {
        return;
    }

    let clones: BTreeSet<&str> = graph
        .included()
        .filter(|(_, action)| is_built_in(action, "promote"))
        .filter_map(|(_, action)| semi_synchronous_clone(situation, action))
        .collect();

    for clone in clones {
        if let Some(changed) = reordered(graph, clone, "start", "running") {
            *graph = changed;
        }
    }
}

/// The clone of an action's instance, if its last primary acknowledged only what a replica had received. Any other
/// primary may bring back transactions when it starts, which a promotion takes into account.
fn semi_synchronous_clone<'a>(situation: &'a Situation<'_>, action: &Action) -> Option<&'a str> {
    let cluster = &situation.analysis().cluster;
    let instance = cluster.resource(action.owner.as_deref()?)?;

    // The record has the form `NODE MODE ...`.
    let record = situation.properties().text(&format!("{}-primary", cluster[instance].xml_id))?;
    let mode = record.split_whitespace().nth(1)?;
    (mode == "semi-sync").then_some(&*cluster[cluster.top_of(instance)].id)
}

/// Whether an action is this operation of a built-in agent whose demotion suffices.
fn is_built_in(action: &Action, operation: &str) -> bool {
    let Some(resource) = action.resource.as_ref().filter(|_| action.operation == operation) else {
        return false;
    };

    let provider = resource.agent.provider.as_deref().unwrap_or_default();
    let manages = Facts::of_name("ocf", provider, &resource.agent.kind).manages;
    provider == "crm"
        && matches!(manages, Manages::Database(_) | Manages::Drbd | Manages::VirtualServices)
}

/// Whether a DRBD copy has a lower score than another. It may be catching up: a connected peer would let it be
/// promoted, and that peer could then no longer stop.
fn has_lesser_copy(cluster: &Cluster, clone: &Resource) -> bool {
    let mut scores = BTreeSet::new();
    for child in clone.children.iter().map(|&child| &cluster[child]) {
        if Facts::of(&child.agent).manages == Manages::Drbd {
            let name = format!("master-{}", child.xml_id);
            scores.extend(child.active_on.iter().map(|&node| cluster[node].attr(&name)));
        }
    }
    scores.len() > 1
}

/// The clone of an action's instance, if all its instances are managed, reachable, not failed and in sync.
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

    (is_healthy && !has_lesser_copy(cluster, clone)).then_some(&*clone.id)
}

/// The graph with a phase of the clone after its promotions. None if the promotions need that phase for another reason,
/// as in a restart, or cannot run.
fn reordered(original: &Graph, clone: &str, verb: &str, participle: &str) -> Option<Graph> {
    let moved = Phase::find(original, clone, verb, participle)?;
    let promote = Phase::find(original, clone, "promote", "promoted")?;

    let mut graph = original.clone();
    // The scheduler links the two phases twice: through their notifications, and through their operations.
    graph.remove_order(moved.post_notified, promote.pre_notify);
    graph.remove_order(moved.end, promote.begin);

    // The promotions still wait for whatever precedes that phase, such as the demotion. The notifications that announce
    // it are the exception, because they move with it.
    for input in [original.inputs(moved.pre_notify), original.inputs(moved.begin)].concat() {
        if input != moved.pre_notified {
            graph.order(input, promote.begin, Presence::Trigger);
        }
    }

    // Give up if the promotions still wait for that phase, or for an action that will not run.
    let mut prerequisites = awaited_by(&graph, promote.post_notified);
    prerequisites.insert(promote.post_notified);
    for ix in prerequisites {
        if [moved.pre_notify, moved.begin].contains(&ix) || graph.get(ix)?.mark != Mark::Included {
            return None;
        }
    }

    // The two phases cannot run in parallel: a plan that is made meanwhile would wait for the running operation.
    graph.order(promote.post_notified, moved.pre_notify, Presence::Trigger);
    Some(graph)
}
