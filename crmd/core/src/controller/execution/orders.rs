//! Conversions between orders, the executor's operations, and result messages.
//!
//! An *order* is the coordinator's request for one operation, with the configured agent and parameters. A [`Service`]
//! has those that the resource *runs with*, which differ if the configuration has changed since its start; see
//! [`execution`](super). A *digest* is a hash of parameters, by which the scheduler detects such a change.
//!
//! The `params` of an order contain both the parameters of the agent and the meta attributes (`CRM_meta_*`).

use std::time::Duration;

use crm_core::model::status::history;
use crm_core::scheduler::digest::recorded;
use crm_core::scheduler::model::Table;
use crm_lrm::Metadata;
use crm_lrm::operation::{
    AgentName, ExecutionStatus, ExitCode, Implementation, Operation, OperationResult, STARTED_AS,
};
use crm_messaging::proto::peer::{Order, Result as OpResult};

use crate::controller::Service;

/// Operations after which a resource may run with their parameters, whatever their result.
pub const ACTIVATING: &[&str] = &["start", "reload", "reload-agent", "migrate_from"];

/// The message that reports the result of an order.
pub fn result_message(order: &Order, result: &OperationResult, wall_ms: u64) -> OpResult {
    let RecordedParameters { force_restart, restart_digest, secure_params, secure_digest } =
        recorded_parameters(order, result.metadata.as_deref());

    let mut message = OpResult {
        key: order.key.clone(),
        resource: order.resource.clone(),
        remote: order.remote.clone(),
        agent: order.agent.clone(),
        operation: order.operation.clone(),
        operation_key: order.operation_key.clone(),
        interval_ms: order.interval_ms,
        call_id: result.call_id.0,
        rc: result.exit.0,
        status: result.status as i32,
        exit_reason: result.exit_reason.clone(),
        last_change: wall_ms.saturating_sub(milliseconds(result.exec_time)) / 1000,
        exec_ms: milliseconds(result.exec_time),
        queue_ms: milliseconds(result.queue_time),
        digest: order.digest.clone(),
        count: order.count.clone(),
        migrate_source: param_or_empty(order, "CRM_meta_migrate_source"),
        migrate_target: param_or_empty(order, "CRM_meta_migrate_target"),
        force_restart,
        restart_digest,
        secure_params,
        secure_digest,
        built_in: result.implementation.map(|used| used == Implementation::BuiltIn),
    };

    // An operation that was killed on the loss of quorum is reported as a timeout that does not raise the fail count.
    if result.status == ExecutionStatus::Cancelled {
        message.rc = ExitCode::ERROR.0;
        message.status = ExecutionStatus::Timeout as i32;
        message.exit_reason = "aborted: this node has lost its quorum".into();
        // An empty `count` leaves the fail count as it is.
        message.count = String::new();
    }
    message
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A field of an order's `params`. In messages, an empty string stands for an absent value.
fn param_or_empty(order: &Order, name: &str) -> String {
    order.params.get(name).cloned().unwrap_or_default()
}

/// Whether a field of an order is a meta attribute, and not a parameter of the agent.
fn is_meta(name: &str) -> bool {
    name.starts_with("CRM_meta_")
}

/// Whether an order is a probe: a single monitor that finds out whether a resource runs.
pub fn is_probe(order: &Order) -> bool {
    order.operation == "monitor" && order.interval_ms == 0
}

/// Whether a monitor has found its resource running.
pub fn finds_running(result: &OperationResult) -> bool {
    result.status == ExecutionStatus::Done
        && (result.exit.is_running() || result.exit == ExitCode::FAILED_PROMOTED)
}

/// Whether an order has to use the agent and parameters that its resource runs with, in place of the configured ones.
/// A stop does, as in Pacemaker. After a change of the agent, so do the demotion and the notifications before the stop.
pub fn needs_running_service(order: &Order, running: &Service) -> bool {
    match order.operation.as_str() {
        "stop" => true,
        "demote" | "notify" => running.agent.is_some() && running.agent != order.agent,
        _ => false,
    }
}

/// Replaces the configured agent and parameters in an order by those that its resource runs with.
pub fn use_running_service(order: &mut Order, running: &Service) {
    order.agent = running.agent.clone().or(order.agent.take());
    order.params.retain(|name, _| is_meta(name));
    order
        .params
        .extend(running.parameters.iter().map(|(name, value)| (name.clone(), value.clone())));

    if is_probe(order) {
        // The scheduler must see which parameters were probed, because a difference requires a restart.
        order.digest = recorded(&sent(order), 0, None, &[]).digest;
    }
}

/// What a resource runs with after an order. Of the meta attributes, it keeps those that describe its clone, and the ID
/// with which it was started if it has been renamed since.
pub fn service_of(order: &Order) -> Service {
    let mut service = Service { agent: order.agent.clone(), ..Service::default() };
    for (name, value) in &order.params {
        if !is_meta(name) {
            service.parameters.insert(name.clone(), value.clone());
        }
        if describes_clone(name) || name == STARTED_AS {
            service.meta.insert(name.clone(), value.clone());
        }
    }
    service
}

/// Whether a field of an order is one by which an agent recognizes that it runs in a clone, and in what kind.
fn describes_clone(name: &str) -> bool {
    let Some(name) = name.strip_prefix("CRM_meta_") else { return false };
    matches!(name, "notify" | "globally_unique")
        || ["clone", "master_", "promoted_"].iter().any(|prefix| name.starts_with(prefix))
}

/// All parameters and meta attributes of an order.
pub fn sent(order: &Order) -> Table {
    let mut sent = Table::default();
    for (name, value) in &order.params {
        sent.set(name.as_str(), value.as_str());
    }
    sent
}

/// What the history keeps of an operation's parameters. The scheduler later derives from it what a change of the
/// parameters requires. A field is empty if it does not apply.
#[derive(Default)]
struct RecordedParameters {
    /// The names of the parameters whose change needs a restart.
    force_restart: String,
    /// The digest of those parameters.
    restart_digest: String,
    /// The names of the private parameters.
    secure_params: String,
    /// The digest of the parameters that are not private.
    secure_digest: String,
}

fn recorded_parameters(order: &Order, metadata: Option<&Metadata>) -> RecordedParameters {
    let Some(metadata) = metadata else { return RecordedParameters::default() };
    let interval = u32::try_from(order.interval_ms).unwrap_or(u32::MAX);
    // Only a non-recurring operation records which parameters need a restart: a monitor is never reloaded.
    let unreloadable = if interval == 0 { metadata.unreloadable() } else { None };

    let recorded = recorded(&sent(order), interval, unreloadable.as_deref(), &metadata.private());
    let (force_restart, restart_digest) = recorded.restart.unwrap_or_default();
    let (secure_params, secure_digest) = recorded.secure.unwrap_or_default();
    RecordedParameters { force_restart, restart_digest, secure_params, secure_digest }
}

/// A recurring operation.
pub struct Cancelled {
    pub action: String,
    pub interval: Duration,
    /// Its key in the history.
    pub operation_key: String,
}

/// The recurring operation that a `cancel` order cancels.
pub fn cancelled_operation(order: &Order) -> Cancelled {
    let action = param_or_empty(order, "CRM_meta_operation");
    // An order without an interval of its own names the canceled one in a meta attribute.
    let interval_ms = match order.interval_ms {
        0 => meta_number(order, "CRM_meta_interval"),
        interval_ms => interval_ms,
    };
    let operation_key = history::operation_key(&order.resource, &action, interval_ms);

    Cancelled { action, interval: Duration::from_millis(interval_ms), operation_key }
}

fn meta_number(order: &Order, name: &str) -> u64 {
    order.params.get(name).and_then(|value| value.parse().ok()).unwrap_or(0)
}

/// The executor's operation for an order. The caller chooses the implementation.
pub fn operation_of(order: &Order) -> Operation {
    let agent = order.agent.clone().unwrap_or_default();
    Operation {
        resource: order.resource.clone(),
        agent: AgentName {
            class: agent.class,
            provider: Some(agent.provider).filter(|provider| !provider.is_empty()),
            kind: agent.kind,
        },
        implementation: None,
        action: order.operation.clone(),
        interval: Duration::from_millis(order.interval_ms),
        timeout: Duration::from_millis(order.timeout_ms),
        start_delay: Duration::from_millis(order.start_delay_ms),
        params: order.params.clone().into_iter().collect(),
        key: order.key.clone(),
    }
}
