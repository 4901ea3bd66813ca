//! When the controller takes further requests of clients.
//!
//! A batch of changes costs the ring and the disks hardly more than one change does. So while changes are under way, new
//! requests wait and then go together. A client that is alone never waits: its last change has been answered.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::controller::RequestId;

/// A change that takes longer is stuck, and must not hold up the others.
const LONGEST: Duration = Duration::from_millis(10);

/// The changes that were taken last and have no answer yet.
#[derive(Debug, Default)]
pub struct Batch {
    open: BTreeSet<RequestId>,
    until: Duration,
}

impl Batch {
    /// The controller takes a change.
    pub fn add(&mut self, change: RequestId, now: Duration) {
        if self.holds_until(now).is_none() {
            *self = Batch { open: BTreeSet::new(), until: now + LONGEST };
        }
        self.open.insert(change);
    }

    /// The controller answers a request.
    pub fn answered(&mut self, request: RequestId) {
        self.open.remove(&request);
    }

    /// Until when new requests wait at most, if they do.
    pub fn holds_until(&self, now: Duration) -> Option<Duration> {
        (!self.open.is_empty() && now < self.until).then_some(self.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_wait_for_answers_but_not_for_a_change_that_is_stuck() {
        let mut batch = Batch::default();
        batch.add(RequestId(1), Duration::ZERO);
        batch.add(RequestId(2), Duration::ZERO);
        batch.answered(RequestId(1));
        assert_eq!(batch.holds_until(Duration::ZERO), Some(LONGEST));
        assert_eq!(batch.holds_until(LONGEST), None);
        batch.add(RequestId(3), LONGEST);
        batch.answered(RequestId(3));
        assert_eq!(batch.holds_until(LONGEST), None);
    }
}
