//! Classifies the orders and results that members exchange, and records them in the [operation history](history).
//!
//! An *order* asks a node to run one operation of a resource agent. It carries a *transition key*, which identifies the
//! action and has the exit code that the plan expects. A result that differs from that expectation is a *failure*. Its
//! `count` field says how the fail count changes: `++`, a score, or not at all if it is empty.
//!
//! A *probe* is a monitor that runs once, to find out whether a resource is active. A *recurring* operation has an
//! interval, and returns many results for one order. Its failure is *lasting* while the history shows it as the current
//! result.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::cib::remote::is_connection_agent;
use crm_core::model::status::failures::Count;
use crm_core::model::status::history::{self, Call, Outcome};
use crm_core::model::status::{self, StatusMut};
use crm_core::scalar::is_true;
use crm_lrm::operation::{ExecutionStatus, ExitCode};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Agent, Order, Result as OpResult};

/// A member, or a remote or guest node.
pub type Host = status::Host<NodeId>;

/// Converts the agent of a message to that of the status model.
pub fn agent(agent: &Agent) -> history::Agent<'_> {
    history::Agent { class: &agent.class, provider: &agent.provider, kind: &agent.kind }
}

/// Whether an agent is `ocf:pacemaker:remote`, which stands for a connection and is never run.
pub fn is_connection(agent: Option<&Agent>) -> bool {
    agent.is_some_and(|agent| is_connection_agent(&agent.class, &agent.provider, &agent.kind))
}

/// Whether these meta attributes are those of a clone whose instances cooperate: it is promotable, or gets
/// notifications.
pub fn is_replicated(meta: &BTreeMap<String, String>) -> bool {
    let notifies = is_true(meta.get("CRM_meta_notify").map(String::as_str));
    meta.contains_key("CRM_meta_promoted_max")
        || (notifies && meta.contains_key("CRM_meta_clone_max"))
}

/// Whether an order ends the recurring operations of its resource, by the rule of [`history::ends_recurring`].
pub fn ends_recurring(order: &Order) -> bool {
    history::ends_recurring(&order.operation, order.interval_ms)
}

/// Whether a result is not the one that its transition key expects.
pub fn is_failure(result: &OpResult) -> bool {
    history::is_failure(&result.key, result.status, result.rc)
}

/// Whether a result is that of a probe: a monitor that does not recur.
pub fn is_probe(result: &OpResult) -> bool {
    result.operation == "monitor" && result.interval_ms == 0
}

/// Whether a probe has found its resource active. The plan did not expect that, but nothing has failed.
pub fn is_discovery(result: &OpResult) -> bool {
    let has_completed = result.status == ExecutionStatus::Done as i32;
    is_probe(result) && has_completed && ExitCode(result.rc).is_running() && is_failure(result)
}

/// Whether a result differs from the expected one only by being degraded: for example, "running, degraded" where
/// "running" is expected. As in Pacemaker, the transition continues and nothing is counted.
///
/// An operation that has to end a role gets no such allowance, because the resource reports that it still runs.
pub fn is_degraded(result: &OpResult) -> bool {
    let ends_role = matches!(result.operation.as_str(), "stop" | "demote" | "migrate_to");
    let undegraded = ExitCode(result.rc).undegraded().0;
    is_failure(result) && !ends_role && !history::is_failure(&result.key, result.status, undegraded)
}

/// Whether a result, which is not recorded yet, is the first of a recurring operation.
pub fn is_first_run(cib: &Element, node: &Host, result: &OpResult) -> bool {
    result.interval_ms > 0 && is_pending(cib, node, result)
}

/// Whether the order of a result is on record as pending.
pub fn is_pending(cib: &Element, node: &Host, result: &OpResult) -> bool {
    let Some(history) = history::resource(cib, node, &result.resource) else { return false };
    history.operations().any(|op| op.is_pending() && op.transition_key() == Some(&result.key))
}

/// The result of an order as it has to be broadcast, or `None` if it need not be.
pub fn to_report(
    cib: &Element,
    node: &Host,
    order: &Order,
    mut result: OpResult,
) -> Option<OpResult> {
    let on_fail = order.params.get("CRM_meta_on_fail");
    let ignores_failures = on_fail.is_some_and(|policy| policy.eq_ignore_ascii_case("ignore"));
    // As in Pacemaker, `on-fail=ignore` does not exempt the later runs of a recurring operation from being counted.
    let is_ignored =
        ignores_failures && (result.interval_ms == 0 || is_first_run(cib, node, &result));
    if is_ignored || is_degraded(&result) {
        result.count.clear();
    }

    match reason_of_same_failure(cib, node, &result) {
        // The history already shows exactly this lasting failure.
        Some(recorded_reason) if recorded_reason == result.exit_reason => return None,
        // Only its reason has changed, which is reported without counting the failure again.
        Some(_) => result.count.clear(),
        None => {}
    }
    Some(result)
}

