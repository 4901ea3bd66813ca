//! What the service manager is told (sd_notify): that the node is ready, and that its supervisor lives.
//! Without one nobody listens, and that is no fault.

use std::time::Duration;

use crm_service::manager::{self, NotifyState};

/// The daemon answers.
pub(crate) fn ready(node: &str) {
    let status = format!("{node} is a node of the cluster; 'crm status' shows its state");
    manager::notify(&[NotifyState::Ready, NotifyState::Status(&status)]);
}

/// The daemon starts only after `delay`, which must not count against the unit's `TimeoutStartSec=`.
pub(crate) fn start_is_delayed(delay: Duration) {
    /// The time for the start itself.
    const START: Duration = Duration::from_secs(60);
    // `NotifyState::ExtendTimeoutUsec` is limited to 71 minutes.
    let extension = format!("EXTEND_TIMEOUT_USEC={}", delay.saturating_add(START).as_micros());
    let status = format!("waiting {} s for SBD_DELAY_START", delay.as_secs());
    manager::notify(&[NotifyState::Custom(&extension), NotifyState::Status(&status)]);
}

/// Tells the service manager in time that this process goes round its loop (`WatchdogSec=`).
pub(crate) struct Heartbeat {
    /// Half of what it waits for; none if it does not watch.
    every: Option<Duration>,
    next: Duration,
}

impl Heartbeat {
    /// As often as the service manager has asked for in the environment.
    pub(crate) fn asked_for() -> Heartbeat {
        Heartbeat::every(manager::watchdog_timeout().map(|within| within / 2))
    }

    fn every(every: Option<Duration>) -> Heartbeat {
        Heartbeat { every, next: Duration::ZERO }
    }

    /// How long the loop may sleep at most.
    pub(crate) fn left(&self, now: Duration) -> Duration {
        self.every.map_or(Duration::MAX, |_| self.next.saturating_sub(now))
    }

    /// Whether it is time for a sign of life; asked once a round.
    fn is_due(&mut self, now: Duration) -> bool {
        let Some(every) = self.every.filter(|_| now >= self.next) else { return false };
        self.next = now + every;
        true
    }

    /// Gives a sign of life if it is time for one.
    pub(crate) fn beat(&mut self, now: Duration) {
        if self.is_due(now) {
            manager::notify(&[NotifyState::Watchdog]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sign_of_life_is_due_twice_in_the_time_that_is_waited_for() {
        let second = Duration::from_secs(1);
        let mut heart = Heartbeat::every(Some(5 * second));
        assert!(heart.is_due(second) && !heart.is_due(2 * second));
        assert_eq!(heart.left(2 * second), 4 * second);
        assert!(heart.is_due(7 * second), "a loop that came late still says that it lives");
        assert_eq!(heart.left(20 * second), Duration::ZERO);
    }

    #[test]
    fn nobody_watches_without_a_service_manager() {
        let mut heart = Heartbeat::every(None);
        assert!(!heart.is_due(Duration::from_secs(100)));
        assert_eq!(heart.left(Duration::ZERO), Duration::MAX);
    }
}
