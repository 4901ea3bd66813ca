//! Updates the `node_state` elements of the status after a synchronization, and for each view.
//!
//! The main result is each node's [`Standing`]: whether it is a member, has left, is lost, and so on. Every member
//! computes that by itself, and all must get the same.
//!
//! [`merge_node_states`] runs only after the members have exchanged their state. [`write_node_states`] runs for every
//! view. A member that becomes unreachable goes one of these ways:
//!
//! - With fencing, or on the Corosync engine, it is `Lost` until it has been fenced.
//! - Otherwise it is `Leased` while it has time to stop its resources: its [*lease*](crate::controller::leases).
//!   When that expires, it becomes `Lost` and its operation history is erased. A `Lost` node without a history has
//!   therefore outlived its lease.
//! - A partition without quorum cannot let a lease expire. There the node is `Lost` at once, and keeps its history. It
//!   becomes `Leased` when quorum returns.
//!
//! An *excluded* member is in the view, but takes no orders. It is *silent* if it has not synchronized in time. A
//! *receiver* is a member that has adopted the replica of another. A daemon is *fresh* if it has just started, and so
//! has reported no position in the message order.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::model::status::{self, NodeState, Standing, StatusMut};
use crm_messaging::group::{NodeId, View};
use crm_messaging::invariant;

use super::{Agreement, Exchange, has_outlived_lease};
use crate::controller::context::{Context, StatusWriter};
use crate::controller::roster::removed;

/// Merges what the members have reported about themselves into the winning status.
///
/// Each node is the authority on its own operation history and transient attributes, so those that a receiver has sent
/// replace what was known of it. A daemon that has just started has no history, so its node is probed.
pub fn merge_node_states(cx: &mut StatusWriter<'_>, exchange: &Exchange) {
    let hellos = &exchange.hellos;
    let names: BTreeMap<NodeId, String> =
        hellos.keys().map(|&node| (node, cx.name_of(node))).collect();
    let is_fresh = |node: &NodeId| hellos.get(node).is_some_and(|hello| hello.position.is_none());

    cx.update(|status| {
        for (node, hello) in hellos {
            if is_fresh(node) {
                status.start_afresh(node, &names[node], &hello.boot);
            }
            status.node(node, &names[node]).set_boot(&hello.boot);
        }

        for (node, reported) in &exchange.node_states {
            // A fresh daemon has nothing to report, and its state has been reset above.
            if is_fresh(node) {
                continue;
            }
            let has_hello = names.contains_key(node);
            if !invariant!(has_hello, "node {node} has sent its state without a Hello") {
                continue;
            }

            let mut state = status.node(node, &names[node]);
            match reported {
                Some(reported) => state.adopt_contents(NodeState::from_xml(reported)),
                // Its state was too large to transfer, or it had none. Without a history, the node is probed.
                None => state.erase_contents(),
            }
        }

        // The recorded feature set may be that of the daemon before an upgrade.
        for (node, hello) in hellos {
            status.set_transient(&names[node], "#feature-set", Some(&hello.feature_set));
        }
    });
}

/// Writes quorum, the coordinator and the standing of every node for a view. Returns the nodes that have just left
/// cleanly.
pub fn write_node_states(
    cx: &mut StatusWriter<'_>,
    view: &View,
    agreement: &Agreement,
) -> Vec<NodeId> {
    let rules = StandingRules::new(cx, view, agreement);
    let nodes: Vec<NodeBeforeView> = nodes_to_write(cx)
        .into_iter()
        .map(|(id, name)| NodeBeforeView::new(cx, id, name))
        .collect();

    let mut left = Vec::new();
    cx.update(|status| {
        status.set_quorum(view.quorate);
        status.set_coordinator(agreement.coordinator);

        for node in &nodes {
            if rules.write_standing(status, node) == Some(Standing::Left) {
                left.push(node.id);
            }
        }
    });
    left
}

/// The nodes whose standing is written, with their names.
fn nodes_to_write(cx: &Context) -> BTreeMap<NodeId, String> {
    let mut nodes = cx.nodes().clone();

    // A silent member may be in a node list that only some of the others have. All of them have the same CIB, so the
    // CIB decides whether it counts.
    for &node in cx.membership.silent_members() {
        if let Some(name) = removed::name_in_cib(cx.document(), node) {
            nodes.entry(node).or_insert_with(|| name.to_string());
        } else {
            nodes.remove(&node);
        }
    }
    nodes
}

/// What the status shows of a node before the view is written.
struct NodeBeforeView {
    id: NodeId,
    name: String,
    standing: Option<Standing>,
    /// It has no operation history. For a `Lost` node, that means that its lease has expired.
    is_lease_expired: bool,
}

impl NodeBeforeView {
    fn new(cx: &Context, id: NodeId, name: String) -> NodeBeforeView {
        NodeBeforeView {
            id,
            name,
            standing: cx.standing(id),
            is_lease_expired: has_outlived_lease(cx, id),
        }
    }

    /// Whether the node, with its `new` standing, must have an operation history even if it has never been probed.
    /// Without one, its lease would count as expired.
    fn needs_history(&self, new: Standing, status: &StatusMut<'_>) -> bool {
        let is_unreachable = matches!(new, Standing::Lost | Standing::Leased);
        if !is_unreachable {
            return false;
        }
        // It was lost before this view, so a missing history means that its lease really has expired.
        if self.standing == Some(Standing::Lost) {
            return false;
        }
        // A node is *expected* if it was a member when it departed, and so may run resources.
        status::is_expected(status.document(), self.id)
    }
}

