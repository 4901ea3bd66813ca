//! Rules that order actions after probes. Until a probe has reported, the scheduler assumes that its resource is
//! stopped on that node.
//!
//! `graph.order(first, then, Presence::Trigger)` makes `then` wait until `first` is complete. A probe that finds its
//! resource running aborts the transition, so an action that waits for it never runs on the wrong assumption.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::model::status::history;
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Presence};

use super::dependencies::awaited_by;
use super::{Selection, Situation, Verdict};

/// The rule `probe-before-promoting`: a resource is promoted only when all its probes are done.
///
/// Like Pacemaker's, the scheduler orders only starts after probes. It would therefore promote a running instance while
/// another is still promoted on a node whose daemon has merely restarted.
pub(super) fn before_promoting(graph: &mut Graph) {
    let mut probes: BTreeMap<&str, Vec<ActionIx>> = BTreeMap::new();
    let mut promotions = Vec::new();
    for (ix, action) in graph.included() {
        let Some(resource) = &action.resource else { continue };
        let resource = history::base(&resource.id);
        if action.is_probe() {
            probes.entry(resource).or_default().push(ix);
        } else if action.operation == "promote" {
            promotions.push((resource, ix));
        }
    }

    let mut edges = Vec::new();
    for (resource, promotion) in promotions {
        let Some(probes) = probes.get(resource) else { continue };
        edges.extend(probes.iter().map(|&probe| (probe, promotion)));
    }

    for (probe, promotion) in edges {
        graph.order(probe, promotion, Presence::Trigger);
    }
}

/// The rule `probe-before-restarting`: a resource that is restarted in place stops only after the probes that its start
/// waits for. The same applies to a demotion that is followed by a promotion.
///
/// Until those probes have reported, the plan assumes that their resources are stopped. If one is found running, as
/// after a cleanup, the restart may turn out to be unnecessary, and the service has then not been interrupted.
pub(super) fn before_restarting(graph: &mut Graph) {
    // A probe without inputs cannot be waiting for the stop, so the new order closes no cycle.
    let independent_probes: BTreeSet<ActionIx> = graph
        .included()
        .filter(|(ix, action)| action.is_probe() && graph.inputs(*ix).is_empty())
        .map(|(ix, _)| ix)
        .collect();
    if independent_probes.is_empty() {
        return;
    }

    // The actions by operation, resource and node, to find the start that matches a stop.
    let mut operations = BTreeMap::new();
    for (ix, action) in graph.included() {
        if let Some(resource) = &action.resource
            && let Some(node) = &action.node
        {
            operations.insert((&*action.operation, &*resource.id, &*node.name), ix);
        }
    }

    let mut edges = Vec::new();
    for (&(operation, resource, node), &interruption) in &operations {
        let opposite = match operation {
            "stop" => "start",
            "demote" => "promote",
            _ => continue,
        };
        let Some(&resumption) = operations.get(&(opposite, resource, node)) else { continue };

        for &probe in awaited_by(graph, resumption).intersection(&independent_probes) {
            edges.push((probe, interruption));
        }
    }

    for (probe, interruption) in edges {
        graph.order(probe, interruption, Presence::Trigger);
    }
}

/// The rule `probe-before-leaving`: a node shuts down only when its probes are done.
///
/// A daemon that is stopped right after its restart may have resources that are not known yet, and must not leave them
/// running (invariant D6). If a probe finds one, the next plan stops it.
pub(super) fn before_leaving(graph: &mut Graph) {
    let mut edges = Vec::new();
    let shutdowns = graph.included().filter(|(_, action)| action.operation == "do_shutdown");
    for (shutdown_ix, shutdown) in shutdowns {
        for (ix, action) in graph.included() {
            if action.is_probe() && node_name(action) == node_name(shutdown) {
                edges.push((ix, shutdown_ix));
            }
        }
    }

    for (probe, shutdown) in edges {
        graph.order(probe, shutdown, Presence::Trigger);
    }
}

/// The rule `unprobed-machine`: omits the fencing of a guest whose virtual machine is being probed, and only seems
/// stopped.
///
/// That fencing is a pseudo action, which relies on the machine's stop and runs even in an aborted transition. The
/// guest's resources would be recovered although they still run (invariant R1).
pub(super) fn omit_guest_fencing(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    let is_pseudo_fencing =
        |action: &Action| action.operation == "stonith" && action.kind == ActionKind::Pseudo;
    let actions = || selection.graph.included().map(|(_, action)| action);
    if !actions().any(is_pseudo_fencing) {
        return Verdict::Complete;
    }

    let probes = actions().filter(|action| action.is_probe());
    let probed: BTreeSet<String> =
        probes.filter_map(|probe| Some(probe.resource.as_ref()?.id.to_string())).collect();

    let cluster = &*situation.analysis().cluster;
    let machine_of = |fencing: &Action| {
        let guest = cluster.node_named(node_name(fencing)?)?;
        Some(&cluster[cluster.guest_container(guest)?])
    };
    selection.omit(|action| {
        is_pseudo_fencing(action)
            && machine_of(action).is_some_and(|machine| {
                machine.active_on.is_empty() && probed.contains(&*machine.id)
            })
    })
}

fn node_name(action: &Action) -> Option<&str> {
    action.node.as_ref().map(|node| node.name.as_str())
}
