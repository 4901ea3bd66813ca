//! What every member writes into the status when the state of a remote node changes.

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_core::cib::remote::names_connection;
use crm_core::cib::{Element, remote};
use crm_core::model::properties::Properties;
use crm_core::model::status::history::{self, Operation};
use crm_core::model::status::remote_state::{self, Connection, Phase, RemoteState};
use crm_core::model::status::{self, NodeState, StatusMut};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::RemoteChange;
use crm_messaging::proto::peer::remote_change::Kind;

use super::holds;
use super::settings::NO_WATCHDOG;
use crate::controller::alerts;
use crate::controller::cib::calls::Host;
use crate::controller::context::StatusWriter;
use crate::controller::events::Change;
use crate::controller::membership::Exchange;
use crate::controller::outbox::Outbox;

/// The inaccuracy that is tolerated between a daemon's uptime and the clocks of two members.
const CLOCK_SLACK_S: u64 = 2;

/// Applies a delivered change.
pub(super) fn on_change(
    cx: &mut StatusWriter<'_>,
    from: NodeId,
    change: &RemoteChange,
    out: &mut Outbox,
) {
    let (name, sender) = (change.node.as_str(), cx.name_of(from));
    if cx.node_named(name).is_some() {
        return;
    }
    let state = remote_state::find(cx.document(), name);
    let is_up = state.is_some_and(|state| state.phase() == Phase::Up);
    let is_holder = state.and_then(RemoteState::holder) == Some(&sender);
    let is_coordinator = state.is_some() && cx.is_from_coordinator(from, change.ring.as_ref());
    match change.kind() {
        Kind::Connected | Kind::Moved => holds::release(cx, name, out),
        Kind::Stopped | Kind::Released | Kind::Lost if is_holder => {
            holds::record(cx, &[name], change.time_s, out)
        }
        _ => {}
    }
    match change.kind() {
        // A host that has rebooted during the move is probed. Clocks that differ cause no more than that.
        Kind::Moved if is_up && !has_restarted(cx.document(), change, 0) => {
            moved(cx, &sender, change, out)
        }
        Kind::Connected | Kind::Moved => connected(cx, &sender, change, out),
        Kind::Stopped if is_holder => stopped(cx, name, out),
        Kind::Released if is_holder => release(cx, name, &change.reason, change.time_s, out),
        Kind::Lost if is_holder => lost(cx, name, &change.reason, out),
        Kind::Reachable if may_reconnect(cx.document(), name) => reachable(cx, from, name, out),
        Kind::Watchdog if is_holder => {
            cx.update(|status| status.remote(name).set_watchdog_timeout(&change.watchdog));
        }
        Kind::GuestFenced if is_coordinator => on_fenced(cx, name, change.time_s, out),
        kind @ (Kind::MaintenanceOn | Kind::MaintenanceOff) if is_coordinator => {
            cx.update(|status| status.remote(name).set_maintenance(kind == Kind::MaintenanceOn));
        }
        _ => {}
    }
    distrust_watchdog_in_maintenance(cx, name);
}

/// A holder disarms the watchdog of a node in maintenance, and may never get the answer. The cluster must stop relying on
/// that watchdog beforehand (R3). No such request reaches a node that is lost.
fn distrust_watchdog_in_maintenance(cx: &mut StatusWriter<'_>, name: &str) {
    let is_doubtful = remote_state::find(cx.document(), name).is_some_and(|state| {
        let is_armed = !matches!(state.watchdog_timeout(), None | Some("" | NO_WATCHDOG));
        is_armed && state.is_in_maintenance() && state.phase() != Phase::Lost
    });
    if is_doubtful {
        cx.update(|status| status.remote(name).set_watchdog_timeout(NO_WATCHDOG));
    }
}

/// Whether an offline node is connected again as soon as it answers. One with active resources has to be fenced first.
/// An idle one need not: if its fencing fails, no plan tries again.
pub(super) fn may_reconnect(cib: &Element, name: &str) -> bool {
    let phase = remote_state::phase(cib, name);
    remote_state::is_accounted_for(cib, name)
        || (phase == Phase::Lost && !remote_state::has_active_resources(cib, name))
        || (phase != Phase::Up && !Properties::in_force(cib).is_fencing_enabled())
}

