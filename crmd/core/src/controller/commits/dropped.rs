//! Skips the versions that this node has shown to clients and that the cluster has not kept.
//!
//! A node that is cut off may have applied commits that no other node has, and its clients may have read them. When it
//! adopts the majority's replica, it makes empty commits until the version exceeds any that it has shown. That upholds
//! invariant C2: no reader sees the version decrease, and a version identifies one configuration, so a change that is
//! based on a dropped commit is never applied to another commit with the same version.
//!
//! For example, node A shows version 7 for a commit that only it has, and then adopts the replica of B, which is at
//! version 6. A makes the empty commits 7 and 8. Meanwhile its *readers*, the clients that query the CIB, have to wait.
//!
//! The *replica* is a member's copy of the CIB, and its [`Chain`] is a digest of all commits so far.

use std::time::Duration;

use crm_core::cib::Version;
use crm_messaging::group::RingId;

use crate::controller::cib::replica::{Chain, Replica};
use crate::controller::context::Context;

/// The most versions that are skipped. More empty commits would push too many revisions out of the history.
const MAX_SKIPPED: u64 = 128;
/// How long readers wait for the versions to be skipped. A view that may not commit keeps the lower version for longer,
/// and readers then see that version.
const READER_TIMEOUT: Duration = Duration::from_secs(2);

/// The dropped versions that are still to be skipped.
#[derive(Clone, Debug)]
pub(super) struct DroppedVersions {
    /// The highest version that this node has shown.
    highest: Version,
    readers_wait_until: Duration,
    /// The ring and the base of the latest empty commit.
    sent: Option<(RingId, Chain)>,
}

impl DroppedVersions {
    /// The versions to skip, if the replica `before` was replaced by a different one whose version is not higher.
    /// `earlier` are those that were already being skipped.
    pub(super) fn detect(
        cx: &Context,
        before: &Replica,
        earlier: Option<&DroppedVersions>,
    ) -> Option<DroppedVersions> {
        let shown = before.version().configuration();
        let current = cx.replica().version().configuration();

        // The adopted version exceeds all that were shown.
        if shown < current {
            return None;
        }
        // Both replicas have the same commits, so none was dropped.
        if before.chain() == cx.replica().chain() {
            return None;
        }
        // An empty commit raises only `epoch`, so it cannot catch up with a higher `admin_epoch`.
        if shown.admin_epoch != current.admin_epoch {
            return None;
        }
        if shown.epoch >= current.epoch.saturating_add(MAX_SKIPPED) {
            return None;
        }

        Some(DroppedVersions {
            highest: earlier.map_or(shown, |earlier| earlier.highest.max(shown)),
            readers_wait_until: cx.now.mono + READER_TIMEOUT,
            sent: None,
        })
    }

    /// Whether this node may have shown `version` for a dropped commit.
    pub(super) fn covers(&self, version: Version) -> bool {
        version <= self.highest
    }

    /// Whether the current version exceeds all dropped ones.
    pub(super) fn are_skipped(&self, cx: &Context) -> bool {
        !self.covers(cx.replica().version().configuration())
    }

    /// Returns whether the caller has to send an empty commit, and records it as sent.
    ///
    /// Only one is in flight at a time. The next is due when the chain has advanced, or in a new ring, which may never
    /// apply the previous one.
    pub(super) fn claim_next_commit(&mut self, cx: &Context) -> bool {
        let base = (cx.ring(), cx.replica().chain());
        let previous = self.sent.replace(base);
        previous != Some(base)
    }

    /// Until when readers wait. `None` once that time has passed.
    pub(super) fn readers_wait_until(&self, cx: &Context) -> Option<Duration> {
        (cx.now.mono < self.readers_wait_until).then_some(self.readers_wait_until)
    }
}
