//! The protocol's time, and the driver's pauses.

use std::time::Duration;

use crate::invariant;
use crate::totem::Time;

/// A delay of this length is a pause in any case: on a loaded machine shorter ones are usual.
const LONGEST_DELAY: Duration = Duration::from_millis(50);

/// Time since the start in which this thread ran or could have run.
///
/// A stopped process, a machine without a free processor, a paused virtual machine: nothing that
/// was not heard meanwhile says anything about the others.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// When the thread was last known to run, and how long it then wished to sleep.
    seen: Duration,
    asleep: Duration,
    lost: Duration,
    /// A longer delay is a pause.
    delay: Duration,
    /// How many pauses there were, and the longest.
    pub(super) pauses: u64,
    /// See `pauses`.
    pub(super) longest: Duration,
}

fn longest_delay(dead_after: Duration) -> Duration {
    (dead_after / 12).min(LONGEST_DELAY)
}

impl Clock {
    /// Begins to count. A pause is what would shift the judgement of silence noticeably.
    pub(super) fn start(dead_after: Duration) -> Clock {
        Clock {
            seen: Duration::ZERO,
            asleep: Duration::ZERO,
            lost: Duration::ZERO,
            delay: longest_delay(dead_after),
            pauses: 0,
            longest: Duration::ZERO,
        }
    }

    /// Silence is judged after another time from now on.
    pub(super) fn judge_by(&mut self, dead_after: Duration) {
        self.delay = longest_delay(dead_after);
    }

    /// The thread runs, so long after the start. What it took longer than it should have is left
    /// out, and said if it was a pause.
    pub(super) fn now(&mut self, elapsed: Duration) -> (Time, Option<Duration>) {
        // No timeout could be trusted if the time ran backwards, so it stands still instead.
        let is_monotonic = invariant!(elapsed >= self.seen, "the clock went back to {elapsed:?}");
        let elapsed = if is_monotonic { elapsed } else { self.seen };
        let late = elapsed.saturating_sub(self.seen).saturating_sub(self.asleep);
        let pause = (late > self.delay).then_some(late);
        if let Some(pause) = pause {
            self.lost += pause;
            self.pauses += 1;
            self.longest = self.longest.max(pause);
        }
        self.seen = elapsed;
        self.asleep = Duration::ZERO;
        (Time::since_start(elapsed.saturating_sub(self.lost)), pause)
    }

    /// The thread goes to sleep for so long.
    pub(super) fn sleep(&mut self, time: Duration) {
        self.asleep = time;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_not_slept_on_purpose_is_left_out() {
        let ms = Duration::from_millis;
        let mut clock = Clock::start(ms(600));
        clock.sleep(ms(100));
        assert_eq!(clock.now(ms(110)), (Time::since_start(ms(110)), None));
        clock.sleep(ms(100));
        assert_eq!(clock.now(ms(2210)), (Time::since_start(ms(210)), Some(ms(2000))));
        assert_eq!(clock.now(ms(2215)), (Time::since_start(ms(215)), None));
        assert_eq!((clock.pauses, clock.longest), (1, ms(2000)));
    }
}
