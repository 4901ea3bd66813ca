//! Recording orders, results, cleanups and reported failures in the operation history.
//!
//! Every member does this for every such message. The component has no state beside the status section.

pub mod implementation;
mod remote;

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use crm_core::model::status::failures::Count;
use crm_core::model::status::history::{self, Cleanup, TransitionKey};
use crm_core::model::status::remote_state::{self, Phase};
use crm_core::model::status::{self, Standing, StatusMut};
use crm_core::scalar::parse_bool;
use crm_lrm::operation::ExecutionStatus;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Agent, Failure, Forget, Order, Result as OpResult};
use crm_rules::nodes::node_entries;

use super::cib::calls::{self, Host};
use super::context::{Context, StatusWriter};
use super::events::{Change, Event};
use super::facts::migrations;
use super::membership::Capability;
use super::outbox::Outbox;
use super::roster::removed;
use super::{alerts, changes, recorder};

/// The node attribute that turns off the probes on a remote or guest node.
const DISCOVERY: &str = "resource-discovery-enabled";
/// Why a cleanup aborts a transition.
const CLEANED_UP: &str = "the history has been cleaned up";
/// Pacemaker's `op-status` of an operation on a remote node whose connection has failed.
const NOT_CONNECTED: i32 = 8;

/// Records an order as pending, and passes it on if this node executes it.
pub fn on_order(cx: &mut StatusWriter<'_>, from: NodeId, order: Order, out: &mut Outbox) {
    if !cx.is_from_coordinator(from, order.ring.as_ref()) {
        // D1: its sender has seen the same view, and has dropped its transition.
        return;
    }
    let (executor, node) = (NodeId(order.node), Host::of(NodeId(order.node), &order.remote));
    if cx.standing(executor) == Some(Standing::Away) {
        // That daemon would exit before the agent has finished.
        let reason = "the daemon of a node is restarting";
        return out.changed(Change::OrderRefused { key: order.key, reason });
    }
    if changes::is_for_old_name(cx, &node, &order.resource) {
        return out.changed(Change::OrderRefused {
            key: order.key,
            reason: "a resource has been renamed",
        });
    }
    let is_cut_off = !order.remote.is_empty() && cx.holder_of_node(&order.remote) != Some(executor);
    if is_cut_off && remote_state::phase(cx.document(), &order.remote) != Phase::Lost {
        let reason = "the connection to a remote node has moved or ended";
        return out.changed(Change::OrderRefused { key: order.key, reason });
    }
    if history::is_recorded(&order.operation) && order.agent.is_some() {
        let name = cx.name_of_host(&node);
        let keeps = (
            cx.all_support(Capability::UniformStatus),
            cx.all_support(Capability::Release03),
            cx.all_support(Capability::Release04),
        );
        let chosen = implementation::choose(cx, &order);
        // No two orders have the same key, so this always changes the status.
        cx.change(|status| {
            calls::record_order(status, &node, &name, &order, keeps);
            if chosen.is_some() {
                status.record_implementation(&node, &order.resource, chosen);
            }
        });
        migrations::on_order(cx, &node, &order, out);
    }
    if calls::ends_recurring(&order) {
        let reason = format!("{} cancels the recurring operations", order.operation_key);
        out.changed(Change::RecurringEnded { node, resource: order.resource.clone(), reason });
    }
    if is_cut_off {
        record(cx, executor, not_connected(order), out);
    } else if executor == cx.local() || must_stop_arrival(cx, &order) {
        out.raise(Event::Ordered(Box::new(order)));
    }
}

/// Closes the record of an operation that will have no result, so that the resource is probed (D3). If no probe may
/// follow, the resource counts as failed instead, and is stopped before it is started anywhere.
pub fn abandon(cx: &Context, node: &Host, resource: &str, reason: String, out: &mut Outbox) {
    out.warn(reason.clone());
    let (node, resource) = (cx.name_of_host(node), resource.to_string());
    out.send(match is_probed(cx, &node) {
        true => Body::Forget(Forget { resource, node, history_only: true, ..Forget::default() }),
        false => Body::Failure(Failure {
            resource,
            node,
            reason,
            time_s: cx.now.wall_ms / 1000,
            ends_pending: true,
            ..Failure::default()
        }),
    });
}

