//! Rules for a partition without a reliable quorum that depend on its past, which only its daemons know.
//!
//! - A *stale* partition has quorum, but an absent node may have newer commits.
//! - A *frozen minority* has no quorum, and keeps its resources under `no-quorum-policy=freeze`.
//! - A *newcomer* is a member that has not had quorum since it booted or stopped cleanly.
//! - A *replicated clone* is a promotable clone whose instances have copies of data, such as DRBD or MySQL. Its agent
//!   keeps *records* in the CIB of which copy is the newest.
//!
//! [`crate::controller::authority`] decides which of these apply. The rules change only the scheduler's `input` or the
//! plan, never the cluster's CIB.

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

/// The rule `stale-records`: a stale partition promotes no replicated clone. The records of which replica has the
/// newest data may have changed in its absence.
pub(super) fn withhold_promotions(cx: &Context, input: &mut Element) {
    let nodes: Vec<&str> = cx.nodes().values().map(String::as_str).collect();
    for clone in cx.withheld_promotions() {
        conflict::forbid_promotion(input, &format!("stale-records-{clone}"), clone, &nodes);
    }
}

/// The rule `fence-together`: a partition that ignores quorum and has never had it fences all absent nodes at once.
///
/// Suppose that A starts alone, while B and C are running and believe that A is down. If A rebooted them in turn:
///
/// 1. B reboots, rejoins C, and learns from C that A is down, so B sees no need to fence A.
/// 2. B then runs the resources beside A, against invariant R1: a resource is active at most once.
///
/// If B and C reboot together, both forget A's state, and fence A as a node that they have not seen.
///
/// The rule only removes the order among the fencing actions. It omits nothing, so its verdict is always `Complete`.
pub(super) fn fence_together(cx: &Context, graph: &mut Graph) -> Verdict {
    let has_had_quorum = cx.membership.last_quorate() > 0;
    if has_had_quorum || !cx.ignores_quorum() {
        return Verdict::Complete;
    }

    // A member that is to be fenced may first have to run the devices for the others, so the order matters then.
    let fencing_actions = || graph.included().filter(|(_, action)| is_fencing(action));
    let fences_member = fencing_actions()
        .filter_map(|(_, fencing)| fencing.node.as_ref())
        .any(|target| cx.is_member_named(&target.name));
    if fences_member {
        return Verdict::Complete;
    }

    let fencings: Vec<_> = fencing_actions().map(|(ix, _)| ix).collect();
    for &fencing in &fencings {
        for dependent in graph.dependents(fencing) {
            if fencings.contains(&dependent) {
                graph.remove_order(fencing, dependent);
            }
        }
    }
    Verdict::Complete
}

/// The newcomers among the members, if this partition is a frozen minority. They must not take over a resource: the
/// majority may believe that they are down, and would recover the resource after fencing only the node that ran it
/// before (against invariant R1).
fn frozen_newcomers(cx: &Context) -> Vec<NodeId> {
    let is_frozen_minority = !cx.has_quorum() && cx.freezes_without_quorum();
    if !is_frozen_minority {
        return Vec::new();
    }
    cx.authority.newcomers().iter().copied().filter(|node| cx.is_member(*node)).collect()
}

/// The rule `idle-newcomers`: shows the newcomers of a frozen minority as in standby, unless that would stop a resource
/// that a probe has found there. [`omit_on_newcomers`] covers the newcomers that are not in standby for that reason.
pub(super) fn keep_newcomers_idle(cx: &Context, input: &mut Element) {
    for node in frozen_newcomers(cx) {
        if !history::resources(cx.document(), node).any(ResourceHistory::is_started) {
            StatusMut::new(input).set_transient(&cx.name_of(node), "standby", Some("true"));
        }
    }
}

/// The rule `no-start-on-newcomers`: omits the starts, promotions and migrations that would still activate a resource
/// on a newcomer of a frozen minority.
pub(super) fn omit_on_newcomers(cx: &Context, selection: &mut Selection) -> Verdict {
    let newcomers: BTreeSet<String> =
        frozen_newcomers(cx).into_iter().map(|node| cx.name_of(node)).collect();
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
