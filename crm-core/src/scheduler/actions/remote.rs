//! Remote and guest nodes: actions there need the connection, and where it is reached (A-130 to
//!

use crate::scheduler::input::fencing::mark_for_fencing;
use crate::scheduler::model::{
    ActionIx, Fact, NodeIx, OrderFlags, OrderRule, OrderSide, Reason, Role, RscIx, Task, View,
};

use super::Plan;
use super::orderings::order_by;

/// What the connection to a remote node is good for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Connection {
    /// Nothing is known.
    Unknown,
    /// Up.
    Alive,
    /// Its node is gone, it will be up elsewhere.
    Resting,
    /// It will be closed.
    Stopped,
    /// It cannot be used.
    Failed,
}

/// What the connection to a remote node can be used for during this transition.
pub(super) fn connection_state(plan: &Plan, node: NodeIx) -> Connection {
    let Some(connection) = plan[node].connection else { return Connection::Unknown };
    let r = &plan[connection];
    let current = plan.current_node(connection);
    if r.next_role == Role::Stopped || r.assigned.is_none() {
        if current.is_some_and(|c| plan[c].unclean) {
            return Connection::Failed;
        }
        if !r.failed {
            return Connection::Stopped;
        }
        let guest = &plan[node];
        let reconnects = r.next_role == Role::Stopped && r.reconnect_interval > 0;
        let leaves = guest.attr("shutdown").is_some_and(|time| time != "0");
        if reconnects && guest.remote_was_fenced && !leaves {
            return Connection::Unknown;
        }
        return Connection::Failed;
    }
    let Some(current) = current else { return Connection::Unknown };
    if plan[current].unclean || !plan[current].online {
        return Connection::Resting;
    }
    if r.active_on.len() > 1 && r.partial_migration.is_some() {
        return Connection::Resting;
    }
    Connection::Alive
}

/// What runs on a remote or guest node needs its connection: orders all actions there accordingly
///
pub(super) fn order_actions(plan: &mut Plan) {
    if !plan.has_remote_nodes() {
        return;
    }
    for ix in (0..plan.actions.len()).rev().map(ActionIx::next) {
        let action = &plan[ix];
        let Some(rsc) = action.rsc else { continue };
        let r = &plan[rsc];
        if r.is_remote_connection && action.task == Task::ClearFailcount {
            let start = OrderSide::task(rsc, Task::Start);
            order_by(plan, OrderRule::FailCount, OrderSide::Action(ix), start, OrderFlags::ORDER);
            continue;
        }
        let Some(node) = action.node.filter(|&n| plan[n].is_remote()) else { continue };
        let Some(connection) = plan[node].connection else { continue };
        if action.marks.pseudo() {
            continue;
        }
        if action.task == Task::Start {
            keep_until_connected(plan, rsc, node, connection);
        }
        if plan[connection].container.is_some() {
            order_on_guest(plan, ix, node, connection);
        } else {
            order_on_remote(plan, ix, node, connection);
        }
    }
}

/// A resource that moves to a remote node stays until the connection is up.
fn keep_until_connected(plan: &mut Plan, rsc: RscIx, node: NodeIx, connection: RscIx) {
    // Pacemaker also waits for a connection that only moves. If two resources swap nodes meanwhile, that is a cycle.
    let is_own_status = plan[node].remote_accounted_for.is_some();
    if is_own_status && connection_state(plan, node) == Connection::Alive {
        return;
    }
    for i in (0..plan[rsc].actions.len()).rev() {
        let stop = plan[rsc].actions[i];
        let elsewhere = plan[stop].node != Some(node);
        if elsewhere && plan[stop].task == Task::Stop {
            let start = OrderSide::task(connection, Task::Start);
            order_by(plan, OrderRule::Remote, start, OrderSide::Action(stop), OrderFlags::ORDER);
        }
    }
}

fn after_start(plan: &mut Plan, rsc: RscIx, then: ActionIx, extra: OrderFlags) {
    let flags = OrderFlags::INTERNAL | OrderFlags::FIRST_RUNNABLE | extra;
    order_by(
        plan,
        OrderRule::Remote,
        OrderSide::task(rsc, Task::Start),
        OrderSide::Action(then),
        flags,
    );
}

fn before_stop(plan: &mut Plan, first: ActionIx, rsc: RscIx, extra: OrderFlags) {
    let flags = OrderFlags::INTERNAL | extra;
    order_by(
        plan,
        OrderRule::Remote,
        OrderSide::Action(first),
        OrderSide::task(rsc, Task::Stop),
        flags,
    );
}

