//! When the controller takes further requests of clients.
//!
//! A batch of changes costs the ring and the disks hardly more than one change does. So while changes are under way, new
//! requests wait and then go together. A client that is alone never waits: its last change has been answered.

use std::collections::BTreeSet;
use std::time::Duration;

use crmd_core::controller::RequestId;

/// A change that takes longer is stuck, and must not hold up the others.
const LONGEST: Duration = Duration::from_millis(10);

/// Clients that were answered together send their next commits one by one. The batch waits so long for them, or the
/// first one would have the disks to itself.
const REGROUP: Duration = Duration::from_millis(1);
/// With fewer commits in a batch, the wait would cost more than it saves.
const CROWD: usize = 4;

/// The changes that were taken last and have no answer yet.
#[derive(Debug, Default)]
pub struct Batch {
    open: BTreeSet<RequestId>,
    /// How many of the changes go to the disk.
    commits: usize,
    until: Duration,
}

impl Batch {
    /// The controller takes a change.
    pub fn add(&mut self, change: RequestId, is_commit: bool, now: Duration) {
        if self.open.is_empty() || now >= self.until {
            *self = Batch { until: now + LONGEST, ..Batch::default() };
        }
        self.open.insert(change);
        self.commits += usize::from(is_commit);
    }

    /// The controller answers a request.
    pub fn answered(&mut self, request: RequestId, now: Duration) {
        if self.open.remove(&request) && self.open.is_empty() {
            self.until = if self.commits >= CROWD { now + REGROUP } else { now };
        }
    }

    /// Until when new requests wait at most, if they do.
    pub fn holds_until(&self, now: Duration) -> Option<Duration> {
        (now < self.until).then_some(self.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_wait_for_answers_but_not_for_a_change_that_is_stuck() {
        let mut batch = Batch::default();
        batch.add(RequestId(1), true, Duration::ZERO);
        batch.add(RequestId(2), true, Duration::ZERO);
        batch.answered(RequestId(1), Duration::ZERO);
        assert_eq!(batch.holds_until(Duration::ZERO), Some(LONGEST));
        assert_eq!(batch.holds_until(LONGEST), None);
        batch.add(RequestId(3), true, LONGEST);
        batch.answered(RequestId(3), LONGEST);
        assert_eq!(batch.holds_until(LONGEST), None);
    }

    #[test]
    fn a_crowd_of_committing_clients_is_waited_for() {
        for (is_commit, until) in [(true, Some(REGROUP)), (false, None)] {
            let mut batch = Batch::default();
            let requests = || (0..CROWD as u64).map(RequestId);
            requests().for_each(|id| batch.add(id, is_commit, Duration::ZERO));
            requests().for_each(|id| batch.answered(id, Duration::ZERO));
            assert_eq!(batch.holds_until(Duration::ZERO), until);
        }
    }
}
