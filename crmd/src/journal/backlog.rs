//! How far the thread that writes is behind. Whoever reads the files waits for it, so that a command finds the
//! transition that has ended a moment before.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// So long a reader waits for a slow disk. After that it gets what is there.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct Jobs {
    queued: u64,
    /// Written, or given up because of an error.
    done: u64,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    jobs: Mutex<Jobs>,
    changed: Condvar,
}

impl Backlog {
    pub(super) fn note_queued(&self) {
        self.lock().queued += 1;
    }

    pub(super) fn note_done(&self, count: u64) {
        self.lock().done += count;
        self.changed.notify_all();
    }

    /// Waits for the jobs that have been queued so far, not for those that come meanwhile.
    pub(super) fn wait(&self) {
        let jobs = self.lock();
        let queued = jobs.queued;
        drop(self.changed.wait_timeout_while(jobs, PATIENCE, |jobs| jobs.done < queued));
    }

    fn lock(&self) -> MutexGuard<'_, Jobs> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
