//! Rules that stop deleted resources with their old timeouts, in their old order, and before their successors start.
//!
//! A *removal* is the record of the resources that one commit has deleted from the configuration. It stays in the
//! status until they have stopped. A *successor* is a resource that the same commit has added or changed, and that may
//! need the same address, port or device. It is a *twin* if it manages the same thing as a removed resource.
//!
//! A removal also records *replaced* resources. Their IDs stay configured, but what ran under them passes to another
//! ID, and so has to stop first. For example, if `ip-a` and `ip-b` swap their addresses, both are replaced: each has to
//! release its old address before the other starts with it.
//!
//! Suppose that one commit deletes `old-ip` and adds `new-ip` with the same address. The rules then apply in this
//! order:
//!
//! 1. [`define`] gives the scheduler the old definition of `old-ip`, disabled, so that it plans a proper stop.
//! 2. [`mark_successors`] marks `new-ip` as waiting.
//! 3. [`waive_probes`] skips the probe of `new-ip`, which would find the address of `old-ip`.
//! 4. [`order_stops`] orders the stop of `old-ip` as its old group and constraints did.
//! 5. [`omit_waiting_actions`] omits the start of `new-ip`, which a later plan has again.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::cib::remote::imply_action_meta;
use crm_core::model::change::{self, primitives};
use crm_core::model::properties::Properties;
use crm_core::model::status::changes::{Recorded, Wait, removals};
use crm_core::model::status::history::base;
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Presence};

use super::dependencies::awaited_by;
use super::{Selection, Situation, Verdict};

/// The meta attribute that marks a successor that has not been probed, and must not start. The scheduler copies it to
/// the successor's actions. Later rules read it there, and not from the status, because the removal may have ended
/// while the scheduler ran.
const AWAITS_REMOVAL: &str = "crm_awaits_removal";
/// The value of that attribute for a twin.
const TWIN: &str = "twin";
/// Its value for any other successor, which waits only as a precaution.
const PRECAUTION: &str = "true";

/// The rule `removed-resources`: adds the old definitions, disabled, of the removed resources that may still run.
pub(super) fn define(situation: &Situation<'_>, input: &mut Element) {
    for removal in removals(situation.cib) {
        let Some(mut definitions) = removal.definitions() else { continue };
        let configuration = input.child_or_insert("configuration");
        trim(&mut definitions, &removal.resources(), &change::resources(configuration));

        let nodes_by_primitive = remaining_nodes(removal);
        for definition in definitions.children() {
            let nodes: BTreeSet<_> = primitives(definition)
                .filter_map(|id| nodes_by_primitive.get(id))
                .flatten()
                .collect();
            // It has stopped everywhere.
            if nodes.is_empty() {
                continue;
            }

            configuration.child_or_insert("resources").push(definition.clone());
            // The resource's location constraints are gone, and they may have prevented its probes on other nodes.
            for node in nodes {
                probe_only_on(configuration, definition.id().unwrap_or_default(), node);
            }
        }
    }
}

/// For each primitive that a removal still waits for, the nodes on which it may run.
fn remaining_nodes(removal: Recorded<'_>) -> BTreeMap<&str, Vec<&str>> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (state, instance) in removal.remainder() {
        if let Some(node) = state.name() {
            nodes.entry(base(instance)).or_default().push(node);
        }
    }
    nodes
}

/// Makes old definitions fit into the current configuration, in which IDs must be unique. Keeps only the primitives
/// that are still `removed`, and renames the groups and clones whose IDs are `configured`.
fn trim(parent: &mut Element, removed: &BTreeSet<&str>, configured: &change::Resources<'_>) {
    parent.retain(|child| {
        // A child without primitives, such as a set of attributes, belongs to the parent's own definition.
        let is_own_definition = primitives(child).next().is_none();
        is_own_definition || primitives(child).any(|id| removed.contains(id))
    });

    for child in parent.children_mut() {
        if !matches!(child.name(), "group" | "clone" | "master") {
            continue;
        }
        while let Some(id) = child.id().filter(|id| configured.contains_key(id)) {
            child.set_attr("id", format!("{id}-removed"));
        }
        trim(child, removed, configured);
    }
}

/// Adds a node to the only ones on which a resource is probed.
fn probe_only_on(configuration: &mut Element, resource: &str, node: &str) {
    let location = Element::new("rsc_location")
        .with("id", format!("removal-{resource}-{node}"))
        .with("rsc", resource)
        .with("node", node)
        .with("score", "0")
        .with("resource-discovery", "exclusive");
    configuration.child_or_insert("constraints").push(location);
}

