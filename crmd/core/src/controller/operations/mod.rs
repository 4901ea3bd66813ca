//! Records orders, results, cleanups and reported failures in the operation history.
//!
//! An *order* is the coordinator's request to run one operation on a member, or on a remote node through its *holder*,
//! the member that is connected to it. Every member records every such message. The component has no state besides the
//! status section.
//!
//! [`on_order`] records an operation as *pending*, and [`on_result`] replaces that entry by the result. [`on_failure`]
//! records a failure that no order has produced. An operation that will never have a result is closed by [`abandon`].
//!
//! [`StatusWriter::change`] is a faster [`StatusWriter::update`], for an edit that is sure to make a difference.

mod cleanup;
pub mod implementation;
mod log;
mod remote;

use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use crm_core::model::status::failures::Count;
use crm_core::model::status::history::{self, TransitionKey};
use crm_core::model::status::remote_state::{self, Phase};
use crm_core::model::status::{self, Standing, StatusMut};
use crm_core::scalar::parse_bool;
use crm_lrm::operation::{ExecutionStatus, ExitCode};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Agent, Failure, Forget, Order, Result as OpResult};
use crm_rules::nodes::node_entries;

use super::cib::calls::{self, Host};
use super::context::{Context, StatusWriter};
use super::events::{Change, Event};
use super::facts::migrations;
use super::outbox::Outbox;
use super::{alerts, changes, recorder};
pub use cleanup::{on_cleanup, on_erased};
pub use log::every;
use log::{NOT_CONNECTED, log_result};

/// The node attribute that turns off the probes on a remote or guest node.
const DISCOVERY: &str = "resource-discovery-enabled";

/// Whether the member that an order names can reach the node on which the operation is to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// The operation is on that member, or on a remote node of which it is the holder.
    Open,
    /// The connection to the remote node has failed. The order is accepted, and fails; see [`not_connected`].
    ConnectionLost,
    /// The connection has moved to another member or has ended since the plan was made. The order is refused.
    Outdated,
}

impl Route {
    fn of(cx: &Context, order: &Order) -> Route {
        if order.remote.is_empty() || cx.holder_of_node(&order.remote) == Some(NodeId(order.node)) {
            Route::Open
        } else if remote_state::phase(cx.document(), &order.remote) == Phase::Lost {
            Route::ConnectionLost
        } else {
            Route::Outdated
        }
    }
}

/// Records an order as pending, and passes it on if this node executes it.
pub fn on_order(cx: &mut StatusWriter<'_>, from: NodeId, order: Order, out: &mut Outbox) {
    if !cx.is_from_coordinator(from, order.ring.as_ref()) {
        // Only the current coordinator's orders count (invariant D1). The sender has seen the same view change, and
        // has dropped its transition.
        return;
    }

    let executor = NodeId(order.node);
    let node = Host::of(executor, &order.remote);
    let route = Route::of(cx, &order);
    if let Some(reason) = reason_to_refuse(cx, &node, &order, route) {
        return out.changed(Change::OrderRefused { key: order.key, reason });
    }

    if history::is_recorded(&order.operation) && order.agent.is_some() {
        record_pending(cx, &node, &order);
        // If the order begins a live migration, this records the migration, and the target sends its receipt.
        migrations::on_order(cx, &node, &order, out);
    }
    if calls::ends_recurring(&order) {
        let reason = format!("{} cancels the recurring operations", order.operation_key);
        out.changed(Change::RecurringEnded { node, resource: order.resource.clone(), reason });
    }

    if route == Route::ConnectionLost {
        // No member can run the order, so each records the same failure for it.
        record_result(cx, executor, not_connected(order), out);
    } else if executor == cx.local() || must_track_arrival(cx, &order) {
        out.raise(Event::Ordered(Box::new(order)));
    }
}

/// Why an order is dropped without being recorded.
fn reason_to_refuse(
    cx: &Context,
    node: &Host,
    order: &Order,
    route: Route,
) -> Option<&'static str> {
    if cx.standing(NodeId(order.node)) == Some(Standing::Away) {
        // That daemon would exit before the agent has finished.
        return Some("the daemon of a node is restarting");
    }
    if changes::is_for_old_name(cx, node, &order.resource) {
        return Some("a resource has been renamed");
    }
    if route == Route::Outdated {
        return Some("the connection to a remote node has moved or ended");
    }
    None
}

fn record_pending(cx: &mut StatusWriter<'_>, node: &Host, order: &Order) {
    let name = cx.name_of_host(node);
    let implementation = implementation::choose(cx, order);

    // No two orders have the same key, so this always changes the status.
    cx.change(|status| {
        calls::record_order(status, node, &name, order);
        if implementation.is_some() {
            status.record_implementation(node, &order.resource, implementation);
        }
    });
}

