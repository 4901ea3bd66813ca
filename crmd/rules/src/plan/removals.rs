//! Stops what has left the configuration: with its timeouts, in its order, and before its successors start.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::cib::remote::imply_action_meta;
use crm_core::model::change::{self, primitives};
use crm_core::model::properties::Properties;
use crm_core::model::status::changes::{Recorded, Wait, removals};
use crm_core::model::status::history::base;
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Presence};

use super::{Selection, Situation, Verdict};

/// The meta attribute of a successor that has not been probed, and must not start. It travels with the plan, because the
/// removal may end while the scheduler runs.
const WAITS: &str = "crm_awaits_removal";
const TWIN: &str = "twin";

/// Adds the definitions.
pub(super) fn define(situation: &Situation<'_>, input: &mut Element) {
    for removal in removals(situation.cib) {
        let Some(mut definitions) = removal.definitions() else { continue };
        let configuration = input.child_or_insert("configuration");
        trim(&mut definitions, &removal.resources(), &change::resources(configuration));
        let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        removal
            .remainder()
            .for_each(|(state, name)| nodes.entry(base(name)).or_default().extend(state.name()));
        for top in definitions.children() {
            let own = BTreeSet::from_iter(primitives(top).filter_map(|id| nodes.get(id)).flatten());
            if !own.is_empty() {
                configuration.child_or_insert("resources").push(top.clone());
            }
            // Its locations are gone, and may have kept it from being probed elsewhere.
            own.into_iter()
                .for_each(|node| probe_only_on(configuration, top.id().unwrap_or_default(), node));
        }
    }
}

/// Drops the primitives that are no longer removed, and gives the containers IDs that are free.
fn trim(parent: &mut Element, removed: &BTreeSet<&str>, taken: &change::Resources<'_>) {
    parent.retain(|it| {
        primitives(it).next().is_none() || primitives(it).any(|id| removed.contains(id))
    });
    for container in
        parent.children_mut().filter(|it| matches!(it.name(), "group" | "clone" | "master"))
    {
        while let Some(id) = container.id().filter(|id| taken.contains_key(id)) {
            container.set_attr("id", format!("{id}-removed"));
        }
        trim(container, removed, taken);
    }
}

fn probe_only_on(configuration: &mut Element, resource: &str, node: &str) {
    let location = Element::new("rsc_location")
        .with("id", format!("removal-{resource}-{node}"))
        .with("rsc", resource);
    configuration.child_or_insert("constraints").push(
        location.with("node", node).with("score", "0").with("resource-discovery", "exclusive"),
    );
}

/// See [`WAITS`].
pub(super) fn mark_successors(situation: &Situation<'_>, input: &mut Element) {
    for removal in removals(situation.cib) {
        let (configuration, is_progressing) =
            (input.child_or_insert("configuration"), removal.is_progressing());
        for (id, wait) in removal.waiting() {
            let mark = match wait {
                Wait::Twin => TWIN,
                Wait::Precaution if is_progressing => "true",
                Wait::Precaution => continue,
            };
            if let Some(successor) = configuration.child_or_insert("resources").find_id_mut(id) {
                imply_action_meta(successor, WAITS, mark);
            }
        }
    }
}

/// A probe could find what a removed resource is about to stop.
pub(super) fn waive_probes(situation: &Situation<'_>, graph: &mut Graph) {
    let is_stuck = is_stuck(situation, graph);
    let probes = graph.included().filter(|(_, it)| it.is_probe() && waits(it, is_stuck));
    Vec::from_iter(probes.map(|(ix, _)| ix)).into_iter().for_each(|ix| graph.waive(ix));
}

/// Whether the removals cannot advance. They must not keep other services down then.
fn is_stuck(situation: &Situation<'_>, graph: &Graph) -> bool {
    let removed = BTreeSet::from_iter(removals(situation.cib).flat_map(Recorded::resources));
    let replaced = BTreeSet::from_iter(removals(situation.cib).flat_map(Recorded::replaced));
    if removed.is_empty() && replaced.is_empty() {
        return false;
    }

    let advances = |action: &Action| {
        let leads_to_stop = action.is_probe() || stopped(action).is_some();
        resource(action)
            .is_some_and(|id| removed.contains(id) || leads_to_stop && replaced.contains(id))
    };
    !(Properties::in_force(situation.cib).is_in_maintenance()
        || removed.union(&replaced).any(|id| situation.busy.resources.contains(*id))
        || graph.included().any(|(_, action)| advances(action)))
}

