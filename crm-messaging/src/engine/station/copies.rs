//! What a station sends because a machine may have a copy with the same address.
//!
//! A peer may seem silent only because its packets go to the other machine, so the station then announces its addresses.
//! A refused copy sends nothing but notices.

use std::time::Duration;

use super::{Outside, Station};
use crate::group::NodeId;
use crate::link::ASK_EVERY;
use crate::totem::{Time, Timing};

/// The interval in probes while a peer's failure timeout runs.
const URGENT_PROBES: u32 = 3;
/// The interval while peers are absent. One that boots may learn the address from the copy.
const ABSENT_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Announcer {
    announced_at: Time,
    checked_at: Time,
}

impl Announcer {
    /// Whether to announce now, given how long each peer has been silent.
    fn is_due(
        &mut self,
        silences: impl Iterator<Item = Duration>,
        timing: &Timing,
        now: Time,
    ) -> bool {
        // A busy ring turns for every packet.
        if now.since(self.checked_at) < timing.probe / 2 {
            return false;
        }
        self.checked_at = now;

        let unusual = silences.filter(|silence| *silence >= timing.suspect_after() / 2);
        let Some(shortest) = unusual.min() else { return false };
        let is_urgent = shortest < timing.dead_after;
        let interval = if is_urgent { timing.probe * URGENT_PROBES } else { ABSENT_EVERY };

        let is_due = now.since(self.announced_at) >= interval;
        if is_due {
            self.announced_at = now;
        }
        is_due
    }
}

impl Station {
    pub(super) fn announce(&mut self, out: &mut dyn Outside) {
        let since_start = self.now.since(Time::default());
        let silence = |node: &NodeId| self.ring.silence(*node, self.now).unwrap_or(since_start);
        if self.announcer.is_due(self.peers.iter().map(silence), self.ring.timing(), self.now) {
            out.announce();
        }
    }

    /// Once a second, shows the peers that this refused copy still runs.
    pub(super) fn send_notices(&mut self, out: &mut dyn Outside) {
        if self.now < self.ask_at {
            return;
        }
        self.ask_at = self.now + ASK_EVERY;
        for node in &self.peers {
            let packet = self.sessions.seal_refused(*node);
            self.counts.packets_out += 1;
            (0..self.links).for_each(|link| out.send(*node, link, &packet, packet.len()));
        }
    }
}
