//! Detects transitions that keep repeating. That would violate invariant D7: without new input, scheduling converges.

use std::collections::VecDeque;
use std::time::Duration;

/// More transitions than this within [`LOOP_WINDOW`] count as a loop.
const LOOP_COUNT: usize = 100;
const LOOP_WINDOW: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(super) struct LoopDetector {
    /// When the last [`LOOP_COUNT`] transitions were counted, oldest first.
    counted_at: VecDeque<Duration>,
}

impl LoopDetector {
    /// Counts a transition. Returns whether transitions are looping, and then restarts the count.
    pub(super) fn count(&mut self, now: Duration) -> bool {
        self.counted_at.push_back(now);
        if self.counted_at.len() <= LOOP_COUNT {
            return false;
        }

        let oldest = self.counted_at.pop_front();
        let is_looping = oldest.is_some_and(|oldest| now.saturating_sub(oldest) < LOOP_WINDOW);
        if is_looping {
            self.counted_at.clear();
        }
        is_looping
    }
}
