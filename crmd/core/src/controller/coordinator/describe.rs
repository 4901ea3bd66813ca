//! The description of a transition in the event history.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::transition::{Action, ActionIx, ActionKind, Graph};
use crm_messaging::proto::peer::Step;

use crate::controller::operations::every;

/// How many actions a description lists.
const DESCRIBED: usize = 100;

/// The actions of a transition, one per line, without pseudo actions.
pub(super) fn describe(graph: &Graph) -> Step {
    let work = |a: &&Action| a.kind != ActionKind::Pseudo;
    let actions: Vec<&Action> =
        in_order(graph).into_iter().filter_map(|ix| graph.get(ix)).filter(work).collect();
    let mut lines: Vec<String> =
        actions.iter().take(DESCRIBED).map(|a| describe_action(a)).collect();
    if actions.len() > DESCRIBED {
        lines.push(format!("and {} more", actions.len() - DESCRIBED));
    }
    let fencing = actions.iter().filter(|a| a.operation == "stonith");
    Step {
        detail: lines.join("\n"),
        action_count: u32::try_from(actions.len()).ok().filter(|_| actions.len() > DESCRIBED),
        fenced: fencing.filter_map(|a| Some(a.node.as_ref()?.name.clone())).collect(),
        ..Step::default()
    }
}

/// Whether a resource has migrated away from a node, where only its stop is left to do.
fn has_migrated(cib: &Element, node: &str, resource: &str) -> bool {
    let last = status::node_named(cib, node).and_then(|state| state.resource(resource)?.last());
    last.is_some_and(|op| op.name() == "migrate_to" && op.has_succeeded())
}

/// Each resource that the transition stops on several nodes because it is active on all of them, with a line about it.
pub(super) fn multiply_active(cib: &Element, graph: &Graph) -> Vec<(String, String)> {
    let mut stops: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (_, action) in graph.included() {
        if let (Some(resource), Some(node)) = (&action.owner, &action.node)
            && action.kind == ActionKind::RscOp
            && action.operation == "stop"
        {
            stops.entry(resource).or_default().insert(&node.name);
        }
    }
    for (resource, nodes) in stops.iter_mut().filter(|(_, nodes)| nodes.len() > 1) {
        nodes.retain(|node| !has_migrated(cib, node, resource));
    }
    let several = stops.into_iter().filter(|(_, nodes)| nodes.len() > 1);
    let line = |(resource, nodes): (&str, BTreeSet<&str>)| {
        let nodes = Vec::from_iter(nodes).join(", ");
        let text = format!(
            "{resource} is active on more than one node ({nodes}), and is stopped on each to recover it"
        );
        (resource.to_string(), text)
    };
    several.take(DESCRIBED).map(line).collect()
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

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;
    use crm_core::rules::Moment;
    use crm_core::scheduler::{Input, schedule};

    use super::multiply_active;

    /// The lines for a configuration in which the probes of `db` on n1 and n2 have these exit codes.
    fn lines(resources: &str, codes: [u8; 2]) -> Vec<String> {
        lines_after(resources, codes.map(|rc| ("monitor", rc)))
    }

    /// The same for any last operations.
    fn lines_after(resources: &str, results: [(&str, u8); 2]) -> Vec<String> {
        let state = |(id, (operation, rc)): (u8, (&str, u8))| {
            let wanted = if operation == "monitor" { 7 } else { 0 };
            format!(
                "<node_state id='{id}' uname='n{id}' in_ccm='true' crmd='online' join='member' expected='member'>\
                 <lrm><lrm_resources><lrm_resource id='db' class='systemd' type='db'><lrm_rsc_op id='db_last_0' \
                 operation='{operation}' migrate_source='n1' migrate_target='n2' interval='0' call-id='1' op-status='0' rc-code='{rc}' \
                 transition-key='1:1:{wanted}:x'/></lrm_resource></lrm_resources></lrm></node_state>"
            )
        };
        let status: String = (1..).zip(results).map(state).collect();
        let text = format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config>\
             <cluster_property_set id='o'><nvpair id='p' name='stonith-enabled' value='false'/></cluster_property_set>\
             </crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
             <resources>{resources}</resources><constraints/></configuration><status>{status}</status></cib>"
        );
        let cib = parse(&text).unwrap();
        let found = multiply_active(&cib, &schedule(&Input::new(&cib, Moment::default())).graph);
        found.into_iter().map(|(_, text)| text).collect()
    }

    #[test]
    fn a_resource_that_runs_twice_is_reported_and_a_stopping_clone_is_not() {
        let db = "<primitive id='db' class='systemd' type='db'/>";
        let wanted =
            "db is active on more than one node (n1, n2), and is stopped on each to recover it";
        assert_eq!(lines(db, [0, 0]), [wanted]);
        assert_eq!(lines(db, [0, 7]), [""; 0]);
        let stopped = "<meta_attributes id='m'><nvpair id='r' name='target-role' value='Stopped'/></meta_attributes>";
        assert_eq!(lines(&format!("<clone id='c'>{stopped}{db}</clone>"), [0, 0]), [""; 0]);
        let guest = format!("<primitive id='db' class='systemd' type='db'>{stopped}</primitive>");
        assert_eq!(lines_after(&guest, [("migrate_to", 0), ("migrate_from", 0)]), [""; 0]);
    }
}
