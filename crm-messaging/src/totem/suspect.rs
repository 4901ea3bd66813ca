//! The state of one suspected member, which decides when the suspicion ends.

use super::Timing;
use super::types::Time;
use crate::group::{NodeId, Silence};

/// When a suspected member was last heard. Other members report the age of their contact, so a report that is delayed on its way
/// moves that time forward, although the member is still silent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspect {
    /// As known when the suspicion began.
    initial: Time,
    /// As known to the application.
    reported: Time,
}

impl Suspect {
    pub(super) fn new(last: Time) -> Suspect {
        Suspect { initial: last, reported: last }
    }

    /// What has to be reported if the member now counts as heard at `last`.
    pub(super) fn review(
        &mut self,
        node: NodeId,
        last: Time,
        timing: &Timing,
        now: Time,
    ) -> Option<Silence> {
        let timeout = timing.dead_after;
        let length = last.since(self.initial);
        if length >= timing.suspect_after() {
            return Some(Silence::Ended { node, length, timeout });
        }

        let correction = last.since(self.reported);
        if correction <= timing.suspect_after() / 2 {
            return None;
        }

        self.reported = last;
        Some(Silence::Revised { node, remaining: timeout.saturating_sub(now.since(last)) })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_late_report_moves_the_timeout_and_only_a_new_contact_ends_the_suspicion() {
        let (node, ms) = (NodeId(2), Duration::from_millis);
        let timing = Timing { dead_after: ms(3300), ..Timing::default() };
        let at = |time| Time::default() + ms(time);
        let mut suspect = Suspect::new(at(0));
        let mut review = |last, now| suspect.review(node, at(last), &timing, at(now));
        assert_eq!(review(100, 550), None);
        assert_eq!(review(300, 600), Some(Silence::Revised { node, remaining: ms(3000) }));
        assert_eq!(review(300, 700), None);
        let ended = Silence::Ended { node, length: ms(800), timeout: ms(3300) };
        assert_eq!(review(800, 800), Some(ended));
    }
}
