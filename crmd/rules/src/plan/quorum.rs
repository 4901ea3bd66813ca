//! Rules for a partition that has no quorum, or a quorum that it cannot rely on.
//!
//! A *minority* is a partition without quorum. It has to follow `no-quorum-policy` (invariant R4), even if it can
//! neither reach nor fence the other nodes. A *frozen* partition keeps its resources running, but starts nothing new.
//!
//! A partition is frozen while an absent node may be serving with a quorum of its own, as in a two-node cluster.
//!
//! Without fencing, a node that has lost contact has a limited time, its *lease*, to stop its resources; the majority
//! then recovers them. A *hold* records that a resource was left running on an offline node. See [`crate::leases`].
//!
//! The rules read the real CIB (`situation.cib`), and change `input`, the copy that the scheduler gets.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::properties::{name, override_value};
use crm_core::model::status::history;
use crm_core::model::status::{self, NodeState, Standing, StatusMut, remote_state};
use crm_core::scheduler::model::{QuorumPolicy, Requires};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Action, Graph};
use crm_messaging::group::NodeId;

use super::{Selection, Situation, Verdict};
use crate::actions::is_fencing;
use crate::leases::holds_in_force;

/// Whether this is a minority that has to stop or demote its resources, in a cluster with fencing.
fn is_stopping_minority_with_fencing(situation: &Situation<'_>) -> bool {
    let properties = situation.properties();
    let keeps_running =
        matches!(properties.quorum_policy(), QuorumPolicy::Ignore | QuorumPolicy::Freeze);
    !situation.has_quorum && properties.is_fencing_enabled() && !keeps_running
}

/// The rule `lease-policy`: without fencing, a minority stops its resources under every policy but `ignore`.
///
/// The majority starts them when the lease expires, so neither freezing nor demoting them would be safe.
pub(super) fn stop_within_lease(situation: &Situation<'_>, input: &mut Element) {
    let properties = situation.properties();
    if !situation.has_quorum
        && properties.relies_on_leases()
        && properties.quorum_policy() != QuorumPolicy::Stop
    {
        override_value(input, name::QUORUM_POLICY, "stop");
    }
}

/// The rule `frozen-partition`: makes the scheduler keep the running resources, and do nothing else.
pub(super) fn freeze(situation: &Situation<'_>, input: &mut Element) {
    if situation.is_frozen {
        StatusMut::new(input).set_quorum(false);
        override_value(input, name::QUORUM_POLICY, "freeze");
    }
}

/// The rule `outdated-fencing`: a frozen partition that has quorum fences no node, because its configuration may be
/// outdated. Unfencing is allowed.
///
/// [`freeze`] is not enough for that: even without quorum, the scheduler fences a member on which a stop has failed.
pub(super) fn omit_fencing(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    if situation.has_quorum && situation.is_frozen {
        selection.omit(|action| is_fencing(action) && !is_unfencing(action))
    } else {
        Verdict::Complete
    }
}

fn is_unfencing(action: &Action) -> bool {
    action.meta("stonith_action") == Some("on")
}

/// The rule `unreachable-resources`: hides the resources on unreachable nodes from a minority that has to stop its own.
///
/// A minority can neither stop a resource on an unreachable node nor fence that node, so a stop that is ordered after
/// either would never run. Resources that start without quorum stay visible, so that they are not started again.
pub(super) fn hide_unreachable_resources(situation: &Situation<'_>, input: &mut Element) {
    if !is_stopping_minority_with_fencing(situation) {
        return;
    }

    show_restarting_nodes_as_lost(situation.cib, input);
    let unreachable = unreachable_nodes(situation.cib);

    let cluster = scheduler::status(&Input::new(input, situation.now));
    let needs_no_quorum: BTreeSet<String> = cluster
        .resources
        .iter()
        .filter(|resource| resource.requires == Requires::Nothing)
        .map(|resource| resource.xml_id.to_string())
        .collect();

    StatusMut::new(input).change_nodes(
        |state: NodeState<'_>| state.name().is_some_and(|name| unreachable.contains(name)),
        |mut state| {
            state
                .retain_resources(|resource| needs_no_quorum.contains(history::base(resource.id())))
        },
    );
}

/// Shows the nodes whose daemon restarts ([`Standing::Away`]) as lost.
///
/// The earlier rule `absent-in-maintenance` has shown them as members in maintenance. A resource that has been
/// migrating to or from such a node would then be unmanaged, and the minority could not stop it.
fn show_restarting_nodes_as_lost(cib: &Element, input: &mut Element) {
    for state in cluster_node_states(cib) {
        if state.standing() == Some(Standing::Away)
            && let Some(node) = state.number()
            && let Some(name) = state.name()
        {
            StatusMut::new(input).set_standing(node, name, Standing::Lost);
        }
    }
}

/// The cluster nodes that are not members and have no holds, and the remote nodes to which no member is connected.
fn unreachable_nodes(cib: &Element) -> BTreeSet<&str> {
    let mut unreachable = BTreeSet::new();
    for state in cluster_node_states(cib) {
        let Some(node) = state.number() else { continue };
        let Some(name) = state.name() else { continue };
        // The earlier rule `held-resources` shows what runs on a node with holds. That must stay visible.
        if !is_member(cib, node) && holds_in_force(cib, NodeId(node)).is_empty() {
            unreachable.insert(name);
        }
    }

    for state in remote_state::all(cib) {
        let is_connected = remote_state::histories(cib, state.name())
            .any(|(node, _, connection)| is_member(cib, node) && connection.is_active());
        if !is_connected {
            unreachable.insert(state.name());
        }
    }
    unreachable
}

/// The states of all nodes except remote and guest nodes.
fn cluster_node_states(cib: &Element) -> impl Iterator<Item = NodeState<'_>> {
    status::node_states(cib).filter(|state| state.remote().is_none())
}

fn is_member(cib: &Element, node: u32) -> bool {
    status::standing(cib, node) == Some(Standing::Member)
}

/// The rule `stop-before-fencing`: the clones of a minority begin to stop without waiting for fencing.
///
/// If a node with an instance of a clone has to be fenced, the scheduler orders the stops of all instances after that
/// fencing. In a minority, the fencing may never succeed, so the instances on other nodes must not wait for it. The
/// instance on the target still counts as stopped only after the fencing.
pub(super) fn stop_before_fencing(situation: &Situation<'_>, graph: &mut Graph) -> Verdict {
    if !is_stopping_minority_with_fencing(situation) {
        return Verdict::Complete;
    }

    let fencings: Vec<_> =
        graph.included().filter(|(_, action)| is_fencing(action)).map(|(ix, _)| ix).collect();
    for fencing in fencings {
        for dependent in graph.dependents(fencing) {
            if graph.get(dependent).is_some_and(begins_collective_stop) {
                graph.remove_order(fencing, dependent);
            }
        }
    }
    Verdict::Complete
}

/// Whether this is the pseudo action that precedes the stops of the members of a collective resource, such as a clone.
fn begins_collective_stop(action: &Action) -> bool {
    action.operation == "stop" && action.node.is_none()
}
