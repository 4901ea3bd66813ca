//! Versions that this node has shown and that the cluster has not kept (C2).
//!
//! A node that is cut off may have applied commits that no other node has, and its clients may have read them. When it
//! adopts the majority's replica, it makes empty commits until the version exceeds any that it has shown. So no reader
//! sees the version decrease, and no change that is based on a dropped commit fits another commit with that version.

use std::time::Duration;

use crm_core::cib::Version;
use crm_messaging::group::RingId;

use crate::controller::context::Context;
use crate::controller::replica::{Chain, Replica};

/// More empty commits would push too many revisions out of the history.
const MAX_SKIPPED: u64 = 128;
/// How long readers wait. A view that may not commit keeps the lower version for longer.
const READER_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(super) struct DroppedVersions {
    highest: Version,
    readers_wait_until: Duration,
    /// The ring and the base of the latest empty commit.
    sent: Option<(RingId, Chain)>,
}

impl DroppedVersions {
    /// The versions to skip, if the replica was `before` and has not moved past it.
    pub(super) fn detect(
        cx: &Context,
        before: &Replica,
        earlier: Option<&DroppedVersions>,
    ) -> Option<DroppedVersions> {
        let (had, has) = (before.version().configuration(), cx.replica().version().configuration());
        let is_near =
            had.admin_epoch == has.admin_epoch && had.epoch < has.epoch.saturating_add(MAX_SKIPPED);
        (had >= has && before.chain() != cx.replica().chain() && is_near).then(|| DroppedVersions {
            highest: earlier.map_or(had, |earlier| earlier.highest.max(had)),
            readers_wait_until: cx.now.mono + READER_TIMEOUT,
            sent: None,
        })
    }

    pub(super) fn covers(&self, version: Version) -> bool {
        version <= self.highest
    }

    pub(super) fn is_passed(&self, cx: &Context) -> bool {
        !self.covers(cx.replica().version().configuration())
    }

    /// Whether an empty commit has to be sent now. It is true once for each ring and base.
    pub(super) fn take_turn(&mut self, cx: &Context) -> bool {
        let base = (cx.ring(), cx.replica().chain());
        self.sent.replace(base) != Some(base)
    }

    pub(super) fn readers_wait_until(&self, cx: &Context) -> Option<Duration> {
        Some(self.readers_wait_until).filter(|until| cx.now.mono < *until)
    }
}
