//! What the state of nodes and resources does to tables before placement (P-61 to P-65).

use crate::Score;
use crate::model::status::failures;
use crate::scheduler::input::failcount;
use crate::scheduler::model::{Cause, Discovery, NodeIx, RscIx, Scoring, Task, View};

use super::{Configured, locks};

/// A resource locked to a node may not run on any other (P-61, I-215).
pub(super) fn apply_shutdown_locks(configured: &mut Configured) {
    for rsc in locks::lockable(configured) {
        let Some((locked, _)) = configured[rsc].lock else { continue };
        for node in (0..configured.nodes.len()).map(NodeIx::next).filter(|&n| n != locked) {
            configured.add_score(rsc, node, Score::MINUS_INFINITY, Cause::ShutdownLock);
        }
    }
}

/// A leaf that is active on one node would rather stay (P-62).
pub(super) fn apply_stickiness(configured: &mut Configured) {
    for rsc in configured.all_resources() {
        let r = &configured[rsc];
        let [node] = r.active_on[..] else { continue };
        if !r.is_primitive() || !r.managed || r.stickiness <= Score::ZERO {
            continue;
        }
        if configured.options.symmetric || r.allowed.get(node).is_some() {
            configured.add_score(rsc, node, configured[rsc].stickiness, Cause::Stickiness);
        }
    }
}

/// Bans after too many failures (P-63), and exclusive discovery (P-65).
pub(super) fn apply_failures_and_discovery(configured: &mut Configured) {
    let counted = |n: &NodeIx| {
        let names = configured[*n].attributes.keys();
        names.into_iter().any(|name| failures::Name::parse_count(name).is_some())
    };
    let nodes: Vec<NodeIx> = configured.node_order.iter().copied().filter(counted).collect();
    for rsc in configured.all_resources() {
        if configured[rsc].is_primitive() {
            ban_after_failures(configured, rsc, &nodes);
        }
    }
    for top in configured.top.clone() {
        restrict_to_exclusive(configured, top);
    }
}

/// `nodes` are those that have fail counts at all.
fn ban_after_failures(configured: &mut Configured, rsc: RscIx, nodes: &[NodeIx]) {
    for &node in nodes {
        let cleared = configured.run.requires(rsc, node, Task::ClearFailcount);
        if !cleared && threshold_reached(configured, rsc, node) {
            let banned = if configured[rsc].unique { rsc } else { configured.top_of(rsc) };
            configured.add_score(banned, node, Score::MINUS_INFINITY, Cause::FailureThreshold);
        }
    }
}

/// True if the effective fail count has reached `migration-threshold` (I-181).
pub fn threshold_reached(view: &mut impl View, rsc: RscIx, node: NodeIx) -> bool {
    let r = &view.cluster()[rsc];
    let threshold = r.migration_threshold;
    if threshold <= Score::ZERO || r.failure_ignored {
        return false;
    }
    let count = failcount::with_fillers(view, rsc, node);
    count > Score::ZERO && count >= threshold
}

/// Nodes that are not marked exclusive are banned for a resource that is (P-65).
fn restrict_to_exclusive(configured: &mut Configured, rsc: RscIx) {
    let top = configured.top_of(rsc);
    if !configured[rsc].exclusive_discovery && !configured[top].exclusive_discovery {
        return;
    }
    for child in configured[rsc].children.clone() {
        restrict_to_exclusive(configured, child);
    }
    let table = &mut configured[rsc].allowed;
    table.ban_matching(|entry| entry.discovery != Discovery::Exclusive, Cause::ExclusiveDiscovery);
}
