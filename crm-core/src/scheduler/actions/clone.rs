//! Clones: instances side by side.

use crate::scheduler::model::{ActionIx, Marks, OrderFlags, OrderRule, Reason, RscIx, Task, View};

use super::Plan;
use super::orderings::{link_by, order_tasks};
use super::request::{COMPLETED, pseudo_op};
use super::{Visit, collective, notify};

/// Internal orderings of a clone and its instances; `order` makes those inside an instance.
pub(super) fn order_instances(plan: &mut Plan, clone: RscIx, order: Visit) {
    let Some(data) = plan[clone].clone_data() else { return };
    let (ordered, promotable) = (data.ordered, data.promotable);
    let runnable = OrderFlags::FIRST_RUNNABLE;
    tie(plan, (clone, Task::Stopped), (clone, Task::Start), OrderFlags::ORDER);
    tie(plan, (clone, Task::Start), (clone, Task::Running), runnable);
    tie(plan, (clone, Task::Stop), (clone, Task::Stopped), runnable);
    if promotable {
        tie(plan, (clone, Task::Demoted), (clone, Task::Stop), OrderFlags::ORDER);
        tie(plan, (clone, Task::Running), (clone, Task::Promote), runnable);
    }
    if ordered {
        sort_instances(plan, clone);
    }
    let instances = plan[clone].children.clone();
    for (at, &instance) in instances.iter().enumerate() {
        order(plan, instance);
        let all = ordered && plan.release.orders_all_instances();
        let previous = at.checked_sub(1).filter(|_| ordered && !all).map(|at| instances[at]);
        order_instance(plan, clone, instance, previous);
        for &later in if all { &instances[at + 1..] } else { &[] } {
            tie(plan, (instance, Task::Start), (later, Task::Start), OrderFlags::ORDER);
            tie(plan, (later, Task::Stop), (instance, Task::Stop), OrderFlags::ORDER);
        }
    }
    if promotable {
        order_roles(plan, clone);
        order_promotions(plan, clone, ordered);
    }
}

/// Puts an instance's start and stop between the clone's own actions, after those of the previous
/// instance if the clone is ordered.
fn order_instance(plan: &mut Plan, clone: RscIx, instance: RscIx, previous: Option<RscIx>) {
    let (first, then) = (OrderFlags::FIRST_PRINTED, OrderFlags::THEN_PRINTED);
    let start = OrderFlags::FIRST_RUNNABLE | first;
    tie(plan, (clone, Task::Start), (instance, Task::Start), start);
    tie(plan, (instance, Task::Start), (clone, Task::Running), then);
    if let Some(previous) = previous {
        tie(plan, (previous, Task::Start), (instance, Task::Start), OrderFlags::ORDER);
    }
    tie(plan, (clone, Task::Stop), (instance, Task::Stop), first);
    tie(plan, (instance, Task::Stop), (clone, Task::Stopped), then);
    if let Some(previous) = previous {
        tie(plan, (instance, Task::Stop), (previous, Task::Stop), OrderFlags::ORDER);
    }
}

/// Orders the clone's own actions among each other: demote, stop, start, promote; also for
/// bundles.
pub(super) fn order_roles(plan: &mut Plan, rsc: RscIx) {
    let pairs = [
        (Task::Stopped, Task::Start),
        (Task::Stopped, Task::Promote),
        (Task::Demoted, Task::Stop),
        (Task::Demoted, Task::Start),
        (Task::Demoted, Task::Promote),
        (Task::Running, Task::Promote),
        (Task::Demote, Task::Demoted),
    ];
    for (first, then) in pairs {
        tie(plan, (rsc, first), (rsc, then), OrderFlags::ORDER);
    }
}

