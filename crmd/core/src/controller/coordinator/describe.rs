//! The description of a transition in the event history.
//!
//! The coordinator broadcasts a [`Step`] when a transition begins, and every member logs it. This file derives its list
//! of actions from the graph, and finds the resources that are active on several nodes, which get events of their own.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::transition::{Action, ActionIx, ActionKind, Graph};
use crm_messaging::proto::peer::Step;

use crate::controller::operations::every;

/// The most actions, or multiply active resources, that are listed for one transition.
const MAX_LISTED: usize = 100;
/// The most actions that are sorted. Sorting more would delay the coordinator.
const MAX_SORTED: usize = 2 * MAX_LISTED;

/// A resource that a transition stops on several nodes, because it is active on all of them.
pub(super) struct MultiplyActive {
    pub(super) resource: String,
    /// The line for the event history.
    pub(super) text: String,
}

/// The fields of a [`Step`] that describe the actions of a transition. Pseudo actions are left out.
pub(super) fn describe(graph: &Graph) -> Step {
    let actions: Vec<&Action> = in_execution_order(graph)
        .into_iter()
        .filter_map(|index| graph.get(index))
        .filter(|action| action.kind != ActionKind::Pseudo)
        .collect();

    let mut lines: Vec<String> =
        actions.iter().copied().take(MAX_LISTED).map(describe_action).collect();
    // The count is sent only if the list is cut short.
    let mut action_count = None;
    if actions.len() > MAX_LISTED {
        lines.push(format!("and {} more", actions.len() - MAX_LISTED));
        action_count = u32::try_from(actions.len()).ok();
    }

    let fenced = actions
        .iter()
        .filter(|action| action.operation == "stonith")
        .filter_map(|action| action.node.as_ref())
        .map(|node| node.name.clone())
        .collect();

    Step { detail: lines.join("\n"), action_count, fenced, ..Step::default() }
}

/// One line for an action, such as "start db on n1" or "fence n2".
fn describe_action(action: &Action) -> String {
    let verb = match action.operation.as_str() {
        "stonith" => "fence",
        operation => operation,
    };
    let mut line = verb.to_string();

    if let Some(resource) = &action.resource {
        line.push(' ');
        line.push_str(resource.long_id.as_ref().unwrap_or(&resource.id));
    }
    line.push_str(&every(action.interval_ms()));

    if let Some(node) = &action.node {
        line.push_str(if verb == "fence" { " " } else { " on " });
        line.push_str(&node.name);
    }
    line
}

/// The actions of a graph, each after those that it waits for. A large transition is left unsorted.
fn in_execution_order(graph: &Graph) -> Vec<ActionIx> {
    let mut remaining: Vec<ActionIx> = graph.included().map(|(index, _)| index).collect();
    if remaining.len() > MAX_SORTED {
        return remaining;
    }
    remaining.sort_by_key(|index| graph.get(*index).map(|action| action.id));

    let mut ordered = Vec::new();
    while !remaining.is_empty() {
        let is_ready =
            |index: &ActionIx| !graph.inputs(*index).iter().any(|input| remaining.contains(input));
        // In a cycle no action is ready, and the first is taken.
        let next = remaining.iter().position(is_ready).unwrap_or(0);
        ordered.push(remaining.remove(next));
    }
    ordered
}

/// The resources that a transition stops on several nodes, because they are active on all of them.
pub(super) fn multiply_active(cib: &Element, graph: &Graph) -> Vec<MultiplyActive> {
    let mut resources = Vec::new();
    for (resource, mut nodes) in stops_by_resource(graph) {
        // Most resources are stopped on one node, and need no lookup in the status.
        if nodes.len() <= 1 {
            continue;
        }
        // The stop that concludes a migration does not mean that the resource is active on its source.
        nodes.retain(|node| !has_migrated(cib, node, resource));
        if nodes.len() <= 1 {
            continue;
        }

        let nodes = Vec::from_iter(nodes).join(", ");
        let text = format!(
            "{resource} is active on more than one node ({nodes}), and is stopped on each to recover it"
        );
        resources.push(MultiplyActive { resource: resource.to_string(), text });
        if resources.len() == MAX_LISTED {
            break;
        }
    }
    resources
}

/// The nodes on which a transition stops each resource.
fn stops_by_resource(graph: &Graph) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut stops: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (_, action) in graph.included() {
        if let (Some(resource), Some(node)) = (&action.owner, &action.node)
            && action.kind == ActionKind::RscOp
            && action.operation == "stop"
        {
            stops.entry(resource).or_default().insert(&node.name);
        }
    }
    stops
}

/// Whether a resource has migrated away from a node, where only its stop is left to do.
fn has_migrated(cib: &Element, node: &str, resource: &str) -> bool {
    let last = status::node_named(cib, node).and_then(|state| state.resource(resource)?.last());
    last.is_some_and(|operation| operation.name() == "migrate_to" && operation.has_succeeded())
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
        found.into_iter().map(|resource| resource.text).collect()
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
