//! Resuming after a pause, in which this process was stopped or starved.
//!
//! The protocol's clock omits the pause, because a node that did not listen cannot judge who was silent. The other
//! nodes' timeouts kept running, however, so they may have excluded this one.

use std::time::Duration;

use super::ring::Ring;
use super::state::{Confirmation, ReceivedJoin};
use super::types::Time;
use crate::group::Takeover;

/// After a pause of this length, packets in the sockets are too old to show that their senders are still reachable.
const LONG_PAUSE: Duration = Duration::from_millis(300);

impl Ring {
    /// Handles a pause of this process, which `now` omits. Returns whether the driver must discard the packets that
    /// have arrived meanwhile.
    pub fn resumed(&mut self, pause: Duration, now: Time) -> bool {
        self.hurry(now);
        self.detector.on_pause(pause, now);
        self.report_pause(pause);

        // Only a long pause discards packets and is announced to the peers. A starved machine has many short ones.
        let dead_after = self.config.timing.dead_after;
        let is_long = pause >= LONG_PAUSE.min(dead_after / 2);
        if is_long {
            self.detector.on_long_pause(pause, now);
            self.joins.iter_mut().for_each(ReceivedJoin::expire);
        }

        if pause >= dead_after {
            self.resume_after_failure_timeout(now);
        }

        if self.is_operational() && !self.current.is_singleton() {
            self.request_confirmation(now);
        }
        is_long
    }

    /// The other nodes have either excluded this one, or have been paused too.
    fn resume_after_failure_timeout(&mut self, now: Time) {
        if self.takeover == Takeover::AfterFencing {
            // An exclusion shows in their next probe. If they were paused, they may resume a little later.
            self.detector.restart_timeouts(now);
        } else {
            // They may be taking over the resources, so their timeouts expire unless they are heard at once.
            let dead_after = self.config.timing.dead_after;
            let assumed_silence = dead_after.saturating_sub(self.detector.recent());
            let last_contact = now.before(assumed_silence);
            self.detector.backdate_contacts(last_contact);
            self.installed_at = self.installed_at.min(last_contact);
        }

        if self.is_forming() {
            self.enter_gather(now);
        }
    }

    /// Suspends ordering and delivery, and sets the token in motion. Its next full rotation confirms the ring.
    fn request_confirmation(&mut self, now: Time) {
        self.confirmation = Confirmation::Needed;

        if self.release_token(now) {
            self.confirmation = Confirmation::Requested(self.current.token_seq);
        }
        self.send_wake();
    }
}