/// The standing of a node that may run resources and takes no orders.
fn standing_of_unreachable(cx: &Context, view: &View) -> Standing {
    if !view.quorate {
        // Only a partition with quorum may recover its resources.
        Standing::Lost
    } else if cx.is_fencing_enabled() {
        // It is recovered when it has been fenced.
        Standing::Lost
    } else if cx.lacks_required_fencing() {
        // Corosync does not end a quorum promptly enough for leases, so that engine requires fencing.
        Standing::Lost
    } else {
        Standing::Leased
    }
}

/// Whether time alone proves that a `Leased` node has stopped its resources. It does not with
/// `no-quorum-policy=ignore`, or in a pair whose nodes can each keep quorum, where an operator has to confirm the loss.
fn do_leases_expire(cx: &Context) -> bool {
    cx.relies_on_leases() && !cx.needs_confirmation()
}

/// The facts about a view from which each node's new standing follows.
struct StandingRules<'a> {
    view: &'a View,
    agreement: &'a Agreement,
    excluded: BTreeSet<NodeId>,
    silent: BTreeSet<NodeId>,
    /// `Lost` or `Leased`, from [`standing_of_unreachable`].
    unreachable: Standing,
    /// This view regains quorum, which starts the leases of the nodes that were lost without it.
    starts_leases: bool,
    /// A node that becomes unreachable gets an empty operation history if it has none.
    assumes_history: bool,
}

impl<'a> StandingRules<'a> {
    fn new(cx: &Context, view: &'a View, agreement: &'a Agreement) -> StandingRules<'a> {
        let do_leases_expire = do_leases_expire(cx);
        // The status still has the quorum of the previous view.
        let regains_quorum = view.quorate && status::has_quorum(cx.document()) == Some(false);

        StandingRules {
            view,
            agreement,
            excluded: cx.membership.excluded.clone(),
            silent: cx.membership.silent_members().clone(),
            unreachable: standing_of_unreachable(cx, view),
            starts_leases: do_leases_expire && regains_quorum,
            assumes_history: do_leases_expire,
        }
    }

    /// Writes the new standing of a node, and returns it. Returns none if the node's state stays as it is.
    fn write_standing(
        &self,
        status: &mut StatusMut<'_>,
        node: &NodeBeforeView,
    ) -> Option<Standing> {
        let standing = if self.may_run_unknown_resources(node) {
            // Recording it as a member first marks it as expected in the cluster, like any member that is then lost.
            status.set_standing(node.id, &node.name, Standing::Member);
            self.unreachable
        } else if self.excluded.contains(&node.id) {
            self.standing_if_excluded(node)?
        } else {
            self.standing_if_not_excluded(node)?
        };
        status.set_standing(node.id, &node.name, standing);

        if self.assumes_history && node.needs_history(standing, status) {
            status.node(node.id, &node.name).assume_history();
        }
        Some(standing)
    }

    /// Whether a node that takes no orders may run resources, although the status does not show it as a member.
    fn may_run_unknown_resources(&self, node: &NodeBeforeView) -> bool {
        // It hangs and has no standing, because all daemons that knew what it runs have restarted.
        node.standing.is_none() && self.silent.contains(&node.id)
    }

    /// The new standing of an excluded node; none if its state stays as it is.
    fn standing_if_excluded(&self, node: &NodeBeforeView) -> Option<Standing> {
        match node.standing {
            // Its lease had expired before it reappeared.
            Some(Standing::Lost) if node.is_lease_expired => None,
            // It takes no orders, so its resources cannot be stopped.
            Some(Standing::Member | Standing::Lost | Standing::Leased) => Some(self.unreachable),
            // Its supervisor keeps its resources running for the announced time.
            Some(Standing::Away) => None,
            // It is in the ring, but not synchronized.
            _ => Some(Standing::Pending),
        }
    }

    /// The new standing of an active member or an absent node; none if its state stays as it is.
    fn standing_if_not_excluded(&self, node: &NodeBeforeView) -> Option<Standing> {
        // The daemon that has announced the restart has not been replaced yet, so the node stays `Away`.
        let is_still_restarting = node.standing == Some(Standing::Away)
            && self.agreement.not_yet_restarted.contains(&node.id);
        if is_still_restarting {
            return None;
        }
        if self.view.members.contains(&node.id) {
            return Some(Standing::Member);
        }

        // The node is absent. One that was never seen keeps having no standing.
        let has_left_cleanly = self.agreement.left.contains(&node.id);
        match node.standing? {
            Standing::Member | Standing::Pending if has_left_cleanly => Some(Standing::Left),
            Standing::Member => Some(self.unreachable),
            Standing::Pending => Some(Standing::Lost),
            // Without quorum, no lease may expire. The next case starts it again when quorum returns.
            Standing::Leased if !self.view.quorate => Some(Standing::Lost),
            // It was lost while there was no quorum.
            Standing::Lost if self.starts_leases && !node.is_lease_expired => {
                Some(Standing::Leased)
            }
            _ => None,
        }
    }
}
