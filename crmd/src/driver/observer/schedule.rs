//! When one duty of the observer runs: once the cluster is quiet after a change, and otherwise periodically. The pauses
//! grow with the duty's cost, so that a large cluster spends no greater share of a processor on it.

use std::time::Duration;

/// A periodic run waits for this many times the processor time of the previous one.
const IDLE_FACTOR: u32 = 200;
/// The same for a run after a change, up to [`MAX_REST`].
const BUSY_FACTOR: u32 = 10;
const MAX_REST: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// How long nothing must have changed.
    pub quiet: Duration,
    /// How long further changes can postpone a run.
    pub max_delay: Duration,
    pub period: Duration,
}

#[derive(Debug)]
pub struct Schedule {
    pace: Pace,
    /// The times of the first and the last change since the last run began.
    changes: Option<(Duration, Duration)>,
    periodic_at: Duration,
    rests_until: Duration,
    running_since: Option<Duration>,
}

impl Schedule {
    pub fn new(pace: Pace, first_at: Duration) -> Schedule {
        Schedule {
            pace,
            changes: None,
            periodic_at: first_at,
            rests_until: Duration::ZERO,
            running_since: None,
        }
    }

    pub fn note_change(&mut self, now: Duration) {
        self.changes.get_or_insert((now, now)).1 = now;
    }

    pub fn running_since(&self) -> Option<Duration> {
        self.running_since
    }

    pub fn is_due(&self, now: Duration) -> bool {
        let Pace { quiet, max_delay, .. } = self.pace;
        let at = self
            .changes
            .map_or(self.periodic_at, |(first, last)| (last + quiet).min(first + max_delay));
        self.running_since.is_none() && now >= at.max(self.rests_until)
    }

    pub fn begin(&mut self, now: Duration) {
        (self.changes, self.running_since) = (None, Some(now));
    }

    pub fn end(&mut self, now: Duration, cpu: Duration, again_in: Option<Duration>) {
        let period = self.pace.period.max(cpu * IDLE_FACTOR);
        self.periodic_at = now + again_in.map_or(period, |time| time.min(period));
        (self.rests_until, self.running_since) = (now + (cpu * BUSY_FACTOR).min(MAX_REST), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a duty runs.
    fn runs(cpu_ms: u64, changes: std::ops::Range<u64>, until: u64) -> Vec<u64> {
        let [quiet, max_delay, period] = [2, 10, 30].map(Duration::from_secs);
        let mut schedule = Schedule::new(Pace { quiet, max_delay, period }, Duration::ZERO);
        let runs_at = |second: &u64| {
            let now = Duration::from_secs(*second);
            if changes.contains(second) {
                schedule.note_change(now);
            }
            let is_due = schedule.is_due(now);
            if is_due {
                schedule.begin(now);
                schedule.end(now, Duration::from_millis(cpu_ms), None);
            }
            is_due
        };
        (0..until).filter(runs_at).collect()
    }

    #[test]
    fn a_run_keeps_out_of_a_failover_but_not_for_ever() {
        assert_eq!(runs(10, 29..33, 70), [0, 34, 64]);
        assert_eq!(runs(10, 5..20, 30), [0, 15, 21]);
    }

    #[test]
    fn an_expensive_duty_takes_half_a_percent_of_an_idle_processor() {
        assert_eq!(runs(1000, 0..0, 500), [0, 200, 400]);
    }
}