/// Closes the record of an operation that will have no result, so that the resource is probed (invariant D3: such an
/// operation never counts as successful). If a probe might not follow, the resource counts as failed instead, and is
/// stopped before it is started anywhere.
pub fn abandon(cx: &Context, node: &Host, resource: &str, reason: String, out: &mut Outbox) {
    out.warn(reason.clone());

    let node = cx.name_of_host(node);
    let resource = resource.to_string();
    if is_probed(cx, &node) {
        // Erasing the history, but not the fail counts, makes the scheduler probe the resource.
        out.send(Body::Forget(Forget { resource, node, history_only: true, ..Forget::default() }));
    } else {
        out.send(Body::Failure(Failure {
            resource,
            node,
            reason,
            time_s: cx.now.wall_ms / 1000,
            ends_pending: true,
            ..Failure::default()
        }));
    }
}

/// Whether every resource that has no history on a node is sure to be probed there. Without a probe, such a resource
/// counts as stopped.
fn is_probed(cx: &Context, node: &str) -> bool {
    let cib = cx.document();
    cx.properties().probes_at_startup()
        && !constraint_forbids_probes(cib, node)
        && !attribute_forbids_probes(cib, node)
}

/// Whether any constraint that may apply to the node has `resource-discovery=never`.
fn constraint_forbids_probes(cib: &Element, node: &str) -> bool {
    let Some(constraints) = cib.at(&["configuration", "constraints"]) else { return false };

    constraints.children().any(|constraint| {
        let discovery = constraint.attr("resource-discovery");
        let may_apply = constraint.attr("node").is_none_or(|name| name.eq_ignore_ascii_case(node));
        may_apply && discovery.is_some_and(|value| value.eq_ignore_ascii_case("never"))
    })
}

fn attribute_forbids_probes(cib: &Element, node: &str) -> bool {
    let entry = node_entries(cib).find(|entry| entry.attr("uname") == Some(node));
    let permanent = entry.and_then(|entry| value_of(entry, DISCOVERY));
    let transient = status::node_named(cib, node).and_then(|state| state.attribute(DISCOVERY));

    [permanent, transient].into_iter().flatten().any(|value| parse_bool(value) == Some(false))
}

/// Whether an order for another member migrates a resource to this one, in a cluster without fencing. There, a node
/// that loses quorum must stop its resources before its *lease* expires and the others recover them. This node
/// therefore has to learn of the resource before it arrives, and gets the order too, although it does not run it.
fn must_track_arrival(cx: &Context, order: &Order) -> bool {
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
        rc: ExitCode::ERROR.0,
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

/// Records a result, and updates the fail count. The result of a remote node counts only if it comes from its holder.
pub fn on_result(cx: &mut StatusWriter<'_>, from: NodeId, result: OpResult, out: &mut Outbox) {
    let is_from_executor =
        result.remote.is_empty() || cx.holder_of_node(&result.remote) == Some(from);
    if is_from_executor {
        record_result(cx, from, result, out);
    }
}

fn record_result(cx: &mut StatusWriter<'_>, from: NodeId, mut result: OpResult, out: &mut Outbox) {
    let node = &Host::of(from, &result.remote);
    let name = cx.name_of_host(node);
    // The scheduler sorts a history by call IDs, so a result that comes without one is numbered as the latest.
    if result.call_id == 0
        && (calls::is_connection(result.agent.as_ref()) || !result.remote.is_empty())
    {
        result.call_id = history::next_call_id(cx.document(), node, &result.resource);
    }

    // The failure of a notification is ignored.
    let failed = calls::is_failure(&result) && result.operation != "notify";
    let is_first_run = calls::is_first_run(cx.document(), node, &result);
    let follow_up = FollowUp::new(cx, &result, failed, is_first_run);
    let is_recorded = write_result(cx, node, &name, &result, &follow_up);
    if result.operation == "stop" && !failed {
        // Erases what the histories still show of the resource's migrations from and to this node.
        migrations::on_stopped(cx, node, &result.resource);
    }
    if !is_recorded {
        return;
    }

    implementation::record(cx, node, &result);

    // Only the first run of a recurring operation is caused by its order.
    let is_ordered = result.interval_ms == 0 || is_first_run;
    let cause = if is_ordered { recorder::ordered_by(&result) } else { None };
    log_result(&name, &result, failed, cause, out);
    if from == cx.local() {
        alerts::resource(cx, &name, &result, out);
    }

    // A degraded resource is logged as a failure, but the transition continues.
    let fails_action = failed && !calls::is_degraded(&result);
    out.changed(Change::Result { result: Box::new(result), failed: fails_action, is_first_run });
}

/// Writes a result into the history of `node`, which is called `name`. Returns false if the result was not recorded,
/// because it has no agent, or is that of a recurring operation that has been superseded.
fn write_result(
    cx: &mut StatusWriter<'_>,
    node: &Host,
    name: &str,
    result: &OpResult,
    follow_up: &FollowUp,
) -> bool {
    let is_pending = result.agent.is_some() && calls::is_pending(cx.document(), node, result);

    let mut is_recorded = true;
    let write = |status: &mut StatusMut<'_>| match result.operation.as_str() {
        "cancel" => status.forget_recurring(node, &result.resource, &result.operation_key),
        "delete" => status.forget_resource(node, &result.resource),
        _ => {
            is_recorded = calls::record_result(status, node, name, result);
            follow_up.apply(status, node, name, result);
        }
    };

    // A result that replaces a pending entry always changes the status.
    if is_pending {
        cx.change(write);
    } else {
        cx.update(write);
    }
    is_recorded
}

