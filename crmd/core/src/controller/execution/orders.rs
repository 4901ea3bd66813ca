//! Conversions between orders, the executor's operations, and result messages.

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
    let is_cancelled = result.status == ExecutionStatus::Cancelled;
    let (restart, secure) = recorded_parameters(order, result.metadata.as_deref());
    let ms = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
    let meta = |name: &str| order.params.get(name).cloned().unwrap_or_default();
    OpResult {
        key: order.key.clone(),
        resource: order.resource.clone(),
        remote: order.remote.clone(),
        agent: order.agent.clone(),
        operation: order.operation.clone(),
        operation_key: order.operation_key.clone(),
        interval_ms: order.interval_ms,
        call_id: result.call_id.0,
        rc: if is_cancelled { ExitCode::ERROR.0 } else { result.exit.0 },
        status: if is_cancelled { ExecutionStatus::Timeout } else { result.status } as i32,
        exit_reason: match is_cancelled {
            true => "aborted: this node has lost its quorum".into(),
            false => result.exit_reason.clone(),
        },
        last_change: wall_ms.saturating_sub(ms(result.exec_time)) / 1000,
        exec_ms: ms(result.exec_time),
        queue_ms: ms(result.queue_time),
        digest: order.digest.clone(),
        count: if is_cancelled { String::new() } else { order.count.clone() },
        migrate_source: meta("CRM_meta_migrate_source"),
        migrate_target: meta("CRM_meta_migrate_target"),
        force_restart: restart.0,
        restart_digest: restart.1,
        secure_params: secure.0,
        secure_digest: secure.1,
        built_in: result.implementation.map(|it| it == Implementation::BuiltIn),
    }
}

/// Whether a field of an order is a meta attribute, and not a parameter of the agent.
fn is_meta(name: &str) -> bool {
    name.starts_with("CRM_meta_")
}

pub fn is_probe(order: &Order) -> bool {
    order.operation == "monitor" && order.interval_ms == 0
}

/// Whether a monitor has found its resource running.
pub fn finds_running(result: &OperationResult) -> bool {
    result.status == ExecutionStatus::Done
        && (result.exit.is_running() || result.exit == ExitCode::FAILED_PROMOTED)
}

/// Whether an order has to use what its resource runs with, in place of the configuration. That is so for a stop, as in
/// Pacemaker. After a change of the agent it is also so for what precedes the stop.
pub fn needs_running_service(order: &Order, known: &Service) -> bool {
    match order.operation.as_str() {
        "stop" => true,
        "demote" | "notify" => known.agent.is_some() && known.agent != order.agent,
        _ => false,
    }
}

/// Replaces the configured agent and parameters in an order by those that its resource runs with.
pub fn aim_at(order: &mut Order, known: &Service) {
    order.agent = known.agent.clone().or(order.agent.take());
    order.params.retain(|name, _| is_meta(name));
    order.params.extend(known.parameters.iter().map(|(n, v)| (n.clone(), v.clone())));
    if is_probe(order) {
        // The scheduler must see which parameters were probed, because a difference requires a restart.
        order.digest = recorded(&sent(order), 0, None, &[]).digest;
    }
}

/// What a resource runs with after an order.
pub fn service_of(order: &Order) -> Service {
    let own = order.params.iter().filter(|(name, _)| !is_meta(name));
    let parameters = own.map(|(name, value)| (name.clone(), value.clone())).collect();
    let meta = order.params.iter().filter(|(name, _)| describes_clone(name) || *name == STARTED_AS);
    let meta = meta.map(|(name, value)| (name.clone(), value.clone())).collect();
    Service { agent: order.agent.clone(), parameters, meta, ..Service::default() }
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
    order.params.iter().for_each(|(name, value)| sent.set(name.as_str(), value.as_str()));
    sent
}

/// The names and the digest of the parameters whose change needs a restart, and the names of the private ones with the
/// digest of all others. The scheduler later derives from them what a change requires.
fn recorded_parameters(
    order: &Order,
    metadata: Option<&Metadata>,
) -> ((String, String), (String, String)) {
    let Some(metadata) = metadata else { return Default::default() };
    let interval = u32::try_from(order.interval_ms).unwrap_or(u32::MAX);
    // A monitor is not reloaded.
    let unreloadable = if interval == 0 { metadata.unreloadable() } else { None };
    let recorded = recorded(&sent(order), interval, unreloadable.as_deref(), &metadata.private());
    (recorded.restart.unwrap_or_default(), recorded.secure.unwrap_or_default())
}

/// The action, the interval and the history's key of the recurring operation that a `cancel` order means.
pub fn cancelled_operation(order: &Order) -> (String, Duration, String) {
    let action = order.params.get("CRM_meta_operation").cloned().unwrap_or_default();
    let interval_ms = match order.interval_ms {
        0 => meta_number(order, "CRM_meta_interval"),
        ms => ms,
    };
    let key = history::operation_key(&order.resource, &action, interval_ms);
    (action, Duration::from_millis(interval_ms), key)
}

fn meta_number(order: &Order, name: &str) -> u64 {
    order.params.get(name).and_then(|v| v.parse().ok()).unwrap_or(0)
}

pub fn operation_of(order: &Order) -> Operation {
    let agent = order.agent.clone().unwrap_or_default();
    Operation {
        resource: order.resource.clone(),
        agent: AgentName {
            class: agent.class,
            provider: Some(agent.provider).filter(|p| !p.is_empty()),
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