/// The rule `successors`: marks the successors that still have to wait with [`AWAITS_REMOVAL`].
pub(super) fn mark_successors(situation: &Situation<'_>, input: &mut Element) {
    for removal in removals(situation.cib) {
        let configuration = input.child_or_insert("configuration");
        // Judged from the status alone. `waiting_successors` judges it again once the plan is known.
        let status_allows_stops = removal.is_progressing();

        for (id, wait) in removal.waiting() {
            // A twin always waits. Any other successor waits only as a precaution, and so only while the removal can
            // advance.
            let mark = match wait {
                Wait::Twin => TWIN,
                Wait::Precaution if status_allows_stops => PRECAUTION,
                Wait::Precaution => continue,
            };
            if let Some(successor) = configuration.child_or_insert("resources").find_id_mut(id) {
                imply_action_meta(successor, AWAITS_REMOVAL, mark);
            }
        }
    }
}

/// The rule `unprobed-successors`: skips the probes of waiting successors. Such a probe could find the service that a
/// removed resource is about to stop.
pub(super) fn waive_probes(situation: &Situation<'_>, graph: &mut Graph) {
    let waiting = waiting_successors(situation, graph);
    let probes: Vec<_> = graph
        .included()
        .filter(|(_, action)| action.is_probe() && awaits_removal(action, waiting))
        .map(|(ix, _)| ix)
        .collect();

    for probe in probes {
        graph.waive(probe);
    }
}

/// Which of the marked successors have to wait in this plan.
///
/// This is the second of two judgments. Before the scheduler runs, [`mark_successors`] decides for each removal, from
/// the status alone, which successors get a mark. Only the plan shows whether the awaited stops will really happen.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitingSuccessors {
    /// The removals are advancing or paused by maintenance mode, or have ended since the marks were set.
    AllMarked,
    /// The removals are stuck: no running or planned operation advances them. A mere precaution must not keep other
    /// services down then.
    OnlyTwins,
}

/// Decides which marked successors wait, from the running operations and this graph.
fn waiting_successors(situation: &Situation<'_>, graph: &Graph) -> WaitingSuccessors {
    let removed: BTreeSet<_> = removals(situation.cib).flat_map(Recorded::resources).collect();
    let replaced: BTreeSet<_> = removals(situation.cib).flat_map(Recorded::replaced).collect();
    if removed.is_empty() && replaced.is_empty() {
        return WaitingSuccessors::AllMarked;
    }

    // Nothing advances in maintenance mode, but nothing is started either, so waiting keeps no service down. It only
    // prevents the probes of successors, which could find a service that has not been stopped yet.
    let all_must_wait = Properties::in_force(situation.cib).is_in_maintenance()
        || removed.union(&replaced).any(|id| situation.busy.resources.contains(*id))
        || graph.included().any(|(_, action)| advances_removal(action, &removed, &replaced));
    if all_must_wait { WaitingSuccessors::AllMarked } else { WaitingSuccessors::OnlyTwins }
}

/// Whether an action operates on a removed resource, or leads to the stop of a replaced one. A replaced resource is
/// still configured, so its other actions, such as a start, belong to its new definition.
fn advances_removal(action: &Action, removed: &BTreeSet<&str>, replaced: &BTreeSet<&str>) -> bool {
    let Some(resource) = operated_resource(action) else { return false };
    let leads_to_stop = action.is_probe() || stopped_resource(action).is_some();
    removed.contains(resource) || (leads_to_stop && replaced.contains(resource))
}

/// Whether an action belongs to a successor that has to wait. A twin waits even for a removal that is stuck.
fn awaits_removal(action: &Action, waiting: WaitingSuccessors) -> bool {
    let Some(mark) = action.meta(AWAITS_REMOVAL) else { return false };
    mark == TWIN || waiting == WaitingSuccessors::AllMarked
}

/// The resource whose agent an action runs, without its instance number.
fn operated_resource(action: &Action) -> Option<&str> {
    if action.kind != ActionKind::RscOp {
        return None;
    }
    action.resource.as_ref().map(|resource| base(&resource.id))
}

/// The resource that an action stops or demotes.
fn stopped_resource(action: &Action) -> Option<&str> {
    match action.operation.as_str() {
        "stop" | "demote" => operated_resource(action),
        _ => None,
    }
}

/// The pairs `(earlier, later)` of resources that have to stop in that order, which is the reverse of their old start
/// order. Both are stopping, and at least one of them is removed.
fn stop_order(removal: Recorded<'_>, is_stopping: impl Fn(&str) -> bool) -> BTreeSet<(&str, &str)> {
    let mut started_after: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut started_before: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (first, then) in removal.order() {
        started_after.entry(first).or_default().push(then);
        started_before.entry(then).or_default().push(first);
    }

    // The search starts from each removed resource that is stopping, and follows the old start order both ways.
    let mut origins = removal.resources();
    origins.retain(|id| is_stopping(id));

    let mut pairs = BTreeSet::new();
    for &origin in &origins {
        for dependent in reachable(origin, &started_after, &origins) {
            if is_stopping(dependent) {
                pairs.insert((dependent, origin));
            }
        }
        for dependency in reachable(origin, &started_before, &origins) {
            if is_stopping(dependency) {
                pairs.insert((origin, dependency));
            }
        }
    }
    pairs
}

