//! Recording orders, results, cleanups and reported failures in the operation history.
//!
//! Every member does this for every such message. The component has no state beside the status section.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Agent, Failure, Forget, Order, Result as OpResult};

use super::context::{Context, StatusWriter};
use super::events::{Change, Event};
use super::membership::Capability;
use super::outbox::Outbox;
use super::roster::removed;
use super::status::Standing;
use super::{alerts, history};

/// Why a cleanup aborts a transition.
pub const CLEANED_UP: &str = "the history has been cleaned up";
/// The transition key of a failure that belongs to no transition.
const NO_TRANSITION: &str = "0:0:0:00000000-0000-0000-0000-000000000000";

/// Records an order as pending, and passes it on if it is for this node.
pub fn on_order(cx: &mut StatusWriter<'_>, from: NodeId, order: Order, out: &mut Outbox) {
    if !cx.is_from_coordinator(from, order.ring.as_ref()) {
        // D1: its sender has seen the same view, and has dropped its transition.
        return;
    }
    let node = NodeId(order.node);
    if cx.standing(node) == Some(Standing::Away) {
        // That daemon would exit before the agent has finished.
        return out.changed(Change::OrderRefused { key: order.key });
    }
    if history::is_recorded(&order.operation) && order.agent.is_some() {
        let (name, keep_monitors) = (cx.name_of(node), cx.all_support(Capability::UniformStatus));
        // No two orders have the same key, so this always changes the status.
        cx.change(|cib| history::record_order(cib, node, &name, &order, keep_monitors));
    }
    if history::ends_recurring(&order) {
        let reason = format!("{} cancels the recurring operations", order.operation_key);
        out.changed(Change::RecurringEnded { node, resource: order.resource.clone(), reason });
    }
    if node == cx.local() {
        out.raise(Event::Ordered(Box::new(order)));
    }
}

/// Records a result, and the failure count with it.
pub fn on_result(cx: &mut StatusWriter<'_>, from: NodeId, result: OpResult, out: &mut Outbox) {
    let name = cx.name_of(from);
    let failed = history::is_failure(&result) && result.operation != "notify";
    let mut is_current = true;
    cx.update(|cib| match result.operation.as_str() {
        "cancel" => history::forget_recurring(cib, from, &result.resource, &result.operation_key),
        "delete" => _ = history::forget_resource(cib, from, &result.resource),
        _ => {
            is_current = history::record_result(cib, from, &name, &result);
            if is_current && failed && history::is_recorded(&result.operation) {
                history::count_failure(cib, from, &result);
            }
        }
    });
    if is_current {
        log_result(cx, from, &result, failed, out);
        out.changed(Change::Result { result: Box::new(result), failed });
    }
}

fn log_result(cx: &Context, node: NodeId, result: &OpResult, failed: bool, out: &mut Outbox) {
    let name = cx.name_of(node);
    let mut text = format!(
        "{} {}{} on {name}: {} ({} ms)",
        result.operation,
        result.resource,
        every(result.interval_ms),
        outcome_word(result),
        result.exec_ms
    );
    if failed && !result.exit_reason.is_empty() {
        text.push_str(&format!(": {}", result.exit_reason));
    }
    out.log_outcome(
        "operation",
        &name,
        &result.resource,
        text,
        failed && !history::is_discovery(result),
    );
    if node == cx.local() {
        alerts::resource(cx, result, out);
    }
}

/// Erases history or fail counts. `cleaned` has the resources whose holds the same cleanup has released.
pub fn on_cleanup(
    cx: &mut StatusWriter<'_>,
    from: NodeId,
    forget: &Forget,
    mut cleaned: Vec<(NodeId, String)>,
    out: &mut Outbox,
) {
    let mut nodes = cleanable_nodes(cx);
    nodes.retain(|_, name| forget.node.is_empty() || forget.node == *name);
    cx.update(|cib| {
        for &node in nodes.keys() {
            cleaned.extend(clean_up(cib, node, forget).into_iter().map(|id| (node, id)));
        }
    });
    for (node, resource) in cleaned.iter().filter(|_| !forget.counts_only).cloned() {
        out.raise(Event::HistoryErased { node, resource });
    }
    if from == cx.local() {
        let cleaned =
            cleaned.iter().map(|(node, id)| format!("{id} on {}", cx.name_of(*node))).collect();
        out.raise(Event::CleanedUp { request: forget.request, cleaned });
    }
    match forget.key.as_str() {
        "" => out.replan(CLEANED_UP),
        key => out.changed(Change::StatusActionDone { key: key.to_string() }),
    }
}