/// If the history already shows this result as the lasting failure of a recurring operation, returns its exit reason.
fn reason_of_same_failure<'a>(cib: &'a Element, node: &Host, result: &OpResult) -> Option<&'a str> {
    if result.interval_ms == 0 {
        return None;
    }

    let failure = history::resource(cib, node, &result.resource)?.lasting_failure(&result.key)?;
    if failure.status() != Some(result.status) || failure.exit_code() != Some(result.rc) {
        return None;
    }

    // A result without a reason has an empty one.
    Some(failure.exit_reason().unwrap_or_default())
}

/// Whether the agent has failed in an operation that would be counted, were it not for `on-fail=ignore`.
///
/// A result does not carry that setting. It shows in the empty `count`, which [`to_report`] has cleared. That function
/// also clears the count of a degraded result, so those are left out here.
pub fn is_ignored_failure(result: &OpResult, is_first_run: bool) -> bool {
    let is_countable = matches!(result.operation.as_str(), "start" | "stop" | "promote" | "demote");
    let has_run = [ExecutionStatus::Done, ExecutionStatus::Timeout, ExecutionStatus::Error]
        .iter()
        .any(|status| *status as i32 == result.status);

    (is_countable || is_first_run)
        && has_run
        && result.count.is_empty()
        && is_failure(result)
        && !is_degraded(result)
}

/// Records an order as pending on `node`, whose name is `name`.
pub fn record_order(status: &mut StatusMut<'_>, node: &Host, name: &str, order: &Order) {
    let Some(agent) = order.agent.as_ref().map(agent) else { return };
    let param = |name| order.params.get(name).map(String::as_str);

    // Both are empty unless the order is part of a migration.
    let migrate_source = param("CRM_meta_migrate_source").unwrap_or_default();
    let migrate_target = param("CRM_meta_migrate_target").unwrap_or_default();
    let call = Call {
        resource: &order.resource,
        agent,
        operation: &order.operation,
        interval_ms: order.interval_ms,
        transition_key: &order.key,
        digest: &order.digest,
        migration: (migrate_source, migrate_target),
        time_s: order.time_ms / 1000,
    };

    // Only the connection to a guest node has a container.
    let container = if agent.kind == "remote" { param("CRM_meta_container") } else { None };
    let details = history::Order {
        operation_key: &order.operation_key,
        container,
        shutdown_lock: u64::try_from(order.shutdown_lock).unwrap_or(0),
    };

    status.record_order(node, name, &call, &details);
}

/// Records a result on `node`, whose name is `name`, and counts it if it is a failure that its order wants counted.
/// Returns false, and records nothing, for a recurring operation that has been superseded or a result without an agent.
pub fn record_result(
    status: &mut StatusMut<'_>,
    node: &Host,
    name: &str,
    result: &OpResult,
) -> bool {
    // Some operations leave no trace in the history. Their results are still valid.
    if !history::is_recorded(&result.operation) {
        return true;
    }
    let Some(agent) = result.agent.as_ref().map(agent) else { return false };

    let call = Call {
        resource: &result.resource,
        agent,
        operation: &result.operation,
        interval_ms: result.interval_ms,
        transition_key: &result.key,
        digest: &result.digest,
        migration: (&result.migrate_source, &result.migrate_target),
        time_s: result.last_change,
    };
    let outcome = Outcome {
        call_id: result.call_id,
        rc: result.rc,
        status: result.status,
        exit_reason: &result.exit_reason,
        exec_ms: result.exec_ms,
        queue_ms: result.queue_ms,
        restart: (&result.restart_digest, &result.force_restart),
        secure: (&result.secure_digest, &result.secure_params),
    };
    let is_current = status.record_result(node, name, &call, &outcome);

    if let Some(count) = requested_count(result)
        && is_current
        && is_failure(result)
    {
        let operation = (call.operation, call.interval_ms);
        status.count_failure(node, call.resource, operation, count, call.time_s);
    }
    is_current
}

/// How the fail count changes if this result is a failure.
fn requested_count(result: &OpResult) -> Option<Count<'_>> {
    match result.count.as_str() {
        "" => None,
        "++" => Some(Count::Increment),
        score => Some(Count::Set(score)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_finds_its_resource_has_not_failed() {
        let outcome = |interval_ms, key: &str, rc| {
            let (operation, key) = ("monitor".into(), key.into());
            let result = OpResult { operation, key, interval_ms, rc, ..OpResult::default() };
            (is_failure(&result), is_discovery(&result))
        };
        assert_eq!(
            [0, 8, 7, 1].map(|rc| outcome(0, "5:1:7:dc", rc)),
            [(true, true), (true, true), (false, false), (true, false)]
        );
        assert_eq!(outcome(10, "5:1:8:dc", 0), (true, false), "it was demoted");
    }
}