fn connection<'a>(holder: &'a str, change: &'a RemoteChange) -> Connection<'a> {
    let container = Some(change.container.as_str()).filter(|name| !name.is_empty());
    Connection { holder, time_s: change.time_s, watchdog_timeout: &change.watchdog, container }
}

/// Whether the daemon of a node has started more than `slack_s` after the previous connection was made.
fn has_restarted(cib: &Element, change: &RemoteChange, slack_s: u64) -> bool {
    let state = remote_state::find(cib, &change.node);
    let since = state.and_then(RemoteState::connected_at);
    change.uptime_s.zip(since).is_some_and(|(uptime, since)| {
        change.time_s.saturating_sub(uptime) > since.saturating_add(slack_s)
    })
}

/// An earlier holder may have given orders of which this partition knows nothing, so everything is probed. Transient
/// attributes stay unless the node has failed or its daemon has restarted.
fn connected(cx: &mut StatusWriter<'_>, holder: &str, change: &RemoteChange, out: &mut Outbox) {
    let name = change.node.as_str();
    let has_restarted = has_restarted(cx.document(), change, CLOCK_SLACK_S);
    let phase = remote_state::phase(cx.document(), name);
    let drops_attributes =
        phase == Phase::Lost || (matches!(phase, Phase::Up | Phase::Released) && has_restarted);
    let had_history = history::resources(cx.document(), name).next().is_some();
    let is_leaving = status::is_shutting_down(cx.document(), name);
    cx.update(|status| {
        let mut state = status.remote(name);
        state.set_connected(&connection(holder, change));
        state.node().erase_history_except_locks();
        if drops_attributes {
            state.node().erase_attributes();
        }
        if is_leaving {
            status.set_transient(name, "shutdown", None);
        }
        if change.container.is_empty() {
            forget_losses(status, name);
        }
    });
    if phase != Phase::Up {
        alerts::remote_node(cx, name, "member", out);
    }
    let text = format!("remote node {name} is connected through {holder}");
    out.record(Entry { action: Entry::JOINED.into(), ..Entry::new(Code::Joined, name, text) });
    out.changed(Change::LinkEnded { node: name.into() });
    out.changed(Change::Connected { node: name.into() });
    if had_history || drops_attributes || is_leaving {
        out.replan(format!("{name} has been connected again"));
    }
}

/// Erases the failed monitors of a connection that works again; their fail counts stay. Like Pacemaker's, the scheduler
/// reads any such entry of an unmanaged connection as a present failure, so the node would be offline in maintenance.
fn forget_losses(status: &mut StatusMut<'_>, connection: &str) {
    let is_loss =
        |op: Operation<'_>| op.is_last_failure() && matches!(op.name(), "monitor" | "asyncmon");
    let histories = remote_state::histories(status.document(), connection);
    let failed = histories.filter(|(_, _, history)| history.operations().any(is_loss));
    for member in failed.map(|(member, ..)| member).collect::<Vec<_>>() {
        status.forget_last_failure(member, connection, "", None);
    }
}

/// The new holder has cancelled the recurring operations, and will not learn the results of pending ones.
fn moved(cx: &mut StatusWriter<'_>, holder: &str, change: &RemoteChange, out: &mut Outbox) {
    let name = change.node.as_str();
    let unknown: Vec<String> = history::pending(cx.document(), name)
        .filter(|(_, op)| op.is_pending_once())
        .map(|(resource, _)| resource.to_string())
        .collect();
    cx.update(|status| {
        status.remote(name).set_connected(&connection(holder, change));
        status.forget_all_recurring(name);
        unknown.iter().for_each(|resource| status.forget_resource(name, resource));
    });
    out.log("membership", name, "", format!("the connection to {name} has moved to {holder}"));
    out.changed(Change::LinkEnded { node: name.into() });
    if !unknown.is_empty() {
        out.replan(format!("the connection to {name} has moved during an operation"));
    }
}

