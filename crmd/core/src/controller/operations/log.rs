//! The log entry for the result of an operation.

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_lrm::operation::{ExecutionStatus, ExitCode};
use crm_messaging::proto::peer::Result as OpResult;

use crate::controller::cib::calls;
use crate::controller::outbox::Outbox;
use crate::controller::recorder;

// The values of a result's `status`, which is Pacemaker's `op-status`.
const DONE: i32 = ExecutionStatus::Done as i32;
const CANCELLED: i32 = ExecutionStatus::Cancelled as i32;
const TIMEOUT: i32 = ExecutionStatus::Timeout as i32;
const NOT_SUPPORTED: i32 = ExecutionStatus::NotSupported as i32;
const ERROR: i32 = ExecutionStatus::Error as i32;
const NOT_INSTALLED: i32 = ExecutionStatus::NotInstalled as i32;
/// The status of an operation on a remote node whose connection has failed.
pub(super) const NOT_CONNECTED: i32 = 8;

/// Logs a result on the node called `name`. `cause` is the ID of the event that has ordered the operation.
pub(super) fn log_result(
    name: &str,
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
        describe_outcome(result),
        result.exec_ms
    );
    if failed && !result.exit_reason.is_empty() {
        text.push_str(&format!(": {}", result.exit_reason));
    }

    // The agent's class decides how late a monitor notices a failure. The log must show it even after the resource has
    // been deleted.
    let detail = match &result.agent {
        Some(agent) if failed && result.interval_ms > 0 => agent.class.clone(),
        _ => String::new(),
    };

    out.record(Entry {
        detail,
        id: recorder::result_id(name, result),
        causes: Vec::from_iter(cause),
        resource: result.resource.clone(),
        // A probe that finds its resource active is unexpected for the plan, but nothing has failed.
        failed: failed && !calls::is_discovery(result),
        action: result.operation.clone(),
        exit_code: Some(result.rc),
        duration_ms: result.exec_ms,
        interval_ms: result.interval_ms,
        reason: if failed { result.exit_reason.clone() } else { String::new() },
        timed_out: result.status == TIMEOUT,
        ..Entry::new(Code::Result, name, text)
    });
}

/// ` every 10s` in the largest unit that divides the interval; empty for an operation that does not recur.
pub fn every(interval_ms: u64) -> String {
    if interval_ms == 0 {
        return String::new();
    }

    for (unit_ms, unit) in [(3_600_000, "h"), (60_000, "min"), (1000, "s")] {
        if interval_ms.is_multiple_of(unit_ms) {
            return format!(" every {}{unit}", interval_ms / unit_ms);
        }
    }
    format!(" every {interval_ms}ms")
}

fn describe_outcome(result: &OpResult) -> String {
    match result.status {
        DONE | ERROR => describe_exit(ExitCode(result.rc)),
        CANCELLED => "cancelled".into(),
        TIMEOUT => "timed out".into(),
        NOT_SUPPORTED => "not supported".into(),
        NOT_INSTALLED => "not installed".into(),
        NOT_CONNECTED => "not connected".into(),
        other => format!("error {other}"),
    }
}

fn describe_exit(exit: ExitCode) -> String {
    match exit {
        ExitCode::OK => "ok".into(),
        ExitCode::NOT_RUNNING => "not running".into(),
        ExitCode::RUNNING_PROMOTED => "promoted".into(),
        ExitCode::DEGRADED => "degraded".into(),
        ExitCode::DEGRADED_PROMOTED => "promoted, but degraded".into(),
        ExitCode(rc) => format!("failed with {rc}"),
    }
}
