//! The description of a transition in the event history.

use crm_core::transition::{Action, ActionIx, ActionKind, Graph};

use crate::controller::operations::every;

/// How many actions a description lists.
const DESCRIBED: usize = 100;

/// The actions of a transition, one per line, without pseudo actions.
pub(super) fn describe(graph: &Graph) -> String {
    let work = |a: &&Action| a.kind != ActionKind::Pseudo;
    let actions: Vec<&Action> =
        in_order(graph).into_iter().filter_map(|ix| graph.get(ix)).filter(work).collect();
    let mut lines: Vec<String> =
        actions.iter().take(DESCRIBED).map(|a| describe_action(a)).collect();
    if actions.len() > DESCRIBED {
        lines.push(format!("and {} more", actions.len() - DESCRIBED));
    }
    lines.join("\n")
}

fn describe_action(action: &Action) -> String {
    let what = match action.operation.as_str() {
        "stonith" => "fence",
        other => other,
    };
    let interval = every(action.interval_ms());
    let resource = action.resource.as_ref().map(|r| r.long_id.as_ref().unwrap_or(&r.id));
    let resource = resource.map(|r| format!(" {r}")).unwrap_or_default();
    let node = action.node.as_ref().map(|n| format!(" on {}", n.name)).unwrap_or_default();
    let node = if what == "fence" { node.replacen(" on", "", 1) } else { node };
    format!("{what}{resource}{interval}{node}")
}

/// The actions in execution order. A large transition is left unsorted, because sorting would delay the coordinator.
fn in_order(graph: &Graph) -> Vec<ActionIx> {
    let mut rest: Vec<ActionIx> = graph.included().map(|(ix, _)| ix).collect();
    if rest.len() > 2 * DESCRIBED {
        return rest;
    }
    rest.sort_by_key(|ix| graph.get(*ix).map(|a| a.id));
    let mut ordered: Vec<ActionIx> = Vec::new();
    while !rest.is_empty() {
        let waits = |ix: &ActionIx| graph.inputs(*ix).iter().any(|i| rest.contains(i));
        // A cycle cannot be sorted.
        let next = rest.iter().position(|ix| !waits(ix)).unwrap_or(0);
        ordered.push(rest.remove(next));
    }
    ordered
}
