//! Keeps the promotion score of this node in line with the state of its copy.
//!
//! A *copy* is the resource's data on one node. The cluster prefers to promote the node with the highest score, and
//! does not promote a node without one. [`Scores::of`] computes the score from DRBD's state. This file adds what only
//! the cluster knows, and writes the result to the node attribute.

use crm_drbd::Status;
use crm_drbd::score::{self, Score, Scores};

use super::Device;
use crate::attribute;

impl Device<'_> {
    /// The scores that the parameters configure.
    fn scores(&self) -> Scores {
        Scores::read(self.context.text(score::PARAMETER))
    }

    /// Sets or removes the promotion score. Also lifts fencing constraints that are no longer needed.
    pub(super) fn update_score(&self, status: &Status) {
        if self.yields_to_primary_peer(status) {
            self.remove_score();
            return;
        }

        self.unfence_if_replicated(status);

        match self.scores().of(status) {
            Score::Set(score) => self.set_score(score),
            Score::Remove => self.remove_score(),
            Score::Keep => {}
        }
    }

    fn set_score(&self, score: u32) {
        // Moving a service waits for the notify actions, so they must be fast. They skip the write if the score is
        // unchanged, as it mostly is.
        let is_notification = self.context.meta("notify_type").is_some();
        if is_notification && attribute::has_promotion_score(self.context, score) {
            return;
        }
        attribute::promotion(self.context, Some(score));
    }

    pub(super) fn remove_score(&self) {
        attribute::promotion(self.context, None);
    }

    /// Whether `remove_master_score_if_peer_primary` takes the score from this node: it is a secondary, a peer is
    /// primary, and a peer is UpToDate.
    fn yields_to_primary_peer(&self, status: &Status) -> bool {
        let is_served_by_peer = status.has_primary_peer() && status.has_good_peer();
        if status.primary || !is_served_by_peer {
            return false;
        }

        match self.context.text("remove_master_score_if_peer_primary") {
            Some("unexpected") => self.has_unexpected_primary(status),
            _ => self.context.is_true("remove_master_score_if_peer_primary"),
        }
    }

    /// Whether a peer is primary although the cluster has not promoted it, in a clone that allows only one primary.
    pub(super) fn has_unexpected_primary(&self, status: &Status) -> bool {
        let promoted_max = self.context.meta("promoted_max").or(self.context.meta("master_max"));
        let allows_one_primary = promoted_max.is_none_or(|maximum| maximum == "1");

        allows_one_primary
            && status.has_primary_peer()
            && !attribute::is_promoted_elsewhere(self.context)
    }

    /// With `unfence_if_all_uptodate`, a primary runs DRBD's unfence handler once all disks are UpToDate. That removes
    /// the constraint with which the fence handler has banned the peer. A failure is only logged.
    fn unfence_if_replicated(&self, status: &Status) {
        let should_unfence = status.primary
            && status.is_fully_replicated()
            && self.context.is_true("unfence_if_all_uptodate");

        if should_unfence && let Err(failure) = self.drbdadm_checked(&["unfence-peer"]) {
            crate::warn(&failure.reason);
        }
    }
}
