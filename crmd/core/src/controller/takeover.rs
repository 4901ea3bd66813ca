//! Keeps the ring informed of what the other nodes wait for before they take over this node's resources.

use crm_messaging::group::Takeover;

use super::Effect;
use super::context::Context;
use super::membership::Capability;
use super::outbox::Outbox;

/// The [`Takeover`] setting that was last sent to the ring.
#[derive(Clone, Debug, Default)]
pub struct TakeoverRule(Takeover);

impl TakeoverRule {
    /// Sends a new setting to the ring if the configuration or the members' releases require one.
    ///
    /// `is_reset_assumed` means that fencing relies on SBD or a watchdog.
    pub fn update(&mut self, cx: &Context, is_reset_assumed: bool, out: &mut Outbox) {
        if !cx.is_in_sync() {
            return;
        }

        // A coordinator of release 0.2 begins a lease as soon as it has excluded a node.
        let takeover = if is_reset_assumed || !cx.all_support(Capability::Release03) {
            Takeover::AfterExclusion
        } else if cx.is_fencing_enabled() {
            Takeover::AfterFencing
        } else {
            Takeover::AfterTimeout
        };

        if takeover != self.0 {
            self.0 = takeover;
            out.push(Effect::SetTakeover(takeover));
        }
    }
}
