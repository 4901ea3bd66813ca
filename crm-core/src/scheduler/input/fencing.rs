//! Which nodes have to be fenced: found out while the state is read, and later, too (I-56, A-19,
//!

use crate::scheduler::model::{Fact, Node, NodeFact, NodeIx, QuorumPolicy, Reason, RscIx, View};

/// A step that can find out that a node has to be fenced.
pub trait Marks: View {
    /// A node, to change.
    fn node_mut(&mut self, node: NodeIx) -> &mut Node;

    /// True if the resource is managed.
    fn is_managed(&self, rsc: RscIx) -> bool;

    /// True if a failure of the resource is in force.
    fn has_failed(&self, rsc: RscIx) -> bool;

    /// The resource has failed and has to be stopped.
    fn fail(&mut self, rsc: RscIx);

    /// Asks for the fencing of a node, which is only done if the node is still unclean in the end.
    fn ask_for_fencing(&mut self, node: NodeIx, text: Option<&str>, delay: bool);
}

/// Whether the cluster is able to fence the node (A-19, I-28).
pub fn can_fence(view: &impl View, node: NodeIx) -> bool {
    can_fence_within(view, node, view.cluster().nodes.len())
}

/// As [`can_fence`], through at most `depth` guests inside each other: a guest that is recorded to
/// host itself cannot be fenced.
fn can_fence_within(view: &impl View, node: NodeIx, depth: usize) -> bool {
    let cluster = view.cluster();
    if let Some(container) = cluster.guest_container(node) {
        let Some(depth) = depth.checked_sub(1) else { return false };
        let hosts = &cluster[container].active_on;
        return hosts.iter().all(|&h| view.node(h).online || can_fence_within(view, h, depth));
    }
    let options = &cluster.options;
    options.fencing
        && options.have_fence_device
        && (options.have_quorum
            || options.quorum_policy == QuorumPolicy::Ignore
            || view.node(node).online && !may_be_elsewhere(view, node))
}

/// Whether the connection of a remote node may have gone to a part of the cluster that this one does
/// not see: the connection knows a node that is not here (N-24). Unlike Pacemaker, we make an exception
/// for an unclean node whose connection is configured and active in this partition: otherwise nobody could
/// ever fence that node, and the transition would have no end.
fn may_be_elsewhere(view: &impl View, node: NodeIx) -> bool {
    let cluster = view.cluster();
    let is_own_status = cluster[node].remote_accounted_for.is_some();
    if !(is_own_status || cluster.release.remotes_may_be_elsewhere())
        || !cluster[node].is_remote()
        || cluster.options.fence_remote_without_quorum
    {
        return false;
    }
    let Some(connection) = cluster[node].connection else { return false };
    let is_here = |&host: &NodeIx| view.node(host).online && !view.node(host).pending;
    let is_up = !cluster[connection].failed && cluster[connection].active_on.iter().any(is_here);
    if is_up && view.node(node).unclean && !cluster[connection].orphan {
        return false;
    }
    let mut nodes = cluster.node_order.iter();
    nodes.any(|&other| !view.node(other).online && view.knows(connection, other))
}

/// Marks a node for fencing (I-56, A-106). Guests are recovered through their container instead. `text` is the
/// reason in the words of Pacemaker, for its tools.
pub fn mark_for_fencing(
    step: &mut impl Marks,
    node: NodeIx,
    reason: Reason,
    text: &str,
    delay: bool,
) {
    let cluster = step.cluster();
    let remote = cluster[node].is_remote();
    let connection = cluster[node].connection.filter(|_| remote);
    // A guest whose container is no longer configured has only its connection left.
    let former = connection.filter(|&c| cluster[c].orphan && cluster[c].container_gone);
    if let Some(container) = cluster.guest_container(node) {
        if !step.has_failed(container) && step.is_managed(container) {
            step.node_mut(node).remote_requires_reset = true;
            step.fail(container);
            let failed = Reason::Node(node, NodeFact::Reset);
            step.run().journal.resource_first(container, Fact::Failed, failed);
            step.run().journal.node(node, NodeFact::Reset, reason);
        }
    } else if let Some(connection) = former {
        step.fail(connection);
        step.run().journal.resource_first(connection, Fact::Failed, reason);
    } else if remote || !step.node(node).unclean {
        if remote && connection.is_none_or(|c| step.is_managed(c)) {
            step.node_mut(node).remote_requires_reset = true;
        }
        step.node_mut(node).unclean = true;
        step.node_mut(node).fencing_reason.get_or_insert(reason);
        step.run().journal.node(node, NodeFact::Unclean, reason);
        step.ask_for_fencing(node, Some(text), delay && !remote);
    }
}