/// Whether a connection is stopped because of a failed start elsewhere, before its node has been probed. Such a node may
/// run anything until it is fenced.
fn is_given_up_unprobed(cx: &StatusWriter<'_>, name: &str) -> bool {
    let cib = cx.document();
    let is_start = |op: Operation<'_>| op.name() == "start";
    cx.is_fencing_enabled()
        && remote_state::find(cib, name).is_some_and(|state| state.container().is_none())
        && history::resources(cib, name).next().is_none()
        && remote_state::histories(cib, name)
            .any(|(.., it)| it.last_failure().is_some_and(is_start))
}

fn stopped(cx: &mut StatusWriter<'_>, name: &str, out: &mut Outbox) {
    let is_leaving = status::is_shutting_down(cx.document(), name);
    // Unmanaged resources outlive the connection.
    let is_busy = remote_state::has_active_resources(cx.document(), name)
        || (!is_leaving && is_given_up_unprobed(cx, name));
    cx.update(|status| {
        let mut state = status.remote(name);
        state.set_phase(if is_busy { Phase::Released } else { Phase::Stopped });
        state.node().erase_attributes();
        if is_leaving {
            state.set_awaited(true);
        }
    });
    alerts::remote_node(cx, name, "lost", out);
    out.record(Entry::new(Code::Left, name, format!("remote node {name} is disconnected")));
    out.changed(Change::LinkEnded { node: name.into() });
}

/// The scheduler starts the connection again, and fences the node only if that fails. It would restart a guest that has
/// active resources and no connection, so a guest's history is erased instead.
fn release(cx: &mut StatusWriter<'_>, name: &str, reason: &str, time_s: u64, out: &mut Outbox) {
    let Some(state) = remote_state::find(cx.document(), name) else { return };
    let is_guest = state.container().is_some();
    // After a rename, the state of the holder has the old name until the next view.
    let member = state.holder().and_then(|holder| cx.node_named(holder));
    let member = member.and_then(|member| status::node_state(cx.document(), member));
    let holder = member.and_then(NodeState::name).map(str::to_string);
    let mut stopped_on = Vec::new();
    cx.update(|status| {
        let mut state = status.remote(name);
        state.set_phase(Phase::Released);
        if is_guest {
            state.node().erase_history_except_locks();
        }
        let is_holder = |member: &str| holder.as_deref() == Some(member);
        stopped_on = status.record_connection_stop(name, is_holder, time_s);
    });
    let text = format!("the connection to {name} was closed: {reason}");
    out.log("membership", name, "", text.clone());
    end_monitors(name, stopped_on, out);
    out.changed(Change::LinkEnded { node: name.into() });
    out.replan(text);
}

fn end_monitors(connection: &str, members: Vec<u32>, out: &mut Outbox) {
    for member in members {
        let reason = format!("the connection to {connection} has ended");
        let (node, resource) = (Host::Member(NodeId(member)), connection.to_string());
        out.changed(Change::RecurringEnded { node, resource, reason });
    }
}

fn lost(cx: &mut StatusWriter<'_>, name: &str, reason: &str, out: &mut Outbox) {
    cx.update(|status| {
        let mut state = status.remote(name);
        state.set_phase(Phase::Lost);
        state.set_awaited(true);
    });
    alerts::remote_node(cx, name, "lost", out);
    let text = format!("remote node {name} is lost: {reason}");
    let entry = crate::controller::membership::loss(
        cx,
        Code::Lost,
        &Host::Remote(name.into()),
        text.clone(),
    );
    out.record(Entry { reason: reason.into(), ..entry });
    out.changed(Change::LinkEnded { node: name.into() });
    out.replan(text);
}

/// Lets the scheduler start the connection again, also on the member that has reached the node.
fn reachable(cx: &mut StatusWriter<'_>, from: NodeId, name: &str, out: &mut Outbox) {
    let has_state = remote_state::find(cx.document(), name).is_some();
    let is_changed = cx.update(|status| {
        if has_state {
            status.remote(name).set_awaited(false);
        }
        status.forget_counts(from, name, Some(("start", 0)));
        status.forget_last_failure(from, name, "start", None);
    });
    if is_changed {
        let text = format!("remote node {name} answers {} again", cx.name_of(from));
        out.log("membership", name, "", text.clone());
        out.replan(text);
    }
}

