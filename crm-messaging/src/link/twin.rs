//! Detects a second machine that has the ID and the address of a peer, such as a cloned virtual machine.
//!
//! Challenges reach only one of the two, so the other cannot prove itself. The evidence is that two sessions keep counting.

use std::time::Duration;

use super::header::SessionId;
use crate::totem::Time;

const INTERVAL: Duration = Duration::from_secs(1);

/// The session of a peer that was last seen beside the accepted one.
pub(super) struct OtherSession {
    id: SessionId,
    /// Its counter and that of the accepted session, at the time `since`.
    counters: (u64, u64),
    since: Time,
}

impl OtherSession {
    pub(super) fn new(id: SessionId, counters: (u64, u64), now: Time) -> OtherSession {
        OtherSession { id, counters, since: now }
    }

    /// Takes an authentic packet of a session that is not accepted. Returns true once per interval while both count.
    pub(super) fn observe(&mut self, id: SessionId, counters: (u64, u64), now: Time) -> bool {
        let have_counted = id == self.id
            && now.since(self.since) >= INTERVAL
            && counters.0 > self.counters.0
            && counters.1 > self.counters.1;
        if have_counted || id != self.id {
            *self = OtherSession::new(id, counters, now);
        }
        have_counted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_sessions_that_both_count_are_twins() {
        let at = |seconds| Time::since_start(Duration::from_secs(seconds));
        let id = SessionId([1; 16]);
        let mut other = OtherSession::new(id, (100, 5), at(0));
        assert!(!other.observe(id, (101, 6), at(0)), "a late packet");
        assert!(!other.observe(id, (90, 50), at(2)), "a recording");
        assert!(other.observe(id, (150, 50), at(2)));
        assert!(!other.observe(id, (200, 50), at(4)), "the accepted session has ended");
    }
}