/// Promotions come after demotions, and those of one instance after those of the one before it if
/// the clone is ordered.
fn order_promotions(plan: &mut Plan, clone: RscIx, ordered: bool) {
    let mut previous = None;
    let plain = OrderFlags::ORDER;
    for instance in plan[clone].children.clone() {
        tie(plan, (instance, Task::Demote), (instance, Task::Promote), plain);
        tie(plan, (clone, Task::Promote), (instance, Task::Promote), plain);
        tie(plan, (instance, Task::Promote), (clone, Task::Promoted), plain);
        let before = previous.filter(|_| ordered);
        if let Some(before) = before {
            tie(plan, (before, Task::Promote), (instance, Task::Promote), plain);
        }
        let printed = OrderFlags::FIRST_PRINTED;
        tie(plan, (clone, Task::Demote), (instance, Task::Demote), printed);
        let printed = OrderFlags::THEN_PRINTED;
        tie(plan, (instance, Task::Demote), (clone, Task::Demoted), printed);
        if let Some(before) = before {
            tie(plan, (instance, Task::Demote), (before, Task::Demote), plain);
        }
        previous = Some(instance);
    }
}

/// Puts the instances in the order of their numbers, for this and all later phases.
pub(super) fn sort_instances(plan: &mut Plan, clone: RscIx) {
    if std::mem::replace(&mut plan[clone].by_number, true) {
        return;
    }
    let mut children = std::mem::take(&mut plan[clone].children);
    children.sort_by_key(|&c| plan[c].instance);
    plan[clone].children = children;
}

/// What the instances are about to do.
#[derive(Clone, Copy, Default)]
struct Motion {
    active: bool,
    /// A start that will be done.
    starting: Option<ActionIx>,
    /// A stop that will be done.
    stopping: Option<ActionIx>,
    /// One and the same instance stops and starts.
    restarting: bool,
}

/// The instances' actions, which `create` makes, and then the clone's own.
pub(super) fn create_actions(plan: &mut Plan, clone: RscIx, create: Visit) {
    let instances = plan[clone].children.clone();
    create_around(plan, clone, &instances, create);
    let Some(data) = plan[clone].clone_data() else { return };
    let (ordered, promotable) = (data.ordered, data.promotable);
    if ordered && !plan.release.orders_all_instances() {
        link_in_sequence(plan, clone);
    }
    if promotable {
        for instance in plan[clone].children.clone() {
            create(plan, instance);
        }
        create_roles(plan, clone);
        let priority = plan[clone].priority;
        for instance in plan[clone].children.clone() {
            plan[instance].priority = priority;
        }
    }
}

/// The actions of a clone around its instances, or of a bundle around its containers.
pub(super) fn create_around(plan: &mut Plan, rsc: RscIx, instances: &[RscIx], create: Visit) {
    let by_leaves = plan.release.restarts_are_of_leaves();
    let mut all = Motion::default();
    for &instance in instances {
        create(plan, instance);
        let motion = motion_of(plan, instance);
        all.active |= motion.active;
        all.starting = all.starting.or(motion.starting);
        all.stopping = all.stopping.or(motion.stopping);
        let restarts = |motion: Motion| motion.starting.is_some() && motion.stopping.is_some();
        all.restarting |= if by_leaves {
            restarts(motion)
                && plan.leaves(instance).iter().any(|&it| restarts(motion_of(plan, it)))
        } else {
            restarts(motion)
        };
    }
    let start = around(plan, rsc, Task::Start, all.starting, true);
    let running = around(plan, rsc, Task::Running, all.starting, false);
    plan[running].priority = COMPLETED;
    if all.active || all.starting.is_some() {
        plan[running].marks.set(Marks::RUNNABLE);
    }
    let cloned = plan[rsc].clone_data().is_some();
    if cloned && !by_leaves {
        notify::create_pseudo(plan, rsc, start, running, &Task::Start);
    }
    let stop = around(plan, rsc, Task::Stop, all.stopping, true);
    let stopped = around(plan, rsc, Task::Stopped, all.stopping, true);
    plan[stopped].priority = COMPLETED;
    if !all.restarting {
        plan[stop].marks.set(Marks::MIGRATE_RUNNABLE);
    }
    if cloned {
        // Made only once: the order decides about the numbers of actions.
        notify::create_pseudo(plan, rsc, start, running, &Task::Start);
        notify::create_pseudo(plan, rsc, stop, stopped, &Task::Stop);
        notify::order_tasks(plan, rsc, &Task::Stop, &Task::Start);
    }
}

