//! The time that a request to a fence device has left. Waiting for other agents does not count against its timeout.

use std::time::Duration;

use tokio::time::Instant;

use super::Purpose;

/// How much later than its timeout a fencing may end because it has waited. The coordinator gives up on an order 5 s
/// after the timeout. It may then place resources on a target that has rejoined, so the agent must be dead by then.
const MAX_OVERRUN: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    pub timeout: Duration,
    /// The duration of the tries that count, and of the pauses between them.
    pub used: Duration,
    /// When the request ends, however long it has waited.
    pub deadline: Option<Instant>,
}

impl Budget {
    pub fn new(purpose: Purpose, timeout: Duration, now: Instant) -> Budget {
        let is_part_of_fencing = matches!(purpose, Purpose::Lookup | Purpose::Fencing);
        let deadline = is_part_of_fencing.then(|| now + timeout + MAX_OVERRUN);
        Budget { timeout, used: Duration::ZERO, deadline }
    }

    pub fn left(&self, now: Instant) -> Duration {
        let unused = self.timeout.saturating_sub(self.used);
        self.deadline.map_or(unused, |deadline| unused.min(deadline.duration_since(now)))
    }

    /// With less than a third of the time, another try would be cut off.
    pub fn allows_retry(&self, now: Instant) -> bool {
        self.left(now) > self.timeout.mul_f64(0.3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds that are left of a timeout of 60 s.
    fn left(purpose: Purpose, waited: u64, used: u64) -> u64 {
        let start = Instant::now();
        let mut budget = Budget::new(purpose, Duration::from_secs(60), start);
        budget.used = Duration::from_secs(used);
        budget.left(start + Duration::from_secs(waited + used)).as_secs()
    }

    #[test]
    fn waiting_does_not_count() {
        assert_eq!(left(Purpose::Check, 900, 10), 50);
        assert_eq!(left(Purpose::PowerOn, 900, 0), 60);
        assert_eq!(left(Purpose::Fencing, 3, 10), 50);
    }

    #[test]
    fn a_fencing_ends_before_the_coordinator_gives_up_on_it() {
        assert_eq!(left(Purpose::Fencing, 40, 0), 23);
        assert_eq!(left(Purpose::Fencing, 70, 0), 0);
    }
}