/// What a result changes in the status besides its own entry. It is decided before that entry is written.
///
/// A *connection* is the resource that links a member to a remote node.
struct FollowUp {
    /// A demotion or a stop has succeeded, so the entries that show the resource as promoted are erased.
    ends_promotion: bool,
    /// The operation has failed with `on-fail=ignore`. The time of the failure is recorded, but it is not counted.
    notes_failure_time: bool,
    /// A connection has failed to start, so the entry of an earlier `migrate_from` is erased. The failed start replaces
    /// the entry of the last stop. When the failure expires, that `migrate_from` would be the latest entry, and would
    /// show the connection as running.
    forgets_arrival: bool,
    /// A connection has failed to start, and the remote node's history has everything that may run there. The
    /// connection is recorded as stopped. Otherwise the scheduler would fence the node, which is needless here.
    records_connection_stop: bool,
}

impl FollowUp {
    fn new(cx: &Context, result: &OpResult, failed: bool, is_first_run: bool) -> FollowUp {
        let is_demotion_or_stop = matches!(result.operation.as_str(), "demote" | "stop");
        let is_failed_connect =
            calls::is_connection(result.agent.as_ref()) && failed && result.operation == "start";

        FollowUp {
            ends_promotion: !failed && is_demotion_or_stop,
            notes_failure_time: calls::is_ignored_failure(result, is_first_run),
            forgets_arrival: is_failed_connect,
            records_connection_stop: is_failed_connect
                && remote_state::is_accounted_for(cx.document(), &result.resource),
        }
    }

    fn apply(&self, status: &mut StatusMut<'_>, node: &Host, name: &str, result: &OpResult) {
        let resource = &result.resource;
        if self.ends_promotion {
            status.forget_operations(node, resource, |op| op.shows_promotion());
        }
        if self.notes_failure_time {
            let operation = (result.operation.as_str(), result.interval_ms);
            status.count_failure(node, resource, operation, Count::Keep, result.last_change);
        }
        if self.forgets_arrival {
            status.forget_operations(node, resource, |op| op.name() == "migrate_from");
        }
        if self.records_connection_stop {
            status.record_connection_stop(resource, |member| member == name, result.last_change);
        }
    }
}

/// Records a reported failure as Pacemaker does: as a failed `asyncmon` operation that nobody ordered. If the
/// coordinator reports a stop whose result is overdue (`stop_key`), a timeout of that stop is recorded instead.
pub fn on_failure(cx: &mut StatusWriter<'_>, from: NodeId, failure: &Failure, out: &mut Outbox) {
    let outcome = if let Some(node) = cx.host_named(&failure.node)
        && let Some(result) = result_of_failure(cx, &node, failure)
    {
        record_failure(cx, &node, failure, &result, out);
        Ok(())
    } else {
        Err(format!("'{}' has no operation history on '{}'", failure.resource, failure.node))
    };

    if from == cx.local() {
        out.raise(Event::FailureRecorded { request: failure.request, outcome });
    }
}

fn record_failure(
    cx: &mut StatusWriter<'_>,
    node: &Host,
    failure: &Failure,
    result: &OpResult,
    out: &mut Outbox,
) {
    let resource = &failure.resource;
    let name = cx.name_of_host(node);
    // The failure comes from `abandon`.
    if failure.ends_pending {
        cx.update(|status| status.forget_operations(node, resource, |op| op.is_pending()));
    }
    cx.update(|status| _ = calls::record_result(status, node, &name, result));

    log_result(&name, result, true, None, out);
    let is_own = *node == Host::Member(cx.local()) || cx.holder_of_node(&name) == Some(cx.local());
    if is_own {
        alerts::resource(cx, &name, result, out);
    }

    out.changed(Change::History { resource: resource.clone() });
    out.replan(format!("{resource} has failed on {name}"));
}

fn result_of_failure(cx: &Context, node: &Host, failure: &Failure) -> Option<OpResult> {
    let is_overdue_stop = !failure.stop_key.is_empty();
    if is_overdue_stop {
        stop_timeout(cx.document(), node, failure)
    } else {
        async_failure(cx.document(), node, failure)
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
        // The new value of the fail count.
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
        operation: history::REPORTED_FAILURE.into(),
        rc: ExitCode::ERROR.0,
        exit_reason: failure.reason.clone(),
        last_change: failure.time_s,
        // `++` raises the fail count by one.
        count: if failure.uncounted { "" } else { "++" }.into(),
        call_id: history::next_call_id(cib, node, &failure.resource),
        ..OpResult::default()
    })
}

#[cfg(test)]
mod tests;