fn waits(action: &Action, is_stuck: bool) -> bool {
    action.meta(WAITS).is_some_and(|it| it == TWIN || !is_stuck)
}

fn resource(action: &Action) -> Option<&str> {
    action.resource.as_ref().filter(|_| action.kind == ActionKind::RscOp).map(|it| base(&it.id))
}

fn stopped(action: &Action) -> Option<&str> {
    resource(action).filter(|_| matches!(&*action.operation, "stop" | "demote"))
}

/// Pairs of resources of which the first stops before the second, and at least one is removed.
fn stop_order(removal: Recorded<'_>, stops: impl Fn(&str) -> bool) -> BTreeSet<(&str, &str)> {
    let (removed, mut pairs) = (removal.resources(), BTreeSet::new());
    for is_upward in [true, false] {
        let oriented = |first, then| if is_upward { (first, then) } else { (then, first) };
        let mut next: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (from, to) in removal.order().map(|(first, then)| oriented(first, then)) {
            next.entry(from).or_default().push(to);
        }
        for &start in removed.iter().filter(|id| stops(id)) {
            let (mut open, mut seen) = (vec![start], BTreeSet::from([start]));
            while let Some(id) = open.pop() {
                for &other in next.get(id).into_iter().flatten().filter(|it| seen.insert(it)) {
                    pairs.extend(stops(other).then(|| oriented(other, start)));
                    // The search from that one finds the rest.
                    open.extend((!(stops(other) && removed.contains(other))).then_some(other));
                }
            }
        }
    }
    pairs
}

/// Where the new configuration demands the opposite order, that one holds.
pub(super) fn order_stops(situation: &Situation<'_>, graph: &mut Graph) {
    for removal in removals(situation.cib) {
        let mut stops: BTreeMap<String, Vec<ActionIx>> = BTreeMap::new();
        for (ix, id) in graph.included().filter_map(|(ix, action)| Some((ix, stopped(action)?))) {
            stops.entry(id.into()).or_default().push(ix);
        }
        for (earlier, later) in stop_order(removal, |id| stops.contains_key(id)) {
            for &first in &stops[earlier] {
                let (mut open, mut awaited) = (vec![first], BTreeSet::new());
                while let Some(ix) = open.pop() {
                    open.extend(
                        graph.inputs(ix).into_iter().filter(|input| awaited.insert(*input)),
                    );
                }
                stops[later]
                    .iter()
                    .filter(|then| !awaited.contains(then))
                    .for_each(|&then| graph.order(first, then, Presence::Trigger));
            }
        }
    }
}

/// Holds back the starts of successors, and the stops that have to follow an operation of an earlier transition.
pub(super) fn omit_followers(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    let is_busy = |id: &str| situation.busy.resources.contains(id);
    let (mut waiting, is_stuck) = (BTreeSet::new(), is_stuck(situation, &selection.graph));
    let mut awaits_probe = false;
    for removal in removals(situation.cib) {
        let actions = || selection.graph.included().map(|(_, action)| action);
        let stopping = BTreeSet::from_iter(actions().filter_map(stopped));
        // A new daemon has to find a removed resource before it can stop it.
        let removed = removal.resources();
        let probed = actions().filter(|action| action.is_probe()).filter_map(resource);
        let unprobed = BTreeSet::from_iter(probed.filter(|id| removed.contains(id)));

        let is_pending = |id: &str| is_busy(id) || unprobed.contains(id);
        for (earlier, later) in stop_order(removal, |id| is_pending(id) || stopping.contains(id)) {
            if is_pending(earlier) {
                waiting.insert(later);
                awaits_probe |= unprobed.contains(earlier) && stopping.contains(later);
            }
        }
    }

    let verdict = selection.omit(|action| match &*action.operation {
        "start" => waits(action, is_stuck),
        _ => stopped(action).is_some_and(|id| waiting.contains(id)),
    });
    if awaits_probe { verdict.until_probed() } else { verdict }
}
