//! Keeps the ring informed of what the other nodes wait for before they take over this node's resources.
//!
//! The ring needs to know that, because it decides how promptly this node must give up a quorum that is in doubt:
//!
//! - With a watchdog or SBD, the others take over a fixed time after they have excluded this node from their view.
//! - With other fencing, they wait until a device or an operator confirms it, so this node's timing does not matter.
//! - Without fencing, they wait for this node's failure timeout, and then for its [lease](super::leases): the time in
//!   which it stops its resources.

use crm_messaging::group::Takeover;

use super::Effect;
use super::context::Context;
use super::outbox::Outbox;

/// The [`Takeover`] setting that was last sent to the ring.
#[derive(Clone, Debug, Default)]
pub struct TakeoverRule {
    sent: Takeover,
}

impl TakeoverRule {
    /// Sends a new setting to the ring if the configuration requires one.
    ///
    /// `is_reset_assumed` means that fencing relies on SBD or a watchdog.
    pub fn update(&mut self, cx: &Context, is_reset_assumed: bool, out: &mut Outbox) {
        // The configuration may still change during a synchronization.
        if !cx.is_in_sync() {
            return;
        }

        let takeover = if is_reset_assumed {
            Takeover::AfterExclusion
        } else if cx.is_fencing_enabled() {
            Takeover::AfterFencing
        } else {
            Takeover::AfterTimeout
        };

        if takeover != self.sent {
            self.sent = takeover;
            out.push(Effect::SetTakeover(takeover));
        }
    }
}
