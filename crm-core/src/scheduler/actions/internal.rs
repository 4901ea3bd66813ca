//! What a resource's own actions mean for each other.

use crate::model::properties::name;
use crate::scheduler::model::{
    Key, Marks, NodeIx, OrderFlags, OrderRule, OrderSide, PlacementStrategy, Reason, Role, RscIx,
    Task, Variant,
};

use super::Plan;
use super::fencing::fence_op;
use super::orderings::{order_by, order_tasks};
use super::request::node_action;
use super::{bundle, clone, group, probes, unfencing};

/// Internal orderings of a resource of any kind and of everything in it.
pub(super) fn order_resource(plan: &mut Plan, rsc: RscIx) {
    match &plan[rsc].variant {
        Variant::Primitive => order_primitive(plan, rsc),
        Variant::Group(_) => group::order_members(plan, rsc, order_resource),
        Variant::Clone(_) => clone::order_instances(plan, rsc, order_resource),
        Variant::Bundle(_) => bundle::order_replicas(plan, rsc, order_resource),
    }
}

/// Unmanaged primitives have no internal orderings.
fn order_primitive(plan: &mut Plan, rsc: RscIx) {
    if !plan[rsc].managed {
        return;
    }
    let restart = OrderFlags::ORDER | OrderFlags::THEN_REQ | OrderFlags::RESTART;
    order_tasks(plan, OrderRule::Restart, (rsc, Task::Stop), (rsc, Task::Start), restart);
    let top = plan.top_of(rsc);
    if plan[top].promotable || plan[rsc].role > Role::Unpromoted {
        let flags = OrderFlags::PROMOTED_FIRST_REQ;
        order_tasks(plan, OrderRule::Restart, (rsc, Task::Demote), (rsc, Task::Stop), flags);
        let flags = OrderFlags::FIRST_RUNNABLE;
        order_tasks(plan, OrderRule::Restart, (rsc, Task::Start), (rsc, Task::Promote), flags);
    }
    let flags = OrderFlags::SAME_NODE | OrderFlags::THEN_CANCELS;
    order_tasks(plan, OrderRule::Cleanup, (rsc, Task::LrmDelete), (rsc, Task::Monitor), flags);
    order_unfencing(plan, rsc);
    order_load(plan, rsc);
    order_container(plan, rsc);
}

/// The nodes a resource may know, by name.
fn allowed_by_name(plan: &Plan, rsc: RscIx) -> Vec<NodeIx> {
    let allowed = |n: &NodeIx| plan.knew(rsc, *n);
    plan.node_order.iter().copied().filter(allowed).collect()
}

/// Off a node before it is unfenced, on it after (A-119b).
fn order_unfencing(plan: &mut Plan, rsc: RscIx) {
    let concerned = plan.options.unfencing_in_use
        && !plan[rsc].is_fence_device
        && unfencing::needs_unfencing(plan, rsc);
    if !concerned {
        return;
    }
    for node in allowed_by_name(plan, rsc) {
        let unfence = fence_op(plan, node, Some("on"), true, None, false);
        let (stop, start) = (OrderSide::task(rsc, Task::Stop), OrderSide::task(rsc, Task::Start));
        let flags = OrderFlags::ORDER | OrderFlags::SAME_NODE;
        order_by(plan, OrderRule::Unfencing, stop, OrderSide::Action(unfence), flags);
        let flags = OrderFlags::THEN_REQ_ON_NODE | OrderFlags::SAME_NODE;
        order_by(plan, OrderRule::Unfencing, OrderSide::Action(unfence), start, flags);
    }
}

/// What leaves a node makes room before something else comes.
fn order_load(plan: &mut Plan, rsc: RscIx) {
    let ignored = plan.options.placement == PlacementStrategy::Default;
    if ignored || plan[rsc].utilization.is_empty() {
        return;
    }
    for node in plan[rsc].active_on.clone() {
        let load = load_stopped(plan, node);
        let stop = OrderSide::task(rsc, Task::Stop);
        order_by(plan, OrderRule::Load, stop, OrderSide::Action(load), OrderFlags::LOAD);
    }
    for node in allowed_by_name(plan, rsc) {
        let load = load_stopped(plan, node);
        for task in [Task::Start, Task::MigrateTo] {
            let then = OrderSide::task(rsc, task);
            order_by(plan, OrderRule::Load, OrderSide::Action(load), then, OrderFlags::LOAD);
        }
    }
}

fn load_stopped(plan: &mut Plan, node: NodeIx) -> crate::scheduler::model::ActionIx {
    let name = format!("load_stopped_{}", plan[node].name);
    let key = Key::LoadStopped(node);
    let ix = node_action(plan, key, Task::other(&name), Some(node), false);
    plan[ix].marks.set(Marks::PSEUDO | Marks::RUNNABLE);
    let reason = Reason::Setting(name::PLACEMENT, "room is made before something comes");
    plan.run.journal.needed(ix, reason);
    ix
}

/// A container and what is in it.
fn order_container(plan: &mut Plan, rsc: RscIx) {
    let Some(container) = plan[rsc].container else { return };
    if plan[rsc].is_remote_connection {
        let (first, then) = ((container, Task::Monitor), (rsc, Task::Stop));
        order_tasks(plan, OrderRule::Container, first, then, OrderFlags::ORDER);
    } else if plan[container].is_remote_connection || probes::contains_guest(plan, container) {
        // Forced onto the guest node instead, by placement.
        return;
    }
    let flags = OrderFlags::THEN_REQ | OrderFlags::FIRST_RUNNABLE;
    order_tasks(plan, OrderRule::Container, (container, Task::Start), (rsc, Task::Start), flags);
    order_tasks(
        plan,
        OrderRule::Container,
        (rsc, Task::Stop),
        (container, Task::Stop),
        OrderFlags::FIRST_REQ,
    );
}
