//! Recurring operations: scheduled where the role asks for them, cancelled where it does not (A-80
//! to A-87).

use crate::scheduler::model::{
    ActionIx, Fact, Key, Marks, NodeFact, NodeIx, OrderFlags, OrderRule, OrderSide, Reason,
    Relation, Role, RscIx, Severity, Subject, Task,
};

use super::Plan;
use super::orderings::{link_by, order_by};
use super::request::{adopt_on_node, on_node, op, request, with_key};

/// A configured recurring operation that counts.
struct Recurring {
    task: Task,
    interval: u32,
    role: Role,
    /// Its position among the operations of the resource.
    at: u32,
}

impl Recurring {
    fn key(&self) -> Key {
        Key::Op(self.task.clone(), self.interval)
    }
}

/// All recurring actions of a primitive.
pub(super) fn create(plan: &mut Plan, rsc: RscIx) {
    let r = &plan[rsc];
    if r.blocked || r.maintenance {
        return;
    }
    let recurring = configured(plan, rsc);
    let r = &plan[rsc];
    let wanted = r.next_role != Role::Stopped || !r.managed;
    let active = r.assigned.filter(|&n| wanted && !plan[n].maintenance);
    let start = active.map(|node| (node, op(plan, rsc, Task::Start, 0, Some(node), true)));
    for operation in recurring {
        if operation.role == Role::Stopped {
            while_stopped(plan, rsc, &operation);
        } else if let Some((node, start)) = start {
            while_active(plan, rsc, &operation, node, start);
        }
    }
}

/// The operations that recur, in document order; what is wrong with the others is reported.
fn configured(plan: &mut Plan, rsc: RscIx) -> Vec<Recurring> {
    let ops = plan[rsc].ops.clone();
    let mut found = Vec::new();
    for (at, candidate) in (0..).zip(ops.iter()).filter(|(_, o)| o.interval > 0) {
        let same = |o: &&crate::scheduler::model::OpDef| {
            o.name == candidate.name && o.interval == candidate.interval
        };
        if ops.iter().filter(same).count() > 1 {
            let text = format!(
                "Operation {} is a duplicate of another operation of {} with the same name and \
                 interval",
                candidate.id, plan[rsc].id
            );
            let subject = Subject::object(&plan[rsc].xml_id);
            plan.run.say(Severity::ConfigError, subject, text);
            continue;
        }
        let never = matches!(
            candidate.name,
            Task::Start
                | Task::Stop
                | Task::Promote
                | Task::Demote
                | Task::Reload
                | Task::MigrateTo
                | Task::MigrateFrom
        );
        if never {
            let text = format!(
                "Ignoring {} because {} action cannot be recurring",
                candidate.id, candidate.name
            );
            let subject = Subject::object(&plan[rsc].xml_id);
            plan.run.say(Severity::ConfigError, subject, text);
        } else if candidate.enabled {
            found.push(Recurring {
                task: candidate.name.clone(),
                interval: candidate.interval,
                role: candidate.role.unwrap_or(Role::Unknown),
                at,
            });
        }
    }
    found
}

/// True if the operation runs on the node already and may go on.
fn goes_on(plan: &Plan, rsc: RscIx, key: &Key, node: NodeIx, start: ActionIx) -> bool {
    let mut there = with_key(plan, rsc, key).filter(|&a| plan[a].node == Some(node)).peekable();
    plan[start].marks.optional()
        && there.peek().is_some()
        && there.all(|a| !plan[a].marks.has(Marks::RESCHEDULE))
}

/// An operation for a role in which the resource is active.
fn while_active(plan: &mut Plan, rsc: RscIx, operation: &Recurring, node: NodeIx, start: ActionIx) {
    let key = operation.key();
    let running = goes_on(plan, rsc, &key, node, start);
    let (role, next_role) = (plan[rsc].role, plan[rsc].next_role);
    let fits = match operation.role {
        Role::Unknown => next_role != Role::Promoted,
        role => next_role == role,
    };
    if !fits {
        if running {
            cancel_for_role(plan, rsc, operation, node);
        }
        return;
    }
    let action = op(plan, rsc, operation.task.clone(), operation.interval, Some(node), running);
    if !running {
        plan.run.journal.needed(action, Reason::Recurs(rsc, operation.at));
    }
    let unusable = !plan[node].online || plan[node].unclean;
    if !plan[start].marks.runnable() || unusable {
        plan[action].marks.clear(Marks::RUNNABLE);
        let start = Reason::Action(start, Relation::Rule(OrderRule::Recurring));
        let gone = Reason::Node(node, NodeFact::Unavailable);
        plan.run.journal.held(action, if unusable { gone } else { start });
    }
    if next_role == Role::Promoted {
        plan[action].set_meta("op_target_rc", "8");
    }
    if !plan[rsc].managed {
        return;
    }
    let implied = OrderFlags::THEN_REQ | OrderFlags::FIRST_RUNNABLE;
    let weak = OrderFlags::ORDER | OrderFlags::FIRST_RUNNABLE;
    let change = if next_role == Role::Promoted {
        Some((Task::Promote, weak))
    } else {
        (role == Role::Promoted).then_some((Task::Demote, weak))
    };
    for (task, flags) in [(Task::Start, implied), (Task::Reload, implied)].into_iter().chain(change)
    {
        order_by(
            plan,
            OrderRule::Recurring,
            OrderSide::task(rsc, task),
            OrderSide::Action(action),
            flags,
        );
    }
}

