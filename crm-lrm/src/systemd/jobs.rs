//! Recognizes a job that waits for the daemon, which in turn waits for that job. No I/O.
//!
//! Managed units are ordered before the daemon's unit through [`TARGET`], so that at shutdown systemd leaves them to the cluster. The same
//! order holds back the jobs that the daemon itself requests during the shutdown.

use std::collections::{BTreeMap, BTreeSet};

/// The units in which an executor runs.
pub(super) const DAEMON_UNITS: [&str; 2] = ["crm.service", "crm-remoted.service"];

/// Orders managed units before the daemon at shutdown, but not when both restart.
pub(super) const TARGET: &str = "crm-resources.target";

/// A part of systemd's job queue.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The jobs of [`DAEMON_UNITS`].
    pub daemon: BTreeSet<u32>,
    /// For each job, those that must finish first.
    pub blockers: BTreeMap<u32, Vec<u32>>,
}

impl Queue {
    /// Whether a job waits, and only for jobs that cannot finish before the daemon has exited. Any other blocker is
    /// a dependency that systemd is working on, and must be respected.
    pub(super) fn is_deadlocked(&self, job: u32) -> bool {
        let blockers = self.blockers.get(&job).map_or(&[][..], Vec::as_slice);
        !blockers.is_empty() && blockers.iter().all(|blocker| self.needs_daemon(*blocker))
    }

    fn needs_daemon(&self, job: u32) -> bool {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![job]);
        while let Some(job) = pending.pop() {
            if self.daemon.contains(&job) {
                return true;
            }
            if seen.insert(job) {
                pending.extend(self.blockers.get(&job).into_iter().flatten());
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blockers_that_need_the_daemon_are_a_deadlock() {
        let blockers = [
            (2, vec![1]),
            (3, vec![1, 2]),
            (4, vec![3]),
            (5, vec![1, 9]),
            (6, vec![7]),
            (7, vec![6]),
        ];
        let queue = Queue { daemon: [1].into(), blockers: blockers.into() };
        let deadlocked: Vec<u32> = (2..10).filter(|job| queue.is_deadlocked(*job)).collect();
        assert_eq!(deadlocked, [2, 3, 4]);
    }
}
