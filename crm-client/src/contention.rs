//! Commits that compete. Each round has one winner, so the others pause for a random time and try again.

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

/// How long a commit keeps trying.
const LIMIT: Duration = Duration::from_secs(120);
/// The longest pause, in multiples of the time that an attempt takes, and absolutely.
const MAX_WINDOW: u32 = 16;
const MAX_PAUSE: Duration = Duration::from_secs(3);

/// The attempts of one commit.
pub struct Attempts {
    began: Instant,
    last_began: Instant,
    window: u32,
}

impl Attempts {
    /// Call it before the first attempt.
    pub fn begin() -> Attempts {
        let now = Instant::now();
        Attempts { began: now, last_began: now, window: 0 }
    }

    /// Pauses after another commit has come first. Returns whether to try again.
    pub fn pause(&mut self) -> bool {
        if self.began.elapsed() >= LIMIT || crate::sys::interrupted() {
            return false;
        }

        let longest = (self.last_began.elapsed() * self.window).min(MAX_PAUSE);
        let thousandths = RandomState::new().hash_one(self.window) % 1000;
        std::thread::sleep(longest / 1000 * u32::try_from(thousandths).unwrap_or(u32::MAX));

        self.window = (self.window * 2).clamp(2, MAX_WINDOW);
        self.last_began = Instant::now();
        true
    }
}
