//! Tells a server that is recovering from one that hangs in its start.

use std::fs;
use std::time::Duration;

/// Less input and output than this is a message that is repeated, not work.
const BYTES: u64 = 64 << 10;
/// The timers of an idle server take less than this share of a processor.
const PROCESSOR_SHARE: f64 = 0.05;
/// The unit of the times in `/proc`.
const TICK_MS: u64 = 10;

/// What processes have done since they began.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    /// Unknown without `CAP_SYS_PTRACE`; the length of the log then stands in for it.
    bytes: Option<u64>,
    log_length: u64,
    processor: Duration,
}

impl Work {
    /// Reads the kernel's counters.
    pub fn of(processes: &[i32], log_length: u64) -> Self {
        let read = |pid: &i32, name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).ok();
        let number = |word: &str| word.parse::<u64>().ok();
        let bytes = |pid| Some(read(pid, "io")?.split_whitespace().filter_map(number).sum::<u64>());
        let ticks = |pid| {
            let text = read(pid, "stat")?;
            let times = text.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
            Some(times.filter_map(number).sum::<u64>())
        };
        let ticks: u64 = processes.iter().filter_map(ticks).sum();
        let processor = Duration::from_millis(ticks.saturating_mul(TICK_MS));
        Self { bytes: processes.iter().map(bytes).sum(), log_length, processor }
    }
}

/// Remembers the last progress of a start.
pub struct Stall {
    limit: Duration,
    last: (Work, Duration),
}

impl Stall {
    /// For a start that may pause for `limit`.
    pub fn new(limit: Duration) -> Self {
        Self { limit, last: Default::default() }
    }

    /// Takes a sample at a time since the start began, and returns whether the pause is too long.
    pub fn observe(&mut self, work: Work, now: Duration) -> bool {
        let before = self.last.0;
        let has_moved_data = match work.bytes.zip(before.bytes) {
            Some((bytes, earlier)) => bytes.abs_diff(earlier) >= BYTES,
            None => (work.bytes, work.log_length) != (before.bytes, before.log_length),
        };
        let computed = work.processor.abs_diff(before.processor);
        if has_moved_data || computed >= self.limit.mul_f64(PROCESSOR_SHARE) {
            self.last = (work, now);
        }
        now.saturating_sub(self.last.1) >= self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a server counts as stalled that does this much in each second of an hour.
    fn stalls_at(bytes: Option<u64>, logged: u64, milliseconds: u64) -> Option<u64> {
        let mut stall = Stall::new(Duration::from_secs(120));
        (0..3600).find(|&now| {
            let processor = Duration::from_millis(milliseconds * now);
            let work =
                Work { bytes: bytes.map(|it| it * now), log_length: logged * now, processor };
            stall.observe(work, Duration::from_secs(now))
        })
    }

    #[test]
    fn work_is_progress_and_idling_is_not() {
        assert_eq!(stalls_at(Some(16 << 10), 0, 0), None);
        assert_eq!(stalls_at(Some(0), 0, 200), None);
        assert_eq!(stalls_at(None, 5, 0), None);
        assert_eq!(stalls_at(Some(100), 100, 5), Some(120));
        assert_eq!(stalls_at(None, 0, 5), Some(120));
    }
}
