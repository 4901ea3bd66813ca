//! Distinguishes a server that is recovering from one that hangs in its start.
//!
//! A crash recovery can take very long, so its duration proves nothing. The start instead samples the [`Work`] of the
//! server's processes, and [`Stall`] reports when neither their I/O nor their processor time has grown enough for
//! `start_stall_timeout`.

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
        let ticks: u64 = processes.iter().filter_map(|pid| processor_ticks(*pid)).sum();
        let processor = Duration::from_millis(ticks.saturating_mul(TICK_MS));
        let bytes = processes.iter().map(|pid| io_total(*pid)).sum();

        Self { bytes, log_length, processor }
    }

    /// Whether data was read or written since an earlier sample.
    fn has_moved_data_since(&self, earlier: &Self) -> bool {
        match (self.bytes, earlier.bytes) {
            (Some(bytes), Some(earlier_bytes)) => bytes.abs_diff(earlier_bytes) >= BYTES,
            _ => self.bytes != earlier.bytes || self.log_length != earlier.log_length,
        }
    }
}

/// The sum of all of a process's counters for input and output.
fn io_total(pid: i32) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    Some(sum_of_numbers(text.split_whitespace()))
}

/// The user and system time of a process.
fn processor_ticks(pid: i32) -> Option<u64> {
    /// The index of `utime` among the fields after the command's name. `stime` follows it.
    const UTIME: usize = 11;

    let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, fields) = text.rsplit_once(')')?;
    Some(sum_of_numbers(fields.split_whitespace().skip(UTIME).take(2)))
}

fn sum_of_numbers<'a>(words: impl Iterator<Item = &'a str>) -> u64 {
    words.filter_map(|word| word.parse::<u64>().ok()).sum()
}

/// Remembers the last progress of a start.
pub struct Stall {
    limit: Duration,
    /// The last sample that showed progress.
    last_work: Work,
    /// The time of that sample since the start began.
    progressed_at: Duration,
}

impl Stall {
    /// For a start that may pause for `limit`.
    pub fn new(limit: Duration) -> Self {
        Self { limit, last_work: Work::default(), progressed_at: Duration::ZERO }
    }

    /// Takes a sample, `elapsed` after the start began, and returns whether the pause is too long.
    pub fn observe(&mut self, work: Work, elapsed: Duration) -> bool {
        let processor_time = work.processor.abs_diff(self.last_work.processor);
        let has_progressed = work.has_moved_data_since(&self.last_work)
            || processor_time >= self.limit.mul_f64(PROCESSOR_SHARE);
        if has_progressed {
            self.last_work = work;
            self.progressed_at = elapsed;
        }

        elapsed.saturating_sub(self.progressed_at) >= self.limit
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
