//! A peer refuses this node, because it hears another machine with the same node ID.

use super::ring::Ring;
use super::types::Time;
use crate::group::NodeId;

impl Ring {
    /// Handles a peer's refusal. If it counts, this node continues alone, and never has quorum again.
    pub fn on_refused_as_copy(&mut self, from: NodeId, now: Time) {
        // The members of a quorate ring vouch for this node. An outsider may have been cut off together with the copy.
        let is_vouched_for =
            self.quorate && !self.current.is_singleton() && !self.current.members.contains(&from);
        if is_vouched_for || self.is_stopped() || self.is_refused() {
            return;
        }

        self.register.refuse();
        self.exclude_self(now);
    }

    /// Whether this node is refused as a copy. The driver then must neither send the ring's packets nor pass any in.
    pub fn is_refused(&self) -> bool {
        self.register.is_refused()
    }
}
