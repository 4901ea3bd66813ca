//! Records that the primary has continued without this copy, whether or not a fence handler has run.

use std::path::Path;

use crm_drbd::score::Score;
use crm_drbd::{Currency, LONE_WRITERS, Status};

use super::Device;

impl Device<'_> {
    /// Whether the daemon has that report from the peer. Other pairs of nodes may have a resource with the same name.
    pub(super) fn peer_writes_alone(&self) -> bool {
        let Some(run) = self.context.variable("CRM_RUN_DIR") else { return false };
        let writers =
            std::fs::read_to_string(Path::new(run).join(LONE_WRITERS)).unwrap_or_default();

        writers.lines().filter_map(|line| line.split_once(' ')).any(|(resource, node)| {
            resource == self.resource
                && self.only_peer().is_some_and(|peer| peer.eq_ignore_ascii_case(node))
        })
    }

    /// The peer's report ends when that node fails, and the score must not return then. The mark in DRBD's metadata lasts
    /// until the copy has been resynchronized.
    pub(super) fn outdate_if_behind(&self, status: &Status) {
        let would_score = matches!(self.scores().of(status, false), Score::Set(_));
        if would_score
            && status.currency(true) == Currency::Behind
            && !status.has_good_peer()
            && let Err(failure) = self.must(&["outdate"])
        {
            crate::warn(&failure.reason);
        }
    }
}
