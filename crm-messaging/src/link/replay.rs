//! Replay protection within a session: each packet counter is accepted once, and only if it is recent.

use std::time::Duration;

use crate::totem::Time;

/// How many counters below the highest one are tracked.
const SPAN: u64 = 4096;
const WORDS: usize = (SPAN / 64) as usize;
/// A packet is rejected if a later one arrived between one and two times this long ago. An attacker may have delayed it.
const LATE: Duration = Duration::from_secs(1);

/// The counters that have been received in one session.
#[derive(Debug)]
pub(super) struct ReplayWindow {
    /// Numbers up to here minus [`SPAN`] are too old.
    highest: u64,
    /// Numbers up to here are rejected even if unseen: they are late, or precede the handshake.
    floor: u64,
    seen: Box<[u64; WORDS]>,
    /// A time, and the highest number then. It becomes the floor after [`LATE`].
    mark: (Time, u64),
}

impl ReplayWindow {
    /// Accepts only numbers after `first`.
    pub(super) fn after(first: u64) -> ReplayWindow {
        ReplayWindow {
            highest: first,
            floor: first,
            seen: Box::new([0; WORDS]),
            mark: (Time::default(), first),
        }
    }

    /// The highest number that was accepted.
    pub(super) fn highest(&self) -> u64 {
        self.highest
    }

    /// Raises the floor above the packets that are late.
    pub(super) fn age(&mut self, now: Time) {
        let (at, highest) = self.mark;
        if now.since(at) >= LATE {
            self.floor = self.floor.max(highest);
            self.mark = (now, self.highest);
        }
    }

    /// Whether the number would be accepted.
    pub(super) fn is_new(&self, number: u64) -> bool {
        if number <= self.floor || number.saturating_add(SPAN) <= self.highest {
            return false;
        }
        number > self.highest || self.seen[index(number)] & bit(number) == 0
    }

    /// Records the number of an authentic packet. Returns `false` if it was seen before, or is too old.
    pub(super) fn accept(&mut self, number: u64) -> bool {
        if !self.is_new(number) {
            return false;
        }

        if number > self.highest {
            if number - self.highest >= SPAN {
                self.seen.fill(0);
            } else {
                for skipped in self.highest + 1..number {
                    self.seen[index(skipped)] &= !bit(skipped);
                }
            }
            self.highest = number;
        }

        self.seen[index(number)] |= bit(number);
        true
    }
}

fn index(number: u64) -> usize {
    (number % SPAN / 64) as usize
}

fn bit(number: u64) -> u64 {
    1 << (number % 64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn each_number_is_accepted_once_and_recent_ones_are(
            numbers in proptest::collection::vec(1u64..20_000, 0..400)
        ) {
            let mut window = ReplayWindow::after(10);
            let mut seen = BTreeSet::new();
            for number in numbers {
                let highest = seen.last().copied().unwrap_or(10);
                let expected = number > 10 && number + SPAN > highest && !seen.contains(&number);
                prop_assert_eq!(window.accept(number), expected);
                if expected {
                    seen.insert(number);
                }
            }
        }
    }

    #[test]
    fn what_was_held_back_is_refused() {
        let at = |ms| Time::since_start(Duration::from_millis(ms));
        let mut window = ReplayWindow::after(0);
        window.age(at(1000));
        assert!(window.accept(5) && window.accept(3));
        window.age(at(2000));
        assert!(window.is_new(4), "it is only a little late");
        window.age(at(3000));
        assert!(!window.is_new(4) && window.is_new(6));
    }

    #[test]
    fn the_last_number_does_no_harm() {
        let mut window = ReplayWindow::after(0);
        assert!(window.accept(u64::MAX));
        assert!(!window.accept(u64::MAX) && !window.accept(1));
    }
}
