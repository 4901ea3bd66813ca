//! What a partition plans differently from Pacemaker if it has no quorum, or one that it cannot rely on.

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
fn must_stop_with_fencing(situation: &Situation<'_>) -> bool {
    let properties = situation.properties();
    let keeps_running =
        matches!(properties.quorum_policy(), QuorumPolicy::Ignore | QuorumPolicy::Freeze);
    !situation.has_quorum && properties.is_fencing_enabled() && !keeps_running
}

/// Without fencing, a partition without quorum stops its resources under every policy but `ignore` (R4).
pub(super) fn stop_within_lease(situation: &Situation<'_>, input: &mut Element) {
    let properties = situation.properties();
    if !situation.has_quorum
        && properties.relies_on_leases()
        && properties.quorum_policy() != QuorumPolicy::Stop
    {
        override_value(input, name::QUORUM_POLICY, "stop");
    }
}

/// Makes the scheduler keep what runs in a frozen partition, and do nothing else.
pub(super) fn freeze(situation: &Situation<'_>, input: &mut Element) {
    if situation.is_frozen {
        StatusMut::new(input).set_quorum(false);
        override_value(input, name::QUORUM_POLICY, "freeze");
    }
}

/// The scheduler sees no quorum in a frozen partition, but would still fence a member on which a stop has failed.
pub(super) fn omit_fencing(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    if !(situation.has_quorum && situation.is_frozen) {
        return Verdict::Complete;
    }
    selection.omit(|action| is_fencing(action) && action.meta("stonith_action") != Some("on"))
}

/// A minority can neither stop a resource on an unreachable node nor fence that node, so a stop that is ordered after
/// either would never run (R4). Resources that start without quorum stay visible, so that they are not started again.
pub(super) fn hide_unreachable_resources(situation: &Situation<'_>, view: &mut Element) {
    if !must_stop_with_fencing(situation) {
        return;
    }
    let cib = situation.cib;
    let is_reachable = |node: u32| status::standing(cib, node) == Some(Standing::Member);
    let mut unreachable = BTreeSet::new();
    for state in status::node_states(cib).filter(|state| state.remote().is_none()) {
        let Some((node, name)) = state.number().zip(state.name()) else { continue };
        if state.standing() == Some(Standing::Away) {
            // As a member in maintenance, it would make a resource unmanaged that has been migrating to or from it.
            StatusMut::new(view).set_standing(node, name, Standing::Lost);
        }
        if !is_reachable(node) && holds_in_force(cib, NodeId(node)).is_empty() {
            unreachable.insert(name);
        }
    }
    let is_connected = |name: &str| {
        let mut histories = remote_state::histories(cib, name);
        histories.any(|(node, _, history)| is_reachable(node) && history.is_active())
    };
    let remote = remote_state::all(cib).map(|state| state.name());
    unreachable.extend(remote.filter(|name| !is_connected(name)));

    let cluster = scheduler::status(&Input::new(view, situation.now));
    let unrestricted = cluster.resources.iter().filter(|it| it.requires == Requires::Nothing);
    let unrestricted: BTreeSet<String> = unrestricted.map(|it| it.xml_id.to_string()).collect();
    StatusMut::new(view).change_nodes(
        |state: NodeState<'_>| state.name().is_some_and(|name| unreachable.contains(name)),
        |mut state| state.retain_resources(|it| unrestricted.contains(history::base(it.id()))),
    );
}

/// A clone begins to stop only when every node on which it has to be fenced is off. In a minority, the other instances must
/// not wait for that, because the fencing may never succeed (R4). Those on its target still count as stopped only afterwards.
pub(super) fn stop_before_fencing(situation: &Situation<'_>, graph: &mut Graph) -> Verdict {
    if !must_stop_with_fencing(situation) {
        return Verdict::Complete;
    }
    let begins_stops = |action: &Action| action.operation == "stop" && action.node.is_none();
    let fencings: Vec<_> =
        graph.included().filter(|(_, it)| is_fencing(it)).map(|(ix, _)| ix).collect();
    for fencing in fencings {
        for next in graph.dependents(fencing) {
            if graph.get(next).is_some_and(begins_stops) {
                graph.remove_order(fencing, next);
            }
        }
    }
    Verdict::Complete
}
