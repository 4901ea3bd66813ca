//! The answer about a service as a whole, and what it rests on.

use std::collections::BTreeMap;

use crate::describe::{ago, ctime, node_list};
use crate::service::readiness::{CheckEvidence, CheckResult};
use crate::service::{NodeRun, Service};

/// The state of a service that runs, then its runs and its checks on the other nodes.
pub(super) fn text(service: &Service, now: i64) -> String {
    let mut lines = answer(service, now);
    let evidence = &service.evidence;

    let mut nodes: Vec<&String> = evidence.takeover_nodes.iter().collect();
    nodes.extend(evidence.checks.iter().map(|check| &check.node));
    nodes.extend(evidence.runs.iter().filter(|run| !run.running).map(|run| &run.node));
    nodes.sort();
    nodes.dedup();

    for node in nodes {
        let run = evidence.runs.iter().find(|run| run.node == *node);
        let checks = evidence.checks.iter().filter(|check| check.node == *node);

        lines.push(format!("  on {node}:"));
        lines.push(format!("    last run: {}", last_run(run)));
        lines.extend(check_lines(checks, now).into_iter().map(|line| format!("    {line}")));
    }

    lines.push("  Nothing else was checked.".into());
    lines.join("\n")
}

fn answer(service: &Service, now: i64) -> Vec<String> {
    let evidence = &service.evidence;
    let state = format!("{} is {}", service.name, service.summary());
    let takeovers = node_list(evidence.takeover_nodes.iter().map(String::as_str), ", ");

    if let Some(doubt) = evidence.doubt.as_ref().or(service.reason.as_ref()) {
        vec![format!("{state}: {doubt}")]
    } else if let Some(risk) = &service.risk {
        let help = format!("  what would help: {}", risk.help());
        vec![format!("{state}: it would not survive {}", risk.text), help]
    } else if let Some(command) = &evidence.test_command {
        let help = format!("  to test that, with a short interruption: '{command}'");
        let doubt = match evidence.failover_tested {
            Some(false) => format!("{takeovers} would take it over, but no run there proves that"),
            _ => {
                let nodes = node_list(evidence.untested_fencing.iter().map(String::as_str), ", ");
                format!("its failover needs the fencing of {nodes}, which no device has ever reset")
            }
        };
        vec![format!("{state}: {doubt}"), help]
    } else if service.protected != Some(true) {
        vec![state]
    } else if takeovers.is_empty() {
        vec![format!("{state}: it would keep running after the loss of any one node")]
    } else {
        let mut lines =
            vec![format!("{state}: {takeovers} would take it over, and it has run there")];
        if let Some(time) = evidence.failover_tested_at {
            lines.push(format!("  failover last tested {} ago", ago(time, now)));
        }
        lines
    }
}

fn last_run(run: Option<&NodeRun>) -> String {
    let Some(run) = run else { return "none is recorded".into() };

    let mut text = match run.last_ran {
        _ if run.running => "it runs there now".into(),
        Some(time) => ctime(time),
        None => "none is recorded".into(),
    };
    if run.definition_changed {
        text.push_str("; its definition has changed since");
    }
    if run.failed_since {
        text.push_str("; the last attempt has failed");
    }
    text
}

/// The failures first, then one line for all that has passed, then what was not checked.
fn check_lines<'a>(checks: impl Iterator<Item = &'a CheckEvidence>, now: i64) -> Vec<String> {
    let age = |time: Option<i64>| time.map_or(String::new(), |at| format!(" {} ago", ago(at, now)));

    let mut lines = Vec::new();
    let mut passed: BTreeMap<Option<i64>, Vec<&str>> = BTreeMap::new();
    let mut unchecked = Vec::new();
    for CheckEvidence { subject, result, reason, checked_at, .. } in checks {
        let reason = reason.as_deref().unwrap_or_default();
        match result {
            CheckResult::Failed => {
                lines.push(format!("failed{}: {subject}: {reason}", age(*checked_at)));
            }
            CheckResult::Passed => passed.entry(*checked_at).or_default().push(subject),
            CheckResult::CouldNotTell => {
                unchecked.push(format!("not checked: {subject}: {reason}"))
            }
        }
    }

    for (time, subjects) in passed {
        lines.push(format!("passed{}: {}", age(time), subjects.join(", ")));
    }
    lines.extend(unchecked);
    lines
}
