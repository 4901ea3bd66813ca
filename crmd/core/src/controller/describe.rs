//! A transition in words, for its event.

use crm_core::transition::{Action, ActionIx, ActionKind, Graph};

/// Actions of a transition that its event names.
const DESCRIBED: usize = 100;

/// What a transition does, one action a line; what only puts others in order is left out.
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

/// ` every 10s` in the largest unit that divides the interval; empty for an operation that does not recur.
pub(super) fn every(interval_ms: u64) -> String {
    if interval_ms == 0 {
        return String::new();
    }
    let units = [(3_600_000, "h"), (60_000, "min"), (1000, "s")];
    let (size, unit) =
        units.into_iter().find(|(size, _)| interval_ms.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!(" every {}{unit}", interval_ms / size)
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

/// The actions as they come one after the other; a large transition is left as it is, for the
/// coordinator has more to do than to list it nicely.
fn in_order(graph: &Graph) -> Vec<ActionIx> {
    let mut rest: Vec<ActionIx> = graph.included().map(|(ix, _)| ix).collect();
    if rest.len() > 2 * DESCRIBED {
        return rest;
    }
    rest.sort_by_key(|ix| graph.get(*ix).map(|a| a.id));
    let mut ordered: Vec<ActionIx> = Vec::new();
    while !rest.is_empty() {
        let waits = |ix: &ActionIx| graph.inputs(*ix).iter().any(|i| rest.contains(i));
        // A circle cannot be put in order.
        let next = rest.iter().position(|ix| !waits(ix)).unwrap_or(0);
        ordered.push(rest.remove(next));
    }
    ordered
}
