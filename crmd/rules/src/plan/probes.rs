//! What has to wait for probes. Until a probe has reported, the scheduler takes its resource for stopped on that node.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::model::status::history;
use crm_core::transition::{Action, ActionIx, Graph, Presence};

/// A resource is promoted only when all its probes are done. The scheduler orders just starts after probes, as Pacemaker's
/// does, so it would promote a running instance beside a promoted one on a node whose daemon has only restarted.
pub(super) fn before_promoting(graph: &mut Graph) {
    let mut probes: BTreeMap<&str, Vec<ActionIx>> = BTreeMap::new();
    let mut promotions = Vec::new();
    for (ix, action) in graph.included() {
        let Some(resource) = action.resource.as_ref().map(|r| history::base(&r.id)) else {
            continue;
        };
        match (action.operation.as_str(), action.interval_ms()) {
            ("monitor", 0) => probes.entry(resource).or_default().push(ix),
            ("promote", _) => promotions.push((resource, ix)),
            _ => {}
        }
    }
    let mut edges = Vec::new();
    for (resource, promotion) in promotions {
        edges.extend(probes.get(resource).into_iter().flatten().map(|probe| (*probe, promotion)));
    }
    for (probe, promotion) in edges {
        graph.order(probe, promotion, Presence::Trigger);
    }
}

/// A resource that is restarted in place stops only after the probes that its start waits for. Until those have reported, the
/// plan takes their resources for stopped. If one is found running, as after a cleanup, the restart is never carried out.
pub(super) fn before_restarting(graph: &mut Graph) {
    // A probe without inputs cannot be waiting for the stop.
    let is_probe =
        |(ix, action): &(ActionIx, &Action)| action.is_probe() && graph.inputs(*ix).is_empty();
    let probes: BTreeSet<ActionIx> = graph.included().filter(is_probe).map(|(ix, _)| ix).collect();
    if probes.is_empty() {
        return;
    }
    let mut actions = BTreeMap::new();
    for (ix, action) in graph.included() {
        if let Some((resource, node)) = action.resource.as_ref().zip(action.node.as_ref()) {
            actions.insert((&*action.operation, &*resource.id, &*node.name), ix);
        }
    }
    let mut edges = Vec::new();
    for (&(operation, resource, node), &end) in &actions {
        let resumption = match operation {
            "stop" => "start",
            "demote" => "promote",
            _ => continue,
        };
        let mut open = Vec::from_iter(actions.get(&(resumption, resource, node)).copied());
        let mut awaited = BTreeSet::new();
        while let Some(ix) = open.pop() {
            open.extend(graph.inputs(ix).into_iter().filter(|input| awaited.insert(*input)));
        }
        edges.extend(awaited.intersection(&probes).map(|probe| (*probe, end)));
    }
    edges.into_iter().for_each(|(probe, end)| graph.order(probe, end, Presence::Trigger));
}

/// A node leaves only when its probes are done (D6), because a daemon that is stopped right after its restart may have
/// resources that are not known yet. If a probe finds one, the next plan stops it.
pub(super) fn before_leaving(graph: &mut Graph) {
    let on = |a: &Action| a.node.as_ref().map(|n| n.name.clone());
    let leaving: Vec<_> = graph
        .included()
        .filter(|(_, a)| a.operation == "do_shutdown")
        .map(|(ix, a)| (ix, on(a)))
        .collect();
    for (shutdown, node) in leaving {
        let probes: Vec<_> = graph
            .included()
            .filter(|(_, a)| a.is_probe() && on(a) == node)
            .map(|(ix, _)| ix)
            .collect();
        probes.into_iter().for_each(|p| graph.order(p, shutdown, Presence::Trigger));
    }
}
