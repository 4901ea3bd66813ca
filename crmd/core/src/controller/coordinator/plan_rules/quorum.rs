//! The rules for a partition without a reliable quorum that depend on its history, which only its daemons know.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::ownership::conflict;
use crm_core::model::status::StatusMut;
use crm_core::model::status::history::{self, ResourceHistory};
use crm_core::transition::{ActionKind, Graph};
use crm_messaging::group::NodeId;
use crm_rules::actions::is_fencing;
use crm_rules::plan::{Selection, Verdict};

use crate::controller::context::Context;

/// The records that say which copy has the newest data may have changed without this partition.
pub(super) fn withhold_promotions(cx: &Context, input: &mut Element) {
    let nodes: Vec<&str> = cx.nodes().values().map(String::as_str).collect();
    for clone in cx.withheld_promotions() {
        conflict::forbid_promotion(input, &format!("stale-records-{clone}"), clone, &nodes);
    }
}

/// A partition that ignores quorum and has never had it fences all absent nodes at once. They may be running, and take its
/// members for down. If they were rebooted in turn, the first would rejoin the last and adopt that belief, and both sides
/// would run the resources (R1). After a common reboot, they fence the nodes that they have not seen.
pub(super) fn fence_together(cx: &Context, graph: &mut Graph) -> Verdict {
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

/// The members of a frozen minority that must not take over a resource. A majority may take them for down, and would
/// recover the resource after fencing only the node that ran it before (R1).
fn frozen_newcomers(cx: &Context) -> impl Iterator<Item = (NodeId, String)> {
    let is_frozen = !cx.has_quorum() && cx.freezes_without_quorum();
    let newcomers = cx.authority.newcomers().iter();
    let newcomers = newcomers.filter(move |node| is_frozen && cx.is_member(**node));
    newcomers.map(|node| (*node, cx.name_of(*node)))
}

/// Shows those members as in standby, unless that would stop a resource that a probe has found there.
pub(super) fn keep_newcomers_idle(cx: &Context, input: &mut Element) {
    for (node, name) in frozen_newcomers(cx) {
        if !history::resources(cx.document(), node).any(ResourceHistory::is_started) {
            StatusMut::new(input).set_transient(&name, "standby", Some("true"));
        }
    }
}

/// Omits what would still activate a resource on one of them.
pub(super) fn omit_on_newcomers(cx: &Context, selection: &mut Selection) -> Verdict {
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
