//! Since when a resource has been in its current state.
//!
//! The time is derived from the operation histories in the CIB, so it is the same on every node, and needs no storage.
//!
//! A history ([`Record`]) has the operations of one resource on one node, as in `lrm_resource`. The state dates from
//! the last operation in it that changed the resource's role, or from the probe that first found the resource.

use crm_core::scheduler::model::{HistoryOp, Record, Task};

// The OCF exit codes that indicate a state.
const OCF_SUCCESS: i32 = 0;
const OCF_NOT_RUNNING: i32 = 7;
const OCF_RUNNING_PROMOTED: i32 = 8;

/// What brought a resource into its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A stop, or a probe that found nothing.
    Stopped,
    /// A start.
    Started,
    /// It arrived by live migration.
    Migrated,
    /// A promotion.
    Promoted,
    /// A demotion.
    Demoted,
    /// A probe found it running, so it was started at some earlier time.
    Found,
}

/// A change of state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Since {
    /// When, in seconds of the epoch.
    pub at_s: i64,
    /// The operation that caused it.
    pub cause: Cause,
}

/// The last change of state in the history of a resource on one node. `None` if the history has no dated change.
pub fn of(history: &Record) -> Option<Since> {
    // The latest change is chosen by call ID, which only grows, whereas the clock can jump.
    let changes = history.ops.iter().filter_map(|op| Some((op.call, change(op)?)));
    let (_, latest) = changes.max_by_key(|(call, _)| *call)?;
    Some(latest)
}

/// The change that an entry of the history stands for. Failures and recurring monitors are not changes.
fn change(op: &HistoryOp) -> Option<Since> {
    let cause = match (op.task.as_ref()?, op.rc) {
        (Task::Start, OCF_SUCCESS) => Cause::Started,
        (Task::Stop, OCF_SUCCESS) => Cause::Stopped,
        (Task::Promote, OCF_SUCCESS) => Cause::Promoted,
        (Task::Demote, OCF_SUCCESS) => Cause::Demoted,
        (Task::MigrateFrom, OCF_SUCCESS) => Cause::Migrated,
        // This is the source of a live migration, which the resource has left.
        (Task::MigrateTo, OCF_SUCCESS) => Cause::Stopped,
        (Task::Monitor, OCF_SUCCESS | OCF_RUNNING_PROMOTED) if op.is_probe() => Cause::Found,
        (Task::Monitor, OCF_NOT_RUNNING) if op.is_probe() => Cause::Stopped,
        _ => return None,
    };
    Some(Since { at_s: op.last_change?, cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(ops: &[(Task, i32, u32)]) -> Record {
        let op = |(at, (task, rc, interval)): (usize, &(Task, i32, u32))| {
            let mut op = HistoryOp::default();
            op.task = Some(task.clone());
            op.rc = *rc;
            op.interval = *interval;
            op.call = i64::try_from(at).unwrap();
            op.last_change = Some(1000 + i64::try_from(at).unwrap());
            op
        };
        Record {
            id: "db".into(),
            class: None,
            provider: None,
            kind: None,
            container: None,
            shutdown_lock: 0,
            ops: ops.iter().enumerate().map(op).collect(),
            last_start: None,
            last_stop: None,
        }
    }

    #[test]
    fn the_newest_change_counts_and_failures_and_monitors_do_not() {
        let of = |ops: &[_]| of(&history(ops)).map(|since| (since.at_s, since.cause));
        let promoted = [(Task::Start, 0, 0), (Task::Promote, 0, 0), (Task::Monitor, 8, 10_000)];
        assert_eq!(of(&promoted), Some((1001, Cause::Promoted)));
        let stopped = [(Task::Monitor, 0, 0), (Task::Stop, 0, 0), (Task::Start, 1, 0)];
        assert_eq!(of(&stopped), Some((1001, Cause::Stopped)));
        assert_eq!(of(&[(Task::Monitor, 8, 0)]), Some((1000, Cause::Found)));
        assert_eq!(of(&[]), None);
    }
}
