//! Since when a resource is in its state, from the operation histories in the CIB: the same answer
//! on every node, and kept nowhere else.

use crm_core::scheduler::model::{HistoryOp, Record, Task};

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
    /// A probe found it running: it is older than that.
    Found,
}

/// A change of state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Since {
    /// When, in seconds of the epoch.
    pub at_s: i64,
    /// By what.
    pub cause: Cause,
}

/// Since when a resource is in its state on the node that has this history; none if nothing is known.
pub fn of(history: &Record) -> Option<Since> {
    // Numbers of calls grow with time and never jump as clocks do.
    let changes = history.ops.iter().filter_map(|op| Some((op.call, change(op)?)));
    changes.max_by_key(|(call, _)| *call).map(|(_, since)| since)
}

/// The change that an entry of the history stands for.
fn change(op: &HistoryOp) -> Option<Since> {
    let cause = match (op.task.as_ref()?, op.rc) {
        (Task::Start, 0) => Cause::Started,
        (Task::Stop, 0) => Cause::Stopped,
        (Task::Promote, 0) => Cause::Promoted,
        (Task::Demote, 0) => Cause::Demoted,
        (Task::MigrateFrom, 0) => Cause::Migrated,
        (Task::MigrateTo, 0) => Cause::Stopped,
        (Task::Monitor, 0 | 8) if op.is_probe() => Cause::Found,
        (Task::Monitor, 7) if op.is_probe() => Cause::Stopped,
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
