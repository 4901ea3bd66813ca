//! Tracks which fence devices are busy with a status query of this member, and how long each takes to answer.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::model::status::history::{self, ResourceHistory};
use crm_lrm::PowerStatus;

use crate::controller::context::Context;

/// How long the duration of a query is remembered. That is much longer than a device keeps an abandoned session.
const REMEMBERED: Duration = Duration::from_secs(10 * 60);

#[derive(Clone, Debug)]
enum LastQuery {
    Running {
        since: Duration,
    },
    Answered {
        at: Duration,
        took: Duration,
    },
    /// The agent was killed at its timeout, and may have left a session open.
    Killed {
        at: Duration,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct DeviceUse {
    /// By device ID.
    last_queries: BTreeMap<String, LastQuery>,
}

impl DeviceUse {
    /// When the device would answer a query that starts now; none if it must not be asked.
    pub(super) fn answers_at(&self, cx: &Context, device: &str) -> Option<Duration> {
        let now = cx.now.mono;
        match self.last_queries.get(device) {
            Some(LastQuery::Running { .. }) => None,
            Some(LastQuery::Killed { at }) if now < *at + REMEMBERED => None,
            Some(LastQuery::Answered { at, took }) if now < *at + REMEMBERED => Some(now + *took),
            // Only a query can show the speed of a device that has never been monitored.
            _ => Some(fastest_monitor(cx, device).map_or(now, |took| now + took)),
        }
    }

    /// Lets the devices that have hung be asked again, for a check that must not wait.
    pub(super) fn forget_hangs(&mut self) {
        self.last_queries.retain(|_, last| !matches!(last, LastQuery::Killed { .. }));
    }

    /// Records the start of a query, and forgets those that ended long ago.
    pub(super) fn begin(&mut self, device: &str, now: Duration) {
        self.last_queries.retain(|_, last| match last {
            LastQuery::Running { .. } => true,
            LastQuery::Answered { at, .. } | LastQuery::Killed { at } => now < *at + REMEMBERED,
        });
        self.last_queries.insert(device.to_string(), LastQuery::Running { since: now });
    }

    /// Records how the running query of a device has ended.
    pub(super) fn end(&mut self, device: &str, status: &PowerStatus, now: Duration) {
        let Some(last) = self.last_queries.get_mut(device) else { return };
        let LastQuery::Running { since } = *last else { return };

        match status {
            PowerStatus::TimedOut(_) => *last = LastQuery::Killed { at: now },
            // The time that a failure has taken says nothing about the speed of an answer.
            PowerStatus::Failed(_) => _ = self.last_queries.remove(device),
            _ => *last = LastQuery::Answered { at: now, took: now.saturating_sub(since) },
        }
    }
}

/// The duration of the fastest successful start or recurring monitor of a device on any member.
///
/// These operations log in to the device as a status query does, so they serve as an estimate for one.
fn fastest_monitor(cx: &Context, device: &str) -> Option<Duration> {
    let histories = cx.members().iter().flat_map(|node| history::resources(cx.document(), *node));
    histories
        .filter(|recorded| history::base(recorded.id()) == device)
        .flat_map(ResourceHistory::operations)
        .filter(|op| (op.name() == "start" || op.interval_ms() > 0) && op.has_succeeded())
        .filter_map(history::Operation::run_ms)
        .min()
        .map(Duration::from_millis)
}