/// Applies a cleanup to one node. Returns the resources that it has affected.
fn clean_up(cib: &mut Element, node: NodeId, forget: &Forget) -> Vec<String> {
    let mut cleaned = Vec::new();
    for resource in history::resources(cib, node).cloned().collect::<Vec<_>>() {
        let Some(id) = resource.id().filter(|id| selects(&forget.resource, id)) else { continue };
        if forget.failed_only && !history::has_failure(cib, node, &resource) {
            continue;
        }
        if !forget.history_only {
            history::forget_counts(cib, node, forget, id);
        }
        if forget.counts_only {
            history::forget_last_failure(cib, node, id, &forget.operation, forget.interval_ms);
        } else {
            history::forget_resource(cib, node, id);
        }
        cleaned.push(id.to_string());
    }
    cleaned
}

/// Whether a request for `asked` means the resource recorded as `id`.
fn selects(asked: &str, id: &str) -> bool {
    asked.is_empty() || asked == id || id.split_once(':').is_some_and(|(base, _)| base == asked)
}

/// The nodes whose history a cleanup may erase. That of an unreachable node is the only record of what it may still
/// run, and no probe can replace it.
fn cleanable_nodes(cx: &Context) -> BTreeMap<NodeId, String> {
    if !cx.all_support(Capability::Release02) {
        return cx.nodes().clone();
    }
    let is_cleanable = |(node, _): &(NodeId, &str)| match cx.standing(*node) {
        Some(Standing::Leased | Standing::Away) => false,
        Some(Standing::Lost) => !cx.is_fencing_enabled(),
        _ => true,
    };
    removed::in_status(cx.document())
        .filter(is_cleanable)
        .map(|(node, name)| (node, name.into()))
        .collect()
}

/// Records a reported failure as Pacemaker does: as a failed `asyncmon` operation that nobody ordered.
pub fn on_failure(cx: &mut StatusWriter<'_>, from: NodeId, failure: &Failure, out: &mut Outbox) {
    let resource = &failure.resource;
    let found = cx
        .node_named(&failure.node)
        .and_then(|node| Some((node, async_failure(cx.document(), node, failure)?)));
    if let Some((node, result)) = &found {
        let name = cx.name_of(*node);
        cx.update(|cib| {
            history::record_result(cib, *node, &name, result);
            history::count_failure(cib, *node, result);
        });
        log_result(cx, *node, result, true, out);
        out.changed(Change::History { resource: resource.clone() });
        out.replan(format!("{resource} has failed on {name}"));
    }
    if from == cx.local() {
        let outcome = found
            .map(drop)
            .ok_or_else(|| format!("'{resource}' has no operation history on '{}'", failure.node));
        out.raise(Event::FailureRecorded { request: failure.request, outcome });
    }
}

/// The result that stands for a reported failure; none if the resource has no history on the node.
fn async_failure(cib: &Element, node: NodeId, failure: &Failure) -> Option<OpResult> {
    let records = || history::resources(cib, node).filter(|r| r.id() == Some(&failure.resource));
    let record = records().next()?;
    let part = |name| record.attr(name).unwrap_or_default().to_string();
    let calls = records()
        .flat_map(Element::children)
        .filter_map(|op| op.attr("call-id")?.parse::<u64>().ok());
    Some(OpResult {
        key: NO_TRANSITION.into(),
        resource: failure.resource.clone(),
        agent: Some(Agent { class: part("class"), provider: part("provider"), kind: part("type") }),
        operation: "asyncmon".into(),
        rc: 1,
        exit_reason: failure.reason.clone(),
        last_change: failure.time_s,
        count: "++".into(),
        // It sorts after everything that is recorded for the resource.
        call_id: calls.max().unwrap_or(0) + 1,
        ..OpResult::default()
    })
}

/// ` every 10s` in the largest unit that divides the interval; empty for an operation that does not recur.
pub fn every(interval_ms: u64) -> String {
    if interval_ms == 0 {
        return String::new();
    }
    let units = [(3_600_000, "h"), (60_000, "min"), (1000, "s")];
    let (size, unit) =
        units.into_iter().find(|(size, _)| interval_ms.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!(" every {}{unit}", interval_ms / size)
}

/// A short description of a result.
fn outcome_word(result: &OpResult) -> String {
    match result.status {
        1 => "cancelled".into(),
        2 => "timed out".into(),
        3 => "not supported".into(),
        7 => "not installed".into(),
        0 | 4 => match result.rc {
            0 => "ok".into(),
            7 => "not running".into(),
            8 => "promoted".into(),
            rc => format!("failed with {rc}"),
        },
        other => format!("error {other}"),
    }
}

#[cfg(test)]
mod tests;
