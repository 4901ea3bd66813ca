//! Rules that adapt the scheduler's input, and the execution of its plan, to remote and guest nodes.
//!
//! The cluster reaches such a node through a *connection* resource. The member that runs the connection is the node's
//! *holder*. A guest node runs inside a resource, its *container*, which is usually a virtual machine.
//!
//! The status records the [`Phase`] of each node's connection. Where orders cannot reach a node, the rules change what
//! the scheduler sees of it:
//!
//! | Node | Situation | What the scheduler sees |
//! | --- | --- | --- |
//! | remote | `Unseen`: never connected | no state, which it reads as "may run anything" |
//! | guest | `Unseen` | the phase `Released`, because it reads a guest without a state as stopped |
//! | either | *cut off*: no current member is its holder | no monitors, and pending stops as not done |
//! | either | its holder is a member that cannot take orders | no monitors |
//!
//! `Released` means that the connection was given up, and that the node's resources keep running. `Lost` means that the
//! connection has failed.
//!
//! The rules read the cluster's CIB (`cx.document()`), and change only `input`, the copy that the scheduler gets. They
//! run in the order of [`crm_rules::plan::RULES`]. docs/design/remote.md describes the whole protocol.

use crm_core::cib::Element;
use crm_core::cib::remote::{self, imply_meta};
use crm_core::model::status::remote_state::{Phase, RemoteState};
use crm_core::model::status::{self, StatusMut, planning, remote_state};
use crm_core::scalar::is_true;
use crm_core::transition::{Action, ActionId, ActionKind, Graph, Presence};
use crm_rules::leases;

use crate::controller::context::Context;
use crate::controller::coordinator::remote::{ANNOUNCE, node_of};
use crate::controller::remotes;

/// Whether the member with this name cannot take orders, and its resources must not be recovered yet: it still has time
/// to stop them (its lease), its daemon restarts, or it is offline and has left them running.
fn is_left_alone(cx: &Context, member: &str) -> bool {
    cx.node_named(member).is_some_and(|node| leases::is_left_alone(cx.document(), node))
}

/// The rule `unconnected-remote-nodes`: adjusts the states of the nodes that no order can reach.
///
/// Unseen guests lose their state here too. [`add_unseen_guests`] runs later, and gives them a new one.
pub(super) fn show_unconnected(cx: &Context, input: &mut Element) {
    for state in remote_state::all(cx.document()) {
        let name = state.name();
        if state.phase() == Phase::Unseen {
            // An unseen node has a state only to record a fencing error. The scheduler would take it for clean.
            StatusMut::new(input).forget_node(name);
        } else if cx.holder_of(state).is_none() {
            show_cut_off(cx.document(), state, input);
        } else if state.holder().is_some_and(|holder| is_left_alone(cx, holder)) {
            hide_monitors(input, name);
        }
    }
}

/// Shows a node that is cut off as running what it may still run, and as ready to be connected again.
fn show_cut_off(cib: &Element, state: RemoteState<'_>, input: &mut Element) {
    let name = state.name();
    hide_monitors(input, name);

    // A pending stop or demotion will get no result, so its resource is shown in the role that it had before.
    planning::undo_pending_stops(input, name);

    if status::is_shutting_down(cib, name) && should_hide_shutdown_request(cib, state) {
        StatusMut::new(input).set_transient(name, "shutdown", None);
    }
}

/// Hides the monitors of a node that no order can reach. The plan would otherwise wait for their cancellation.
fn hide_monitors(input: &mut Element, node: &str) {
    StatusMut::new(input).forget_all_recurring(node);
}

/// Whether to hide that a cut-off node has asked to shut down.
///
/// While the scheduler sees the request, it does not reconnect the node. Hiding the request loses nothing: if the
/// node's daemon still runs, it repeats the request once it is connected.
fn should_hide_shutdown_request(cib: &Element, state: RemoteState<'_>) -> bool {
    let is_guest = state.container().is_some();
    match state.phase() {
        // The members do not test whether a lost guest is back, so its request would keep it offline forever.
        Phase::Lost if is_guest => is_fully_disconnected(cib, state.name()),
        // A connection to a dead host would only time out. The members test a lost remote node with TLS handshakes
        // instead, after any fencing that it needs, and connect when it answers.
        Phase::Lost => false,
        // In any other phase, the request must not prevent a reconnection.
        _ => true,
    }
}

/// Whether a node runs nothing, and its connection resource is not started on any member.
fn is_fully_disconnected(cib: &Element, node: &str) -> bool {
    if remote_state::has_active_resources(cib, node) {
        return false;
    }
    // The connection resource has the name of its node.
    let mut connection_histories = remote_state::histories(cib, node);
    !connection_histories.any(|(.., history)| history.is_started())
}

