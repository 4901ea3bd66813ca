//! Tells the ring what the other nodes wait for before they take over this node's resources.

use crm_messaging::group::Takeover;

use super::Effect;
use super::context::Context;
use super::membership::Capability;
use super::outbox::Outbox;

/// What the ring was last told.
#[derive(Clone, Debug, Default)]
pub struct TakeoverRule(Takeover);

impl TakeoverRule {
    /// Follows the configuration and the members' releases. `is_reset_assumed`: fencing relies on sbd or a watchdog.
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
        if std::mem::replace(&mut self.0, takeover) != takeover {
            out.push(Effect::SetTakeover(takeover));
        }
    }
}