/// The other resources that `edges` lead to from `origin`. The search does not continue beyond another of the
/// `origins`, because the search from that one finds the rest.
fn reachable<'a>(
    origin: &'a str,
    edges: &BTreeMap<&'a str, Vec<&'a str>>,
    origins: &BTreeSet<&'a str>,
) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut to_visit = vec![origin];
    while let Some(resource) = to_visit.pop() {
        for &next in edges.get(resource).into_iter().flatten() {
            let is_new = next != origin && reached.insert(next);
            if is_new && !origins.contains(next) {
                to_visit.push(next);
            }
        }
    }
    reached
}

/// The rule `order-of-removal`: orders stops as the old configuration did. Where the new configuration demands the
/// opposite order, the new one wins.
pub(super) fn order_stops(situation: &Situation<'_>, graph: &mut Graph) {
    for removal in removals(situation.cib) {
        let mut stops: BTreeMap<String, Vec<ActionIx>> = BTreeMap::new();
        for (ix, action) in graph.included() {
            if let Some(resource) = stopped_resource(action) {
                stops.entry(resource.into()).or_default().push(ix);
            }
        }

        for (earlier, later) in stop_order(removal, |id| stops.contains_key(id)) {
            for &first in &stops[earlier] {
                order_unless_cyclic(graph, first, &stops[later]);
            }
        }
    }
}

/// Makes the `later_stops` wait for `first`, except those that `first` is waiting for.
fn order_unless_cyclic(graph: &mut Graph, first: ActionIx, later_stops: &[ActionIx]) {
    let awaited = awaited_by(graph, first);
    for &later in later_stops {
        if !awaited.contains(&later) {
            graph.order(first, later, Presence::Trigger);
        }
    }
}

/// The rule `removal-first`: omits the *followers*, the actions that have to wait for a later plan because of a
/// removal. These are the starts of waiting successors, and the [`HeldBackStops`].
pub(super) fn omit_waiting_actions(
    situation: &Situation<'_>,
    selection: &mut Selection,
) -> Verdict {
    let waiting = waiting_successors(situation, &selection.graph);
    let held_back = held_back_stops(situation, &selection.graph);

    let verdict = selection.omit(|action| match action.operation.as_str() {
        "start" => awaits_removal(action, waiting),
        _ => stopped_resource(action).is_some_and(|id| held_back.resources.contains(id)),
    });
    // A probe with the expected result triggers no new plan, so the verdict has to request one.
    if held_back.has_stop_behind_probe { verdict.until_probed() } else { verdict }
}

/// The stops that the old order puts after a resource whose state is not known yet, because it has a running operation
/// or a planned probe.
struct HeldBackStops<'a> {
    /// The resources that must not be stopped or demoted yet.
    resources: BTreeSet<&'a str>,
    /// At least one planned stop is held back by a probe.
    has_stop_behind_probe: bool,
}

fn held_back_stops<'a>(situation: &'a Situation<'_>, graph: &Graph) -> HeldBackStops<'a> {
    let mut resources = BTreeSet::new();
    let mut has_stop_behind_probe = false;
    for removal in removals(situation.cib) {
        let stopping: BTreeSet<&str> =
            graph.included().filter_map(|(_, action)| stopped_resource(action)).collect();
        // A new daemon has to find a removed resource before it can stop it.
        let unprobed = with_planned_probe(graph, &removal.resources());

        // A resource in an unknown state may need a stop that this plan lacks, so it takes part in the order too.
        let is_unknown = |id: &str| situation.busy.resources.contains(id) || unprobed.contains(id);
        let may_stop = |id: &str| is_unknown(id) || stopping.contains(id);
        for (earlier, later) in stop_order(removal, may_stop) {
            if is_unknown(earlier) {
                resources.insert(later);
                has_stop_behind_probe |= unprobed.contains(earlier) && stopping.contains(later);
            }
        }
    }

    HeldBackStops { resources, has_stop_behind_probe }
}

/// Those of the `resources` for which the graph has a probe.
fn with_planned_probe<'a>(graph: &'a Graph, resources: &BTreeSet<&str>) -> BTreeSet<&'a str> {
    graph
        .included()
        .filter(|(_, action)| action.is_probe())
        .filter_map(|(_, probe)| operated_resource(probe))
        .filter(|id| resources.contains(id))
        .collect()
}