/// A synchronisation point around what instances do, needed if `part` of them is.
fn around(
    plan: &mut Plan,
    rsc: RscIx,
    task: Task,
    part: Option<ActionIx>,
    runnable: bool,
) -> ActionIx {
    let ix = pseudo_op(plan, rsc, task, part.is_none(), runnable);
    if let Some(part) = part {
        let reason = Reason::Action(part, collective::part_rule(plan, ix));
        plan.run.journal.needed(ix, reason);
    }
    ix
}

fn motion_of(plan: &Plan, rsc: RscIx) -> Motion {
    let mut motion = Motion::default();
    for leaf in plan.leaves(rsc) {
        motion.active |= !plan[leaf].active_on.is_empty();
        for &ix in &plan[leaf].actions {
            let marks = plan[ix].marks;
            match plan[ix].task {
                _ if marks.optional() => {}
                Task::Stop if marks.runnable() || marks.pseudo() => {
                    motion.stopping.get_or_insert(ix);
                }
                Task::Start if marks.runnable() => {
                    motion.starting.get_or_insert(ix);
                }
                _ => {}
            }
        }
    }
    motion
}

/// The one required action of an instance with this task.
fn only_required(plan: &Plan, rsc: RscIx, task: &Task) -> Option<ActionIx> {
    let mut found = plan[rsc]
        .actions
        .iter()
        .copied()
        .filter(|&a| plan[a].task == *task && plan[a].marks.required());
    let first = found.next()?;
    found.next().is_none().then_some(first)
}

/// Ordered instances one after the other, each kind of action by itself.
fn link_in_sequence(plan: &mut Plan, clone: RscIx) {
    sort_instances(plan, clone);
    let (mut last_stop, mut last_start) = (None, None);
    for instance in plan[clone].children.clone() {
        if let Some(stop) = only_required(plan, instance, &Task::Stop)
            && let Some(last) = last_stop.replace(stop)
        {
            link_by(plan, OrderRule::Clone, stop, last, OrderFlags::ORDER);
        }
        if let Some(start) = only_required(plan, instance, &Task::Start)
            && let Some(last) = last_start.replace(start)
        {
            link_by(plan, OrderRule::Clone, last, start, OrderFlags::ORDER);
        }
    }
}

/// The actions of a promotable clone that change roles.
fn create_roles(plan: &mut Plan, clone: RscIx) {
    let changes = |plan: &Plan, task: Task| {
        plan.leaves(clone).iter().find_map(|&leaf| {
            let mut actions = plan[leaf].actions.iter().copied();
            actions.find(|&a| plan[a].task == task && plan[a].marks.required())
        })
    };
    for (task, done) in [(Task::Promote, Task::Promoted), (Task::Demote, Task::Demoted)] {
        let part = changes(plan, task.clone());
        let first = around(plan, clone, task.clone(), part, true);
        let complete = around(plan, clone, done, part, true);
        plan[complete].priority = COMPLETED;
        notify::create_pseudo(plan, clone, first, complete, &task);
    }
    notify::order_tasks(plan, clone, &Task::Stop, &Task::Promote);
    notify::order_tasks(plan, clone, &Task::Start, &Task::Promote);
    notify::order_tasks(plan, clone, &Task::Demote, &Task::Promote);
    notify::order_tasks(plan, clone, &Task::Demote, &Task::Start);
    notify::order_tasks(plan, clone, &Task::Demote, &Task::Stop);
}

/// An ordering that relates a clone and its instances.
fn tie(plan: &mut Plan, first: (RscIx, Task), then: (RscIx, Task), flags: OrderFlags) {
    order_tasks(plan, OrderRule::Clone, first, then, flags);
}
