//! Group commit: decides when the controller accepts further client requests.
//!
//! A batch of changes costs the ring and the disks little more than a single change. While changes are in flight, new
//! requests therefore wait and form the next batch. A lone client never waits, since its last change has been answered.

use std::collections::BTreeSet;
use std::time::Duration;

use crmd_core::controller::RequestId;

/// A change that takes longer is stuck, and must not hold up the others.
const MAX_WAIT: Duration = Duration::from_millis(10);

/// Clients that were answered together send their next commits one by one. The batch waits so long for them, or the
/// first one would have the disks to itself.
const REGROUP: Duration = Duration::from_millis(1);
/// With fewer commits in a batch, the wait would cost more than it saves.
const MIN_COMMITS: usize = 4;

/// The unanswered changes of the current batch.
#[derive(Debug, Default)]
pub struct Batch {
    open: BTreeSet<RequestId>,
    /// How many of the changes go to the disk.
    commits: usize,
    until: Duration,
}

impl Batch {
    /// Records that the controller has accepted a change.
    pub fn add(&mut self, change: RequestId, is_commit: bool, now: Duration) {
        if self.open.is_empty() || now >= self.until {
            *self = Batch { until: now + MAX_WAIT, ..Batch::default() };
        }
        self.open.insert(change);
        self.commits += usize::from(is_commit);
    }

    /// Records that the controller has answered a request.
    pub fn answered(&mut self, request: RequestId, now: Duration) {
        if self.open.remove(&request) && self.open.is_empty() {
            self.until = if self.commits >= MIN_COMMITS { now + REGROUP } else { now };
        }
    }

    /// The latest time until which new requests wait, if they do.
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
        assert_eq!(batch.holds_until(Duration::ZERO), Some(MAX_WAIT));
        assert_eq!(batch.holds_until(MAX_WAIT), None);
        batch.add(RequestId(3), true, MAX_WAIT);
        batch.answered(RequestId(3), MAX_WAIT);
        assert_eq!(batch.holds_until(MAX_WAIT), None);
    }

    #[test]
    fn a_crowd_of_committing_clients_is_waited_for() {
        for (is_commit, until) in [(true, Some(REGROUP)), (false, None)] {
            let mut batch = Batch::default();
            let requests = || (0..MIN_COMMITS as u64).map(RequestId);
            requests().for_each(|id| batch.add(id, is_commit, Duration::ZERO));
            requests().for_each(|id| batch.answered(id, Duration::ZERO));
            assert_eq!(batch.holds_until(Duration::ZERO), until);
        }
    }
}
