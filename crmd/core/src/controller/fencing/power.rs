//! The absent nodes that their devices have just reported as off. A delay decides a race between running nodes, so these
//! are fenced without one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::NodeId;

use crate::controller::context::Context;

/// How long a report counts. No machine boots and fences a peer in less time.
const VALID_FOR: Duration = Duration::from_secs(10);

/// Each with the time of its report.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportedOff(BTreeMap<NodeId, Duration>);

impl ReportedOff {
    pub(super) fn insert(&mut self, node: NodeId, now: Duration) {
        self.0.insert(node, now);
    }

    pub(super) fn forget(&mut self, members: &BTreeSet<NodeId>) {
        self.0.retain(|node, _| !members.contains(node));
    }

    pub(super) fn contains(&self, cx: &Context, name: &str) -> bool {
        let node = cx.node_named(name).filter(|node| !cx.is_member(*node));
        node.and_then(|node| self.0.get(&node)).is_some_and(|at| cx.now.mono < *at + VALID_FOR)
    }
}
