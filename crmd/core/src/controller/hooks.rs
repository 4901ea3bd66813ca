//! What the simulator may do beyond the public interface. It exists in test builds only.
//!
//! [`Inspector`] reads the internal facts that invariants are stated in. [`Tamper`] plants the few bugs that cannot be
//! planted by falsifying an input or an effect, and lowers thresholds that a small cluster would never reach.

use crm_core::cib::Element;
use crm_messaging::group::{ListId, NodeId, RingId, View};

use super::Controller;
use super::context::Context;
pub use super::membership::LEVEL;
use crate::replication::DownEvidence;

/// Read-only access to a controller.
pub struct Inspector<'a>(&'a Controller);

/// Write access to a controller, for planted bugs and benchmarks.
pub struct Tamper<'a>(&'a mut Controller);

/// Inspects a controller.
pub fn inspect(controller: &Controller) -> Inspector<'_> {
    Inspector(controller)
}

/// Tampers with a controller.
pub fn tamper(controller: &mut Controller) -> Tamper<'_> {
    Tamper(controller)
}

impl<'a> Inspector<'a> {
    /// The node that it runs on.
    pub fn node(&self) -> NodeId {
        self.0.context.local()
    }

    /// Its newest view.
    pub fn view(&self) -> Option<&'a View> {
        self.0.context.view()
    }

    /// The ring of that view.
    pub fn ring(&self) -> RingId {
        self.0.context.ring()
    }

    /// The ring in which it was last in sync, and the number of messages applied since.
    pub fn position(&self) -> Option<(RingId, u64)> {
        self.0.context.membership.position()
    }

    /// Whether it may have missed a message of its ring.
    pub fn has_gap(&self) -> bool {
        self.position() != self.0.context.membership.shared_position()
    }

    /// Whether that ring has quorum.
    pub fn has_quorum(&self) -> bool {
        self.0.context.has_quorum()
    }

    /// What decides whether it may act and commit without the other nodes. It has no times or counters.
    pub fn authority(&self) -> String {
        let Context { authority, cib, .. } = &self.0.context;
        format!("{authority:?} {:?} {:?} {:?}", cib.closed(), cib.ruled_out(), cib.absent_nodes())
    }

    /// Whether it knows that an absent node may have newer commits.
    pub fn is_stale(&self) -> bool {
        self.0.context.is_stale()
    }

    /// Whether it plans and gives orders.
    pub fn is_coordinating(&self) -> bool {
        self.0.coordination.is_active()
    }

    /// Whether it knows a node, which may have been removed.
    pub fn knows_node(&self, node: NodeId) -> bool {
        self.0.context.nodes().contains_key(&node)
    }

    /// The number of its newest node list.
    pub fn node_list(&self) -> ListId {
        self.0.context.roster.newest().id
    }

    /// The votes in that list, which its ring may not have yet.
    pub fn newest_votes(&self) -> impl Iterator<Item = (NodeId, u32)> + use<'a> {
        self.0.context.roster.newest().nodes.iter().map(|node| (node.id, node.votes))
    }

    /// Whether it knows of a member that cannot write to its disk.
    pub fn knows_failed_disk(&self) -> bool {
        let cx = &self.0.context;
        cx.members().iter().any(|node| cx.cib.has_failed_disk(*node))
    }

    /// For each fencing order whose target has returned with a boot that the order may not end: whether the time of
    /// that boot is known, so that the outcome can still cover it.
    pub fn superseded_orders(&self) -> Vec<bool> {
        self.0.fencing.superseded_orders()
    }

    /// Whether a non-recurring operation is running on its node.
    pub fn is_executing(&self) -> bool {
        self.0.execution.is_busy()
    }

    /// Whether a clean stop has been requested.
    pub fn is_stopping(&self) -> bool {
        self.0.lifecycle.is_stopping()
    }

    /// Whether the announcement of its restart has been delivered.
    pub fn has_announced_restart(&self) -> bool {
        self.0.lifecycle.is_restart_announced()
    }

    /// Whether it has left the ring.
    pub fn has_left(&self) -> bool {
        self.0.lifecycle.has_left()
    }
}

impl Tamper<'_> {
    /// Changes the document on this member only.
    pub fn update_document(self, change: impl FnOnce(&mut Element)) {
        self.0.context.cib.tamper(change);
    }

    /// Acts as if an operator had confirmed that a node is off.
    pub fn confirm_off(self, node: NodeId) {
        let cx = &mut self.0.context;
        cx.cib.rule_out(cx.now.mono, node, DownEvidence::Operator, &mut self.0.out);
    }

    /// Makes it fence ahead of the plan, as it does in a large cluster.
    pub fn treat_cluster_as_large(self) {
        self.0.coordination.treat_cluster_as_large();
    }
}
