//! The timer of the main loop.
//!
//! The loop's deadline changes with nearly every input, and is rarely reached. Resetting a tokio timer wakes the timer
//! thread, so this one is reset only when it would otherwise fire too late.

use std::future::pending;
use std::pin::Pin;
use std::time::{Duration, Instant};

use tokio::time::Sleep;

/// Fires at the deadline that was set last.
pub struct Alarm {
    wanted: Option<Instant>,
    /// Expires at or before `wanted`.
    timer: Pin<Box<Sleep>>,
}

impl Alarm {
    /// An alarm without a deadline.
    pub fn new() -> Alarm {
        Alarm { wanted: None, timer: Box::pin(tokio::time::sleep(Duration::ZERO)) }
    }

    /// Replaces the deadline; `None` clears it.
    pub fn set(&mut self, at: Option<Instant>) {
        self.wanted = at;
        if let Some(at) = at.filter(|at| *at < self.timer.deadline().into_std()) {
            self.timer.as_mut().reset(at.into());
        }
    }

    /// Waits for the deadline. Cancel-safe.
    pub async fn rings(&mut self) {
        let Some(at) = self.wanted else { return pending().await };
        self.timer.as_mut().await;
        if self.timer.deadline().into_std() < at {
            self.timer.as_mut().reset(at.into());
            self.timer.as_mut().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_rings_at_the_time_that_was_set_last() {
        let mut alarm = Alarm::new();
        let after = |ms| Instant::now() + Duration::from_millis(ms);
        // A time that is earlier than the one before, and one that is later.
        for (first, last) in [(after(3_600_000), after(10)), (after(15), after(40))] {
            alarm.set(Some(first));
            let _ = tokio::time::timeout(Duration::from_millis(1), alarm.rings()).await;
            alarm.set(Some(last));
            tokio::time::timeout(Duration::from_secs(600), alarm.rings()).await.unwrap();
            assert!(Instant::now() >= last);
        }
        alarm.set(None);
        assert!(tokio::time::timeout(Duration::from_millis(5), alarm.rings()).await.is_err());
    }
}