/// A remote node has been fenced, or a guest stopped. Its connection has ended with it, whether or not the holder has
/// noticed; the scheduler would otherwise fence it a second time.
pub(super) fn on_fenced(cx: &mut StatusWriter<'_>, name: &str, time_s: u64, out: &mut Outbox) {
    let before = remote_state::find(cx.document(), name);

    let was_seen = before.is_some_and(RemoteState::was_connected);
    let was_up = before.is_some_and(|state| state.phase() == Phase::Up);
    let mut stopped_on = Vec::new();
    cx.update(|status| {
        let mut state = status.remote(name);
        state.set_fenced(time_s);
        // A node that no member has reached yet may be reachable from one that has not tried.
        if was_seen {
            state.set_awaited(true);
        }
        stopped_on = status.record_connection_stop(name, |_| true, time_s);
    });
    holds::release(cx, name, out);
    if was_up {
        alerts::remote_node(cx, name, "lost", out);
    }
    end_monitors(name, stopped_on, out);
    out.changed(Change::LinkEnded { node: name.into() });
}

/// A member that returns from another partition adopts a replica which lacks what it has since done on the nodes that it
/// holds. Those nodes are probed.
pub fn forget_diverged(cx: &mut StatusWriter<'_>, exchange: &Exchange) {
    let had_replica =
        |node: &&NodeId| exchange.hellos.get(node).is_some_and(|h| h.position.is_some());
    let returning = exchange.resolution.receivers.iter().filter(had_replica);
    let returning: Vec<String> = returning.map(|&node| cx.name_of(node)).collect();
    let states = remote_state::all(cx.document());
    let diverged = states.filter(|s| returning.iter().any(|name| s.holder() == Some(name)));
    let names: Vec<String> = diverged.map(|state| state.name().to_string()).collect();
    if !names.is_empty() {
        cx.update(|status| {
            names.iter().for_each(|name| status.remote(name).node().erase_history_except_locks());
        });
    }
}

/// The members are in sync. A holder without a history of its connection has a new daemon, which has no link.
pub(super) fn release_forgotten(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    holds::follow_holders(cx, out);
    let is_forgotten = |state: &RemoteState<'_>| {
        state.holder().is_some_and(|holder| {
            let mut known = remote_state::histories(cx.document(), state.name());
            // Its daemon may have ended before it could announce its new name.
            let is_renamed = cx.node_named(holder).is_none();
            is_renamed
                || (cx.is_member_named(holder) && !known.any(|(_, member, _)| member == holder))
        })
    };
    let states = remote_state::all(cx.document());
    let names: Vec<String> = states.filter(is_forgotten).map(|s| s.name().to_string()).collect();
    holds::record(cx, &Vec::from_iter(names.iter().map(String::as_str)), 0, out);
    for name in names {
        // No stop is recorded without a history, so no time is needed.
        release(cx, &name, "the daemon that held it has restarted", 0, out);
    }
}

/// A commit has replaced the configuration `before`. A node that it has added with a disabled connection has never run
/// anything for this cluster, so it needs no startup fencing.
pub fn on_commit(cx: &mut StatusWriter<'_>, before: &Element) {
    const RESOURCES: &[&str] = &["configuration", "resources"];
    let cib = cx.document().clone();
    if cib.at(RESOURCES) == before.at(RESOURCES) {
        return;
    }
    let is_disabled = |connection: &Element| {
        let mut pairs = connection.children_named("meta_attributes").flat_map(Element::children);
        pairs.any(|pair| {
            pair.attr("name") == Some("target-role")
                && pair.attr("value").is_some_and(|role| role.eq_ignore_ascii_case("Stopped"))
        })
    };
    let primitives = cib.at(RESOURCES).into_iter().flat_map(|all| all.children_named("primitive"));
    let disabled = primitives.filter(|it| names_connection(it) && is_disabled(it));
    for name in disabled.filter_map(Element::id) {
        if remote::connection(before, name).is_none() && status::node_state(&cib, name).is_none() {
            cx.update(|status| status.remote(name).set_phase(Phase::Stopped));
        }
    }
}
