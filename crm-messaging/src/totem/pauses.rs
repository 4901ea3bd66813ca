//! The recent pauses of this process, which the protocol's clock omits.
//!
//! The other nodes' timeouts keep running during a pause. A node that is cut off must therefore judge long silences in
//! real time, or it would keep its quorum after the others have begun to recover its resources.

use std::collections::VecDeque;
use std::time::Duration;

use super::types::Time;

/// The pauses within the last failure timeout.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// When each ended and how long it lasted, oldest first.
    recent: VecDeque<(Time, Duration)>,
}

impl Pauses {
    /// Records a pause that has just ended. Those that ended more than `timeout` ago no longer matter.
    pub(super) fn add(&mut self, pause: Duration, timeout: Duration, now: Time) {
        match self.recent.back_mut().filter(|(at, _)| *at == now) {
            Some((_, length)) => *length += pause,
            None => self.recent.push_back((now, pause)),
        }
        while self.recent.front().is_some_and(|(at, _)| self.real_age(*at, now) > timeout) {
            self.recent.pop_front();
        }
    }

    /// The real time since `then`. It is exact up to the timeout; a greater age may be understated.
    pub(super) fn real_age(&self, then: Time, now: Time) -> Duration {
        let later = self.recent.iter().rev().take_while(|(at, _)| *at > then);
        now.since(then) + later.map(|(_, length)| *length).sum::<Duration>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_includes_the_pauses_since_and_old_pauses_are_dropped() {
        let ms = Duration::from_millis;
        let at = |time| Time::since_start(ms(time));
        let mut pauses = Pauses::default();
        pauses.add(ms(1000), ms(3000), at(100));
        pauses.add(ms(400), ms(3000), at(200));
        let ages = [50, 100, 200].map(|then| pauses.real_age(at(then), at(250)));
        assert_eq!(ages, [ms(1600), ms(550), ms(50)]);
        (1..1000).for_each(|step| pauses.add(ms(100), ms(3000), at(200 + step)));
        assert!(pauses.recent.len() <= 30 && pauses.real_age(at(50), at(1200)) > ms(3000));
    }
}