/// The role changes, the operation of the old one ends.
fn cancel_for_role(plan: &mut Plan, rsc: RscIx, operation: &Recurring, node: NodeIx) {
    let cancel = cancel(plan, rsc, operation.task.clone(), operation.interval, node);
    plan.run.journal.needed(cancel, Reason::Resource(rsc, Fact::Change));
    let r = &plan[rsc];
    let then = match (r.role, r.next_role) {
        (Role::Started | Role::Unpromoted, Role::Promoted) => Some(Task::Promote),
        (Role::Started | Role::Unpromoted, Role::Stopped) => Some(Task::Stop),
        (Role::Promoted, _) => Some(Task::Demote),
        _ => None,
    };
    if let Some(then) = then {
        let then = OrderSide::task(rsc, then);
        order_by(
            plan,
            OrderRule::Recurring,
            OrderSide::Action(cancel),
            then,
            OrderFlags::FIRST_RUNNABLE,
        );
    }
}

/// An operation that watches over the resource staying stopped elsewhere.
fn while_stopped(plan: &mut Plan, rsc: RscIx, operation: &Recurring) {
    if !plan[rsc].unique {
        return;
    }
    let key = operation.key();
    for node in plan.node_order.clone() {
        let there = on_node(plan, rsc, &key, node).is_some();
        if plan[rsc].assigned == Some(node) {
            if there {
                cancel_before_start(plan, rsc, operation, node);
            }
            continue;
        }
        let (task, interval) = (operation.task.clone(), operation.interval);
        let action = op(plan, rsc, task, interval, Some(node), there);
        plan[action].set_meta("op_target_rc", "7");
        if !there {
            plan.run.journal.needed(action, Reason::Recurs(rsc, operation.at));
        }
        if plan[rsc].managed {
            for probe in adopt_on_node(plan, rsc, &Key::once(Task::Monitor), node) {
                link_by(plan, OrderRule::Recurring, probe, action, OrderFlags::FIRST_RUNNABLE);
            }
        }
        after_stops(plan, rsc, node, action);
        if !plan[node].online || plan[node].unclean {
            plan[action].marks.clear(Marks::RUNNABLE);
            plan.run.journal.held(action, Reason::Node(node, NodeFact::Unavailable));
        }
    }
}

fn cancel_before_start(plan: &mut Plan, rsc: RscIx, operation: &Recurring, node: NodeIx) {
    let cancel = cancel(plan, rsc, operation.task.clone(), operation.interval, node);
    plan.run.journal.needed(cancel, Reason::Resource(rsc, Fact::Change));
    if matches!(plan[rsc].next_role, Role::Started | Role::Unpromoted) {
        let then = OrderSide::task(rsc, Task::Start);
        order_by(
            plan,
            OrderRule::Recurring,
            OrderSide::Action(cancel),
            then,
            OrderFlags::FIRST_RUNNABLE,
        );
    }
}

fn after_stops(plan: &mut Plan, rsc: RscIx, node: NodeIx, action: ActionIx) {
    let key = Key::once(Task::Stop);
    let stops: Vec<_> = with_key(plan, rsc, &key).filter(|&a| plan[a].node == Some(node)).collect();
    let managed = plan[rsc].managed;
    for stop in stops {
        let marks = plan[stop].marks;
        if marks.required() && plan[action].marks.required() && !managed {
            plan[action].marks.set(Marks::OPTIONAL);
            plan.run.journal.not_needed(action);
        }
        if !marks.runnable() {
            plan[action].marks.clear(Marks::RUNNABLE);
            let reason = Reason::Action(stop, Relation::Rule(OrderRule::Recurring));
            plan.run.journal.held(action, reason);
        }
        if managed {
            let flags = OrderFlags::THEN_REQ | OrderFlags::FIRST_RUNNABLE;
            order_by(
                plan,
                OrderRule::Recurring,
                OrderSide::Action(stop),
                OrderSide::Action(action),
                flags,
            );
        }
    }
}

/// Ends a recurring operation. The action that stands for the running one is converted.
pub(super) fn cancel(
    plan: &mut Plan,
    rsc: RscIx,
    task: Task,
    interval: u32,
    node: NodeIx,
) -> ActionIx {
    let key = Key::Op(task.clone(), interval);
    let ix = request(plan, rsc, key, Task::Cancel, Some(node), false);
    let action = &mut plan[ix];
    action.task = Task::Cancel;
    action.add_meta("operation", task.as_str());
    action.add_meta("interval", interval.to_string());
    ix
}
