//! The absent nodes that their devices have just reported as off. They are fenced without a delay, because a delay only
//! serves to decide a race between running nodes.
//!
//! The reports come from the power status queries that [`suspicions`](crate::controller::suspicions) makes about a
//! silent node. The report of a BMC or a PDU is *final*: it is that device's confirmation (invariant R3), because its
//! `off` would only repeat the query.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_messaging::group::NodeId;

use crate::controller::context::Context;

/// How long a report counts. No machine boots and fences a peer in less time.
const VALID_FOR: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
struct Report {
    at: Duration,
    /// The IDs of the devices whose report is final.
    final_devices: Vec<String>,
}

/// The last report about each node.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportedOff(BTreeMap<NodeId, Report>);

impl ReportedOff {
    pub(super) fn insert(&mut self, node: NodeId, final_devices: Vec<String>, now: Duration) {
        self.0.insert(node, Report { at: now, final_devices });
    }

    /// Discards the report about a node that has been heard.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// The devices may have been changed, so their reports confirm nothing any more.
    pub(super) fn on_commit(&mut self) {
        self.0.values_mut().for_each(|report| report.final_devices.clear());
    }

    /// Whether the node is absent, and has a report that is still valid.
    pub(super) fn contains(&self, cx: &Context, name: &str) -> bool {
        self.valid_report(cx, name).is_some()
    }

    /// Whether that report is final, and comes from this device.
    pub(super) fn is_confirmed_by(&self, cx: &Context, name: &str, device: &str) -> bool {
        let report = self.valid_report(cx, name);
        report.is_some_and(|report| report.final_devices.iter().any(|id| id == device))
    }

    fn valid_report(&self, cx: &Context, name: &str) -> Option<&Report> {
        let node = cx.node_named(name).filter(|node| !cx.is_member(*node))?;
        self.0.get(&node).filter(|report| cx.now.mono < report.at + VALID_FOR)
    }
}
