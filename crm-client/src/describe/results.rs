//! The results of operations.

use std::collections::BTreeSet;

use crm_core::scheduler::model::{Cluster, History, HistoryOp, Release, Task};
use crm_core::transition::OpKey;

use super::time::{ctime, duration_in};

/// A probe that found that the resource cannot be here at all: not installed, or not usable as
/// configured. It shows with the resource and not as a failure.
pub fn is_masked(op: &HistoryOp) -> bool {
    op.is_probe() && (matches!(op.rc, 2 | 5) || op.status == 7)
}

/// Words for an exit code (O-131).
pub fn result_text(rc: i32) -> &'static str {
    match rc {
        0 => "ok",
        1 => "error",
        2 => "invalid parameter",
        3 => "unimplemented feature",
        4 => "insufficient privileges",
        5 => "not installed",
        6 => "not configured",
        7 => "not running",
        8 => "promoted",
        9 => "promoted (failed)",
        189 => "not supported (DEPRECATED STATUS)",
        190 => "OCF_DEGRADED",
        191 => "promoted (degraded)",
        192 => "cancelled (DEPRECATED STATUS)",
        193 => "unknown",
        194 => "not supported (DEPRECATED STATUS)",
        195 => "interrupted by signal (DEPRECATED STATUS)",
        196 => "pending (DEPRECATED STATUS)",
        197 => "cancelled (DEPRECATED STATUS)",
        198 => "timeout (DEPRECATED STATUS)",
        199 => "other error (DEPRECATED STATUS)",
        _ => "unknown",
    }
}

/// The same in the words of the cluster's release.
pub fn exit_text(release: Release, rc: i32) -> &'static str {
    match (release, u8::try_from(rc)) {
        (Release::V3, Ok(rc)) => exit_status_text(rc),
        (Release::V3, Err(_)) => "Unknown exit status",
        _ => result_text(rc),
    }
}

/// Pacemaker's words for the exit status of a command, which release 3 also uses for agents.
pub fn exit_status_text(status: u8) -> &'static str {
    match status {
        0 => "OK",
        1 => "Error occurred",
        2 => "Invalid parameter",
        3 => "Unimplemented",
        4 | 77 => "Insufficient privileges",
        5 => "Not installed",
        6 => "Not configured",
        7 => "Not running",
        8 => "Promoted",
        9 => "Failed in promoted role",
        64 => "Incorrect usage",
        65 => "Invalid data given",
        66 => "Input file not available",
        67 => "User does not exist",
        68 => "Host does not exist",
        69 => "Necessary service unavailable",
        70 => "Internal software bug",
        71 => "Operating system error occurred",
        72 => "System file not available",
        73 => "Cannot create output file",
        74 => "I/O error occurred",
        75 => "Temporary failure, try again",
        76 => "Protocol violated",
        78 => "Invalid configuration",
        100 => "Fatal error occurred, will not respawn",
        101 => "System panic required",
        102 => "Not connected",
        103 => "Update was older than existing configuration",
        104 => "Digest mismatch",
        105 => "No such object",
        106 => "Quorum required",
        107 => "Operation not safe",
        108 => "Requested item already exists",
        109 => "Multiple items match request",
        110 => "Requested item has expired",
        111 => "Requested item is not yet in effect",
        112 => "Could not determine status",
        113 => "Not applicable under current conditions",
        114 => "DC is not yet elected",
        124 => "Timeout occurred",
        190 => "Service is active but might fail soon",
        191 => "Service is promoted but might fail soon",
        193 => "No exit status available",
        129..=254 => "Interrupted by signal",
        255 => "Error occurred",
        _ => "Unknown exit status",
    }
}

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

/// The failed operations that are shown, with their histories.
pub fn failed_operations(cluster: &Cluster) -> impl Iterator<Item = (&History, &HistoryOp)> {
    let mut nameless = BTreeSet::new();
    cluster.failed_ops.iter().filter_map(move |failed| {
        let history = &cluster[failed.history];
        let op = history.ops.get(failed.op)?;
        // Pacemaker 2 identifies them by their keys. Releases before 1.0 wrote none; it lists the first of those on
        // each node.
        if cluster.release < Release::V3 && !op.has_key && !nameless.insert(history.node) {
            return None;
        }
        (!is_masked(op)).then_some((history, op))
    })
}

/// The resource and the action of an operation.
fn names(op: &HistoryOp) -> (&str, &str) {
    let key = OpKey::parse(&op.key);
    let resource = key.map_or(&*op.key, |k| k.resource);
    let task = match &op.task {
        Some(Task::Monitor) if op.interval == 0 => "probe",
        Some(task) => task.as_str(),
        None => key.map_or("", |k| k.task),
    };
    (resource, task)
}

/// A failed operation in a few words, without the agent's own.
pub fn failure_summary(cluster: &Cluster, op: &HistoryOp, node: &str) -> String {
    let (resource, task) = names(op);
    format!("{task} of {resource} failed on {node} ({})", outcome(cluster, op))
}

/// A failed operation without its node and its time, so that equal failures read the same.
pub fn failure_statement(cluster: &Cluster, op: &HistoryOp) -> String {
    let (resource, task) = names(op);
    let failure = format!("{task} of {resource} failed ({})", outcome(cluster, op));

    match op.rare().exit_reason.as_deref() {
        None | Some("") => failure,
        Some(reason) => format!("{failure}: {reason}"),
    }
}

fn outcome(cluster: &Cluster, op: &HistoryOp) -> String {
    let words = match op.status {
        0 => exit_text(cluster.release, op.rc),
        status => status_words(cluster.release, status),
    };
    words.to_lowercase()
}

/// A failed operation as a sentence.
pub fn failure_text(cluster: &Cluster, op: &HistoryOp, node: &str) -> String {
    let (resource, task) = names(op);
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
