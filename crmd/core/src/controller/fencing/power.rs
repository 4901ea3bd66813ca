//! The absent nodes that their devices have just reported as off. They are fenced without a delay, because a delay only
//! serves to decide a race between running nodes.
//!
//! The reports come from the power status queries that [`suspicions`](crate::controller::suspicions) makes about a
//! silent node. A report never replaces the fencing itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::NodeId;

use crate::controller::context::Context;

/// How long a report counts. No machine boots and fences a peer in less time.
const VALID_FOR: Duration = Duration::from_secs(10);

/// The time at which each node was reported as off.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportedOff(BTreeMap<NodeId, Duration>);

impl ReportedOff {
    pub(super) fn insert(&mut self, node: NodeId, now: Duration) {
        self.0.insert(node, now);
    }

    /// Discards the reports about nodes that are members again.
    pub(super) fn forget(&mut self, members: &BTreeSet<NodeId>) {
        self.0.retain(|node, _| !members.contains(node));
    }

    /// Whether the node is absent, and has a report that is still valid.
    pub(super) fn contains(&self, cx: &Context, name: &str) -> bool {
        let Some(node) = cx.node_named(name) else { return false };
        let Some(&reported_at) = self.0.get(&node) else { return false };
        !cx.is_member(node) && cx.now.mono < reported_at + VALID_FOR
    }
}
