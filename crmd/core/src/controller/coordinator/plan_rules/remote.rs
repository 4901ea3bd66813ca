//! What remote and guest nodes add to the scheduler's input, and to the execution of its plan.

use crm_core::cib::Element;
use crm_core::cib::remote::{self, imply_meta};
use crm_core::model::status::remote_state::{Phase, RemoteState};
use crm_core::model::status::{self, StatusMut, planning, remote_state};
use crm_core::scalar::is_true;
use crm_core::transition::{Action, ActionId, ActionKind, Graph, Presence};
use crm_rules::actions::is_on_connection;
use crm_rules::leases;
use crm_rules::plan::{Selection, Verdict};

use crate::controller::context::Context;
use crate::controller::coordinator::remote::{ANNOUNCE, node_of};
use crate::controller::remotes;

/// Whether the plan has to do without remote nodes: a member is too old for them, and none has been used yet.
pub(super) fn are_hidden(cx: &Context) -> bool {
    !cx.supports_remote_nodes()
        && remote_state::all(cx.document()).all(|state| state.phase() == Phase::Unseen)
}

/// The states of the remote and guest nodes that the scheduler sees.
fn states(cx: &Context) -> impl Iterator<Item = RemoteState<'_>> {
    let are_shown = !are_hidden(cx);
    remote_state::all(cx.document()).filter(move |_| are_shown)
}

fn is_left_alone(cx: &Context, member: &str) -> bool {
    cx.node_named(member).is_some_and(|node| leases::is_left_alone(cx.document(), node))
}

pub(super) fn hide(cx: &Context, input: &mut Element) {
    if are_hidden(cx) {
        planning::remove_remote_nodes(input);
    }
}

/// Adjusts the states of the nodes that no order can reach.
pub(super) fn show_unconnected(cx: &Context, input: &mut Element) {
    let cib = cx.document();
    for state in states(cx) {
        let name = state.name();
        if state.phase() == Phase::Unseen {
            // A node that has a state counts as clean.
            StatusMut::new(input).forget_node(name);
            continue;
        }
        let is_cut_off = cx.holder_of(state).is_none();
        if is_cut_off || state.holder().is_some_and(|holder| is_left_alone(cx, holder)) {
            // They cannot be cancelled.
            StatusMut::new(input).forget_all_recurring(name);
        }
        if is_cut_off {
            planning::assume_active(input, name);
        }
        // A request to shut down would keep the node from being connected again. Its daemon repeats it if it still runs.
        if is_cut_off
            && status::is_shutting_down(cib, name)
            && (state.phase() != Phase::Lost || is_disconnected_guest(cib, state))
        {
            StatusMut::new(input).set_transient(name, "shutdown", None);
        }
    }
}

pub(super) fn show_holds(cx: &Context, input: &mut Element) {
    remotes::holds::show(cx, input, |member| is_left_alone(cx, member));
}

/// Whether a guest runs nothing, and its connection has been stopped. Unlike a lost remote node, no member probes it.
fn is_disconnected_guest(cib: &Element, state: RemoteState<'_>) -> bool {
    let name = state.name();
    state.container().is_some()
        && !remote_state::has_active_resources(cib, name)
        && !remote_state::histories(cib, name).any(|(.., history)| history.is_started())
}

/// A guest that this partition has never reached may run anything, like one whose connection was given up. The scheduler
/// decides whether its virtual machine is running, stopped or still to be probed.
pub(super) fn add_unseen_guests(cx: &Context, input: &mut Element) {
    let cib = cx.document();
    let Some(configuration) = cib.child("configuration").filter(|_| !are_hidden(cx)) else {
        return;
    };
    for node in remote::nodes(configuration) {
        if node.kind == remote::Kind::Guest && remote_state::phase(cib, &node.name) == Phase::Unseen
        {
            StatusMut::new(input).remote(&node.name).set_phase(Phase::Released);
        }
    }
}

/// Makes `remote-allow-migrate` default to true for a guest that can migrate. Its connection would otherwise be stopped
/// for the whole migration, and any plan made meanwhile would restart the guest for having active resources and no
/// connection.
pub(super) fn migrate_connections(cx: &Context, input: &mut Element) {
    states(cx).filter_map(RemoteState::container).for_each(|it| migrate_connection(input, it));
}

fn migrate_connection(input: &mut Element, container: &str) {
    const NAME: &str = "remote-allow-migrate";
    let has = |owner: &Element, name: &str, is_wanted: fn(Option<&str>) -> bool| {
        let mut pairs = owner.children_named("meta_attributes").flat_map(Element::children);
        pairs.any(|pair| pair.attr("name") == Some(name) && is_wanted(pair.attr("value")))
    };
    let migrates = |owner: &Element| has(owner, "allow-migrate", is_true);
    let by_default = input.at(&["configuration", "rsc_defaults"]).is_some_and(migrates);
    let is_guest = |resource: &Element| {
        resource.id() == Some(container)
            && (by_default || migrates(resource))
            && !has(resource, NAME, |_| true)
    };
    let Some(resources) = input.at_mut(&["configuration", "resources"]) else { return };
    let guest = match resources.position(is_guest) {
        Some(_) => resources.find_child_mut(is_guest),
        None => resources
            .find_child_mut(|group| group.name() == "group" && group.children().any(is_guest))
            .and_then(|group| group.find_child_mut(is_guest)),
    };
    if let Some(guest) = guest {
        imply_meta(guest, NAME, "true");
    }
}

/// The pseudo actions that fence a guest or change the maintenance of remote nodes have to reach the status. Each gets an
/// action that announces it before its dependents start, even in an aborted transition.
pub(super) fn add_announcements(cx: &Context, graph: &mut Graph) {
    let is_announced = |action: &Action| {
        let fences = action.operation == "stonith" && action.meta("stonith_action") != Some("on");
        action.kind == ActionKind::Pseudo
            && (!action.maintenance.is_empty() || (fences && node_of(cx, action).is_some()))
    };
    let announced = graph.included().filter(|(_, action)| is_announced(action));
    let announced: Vec<_> = announced.map(|(ix, action)| (ix, action.clone())).collect();
    for (ix, pseudo) in announced {
        let id = graph.actions().next_back().map_or(0, |(_, last)| last.id.0) + 1;
        let dependents = graph.dependents(ix);
        let announcement = graph.add(Action {
            id: ActionId(id),
            kind: ActionKind::CrmEvent,
            operation: ANNOUNCE.into(),
            attributes: [("CRM_meta_op_no_wait".into(), "true".into())].into(),
            priority: i32::MAX,
            ..pseudo
        });
        graph.order(ix, announcement, Presence::Trigger);
        dependents.into_iter().for_each(|next| graph.order(announcement, next, Presence::Trigger));
    }
}

/// Omits the actions that an older member would misread, if there is such a member and remote nodes are in use.
pub(super) fn omit_unsupported(cx: &Context, selection: &mut Selection) -> Verdict {
    if cx.supports_remote_nodes() || are_hidden(cx) {
        return Verdict::Complete;
    }
    selection.omit(|action| node_of(cx, action).is_some() || is_on_connection(action));
    Verdict::Reduced
}
