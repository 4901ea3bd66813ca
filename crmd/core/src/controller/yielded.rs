//! Versions that this node has shown and that the cluster has not kept (C2).
//!
//! A node that is cut off may have made commits that nobody else has heard of, and its clients may have read them. When
//! its copy yields to the majority's, it makes empty commits until the version is higher than any that it has shown.
//! So no reader sees the version go back, and no change that was made from a lost commit fits another one of that number.

use std::time::Duration;

use crm_core::cib::{Patch, Version};
use crm_messaging::group::RingId;

use super::Controller;
use super::replica::{Chain, Link};
use super::upkeep::by_cluster;

/// More empty commits would push too much out of the history.
const MOST: u64 = 128;
/// So long readers wait. A view that may not commit keeps the lower version for longer.
const PATIENCE: Duration = Duration::from_secs(2);

/// The highest version that was shown and not kept.
#[derive(Debug)]
pub(super) struct Yielded {
    version: Version,
    readers_wait_until: Duration,
    /// In which ring, and from which commit, the latest empty one was sent.
    sent: Option<(RingId, Chain)>,
}

impl Controller {
    /// This node has taken another member's copy in place of one that ended with `had`.
    pub(super) fn note_yielded(&mut self, (had, chain): Link) {
        let now = self.replica.version().configuration();
        let is_near =
            had.admin_epoch == now.admin_epoch && had.epoch < now.epoch.saturating_add(MOST);
        if had >= now && chain != self.replica.chain() && is_near {
            let version = self.yielded.as_ref().map_or(had, |earlier| earlier.version.max(had));
            self.yielded =
                Some(Yielded { version, readers_wait_until: self.now.mono + PATIENCE, sent: None });
        }
    }

    /// Sends the next empty commit, if one is needed and can be made.
    pub(super) fn pass_yielded(&mut self) {
        let version = self.replica.version().configuration();
        self.yielded.take_if(|yielded| yielded.version < version);
        let from = Some((self.ring(), self.replica.chain()));
        let can_commit = self.is_in_step() && self.may_commit() && !self.left_ring;
        if let Some(yielded) =
            self.yielded.as_mut().filter(|yielded| can_commit && yielded.sent != from)
        {
            yielded.sent = from;
            self.send_patch(
                0,
                &Patch::default(),
                by_cluster("crmd: skip the version of a commit that was not kept"),
            );
        }
    }

    /// Whether a version may stand for a commit that was not kept.
    pub(super) fn may_have_yielded(&self, version: Version) -> bool {
        self.yielded.as_ref().is_some_and(|yielded| version <= yielded.version)
    }

    /// Until when readers wait for the version to be passed, if they do.
    pub(super) fn yielded_holds_until(&self) -> Option<Duration> {
        self.yielded
            .as_ref()
            .map(|yielded| yielded.readers_wait_until)
            .filter(|until| self.now.mono < *until)
    }
}
