//! What a synchronization and a view mean for the `node_state` elements of the status.

use std::collections::BTreeMap;

use crm_core::model::status::{self, NodeState, Standing};
use crm_messaging::group::{NodeId, View};
use crm_messaging::invariant;

use super::{Agreement, Capability, Exchange, agreed_standing, has_outlived_lease};
use crate::controller::context::StatusWriter;
use crate::controller::roster::removed;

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
        for (node, sent) in exchange.node_states.iter().filter(|(node, _)| !is_fresh(node)) {
            if !invariant!(
                names.contains_key(node),
                "node {node} has sent its state without a Hello"
            ) {
                continue;
            }
            let mut state = status.node(node, &names[node]);
            match sent {
                Some(sent) => state.adopt_contents(NodeState::from_xml(sent)),
                None => state.erase_contents(),
            }
        }
        // The recorded feature set may be that of the daemon before an upgrade.
        for (node, hello) in hellos.iter().filter(|(_, hello)| !hello.feature_set.is_empty()) {
            status.set_transient(&names[node], "#feature-set", Some(&hello.feature_set));
        }
    });
}

/// Writes quorum, the coordinator and the standing of every node for a view. Returns the nodes that have just left cleanly.
pub fn write_node_states(
    cx: &mut StatusWriter<'_>,
    view: &View,
    agreement: &Agreement,
) -> Vec<NodeId> {
    let mut left = Vec::new();
    let mut nodes = cx.nodes().clone();
    // A silent member may be in a node list that only some of the others have. All of them have the CIB.
    let goes_by_cib = cx.all_support(Capability::Release02);
    for &node in cx.membership.silent_members().iter().filter(|_| goes_by_cib) {
        match removed::name_in_cib(cx.document(), node) {
            Some(name) => _ = nodes.entry(node).or_insert_with(|| name.to_string()),
            None => _ = nodes.remove(&node),
        }
    }
    let (excluded, silent) =
        (cx.membership.excluded.clone(), cx.membership.silent_members().clone());
    let uniform = cx.all_support(Capability::UniformStatus);
    let is_leased = view.quorate && !cx.is_fencing_enabled() && !cx.lacks_required_fencing();
    let gone = if is_leased { Standing::Leased } else { Standing::Lost };
    let has_leases = uniform && cx.relies_on_leases() && !cx.needs_confirmation();
    let leases_begin =
        has_leases && view.quorate && status::has_quorum(cx.document()) == Some(false);
    let marks_leases = has_leases && cx.all_support(Capability::Release04);
    let before = |(&node, name)| {
        let standing = agreed_standing(cx, node, Capability::Release03);
        (node, name, standing, has_outlived_lease(cx, node))
    };
    let before: Vec<(NodeId, &String, _, _)> = nodes.iter().map(before).collect();
    cx.update(|status| {
        status.set_quorum(view.quorate);
        status.set_coordinator(agreement.coordinator);
        for (node, name, before, is_expired) in before {
            let is_excluded = excluded.contains(&node);
            let standing = match before {
                None if uniform && silent.contains(&node) => {
                    // All daemons that knew what it runs have restarted.
                    status.set_standing(node, name, Standing::Member);
                    gone
                }
                // It has acted on its own since it was last seen, and takes no orders.
                None | Some(Standing::Left | Standing::Pending)
                    if agreement.active_forks.contains(&node) =>
                {
                    status.set_standing(node, name, Standing::Member);
                    gone
                }
                // Its lease had expired before it reappeared.
                Some(Standing::Lost) if uniform && is_excluded && is_expired => {
                    continue;
                }
                // It takes no orders, so its resources cannot be stopped.
                Some(Standing::Member | Standing::Lost | Standing::Leased) if is_excluded => gone,
                // Its supervisor keeps its resources running for the announced time.
                Some(Standing::Away) if uniform && is_excluded => continue,
                _ if is_excluded => Standing::Pending,
                Some(Standing::Away) if agreement.same_daemon.contains(&node) => continue,
                _ if view.members.contains(&node) => Standing::Member,
                Some(Standing::Member | Standing::Pending) if agreement.left.contains(&node) => {
                    left.push(node);
                    Standing::Left
                }
                Some(Standing::Member) => gone,
                Some(Standing::Pending) => Standing::Lost,
                Some(Standing::Leased) if !view.quorate => Standing::Lost,
                // It was lost while there was no quorum.
                Some(Standing::Lost) if leases_begin && !is_expired => Standing::Leased,
                _ => continue,
            };
            status.set_standing(node, name, standing);
            let is_newly_gone = matches!(standing, Standing::Lost | Standing::Leased)
                && before != Some(Standing::Lost)
                && status::is_expected(status.document(), node);
            if marks_leases && is_newly_gone {
                // It may not have been probed yet. Without a history, its lease would count as expired.
                status.node(node, name).assume_history();
            }
        }
    });
    left
}
