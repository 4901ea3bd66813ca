//! What remote and guest nodes add to the scheduler's input, and to the execution of its plan.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::cib::remote::{self, imply_meta, is_connection_agent};
use crm_core::model::status::remote_state::{Phase, RemoteState};
use crm_core::model::status::{self, StatusMut, planning, remote_state};
use crm_core::scalar::is_true;
use crm_core::transition::{Action, ActionId, ActionKind, Graph, Presence};
use crm_messaging::proto::peer::RemoteChange;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::remotes;

/// The operation of the actions that [`add_announcements`] adds.
pub(super) const ANNOUNCE: &str = "announce";

/// Whether the plan has to do without remote nodes: a member is too old for them, and none has been used yet.
fn are_hidden(cx: &Context) -> bool {
    !cx.supports_remote_nodes()
        && remote_state::all(cx.document()).all(|state| state.phase() == Phase::Unseen)
}

/// Adjusts the scheduler's input. `is_left_alone` selects the members that cannot take orders for now.
pub(super) fn adjust_input(
    cx: &Context,
    input: &mut Element,
    is_left_alone: impl Fn(&str) -> bool,
) {
    if are_hidden(cx) {
        return planning::remove_remote_nodes(input);
    }
    let cib = cx.document();
    for state in remote_state::all(cib) {
        let name = state.name();
        if let Some(container) = state.container() {
            migrate_connection(input, container);
        }
        if state.phase() == Phase::Unseen {
            // A node that has a state counts as clean.
            StatusMut::new(input).forget_node(name);
            continue;
        }
        let is_cut_off = cx.holder_of(state).is_none();
        if is_cut_off || state.holder().is_some_and(&is_left_alone) {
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
    remotes::holds::show(cx, input, is_left_alone);
    add_unseen_guests(cib, input);
    super::unseen::spare_remote_nodes(cx, input);
    planning::keep_awaited_stopped(input);
}

/// Whether a guest runs nothing, and its connection has been stopped. Unlike a lost remote node, no member probes it.
fn is_disconnected_guest(cib: &Element, state: RemoteState<'_>) -> bool {
    let name = state.name();
    state.container().is_some()
        && !remote_state::has_active_resources(cib, name)
        && !remote_state::histories(cib, name).any(|(.., history)| history.is_started())
}

/// A running guest that this partition has never reached may run anything, like one whose connection was given up.
fn add_unseen_guests(cib: &Element, input: &mut Element) {
    let Some(configuration) = cib.child("configuration") else { return };
    for node in remote::nodes(configuration) {
        let container = node.resource.id().unwrap_or_default();
        if node.kind == remote::Kind::Guest
            && remote_state::phase(cib, &node.name) == Phase::Unseen
            && remote_state::histories(cib, container).any(|(.., history)| history.is_started())
        {
            StatusMut::new(input).remote(&node.name).set_phase(Phase::Released);
        }
    }
}

/// Makes `remote-allow-migrate` default to true for a guest that can migrate. Its connection would otherwise be stopped
/// for the whole migration, and any plan made meanwhile would restart the guest for having active resources and no
/// connection.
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

/// The remote or guest node on which an action takes place.
pub(super) fn node_of<'a>(cx: &Context, action: &'a Action) -> Option<&'a str> {
    let node = action.node.as_ref()?;
    (node.id == node.name && cx.node_named(&node.name).is_none()).then_some(&node.name)
}

/// The name of the member that executes an action.
pub(super) fn executor_of(action: &Action) -> Option<&str> {
    action.router.as_deref().or(action.node.as_ref().map(|node| node.name.as_str()))
}

pub(super) fn is_on_connection(action: &Action) -> bool {
    action.resource.as_ref().is_some_and(|resource| {
        let (agent, provider) = (&resource.agent, resource.agent.provider.as_deref());
        is_connection_agent(&agent.class, provider.unwrap_or_default(), &agent.kind)
    })
}

/// Whether an action has to wait for an operation in progress: one on the connection that it would go through, or one
/// on the node whose connection it would end.
pub(super) fn must_wait(
    cx: &Context,
    action: &Action,
    busy_resources: &BTreeSet<String>,
    busy_nodes: &BTreeSet<String>,
) -> bool {
    let ends_link = matches!(action.operation.as_str(), "stop" | "migrate_to")
        && is_on_connection(action)
        && action.resource.as_ref().is_some_and(|resource| busy_nodes.contains(&resource.id));
    action.kind == ActionKind::RscOp
        && (ends_link || node_of(cx, action).is_some_and(|node| busy_resources.contains(node)))
}

/// Selects the actions that an older member would misread, if there is such a member and remote nodes are in use. Their
/// resources then stay as they are.
pub(super) fn unsupported(cx: &Context) -> Option<impl Fn(&Action) -> bool> {
    let is_remote = |action: &Action| node_of(cx, action).is_some() || is_on_connection(action);
    (!cx.supports_remote_nodes() && !are_hidden(cx)).then_some(is_remote)
}

/// The pseudo actions that fence a guest or change the maintenance of remote nodes have to reach the status. Each gets an
/// action that announces it before its dependents start, even in an aborted transition.
pub(super) fn add_announcements(cx: &Context, mut graph: Graph) -> Graph {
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
    graph
}

/// Executes such an action.
pub(super) fn announce(cx: &Context, action: &Action, out: &mut Outbox) {
    let fenced = node_of(cx, action).map(|guest| (guest, Kind::GuestFenced));
    let maintenance = action.maintenance.iter().map(|(node, is_on)| {
        (node.as_str(), if *is_on { Kind::MaintenanceOn } else { Kind::MaintenanceOff })
    });
    for (node, kind) in fenced.into_iter().chain(maintenance).filter(|_| cx.supports_remote_nodes())
    {
        out.send(Body::Remote(RemoteChange {
            node: node.into(),
            kind: kind.into(),
            ring: cx.wire_ring(),
            time_s: cx.now.wall_ms / 1000,
            ..RemoteChange::default()
        }));
    }
}
