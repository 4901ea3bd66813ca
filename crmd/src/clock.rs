//! The wall clock, and the time since the boot.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Milliseconds since the epoch.
pub fn wall_ms() -> u64 {
    let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The time since the machine was booted.
pub(crate) fn uptime() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    Duration::try_from_secs_f64(text.split(' ').next()?.parse().ok()?).ok()
}

/// A lower bound of the time since this node booted. It counts from the start of process 1, because a container shares the
/// kernel's uptime with its host.
pub(crate) fn age_of_boot() -> Option<Duration> {
    uptime()?.checked_sub(started_by(&std::fs::read_to_string("/proc/1/stat").ok()?)?)
}

/// The start time in a process's `stat` file, rounded up.
fn started_by(stat: &str) -> Option<Duration> {
    const TICK_MS: u64 = 10;
    // It is field 22. Field 2 is a name in parentheses, which may contain anything.
    let ticks: u64 = stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
    Some(Duration::from_millis(ticks.checked_add(1)?.checked_mul(TICK_MS)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_time_follows_a_name_with_spaces_and_parentheses() {
        let stat = "1 (a) b) S 0 1 1 0 -1 4194560 9 8 7 6 5 4 3 2 20 0 1 0 1234 171 3";
        assert_eq!(started_by(stat), Some(Duration::from_millis(12_350)));
        assert_eq!(started_by("1 (init) S 0"), None);
    }
}
