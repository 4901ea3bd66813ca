//! Ends that no plan leads to: a clean stop that takes too long, and a node that hears of its own fencing.

use std::time::Duration;

use crm_core::scalar::milliseconds;
use crm_messaging::group::NodeId;

use super::status::property;
use super::{Controller, Effect};
use crate::watch::Instruction;

/// `shutdown-escalation` unless configured.
const ESCALATION: Duration = Duration::from_secs(20 * 60);

impl Controller {
    /// When a clean stop is given up.
    pub(super) fn stop_ends_at(&self) -> Option<Duration> {
        let since = self.stopping.filter(|_| !self.left_ring && !self.gave_up)?;
        let configured = property(self.replica.cib(), "shutdown-escalation").and_then(milliseconds);
        Some(since + configured.map_or(ESCALATION, Duration::from_millis))
    }

    /// A stop that does not come to its end is given up: the others recover what is left here, after fencing.
    pub(super) fn watch_stop(&mut self) {
        if self.stop_ends_at().is_some_and(|at| self.now.mono >= at) {
            let text = "the clean shutdown did not finish within shutdown-escalation: this daemon exits, and the \
                        other nodes must recover the resources that still run here";
            self.give_up(text.into(), false);
        }
    }

    /// A device says that this node is off, and it is not: its disks or its network may be cut off, or the device is
    /// wrong. The others start what runs here.
    pub(super) fn on_own_fencing(&mut self, target: NodeId) {
        if target != self.settings.local || self.gave_up {
            return;
        }
        let reboot = property(self.replica.cib(), "fence-reaction") == Some("panic");
        self.out.push(Effect::Guard(Instruction { stop_after: Some(Duration::ZERO), lease: None }));
        let what = if reboot { "it restarts" } else { "everything here is stopped" };
        self.give_up(
            format!("this node was fenced and still runs: {what} (fence-reaction)"),
            reboot,
        );
    }

    fn give_up(&mut self, reason: String, reboot: bool) {
        let node = self.name_of(self.settings.local);
        self.tell("membership", &node, "", reason.clone(), true);
        self.gave_up = true;
        self.record_run(super::LastRun::Left);
        self.out.push(Effect::GiveUp { reason, reboot });
    }
}