/// Whether every resource that has no history on a node is sure to be probed there. Otherwise it would count as stopped.
fn is_probed(cx: &Context, node: &str) -> bool {
    let cib = cx.document();
    let mut constraints =
        cib.at(&["configuration", "constraints"]).into_iter().flat_map(Element::children);
    let forbids = |constraint: &Element| {
        constraint.attr("resource-discovery").is_some_and(|it| it.eq_ignore_ascii_case("never"))
            && constraint.attr("node").is_none_or(|it| it.eq_ignore_ascii_case(node))
    };
    let entry = node_entries(cib).find(|entry| entry.attr("uname") == Some(node));
    let switches = [
        entry.and_then(|entry| value_of(entry, DISCOVERY)),
        status::node_named(cib, node).and_then(|state| state.attribute(DISCOVERY)),
    ];
    let is_excluded = constraints.any(forbids)
        || switches.into_iter().flatten().any(|value| parse_bool(value) == Some(false));
    // An older member would keep the operation pending after the failure, which blocks every recovery.
    cx.properties().probes_at_startup() && !(is_excluded && cx.all_support(Capability::Release04))
}

/// Whether an order for another member migrates a resource to this one, which has to stop it if it loses quorum.
fn must_stop_arrival(cx: &Context, order: &Order) -> bool {
    migrations::target_of(cx, order) == Some(Host::Member(cx.local()))
        && order.remote.is_empty()
        && !calls::is_connection(order.agent.as_ref())
        && cx.relies_on_leases()
}

/// The result of an order for a lost remote node. From it the scheduler learns that the connection has failed, even if
/// it is configured to ignore the connection's monitor.
fn not_connected(order: Order) -> OpResult {
    let Order { key, resource, remote, agent, operation, operation_key, digest, .. } = order;
    OpResult {
        exit_reason: format!("{remote} is not connected"),
        interval_ms: order.interval_ms,
        last_change: order.time_ms / 1000,
        rc: 1,
        status: NOT_CONNECTED,
        key,
        resource,
        remote,
        agent,
        operation,
        operation_key,
        digest,
        ..OpResult::default()
    }
}

/// Records a result, and the failure count with it. That of a remote node counts only if it comes from its holder.
pub fn on_result(cx: &mut StatusWriter<'_>, from: NodeId, result: OpResult, out: &mut Outbox) {
    if result.remote.is_empty()
        || (cx.supports_remote_nodes() && cx.holder_of_node(&result.remote) == Some(from))
    {
        record(cx, from, result, out);
    }
}

fn record(cx: &mut StatusWriter<'_>, from: NodeId, mut result: OpResult, out: &mut Outbox) {
    let node = &Host::of(from, &result.remote);
    let name = cx.name_of_host(node);
    let failed = calls::is_failure(&result) && result.operation != "notify";
    let is_connection = calls::is_connection(result.agent.as_ref()) && cx.supports_remote_nodes();
    if result.call_id == 0 && (is_connection || !result.remote.is_empty()) {
        result.call_id = history::next_call_id(cx.document(), node, &result.resource);
    }
    let is_failed_connect = is_connection && failed && result.operation == "start";
    // The scheduler fences the node behind a connection that has failed and is not stopped yet.
    let spares_node =
        is_failed_connect && remote_state::is_accounted_for(cx.document(), &result.resource);
    // The start has replaced the entry of the stop. Once its failure expires, an older arrival would show it as running.
    let forgets_arrival = is_failed_connect && cx.all_support(Capability::Release04);
    let (mut is_current, is_release_03) = (true, cx.all_support(Capability::Release03));
    let releases = cx.releases();
    let is_first_run = calls::is_first_run(cx.document(), node, &result);
    let keeps_time = is_release_03 && calls::is_ignored_failure(&result, is_first_run);
    let is_pending = result.agent.is_some() && calls::is_pending(cx.document(), node, &result);
    let change = |status: &mut StatusMut<'_>| match result.operation.as_str() {
        "cancel" => status.forget_recurring(node, &result.resource, &result.operation_key),
        "delete" => status.forget_resource(node, &result.resource),
        _ => {
            is_current = calls::record_result(status, node, &name, &result, releases);
            if is_release_03 && !failed && matches!(result.operation.as_str(), "demote" | "stop") {
                status.forget_operations(node, &result.resource, |op| op.shows_promotion());
            }
            if keeps_time {
                let operation = (result.operation.as_str(), result.interval_ms);
                status.count_failure(
                    node,
                    &result.resource,
                    operation,
                    Count::Keep,
                    result.last_change,
                );
            }
            if forgets_arrival {
                status.forget_operations(node, &result.resource, |op| op.name() == "migrate_from");
            }
            if spares_node {
                status.record_connection_stop(&result.resource, |n| n == name, result.last_change);
            }
        }
    };
    // A result that replaces a pending entry always changes the status.
    match is_pending {
        true => cx.change(change),
        false => _ = cx.update(change),
    }
    if result.operation == "stop" && !failed {
        migrations::on_stopped(cx, node, &result.resource);
    }
    if is_current {
        implementation::record(cx, node, &result);
        let is_ordered = result.interval_ms == 0 || is_first_run;
        let cause = recorder::ordered_by(&result).filter(|_| is_ordered);
        log_result(cx, &name, from == cx.local(), &result, failed, cause, out);
        let failed = failed && !calls::is_degraded(&result);
        out.changed(Change::Result { result: Box::new(result), failed, is_first_run });
    }
}

