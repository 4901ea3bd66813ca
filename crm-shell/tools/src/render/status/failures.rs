//! Failed operations (O-130, O-131).

use crm_client::describe::{
    ctime, exit_text, failed_operations, failure_text, offset_time, status_words,
};
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, History, HistoryOp};

use super::View;
use crate::render::report::Part;

fn failures<'a>(
    cluster: &'a Cluster,
    view: &'a View,
) -> impl Iterator<Item = (&'a History, &'a HistoryOp)> + 'a {
    failed_operations(cluster).filter(|(history, _)| {
        view.wants_node(history.node) && view.wants_name(cluster, &history.id)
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
                failure_text(cluster, op, node)
            })
        })
        .collect()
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
