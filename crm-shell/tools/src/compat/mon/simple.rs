//! `crm_mon -s`: one line and an exit status for monitoring systems (O-140).

use crm_client::problems::{Code, Problem, Severity, worst};
use crm_core::scheduler::model::NodeKind;

use super::Scene;
use crate::exit::Exit;
use crate::render::status::display_name;

/// How many problems the line names.
const NAMED: usize = 5;

/// The verdict: 0 with `CLUSTER OK`, 1 with `CLUSTER WARN`.
///
/// A running cluster is judged by its `problems`; notices are named, but leave the verdict OK. Without them (for a
/// file) the line is Pacemaker's, which looks at nodes only.
pub(super) fn verdict(scene: &Scene<'_>, problems: Option<&[Problem]>) -> (String, Exit) {
    let warning = match problems {
        Some(all) => (worst(all) > Some(Severity::Notice)).then(|| summary(all)),
        None => missing_nodes(scene),
    };
    if let Some(warning) = warning {
        return (format!("CLUSTER WARN: {warning}\n"), Exit::ERROR);
    }
    let notices = problems.filter(|all| !all.is_empty());
    let notices = notices.map_or(String::new(), |all| format!("; notice: {}", summary(all)));
    (format!("CLUSTER OK: {}{notices}\n", counts(scene)), Exit::OK)
}

fn summary(problems: &[Problem]) -> String {
    // Existing checks search for Pacemaker's phrases.
    let phrase = |problem: &Problem| match (problem.code, &problem.subject) {
        (Code::NoCoordinator, _) => "No DC".to_string(),
        (Code::NodeOffline, Some(node)) => format!("offline node: {node}"),
        (Code::OperationFailed, Some(resource)) => format!("failed resource: {resource}"),
        // In Nagios, a bar starts the performance data.
        _ => problem.text.replace(|c: char| c == '|' || c.is_control(), " "),
    };
    let mut phrases: Vec<String> = problems.iter().map(phrase).collect();
    phrases.dedup();
    if phrases.len() > NAMED {
        let more = phrases.split_off(NAMED).len();
        phrases.push(format!("and {more} more"));
    }
    phrases.join(", ")
}

fn missing_nodes(scene: &Scene<'_>) -> Option<String> {
    let Scene { cluster, view, .. } = scene;
    let nodes = cluster.node_order.iter();
    let offline = nodes.filter(|&&ix| !cluster[ix].online && cluster[ix].kind != NodeKind::Ping);
    let offline: Vec<String> =
        offline.map(|&ix| format!("offline node: {}", display_name(cluster, view, ix))).collect();
    let mut parts = Vec::new();
    if !cluster.nodes.iter().any(|node| node.is_dc) {
        parts.push("No DC".to_string());
    }
    if !offline.is_empty() {
        parts.push(offline.join(" "));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

fn counts(scene: &Scene<'_>) -> String {
    let (mut online, mut standby, mut maintenance) = (0usize, 0usize, 0usize);
    for node in scene.cluster.nodes.iter().filter(|node| node.online) {
        match (node.standby, node.maintenance) {
            (true, _) => standby += 1,
            (false, true) => maintenance += 1,
            (false, false) => online += 1,
        }
    }
    let plural = |n: usize| if n == 1 { "" } else { "s" };
    let mut line = format!("{online} node{} online", plural(online));
    for (count, word) in [(standby, "standby"), (maintenance, "maintenance")] {
        if count > 0 {
            line.push_str(&format!(", {count} {word} node{}", plural(count)));
        }
    }
    let instances = scene.counts.instances;
    format!("{line}, {instances} resource instance{} configured", plural(instances))
}