fn log_result(
    cx: &Context,
    name: &str,
    is_own: bool,
    result: &OpResult,
    failed: bool,
    cause: Option<u64>,
    out: &mut Outbox,
) {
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

    // The class decides how late a monitor notices a failure, which the history must know after a deletion too.
    let agent = result.agent.as_ref().filter(|_| failed && result.interval_ms > 0);
    out.record(Entry {
        detail: agent.map(|agent| agent.class.clone()).unwrap_or_default(),
        id: recorder::result_id(name, result),
        causes: Vec::from_iter(cause),
        resource: result.resource.clone(),
        failed: failed && !calls::is_discovery(result),
        action: result.operation.clone(),
        exit_code: Some(result.rc),
        duration_ms: result.exec_ms,
        interval_ms: result.interval_ms,
        reason: if failed { result.exit_reason.clone() } else { String::new() },
        timed_out: result.status == ExecutionStatus::Timeout as i32,
        ..Entry::new(Code::Result, name, text)
    });
    if is_own {
        alerts::resource(cx, name, result, out);
    }
}

/// Erases history or fail counts. `cleaned` has the resources whose holds the same cleanup has released.
pub fn on_cleanup(
    cx: &mut StatusWriter<'_>,
    from: NodeId,
    forget: &Forget,
    cleaned: Vec<(NodeId, String)>,
    out: &mut Outbox,
) {
    let mut cleaned: Vec<(Host, String)> =
        cleaned.into_iter().map(|(node, id)| (Host::Member(node), id)).collect();
    let members = cleanable_nodes(cx).into_iter().map(|(node, name)| (Host::Member(node), name));
    let mut nodes: BTreeMap<Host, String> = members.chain(remote::cleanable(cx, forget)).collect();
    nodes.retain(|_, name| forget.node.is_empty() || forget.node == *name);
    let cleanup = Cleanup {
        resource: "",
        operation: &forget.operation,
        interval_ms: forget.interval_ms,
        failed_only: forget.failed_only,
        keeps_counts: forget.history_only,
        keeps_history: forget.counts_only,
        as_release_02: !cx.all_support(Capability::Release03),
    };
    let is_changed = cx.update(|status| {
        for resource in std::iter::once(&forget.resource).chain(&forget.others) {
            for node in nodes.keys() {
                let ids = status.clean_up(node, &Cleanup { resource, ..cleanup });
                cleaned.extend(ids.into_iter().map(|id| (node.clone(), id)));
            }
        }
    });
    let mut erased = if forget.counts_only { Vec::new() } else { cleaned.clone() };
    remote::after_cleanup(cx, forget, &mut erased);
    for (node, resource) in erased {
        out.raise(Event::HistoryErased { node, resource });
    }
    if from == cx.local() {
        let cleaned =
            cleaned.iter().map(|(node, id)| format!("{id} on {}", cx.name_of_host(node))).collect();
        out.raise(Event::CleanedUp { request: forget.request, cleaned });
    }
    if forget.key.is_empty() {
        log_cleanup(forget, out);
    } else {
        out.changed(Change::StatusActionDone { key: forget.key.clone() });
    }
    // A plan that clears failures has still placed its resources by them.
    if forget.key.is_empty() || (forget.counts_only && is_changed) {
        out.replan(CLEANED_UP);
    }
}

