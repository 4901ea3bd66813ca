//! Failed operations (O-130, O-131).

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, History, HistoryOp, Release, Task};
use crm_core::transition::OpKey;

use super::View;
use super::facts::{exit_text, is_masked};
use super::when::{ctime, duration_in, offset_time};
use crate::render::report::Part;

/// Words for how the executor's part of an operation ended.
pub fn status_text(status: i32) -> &'static str {
    match status {
        -1 => "pending",
        0 => "complete",
        1 => "Cancelled",
        2 => "Timed Out",
        3 => "NOT SUPPORTED",
        4 => "Error",
        5 => "Hard error",
        6 => "Fatal error",
        7 => "Not installed",
        8 => "Internal communication failure",
        9 => "Cannot execute now",
        10 => "No fence device",
        11 => "CIB secrets unavailable",
        _ => "UNKNOWN!",
    }
}

/// The same in the words of the cluster's release (N-70).
pub fn status_words(release: Release, status: i32) -> &'static str {
    match (release, status) {
        (Release::V3, -1) => "Pending",
        (Release::V3, 0) => "Done",
        (Release::V3, 2) => "Timed out",
        (Release::V3, 3) => "Unsupported",
        _ => status_text(status),
    }
}

fn failures<'a>(
    cluster: &'a Cluster,
    view: &'a View,
) -> impl Iterator<Item = (&'a History, &'a HistoryOp)> + 'a {
    let mut nameless = BTreeSet::new();
    cluster.failed_ops.iter().filter_map(move |failed| {
        let history = &cluster[failed.history];
        let op = history.ops.get(failed.op)?;
        // Pacemaker 2 tells them apart by their keys: of those of a node that have none (releases
        // before 1.0 wrote none) it lists the first.
        if cluster.release == Release::V2 && !op.has_key && !nameless.insert(history.node) {
            return None;
        }
        let shown = view.wants_node(history.node)
            && !is_masked(op)
            && view.wants_name(cluster, &history.id);
        shown.then_some((history, op))
    })
}

/// The lines; `technical` ones carry every number.
pub fn failure_items(cluster: &Cluster, view: &View, technical: bool) -> Vec<Part> {
    failures(cluster, view)
        .map(|(history, op)| {
            let node = &cluster[history.node].name;
            Part::item(if technical {
                technical_text(cluster, op, node)
            } else {
                friendly(cluster, op, node)
            })
        })
        .collect()
}

fn friendly(cluster: &Cluster, op: &HistoryOp, node: &str) -> String {
    let key = OpKey::parse(&op.key);
    let resource = key.map_or(&*op.key, |k| k.resource);
    let task = match &op.task {
        Some(Task::Monitor) if op.interval == 0 => "probe",
        Some(task) => task.as_str(),
        None => key.map_or("", |k| k.task),
    };
    let interval = match op.interval {
        0 => String::new(),
        ms => format!("{}-interval ", duration_in(cluster.release, i64::from(ms))),
    };
    let mut text = format!("{resource} {interval}{task} on {node}");
    let reason = op.rare().exit_reason.as_deref().filter(|r| !r.is_empty());
    if op.status == 0 {
        text.push_str(&format!(" returned '{}'", exit_text(cluster.release, op.rc)));
        if let Some(reason) = reason {
            text.push_str(&format!(" ({reason})"));
        }
    } else {
        let reason = reason.map_or(String::new(), |r| format!(": {r}"));
        let status = status_words(cluster.release, op.status);
        text.push_str(&format!(" could not be executed ({status}{reason})"));
    }
    if let Some(time) = op.last_change {
        text.push_str(&format!(" at {}", ctime(time)));
    }
    if let Some(ms) = op.exec_time.filter(|ms| *ms > 0) {
        text.push_str(&format!(" after {}", duration_in(cluster.release, ms)));
    }
    text
}

fn technical_text(cluster: &Cluster, op: &HistoryOp, node: &str) -> String {
    let mut text = format!(
        "{} on {node} '{}' ({}): call={}, status='{}'",
        op.key,
        exit_text(cluster.release, op.rc),
        op.rc,
        op.call,
        status_words(cluster.release, op.status)
    );
    if let Some(reason) = op.rare().exit_reason.as_deref().filter(|r| !r.is_empty()) {
        text.push_str(&format!(", exitreason='{reason}'"));
    }
    if let Some(time) = op.last_change {
        text.push_str(&format!(", last-rc-change='{}'", ctime(time)));
        for (name, ms) in [("queued", op.queue_time), ("exec", op.exec_time)] {
            if let Some(ms) = ms {
                text.push_str(&format!(", {name}={ms}ms"));
            }
        }
    }
    text
}

/// The element `failures`; `None` if there are none.
pub fn failures_element(cluster: &Cluster, view: &View) -> Option<Element> {
    let mut list = Element::new("failures");
    for (history, op) in failures(cluster, view) {
        let absent = if op.has_exit_reason { "" } else { "none" };
        let reason = op.rare().exit_reason.as_deref().unwrap_or(absent);
        let mut element = Element::new("failure")
            .with(if op.has_key { "op_key" } else { "id" }, &op.key)
            .with("node", &cluster[history.node].name)
            .with("exitstatus", exit_text(cluster.release, op.rc))
            .with("exitreason", reason)
            .with("exitcode", op.rc.to_string())
            .with("call", op.call.to_string())
            .with("status", status_words(cluster.release, op.status));
        if let Some(time) = op.last_change {
            element.set_attr("last-rc-change", offset_time(time));
            for (name, ms) in [("queued", op.queue_time), ("exec", op.exec_time)] {
                if let Some(ms) = ms {
                    element.set_attr(name, ms.to_string());
                }
            }
            element.set_attr("interval", op.interval.to_string());
            element.set_attr("task", op.task.as_ref().map_or("", |t| t.as_str()));
        }
        list.push(element);
    }
    (!list.nodes().is_empty()).then_some(list)
}
