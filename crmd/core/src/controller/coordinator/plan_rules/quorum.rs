//! What a partition plans differently from Pacemaker if it has no quorum, or one that it cannot rely on.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::ownership::conflict;
use crm_core::model::properties::{name, override_value};
use crm_core::model::status::history::{self, ResourceHistory};
use crm_core::model::status::{self, NodeState, Standing, StatusMut, remote_state};
use crm_core::scheduler::model::{QuorumPolicy, Requires};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Action, ActionKind, Graph};
use crm_messaging::group::NodeId;

use super::{Live, Selection, Situation, Verdict};
use crate::controller::context::Context;
use crate::controller::leases::holds;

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

/// The records that say which copy has the newest data may have changed without this partition.
pub(super) fn withhold_promotions(cx: &Live<'_>, input: &mut Element) {
    let nodes: Vec<&str> = cx.nodes().values().map(String::as_str).collect();
    for clone in cx.withheld_promotions() {
        conflict::forbid_promotion(input, &format!("stale-records-{clone}"), clone, &nodes);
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
        if !is_reachable(node) && holds::in_force(cib, NodeId(node)).is_empty() {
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

fn is_fencing(action: &Action) -> bool {
    action.operation == "stonith" && action.kind != ActionKind::Pseudo
}

/// A partition that ignores quorum and has never had it fences all absent nodes at once. They may be running, and take its
/// members for down. If they were rebooted in turn, the first would rejoin the last and adopt that belief, and both sides
/// would run the resources (R1). After a common reboot, they fence the nodes that they have not seen.
pub(super) fn fence_together(cx: &Live<'_>, graph: &mut Graph) -> Verdict {
    if cx.membership.last_quorate() > 0 || !cx.ignores_quorum() {
        return Verdict::Complete;
    }
    let fencings = || graph.included().filter(|(_, it)| is_fencing(it));
    // A member may run the devices for the others, so its turn matters.
    if fencings().filter_map(|(_, it)| it.node.as_ref()).any(|it| cx.is_member_named(&it.name)) {
        return Verdict::Complete;
    }
    let fencings: Vec<_> = fencings().map(|(ix, _)| ix).collect();
    for &fencing in &fencings {
        for next in graph.dependents(fencing) {
            if fencings.contains(&next) {
                graph.remove_order(fencing, next);
            }
        }
    }
    Verdict::Complete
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

/// The members of a frozen minority that must not take over a resource. A majority may take them for down, and would
/// recover the resource after fencing only the node that ran it before (R1).
fn frozen_newcomers(cx: &Context) -> impl Iterator<Item = (NodeId, String)> {
    let is_frozen = !cx.has_quorum() && cx.freezes_without_quorum();
    let newcomers = cx.authority.newcomers().iter();
    let newcomers = newcomers.filter(move |node| is_frozen && cx.is_member(**node));
    newcomers.map(|node| (*node, cx.name_of(*node)))
}

/// Shows those members as in standby, unless that would stop a resource that a probe has found there.
pub(super) fn keep_newcomers_idle(cx: &Live<'_>, input: &mut Element) {
    for (node, name) in frozen_newcomers(cx) {
        if !history::resources(cx.document(), node).any(ResourceHistory::is_started) {
            StatusMut::new(input).set_transient(&name, "standby", Some("true"));
        }
    }
}

/// Omits what would still activate a resource on one of them.
pub(super) fn omit_on_newcomers(cx: &Live<'_>, selection: &mut Selection) -> Verdict {
    let newcomers: BTreeSet<String> = frozen_newcomers(cx).map(|(_, name)| name).collect();
    if newcomers.is_empty() {
        return Verdict::Complete;
    }
    selection.omit(|action| {
        let node = match action.operation.as_str() {
            "start" | "promote" => action.node.as_ref().map(|node| node.name.as_str()),
            "migrate_to" => action.meta("migrate_target"),
            _ => None,
        };
        action.kind == ActionKind::RscOp && node.is_some_and(|node| newcomers.contains(node))
    })
}
