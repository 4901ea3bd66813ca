//! Rules for *absent* nodes, which cannot take orders, and whose resources must not be recovered yet.
//!
//! A node is absent in three cases (see [`crate::leases`]):
//!
//! - It is unreachable in a cluster without fencing, and its *lease* runs: the time that it has to stop its resources.
//! - Its daemon has announced a restart, during which its resources keep running.
//! - It is offline with *holds*. A hold records that a resource was left running there.
//!
//! The scheduler knows none of these states, and would start the resources elsewhere. The rules therefore show it such
//! a node as a member in maintenance, in its copy of the CIB (`input`), and omit what it still plans for that node.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status::history::{Call, Outcome, TransitionKey};
use crm_core::model::status::holds::Hold;
use crm_core::model::status::{self, Standing, StatusMut, remote_state};
use crm_core::scheduler::model::QuorumPolicy;
use crm_core::transition::{Action, ActionKind};
use crm_messaging::group::NodeId;

use super::{Selection, Situation, Verdict};
use crate::actions::{executor_of, is_fencing};
use crate::leases::{holds_in_force, is_left_alone};

/// The exit code of a monitor that finds a promoted instance.
const RC_PROMOTED: i32 = 8;

/// The numbers and names of the absent nodes.
fn absent_nodes<'a>(
    situation: &Situation<'a>,
) -> impl Iterator<Item = (NodeId, &'a str)> + use<'a> {
    let cib = situation.cib;
    let nodes = situation.nodes.iter().map(|(node, name)| (*node, name.as_str()));
    nodes.filter(move |(node, _)| is_left_alone(cib, *node))
}

/// The rule `held-resources`: shows the held resources, and nothing else, as running on their nodes.
pub(super) fn show_holds(situation: &Situation<'_>, input: &mut Element) {
    let mut status = StatusMut::new(input);
    for (&node, name) in situation.nodes {
        let held = holds_in_force(situation.cib, node);
        // The holds replace the history, which may be outdated. The history of a node that left cleanly is kept: it is
        // still valid, and has the records of `shutdown-lock`.
        if !held.is_empty() && status::standing(situation.cib, node) != Some(Standing::Left) {
            status.node(node, name).erase_history();
        }

        // Each hold becomes the result of a probe that has found the resource active.
        for Hold { resource, agent, is_promoted, .. } in held {
            let rc = if is_promoted { RC_PROMOTED } else { 0 };
            let transition_key = &TransitionKey::unordered(rc).to_string();
            let probe =
                Call { resource, agent, operation: "monitor", transition_key, ..Call::default() };
            let outcome = Outcome { call_id: 1, rc, ..Outcome::default() };

            status.forget_resource(node, resource);
            status.record_result(node, name, &probe, &outcome);
        }
    }
}

/// The rule `no-probes-while-absent`. A node with holds needs no probes, because it runs nothing else. In a partition
/// that has to stop its resources, no absent node is probed, because the stops must not wait for it.
pub(super) fn forbid_probes(situation: &Situation<'_>, input: &mut Element) {
    let policy = situation.properties().quorum_policy();
    let must_stop =
        !situation.has_quorum && matches!(policy, QuorumPolicy::Stop | QuorumPolicy::Suicide);

    for (node, name) in absent_nodes(situation) {
        if must_stop || !holds_in_force(situation.cib, node).is_empty() {
            let ban = Element::new("rsc_location")
                .with("id", format!("lease-no-probes-{node}"))
                .with("rsc-pattern", ".*")
                .with("node", name)
                .with("score", "0")
                .with("resource-discovery", "never");
            input.child_or_insert("configuration").child_or_insert("constraints").push(ban);
        }
    }
}

/// The rule `absent-in-maintenance`: shows absent nodes as members in maintenance. Their monitors are hidden, because
/// they cannot be cancelled.
pub(super) fn show_in_maintenance(situation: &Situation<'_>, input: &mut Element) {
    let mut status = StatusMut::new(input);
    for (node, name) in absent_nodes(situation) {
        status.forget_all_recurring(node);
        status.set_standing(node, name, Standing::Member);
        status.set_transient(name, "maintenance", Some("true"));
    }
}

/// The rule `absent-executor`: omits the operations that an absent node would execute. They are planned again when the
/// node returns or its lease expires.
pub(super) fn omit_operations(situation: &Situation<'_>, selection: &mut Selection) -> Verdict {
    let absent: BTreeSet<&str> = absent_nodes(situation).map(|(_, name)| name).collect();
    if absent.is_empty() {
        return Verdict::Complete;
    }

    selection.omit(|action| {
        action.kind == ActionKind::RscOp
            && executor_of(action).is_some_and(|node| absent.contains(node))
    });

    // A minority may fence only the remote nodes that its members hold, and an absent node only looks like a member.
    if !situation.has_quorum && !situation.properties().ignores_quorum() {
        let holder_of_target = |fencing: &Action| {
            remote_state::find(situation.cib, &fencing.node.as_ref()?.name)?.holder()
        };
        selection.omit(|action| {
            is_fencing(action) && holder_of_target(action).is_some_and(|node| absent.contains(node))
        });
    }
    Verdict::Reduced
}