/// The rule `held-remote-resources`: shows the resources that were left running on remote nodes as running.
pub(super) fn show_holds(cx: &Context, input: &mut Element) {
    remotes::holds::show(cx, input, |member| is_left_alone(cx, member));
}

/// The rule `unseen-guests`: shows a guest that this partition has never reached as `Released`, so that it may run
/// anything. The scheduler decides whether its virtual machine is running, stopped or still to be probed.
pub(super) fn add_unseen_guests(cx: &Context, input: &mut Element) {
    let cib = cx.document();
    let Some(configuration) = cib.child("configuration") else { return };

    for node in remote::nodes(configuration) {
        let is_guest = node.kind == remote::Kind::Guest;
        if is_guest && remote_state::phase(cib, &node.name) == Phase::Unseen {
            StatusMut::new(input).remote(&node.name).set_phase(Phase::Released);
        }
    }
}

/// The rule `migrating-connections`: makes `remote-allow-migrate` default to true for a guest that can migrate.
///
/// Its connection would otherwise be stopped for the whole migration, and any plan made meanwhile would restart the
/// guest for having active resources and no connection.
pub(super) fn migrate_connections(cx: &Context, input: &mut Element) {
    for container in remote_state::all(cx.document()).filter_map(RemoteState::container) {
        migrate_connection(input, container);
    }
}

/// Sets the default on the resource `container`, if it may migrate and does not set `remote-allow-migrate` itself.
fn migrate_connection(input: &mut Element, container: &str) {
    const CONNECTION_MIGRATES: &str = "remote-allow-migrate";

    let defaults = input.at(&["configuration", "rsc_defaults"]);
    let migrates_by_default = defaults.is_some_and(allows_migration);
    let needs_default = |resource: &Element| {
        resource.id() == Some(container)
            && (migrates_by_default || allows_migration(resource))
            && !meta_pairs(resource).any(|pair| pair.attr("name") == Some(CONNECTION_MIGRATES))
    };

    let Some(resources) = input.at_mut(&["configuration", "resources"]) else { return };
    if let Some(resource) = find_top_level_or_grouped(resources, needs_default) {
        imply_meta(resource, CONNECTION_MIGRATES, "true");
    }
}

/// The name-value pairs in all meta attribute sets of an element.
fn meta_pairs(owner: &Element) -> impl Iterator<Item = &Element> {
    owner.children_named("meta_attributes").flat_map(Element::children)
}

fn allows_migration(owner: &Element) -> bool {
    meta_pairs(owner)
        .any(|pair| pair.attr("name") == Some("allow-migrate") && is_true(pair.attr("value")))
}

/// The first matching resource at the top level, or else in a top-level group.
fn find_top_level_or_grouped(
    resources: &mut Element,
    is_match: impl Fn(&Element) -> bool + Copy,
) -> Option<&mut Element> {
    if resources.position(is_match).is_some() {
        return resources.find_child_mut(is_match);
    }

    let group = resources
        .find_child_mut(|child| child.name() == "group" && child.children().any(is_match))?;
    group.find_child_mut(is_match)
}

/// The rule `announcements`: records in the status that a guest was fenced, or that the maintenance of remote nodes has
/// changed.
///
/// The scheduler has only pseudo actions for these events. Each is followed by a new action that announces it before
/// its dependents start. The announcement has the highest priority, so that it runs even in an aborted transition.
pub(super) fn add_announcements(cx: &Context, graph: &mut Graph) {
    let to_announce: Vec<_> = graph
        .included()
        .filter(|(_, action)| needs_announcement(cx, action))
        .map(|(ix, action)| (ix, action.clone()))
        .collect();

    for (pseudo_ix, pseudo) in to_announce {
        let highest_id = graph.actions().next_back().map_or(0, |(_, last)| last.id.0);
        let dependents = graph.dependents(pseudo_ix);
        let announcement = graph.add(Action {
            id: ActionId(highest_id + 1),
            kind: ActionKind::CrmEvent,
            operation: ANNOUNCE.into(),
            attributes: [("CRM_meta_op_no_wait".into(), "true".into())].into(),
            priority: i32::MAX,
            ..pseudo
        });

        // The announcement comes between the pseudo action and everything that waits for it.
        graph.order(pseudo_ix, announcement, Presence::Trigger);
        for dependent in dependents {
            graph.order(announcement, dependent, Presence::Trigger);
        }
    }
}

/// Whether an action is the pseudo action for a change of maintenance, or for the fencing of a guest.
fn needs_announcement(cx: &Context, action: &Action) -> bool {
    if action.kind != ActionKind::Pseudo {
        return false;
    }

    let changes_maintenance = !action.maintenance.is_empty();
    let fences = action.operation == "stonith" && action.meta("stonith_action") != Some("on");
    // Of the nodes that `node_of` returns, only guests are fenced by a pseudo action.
    changes_maintenance || (fences && node_of(cx, action).is_some())
}
