//! Group commit: decides when the controller accepts further client requests.
//!
//! A batch of changes costs the ring and the disks little more than a single change. While changes are in flight, new
//! requests therefore wait and form the next batch. A lone client never waits, since its last change has been answered.

use std::collections::BTreeSet;
use std::time::Duration;

use crmd_core::controller::RequestId;

/// The longest that a batch holds back new requests. A change that takes longer is stuck, and must not delay the
/// others.
const MAX_WAIT: Duration = Duration::from_millis(10);

/// How long requests are still held back after a large batch has been answered. Its clients send their next commits one
/// by one, and without this wait the first of them would form a batch alone.
const REGROUP: Duration = Duration::from_millis(1);

/// The number of commits from which a batch is large. After a smaller one, [`REGROUP`] would cost more than it saves.
const MIN_COMMITS: usize = 4;

/// Whether a change has to be written to disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// A commit or an update of a permanent attribute, which is written to disk.
    Commit,
    /// An update of a transient attribute, which is not.
    Transient,
}

/// The changes that the controller has accepted together.
#[derive(Debug, Default)]
pub struct Batch {
    unanswered: BTreeSet<RequestId>,
    /// How many of the changes go to the disk, including the answered ones.
    commits: usize,
    /// New requests wait until this time.
    hold_until: Duration,
}

impl Batch {
    /// Records that the controller has accepted a change.
    pub fn add(&mut self, change: RequestId, kind: ChangeKind, now: Duration) {
        let starts_new_batch = self.unanswered.is_empty() || now >= self.hold_until;
        if starts_new_batch {
            *self = Batch { hold_until: now + MAX_WAIT, ..Batch::default() };
        }

        self.unanswered.insert(change);
        if kind == ChangeKind::Commit {
            self.commits += 1;
        }
    }

    /// Records that the controller has answered a request.
    pub fn answered(&mut self, request: RequestId, now: Duration) {
        let was_in_batch = self.unanswered.remove(&request);
        if was_in_batch && self.unanswered.is_empty() {
            self.hold_until = if self.commits >= MIN_COMMITS { now + REGROUP } else { now };
        }
    }

    /// The latest time until which new requests wait, or `None` if they are accepted at once.
    pub fn holds_until(&self, now: Duration) -> Option<Duration> {
        (now < self.hold_until).then_some(self.hold_until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_wait_for_answers_but_not_for_a_change_that_is_stuck() {
        let mut batch = Batch::default();
        batch.add(RequestId(1), ChangeKind::Commit, Duration::ZERO);
        batch.add(RequestId(2), ChangeKind::Commit, Duration::ZERO);
        batch.answered(RequestId(1), Duration::ZERO);
        assert_eq!(batch.holds_until(Duration::ZERO), Some(MAX_WAIT));
        assert_eq!(batch.holds_until(MAX_WAIT), None);
        batch.add(RequestId(3), ChangeKind::Commit, MAX_WAIT);
        batch.answered(RequestId(3), MAX_WAIT);
        assert_eq!(batch.holds_until(MAX_WAIT), None);
    }

    #[test]
    fn a_crowd_of_committing_clients_is_waited_for() {
        for (kind, until) in [(ChangeKind::Commit, Some(REGROUP)), (ChangeKind::Transient, None)] {
            let mut batch = Batch::default();
            let requests = || (0..MIN_COMMITS as u64).map(RequestId);
            requests().for_each(|id| batch.add(id, kind, Duration::ZERO));
            requests().for_each(|id| batch.answered(id, Duration::ZERO));
            assert_eq!(batch.holds_until(Duration::ZERO), until);
        }
    }
}