fn log_cleanup(forget: &Forget, out: &mut Outbox) {
    let what = match (forget.resource.as_str(), forget.others.len()) {
        ("", _) => "all resources".to_string(),
        (resource, 0) => resource.to_string(),
        (resource, others) => format!("{resource} and {others} more"),
    };
    let place = if forget.node.is_empty() { "all nodes" } else { &forget.node };
    let entry = Entry::new(Code::Cleanup, &forget.node, format!("cleanup of {what} on {place}"));
    out.record(Entry { resource: forget.resource.clone(), ..entry });
}

/// The erased history of a resource takes its recurring operations with it, and makes plans that have read it stale.
pub fn on_erased(node: Host, resource: String, out: &mut Outbox) {
    let reason = CLEANED_UP.to_string();
    out.changed(Change::RecurringEnded { node, resource: resource.clone(), reason });
    out.changed(Change::History { resource });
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

/// Records a reported failure as Pacemaker does: as a failed `asyncmon` operation that nobody ordered. That of an
/// overdue stop is recorded as its timeout.
pub fn on_failure(cx: &mut StatusWriter<'_>, from: NodeId, failure: &Failure, out: &mut Outbox) {
    let resource = &failure.resource;
    let is_stop = !failure.stop_key.is_empty() && cx.all_support(Capability::Release04);
    let as_result = if is_stop { stop_timeout } else { async_failure };
    let found = cx
        .host_named(&failure.node)
        .and_then(|node| as_result(cx.document(), &node, failure).map(|result| (node, result)));
    if let Some((node, result)) = &found {
        let name = cx.name_of_host(node);
        let releases = cx.releases();
        if failure.ends_pending && cx.all_support(Capability::Release04) {
            cx.update(|status| status.forget_operations(node, resource, |op| op.is_pending()));
        }
        cx.update(|status| _ = calls::record_result(status, node, &name, result, releases));
        let is_own =
            *node == Host::Member(cx.local()) || cx.holder_of_node(&name) == Some(cx.local());
        log_result(cx, &name, is_own, result, true, None, out);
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

/// The result of an overdue stop; none if the real one has arrived meanwhile.
fn stop_timeout(cib: &Element, node: &Host, failure: &Failure) -> Option<OpResult> {
    let (_, stop) = history::pending(cib, node)
        .find(|(_, op)| op.transition_key() == Some(&failure.stop_key))?;
    Some(OpResult {
        key: failure.stop_key.clone(),
        operation: "stop".into(),
        status: ExecutionStatus::Timeout as i32,
        digest: stop.digest().unwrap_or_default().into(),
        count: "INFINITY".into(),
        ..async_failure(cib, node, failure)?
    })
}

/// The result that stands for a reported failure; none if the resource has no history on the node.
fn async_failure(cib: &Element, node: &Host, failure: &Failure) -> Option<OpResult> {
    let history::Agent { class, provider, kind } =
        history::resource(cib, node, &failure.resource)?.agent();
    Some(OpResult {
        key: TransitionKey::unordered(0).to_string(),
        resource: failure.resource.clone(),
        agent: Some(Agent { class: class.into(), provider: provider.into(), kind: kind.into() }),
        operation: "asyncmon".into(),
        rc: 1,
        exit_reason: failure.reason.clone(),
        last_change: failure.time_s,
        count: "++".into(),
        call_id: history::next_call_id(cib, node, &failure.resource),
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
        NOT_CONNECTED => "not connected".into(),
        0 | 4 => match result.rc {
            0 => "ok".into(),
            7 => "not running".into(),
            8 => "promoted".into(),
            190 => "degraded".into(),
            191 => "promoted, but degraded".into(),
            rc => format!("failed with {rc}"),
        },
        other => format!("error {other}"),
    }
}

#[cfg(test)]
mod tests;
