//! Waits for something that the host or the cluster does not announce.

use std::thread::sleep;
use std::time::{Duration, Instant};

pub const POLL: Duration = Duration::from_millis(100);

/// Polls until a condition holds, and returns whether it has within the limit.
pub fn until(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + limit;
    while !holds() {
        if Instant::now() >= end {
            return false;
        }
        sleep(POLL);
    }
    true
}