/// Orders an action on a remote node relative to the start or stop of the connection, and has the
/// node fenced if the connection is lost for good.
fn order_on_remote(plan: &mut Plan, ix: ActionIx, node: NodeIx, connection: RscIx) {
    let state = connection_state(plan, node);
    let failed = Reason::Resource(connection, Fact::Failed);
    let goes_down = plan[connection].next_role == Role::Stopped;
    match plan[ix].task.clone() {
        Task::Start | Task::Promote => {
            let failed = state == Connection::Failed;
            let extra = if failed { OrderFlags::THEN_REQ } else { OrderFlags::NONE };
            after_start(plan, connection, ix, extra);
        }
        Task::Stop | Task::MigrateTo | Task::MigrateFrom => match state {
            Connection::Failed => {
                let text = "resources are active but connection is unrecoverable";
                mark_for_fencing(plan, node, failed, text, false);
            }
            Connection::Alive => before_stop(plan, ix, connection, OrderFlags::FIRST_REQ),
            _ if goes_down => before_stop(plan, ix, connection, OrderFlags::FIRST_REQ),
            _ => after_start(plan, connection, ix, OrderFlags::NONE),
        },
        Task::Demote => {
            if matches!(state, Connection::Resting | Connection::Unknown) {
                after_start(plan, connection, ix, OrderFlags::NONE);
            }
        }
        _ if plan[ix].interval() > 0 => {
            after_start(plan, connection, ix, OrderFlags::THEN_REQ);
        }
        task => {
            let is_down = plan[node].remote_accounted_for == Some(true);
            if task == Task::Monitor && state == Connection::Failed && !is_down {
                let text = "resources are in unknown state and connection is unrecoverable";
                mark_for_fencing(plan, node, failed, text, false);
            }
            let current = plan.current_node(connection);
            if state == Connection::Stopped && current.is_some() {
                before_stop(plan, ix, connection, OrderFlags::FIRST_RUNNABLE);
            } else {
                after_start(plan, connection, ix, OrderFlags::NONE);
            }
        }
    }
}

/// Orders an action on a guest node relative to the container and the connection.
fn order_on_guest(plan: &mut Plan, ix: ActionIx, node: NodeIx, connection: RscIx) {
    let Some(container) = plan[connection].container else { return };
    let failed = plan[container].failed;
    if failed {
        let reason = Reason::Resource(container, Fact::Failed);
        mark_for_fencing(plan, node, reason, "container failed", false);
    }
    let is_closing = plan[node].remote_accounted_for == Some(false)
        && connection_state(plan, node) == Connection::Stopped
        && plan.current_node(connection).is_some();
    match plan[ix].task {
        Task::Start | Task::Promote => {
            after_start(plan, container, ix, OrderFlags::THEN_REQ);
            after_start(plan, connection, ix, OrderFlags::NONE);
        }
        Task::Stop | Task::Demote | Task::MigrateTo | Task::MigrateFrom => {
            if !failed {
                before_stop(plan, ix, connection, OrderFlags::NONE);
            }
        }
        _ if plan[ix].interval() > 0 => {
            if plan[ix].task != Task::Cancel {
                after_start(plan, connection, ix, OrderFlags::THEN_REQ);
            }
        }
        // Pacemaker leaves a guest unprobed if only its connection stops.
        Task::Monitor if is_closing => {
            before_stop(plan, ix, connection, OrderFlags::FIRST_RUNNABLE)
        }
        _ => after_start(plan, connection, ix, OrderFlags::NONE),
    }
}

/// The cluster node through which an action on a remote or guest node goes.
pub(super) fn router(plan: &Plan, ix: ActionIx) -> Option<NodeIx> {
    let action = &plan[ix];
    let node = action.node.filter(|&n| plan[n].is_remote())?;
    if action.task == Task::Fence {
        return None;
    }
    let connection = plan[node].connection?;
    let before = plan.current_node(connection);
    let after = plan[connection].assigned;
    let (Some(before), Some(after)) = (before, after) else { return before.or(after) };
    if before == after {
        return Some(before);
    }
    let task = if action.task == Task::Notify {
        action.meta("notify_operation").map_or(Task::Notify, Task::parse)
    } else {
        action.task.clone()
    };
    let partial = plan[connection].partial_migration.is_some();
    let guest = plan.is_guest(node);
    let early = matches!(
        task,
        Task::Cancel | Task::Stop | Task::Demote | Task::MigrateFrom | Task::MigrateTo
    );
    // A connection that is already half moved is used where it will be.
    Some(if early && (guest || !partial) { before } else { after })
}
