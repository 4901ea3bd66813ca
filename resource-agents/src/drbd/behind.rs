//! Records that the primary has continued without this copy, whether or not a fence handler has run.
//!
//! A *copy* is the resource's data on one node. Suppose that the primary A loses its replication link to the secondary
//! B, while both stay in the cluster:
//!
//! 1. B's disk stays `UpToDate`, because DRBD on B cannot tell whether A has died or is still writing.
//! 2. A reports to the cluster that it writes alone, and B's daemon lists A in the file [`LONE_WRITERS`].
//! 3. The agent on B finds that entry, and marks B's copy as `Outdated`, so that B is not promoted if A fails later.
//!
//! A primary that has died reports nothing, so an ordinary failover is not affected.

use std::path::Path;

use crm_drbd::score::Score;
use crm_drbd::{Currency, LONE_WRITERS, Status};

use super::Device;

impl Device<'_> {
    /// Whether the peer has reported to the daemon that it accepts writes without this node.
    pub(super) fn peer_writes_alone(&self) -> bool {
        let Some(run_directory) = self.context.variable("CRM_RUN_DIR") else { return false };
        let path = Path::new(run_directory).join(LONE_WRITERS);
        let Ok(writers) = std::fs::read_to_string(path) else { return false };

        // Each line is `RESOURCE NODE`. The node must match too, because other pairs of nodes may have
        // a resource with the same name.
        writers.lines().filter_map(|line| line.split_once(' ')).any(|(resource, node)| {
            resource == self.resource
                && self.only_peer().is_some_and(|peer| peer.eq_ignore_ascii_case(node))
        })
    }

    /// After the peer has reported that it writes alone: marks this copy as `Outdated` if only that report keeps it
    /// from having a promotion score.
    ///
    /// The report disappears when the peer fails, and the score must not return then. The mark in DRBD's metadata lasts
    /// until the copy has been resynchronized.
    pub(super) fn outdate_if_behind(&self, status: &Status) {
        // Both calls ask whether another node is known to have continued without this one.
        const WITH_REPORT: bool = true;
        const WITHOUT_REPORT: bool = false;

        let would_regain_score = matches!(self.scores().of(status, WITHOUT_REPORT), Score::Set(_));
        let is_behind = status.currency(WITH_REPORT) == Currency::Behind;
        // A node that is connected to an UpToDate peer keeps a score in spite of the report.
        let should_outdate = would_regain_score && is_behind && !status.has_good_peer();

        if should_outdate && let Err(failure) = self.drbdadm_checked(&["outdate"]) {
            crate::warn(&failure.reason);
        }
    }
}
