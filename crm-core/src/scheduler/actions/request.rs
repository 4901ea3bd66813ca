//! Asking for actions. This is the only way to one, so that ids follow the order of requests,
//! and an action that exists is found again.

use super::Plan;
use std::sync::Arc;

use crate::scheduler::input::demands::{fence_if_lost, reach};
use crate::scheduler::input::ops;
use crate::scheduler::model::{
    Action, ActionIx, Fact, Key, Marks, NO_QUORUM, Needs, NodeFact, NodeIx, QuorumPolicy, Reach,
    Reason, Requires, Role, RscIx, Severity, Subject, Task, View,
};

/// The priority in the graph of what follows completed work.
pub(super) const COMPLETED: i32 = 1_000_000;

/// Finds or makes the action that `task` every `interval` milliseconds (0: once) is for `rsc`
/// . An existing action becomes required if `optional` is false, never the reverse.
pub(super) fn op(
    plan: &mut Plan,
    rsc: RscIx,
    task: Task,
    interval: u32,
    node: Option<NodeIx>,
    optional: bool,
) -> ActionIx {
    let key = Key::Op(task.clone(), interval);
    request(plan, rsc, key, task, node, optional)
}

/// As [`op`], for keys and tasks that differ from each other (notifications, `cancel`).
pub(super) fn request(
    plan: &mut Plan,
    rsc: RscIx,
    key: Key,
    task: Task,
    node: Option<NodeIx>,
    optional: bool,
) -> ActionIx {
    let ix = find_or_create(plan, rsc, key, task, node, optional);
    settle_optional(plan, ix, plan[rsc].managed, optional);
    match plan[ix].node {
        _ if plan[ix].marks.pseudo() => {}
        Some(node) => {
            let reach = reach(plan, node, &plan[ix].task);
            tell(plan, ix, rsc, node, reach);
            if plan[ix].task == Task::Stop {
                fence_if_lost(plan, rsc, node, reach);
            }
        }
        None => {
            plan[ix].marks.clear(Marks::RUNNABLE);
            plan.run.journal.held(ix, Reason::Resource(rsc, Fact::Change));
        }
    }
    ix
}

/// The action of a resource with this key that fits the node, made if there is none.
pub(super) fn find_or_create(
    plan: &mut Plan,
    rsc: RscIx,
    key: Key,
    task: Task,
    node: Option<NodeIx>,
    optional: bool,
) -> ActionIx {
    let found = match_existing(plan, rsc, &key, node);
    found.unwrap_or_else(|| create(plan, Some(rsc), key, task, node, optional))
}

/// Finds or makes a collective's synchronisation point: no node, and runnable from the start
/// only if `runnable`.
pub(super) fn pseudo_op(
    plan: &mut Plan,
    rsc: RscIx,
    task: Task,
    optional: bool,
    runnable: bool,
) -> ActionIx {
    let key = Key::once(task.clone());
    pseudo_with_key(plan, rsc, key, task, optional, runnable)
}

/// As [`pseudo_op`], for notifications.
pub(super) fn pseudo_with_key(
    plan: &mut Plan,
    rsc: RscIx,
    key: Key,
    task: Task,
    optional: bool,
    runnable: bool,
) -> ActionIx {
    let ix = request(plan, rsc, key, task, None, optional);
    plan[ix].marks.set(Marks::PSEUDO);
    if runnable {
        plan[ix].marks.set(Marks::RUNNABLE);
    }
    ix
}

/// Finds or makes an action that belongs to no resource.
pub(super) fn node_action(
    plan: &mut Plan,
    key: Key,
    task: Task,
    node: Option<NodeIx>,
    optional: bool,
) -> ActionIx {
    let found = plan.other_actions.iter().copied().find(|&a| plan[a].key == key);
    let ix = found.unwrap_or_else(|| create(plan, None, key, task, node, optional));
    if !optional {
        plan[ix].marks.clear(Marks::OPTIONAL);
    }
    ix
}

/// The oldest action of `rsc` with this key that fits `node`; one without a node fits every node
/// and is given it.
fn match_existing(
    plan: &mut Plan,
    rsc: RscIx,
    key: &Key,
    node: Option<NodeIx>,
) -> Option<ActionIx> {
    let found = plan[rsc].actions.iter().copied().find(|&a| {
        let action = &plan[a];
        action.key == *key && (node.is_none() || action.node.is_none() || action.node == node)
    })?;
    if plan[found].node.is_none() {
        plan[found].node = node;
    }
    Some(found)
}

fn create(
    plan: &mut Plan,
    rsc: Option<RscIx>,
    key: Key,
    task: Task,
    node: Option<NodeIx>,
    optional: bool,
) -> ActionIx {
    let ix = ActionIx::next(plan.actions.len());
    let mut marks = Marks::RUNNABLE;
    if optional {
        marks.set(Marks::OPTIONAL);
    }
    if task == Task::LrmDelete {
        marks.set(Marks::ON_DC);
    }
    if task == Task::Cancel {
        marks.set(Marks::MADE_TO_CANCEL);
    }
    if let (Some(rsc), Key::Op(_, interval)) = (rsc, &key) {
        for text in ops::complaints(plan, rsc, &task, *interval) {
            let subject = Subject::object(&plan[rsc].xml_id);
            plan.run.say_once(Severity::ConfigError, subject, &text);
        }
        // The timeout of these is a parameter of the device.
        let checks = task == Task::Start || (task == Task::Monitor && *interval == 0);
        if checks && plan[rsc].is_fence_device && plan.release.parameters_are_read_late() {
            plan.recheck_params(rsc, node);
        }
    }
    let needs = rsc.map_or(Needs::Nothing, |rsc| needs_of(plan, rsc, &task));
    match rsc {
        Some(rsc) => plan[rsc].actions.push(ix),
        None => plan.other_actions.push(ix),
    }
    plan.actions.push(Action {
        rsc,
        task,
        key,
        node,
        marks,
        needs,
        reason: None,
        extra: Vec::new(),
        priority: 0,
        required_firsts: 0,
        runnable_firsts: 0,
        before: Vec::new(),
        after: Vec::new(),
    });
    ix
}

/// What must be there before the action may run (A-7, I-114).
fn needs_of(plan: &Plan, rsc: RscIx, task: &Task) -> Needs {
    if !matches!(task, Task::Start | Task::Promote) {
        return Needs::Nothing;
    }
    match plan[rsc].requires {
        Requires::Nothing => Needs::Nothing,
        Requires::Quorum => Needs::Quorum,
        Requires::Fencing | Requires::Unfencing => Needs::Fencing,
    }
}

/// Nothing that changes an unmanaged resource is required (A-9, step 1).
pub(super) fn settle_optional(plan: &mut Plan, ix: ActionIx, managed: bool, optional: bool) {
    let action = &mut plan[ix];
    let one_shot = action.interval() == 0;
    if !managed && action.node.is_some() && !action.marks.pseudo() && one_shot {
        action.marks.set(Marks::OPTIONAL);
        plan.run.journal.not_needed(ix);
    } else if !optional {
        action.marks.clear(Marks::OPTIONAL);
    }
}

/// Whether the node and the quorum allow the action (A-9, step 3).
pub(super) fn tell(plan: &mut Plan, ix: ActionIx, rsc: RscIx, node: NodeIx, reach: Reach) {
    let possible = match reach {
        Reach::Offline | Reach::Joining => false,
        Reach::There(_) if plan[ix].needs != Needs::Nothing => {
            check_quorum(plan, ix, rsc);
            return;
        }
        Reach::There(possible) => {
            plan[ix].reason = None;
            possible
        }
    };
    set_runnable(plan, ix, possible);
    if !possible {
        plan.run.journal.held(ix, Reason::Node(node, NodeFact::Unavailable));
    }
}

fn set_runnable(plan: &mut Plan, ix: ActionIx, runnable: bool) {
    let marks = &mut plan[ix].marks;
    if runnable {
        marks.set(Marks::RUNNABLE);
    } else {
        marks.clear(Marks::RUNNABLE);
    }
}

/// What a partition without quorum may do (A-10, I-31).
fn check_quorum(plan: &mut Plan, ix: ActionIx, rsc: RscIx) {
    let refusal = match effective_policy(plan, rsc) {
        QuorumPolicy::Stop => Some("no quorum"),
        QuorumPolicy::Freeze => {
            let r = &plan[rsc];
            let rises = r.next_role > r.role;
            (rises || !is_active(plan, rsc, true)).then_some("quorum freeze")
        }
        QuorumPolicy::Ignore | QuorumPolicy::Demote | QuorumPolicy::Suicide => {
            set_runnable(plan, ix, true);
            None
        }
    };
    if let Some(reason) = refusal {
        plan[ix].marks.clear(Marks::RUNNABLE);
        plan[ix].set_reason(reason, true);
        plan.run.journal.held(ix, NO_QUORUM);
    }
}

fn effective_policy(plan: &mut Plan, rsc: RscIx) -> QuorumPolicy {
    if plan.options.have_quorum {
        return QuorumPolicy::Ignore;
    }
    if plan.options.quorum_policy != QuorumPolicy::Demote {
        return plan.options.quorum_policy;
    }
    match plan[rsc].role {
        Role::Promoted | Role::Unpromoted => {
            if plan[rsc].next_role > Role::Unpromoted {
                plan[rsc].next_role = Role::Unpromoted;
                plan.run.journal.resource(rsc, Fact::NextRole, NO_QUORUM);
            }
            QuorumPolicy::Ignore
        }
        Role::Unknown | Role::Stopped | Role::Started => QuorumPolicy::Stop,
    }
}

/// True if the resource runs on an online node; for collectives with `all`, every part does.
pub(super) fn is_active(plan: &Plan, rsc: RscIx, all: bool) -> bool {
    let r = &plan[rsc];
    if r.is_primitive() {
        // On an unclean node it is assumed to run; an unmanaged one runs where it was seen.
        let runs = |n: NodeIx| plan[n].unclean || plan[n].online || !r.managed;
        return r.active_on.iter().any(|&n| runs(n));
    }
    let mut children = r.children.iter().map(|&c| is_active(plan, c, all));
    if all { !r.children.is_empty() && children.all(|c| c) } else { children.any(|c| c) }
}

/// Clears the fail count of a resource on a node.
pub(super) fn clear_failcount(
    plan: &mut Plan,
    rsc: RscIx,
    node: NodeIx,
    reason: Reason,
) -> ActionIx {
    let ix = op(plan, rsc, Task::ClearFailcount, 0, Some(node), false);
    plan[ix].add_meta("op_no_wait", "true");
    plan.run.journal.needed(ix, reason);
    ix
}

/// The actions of `rsc` with this key, newest first, on any node.
pub(super) fn with_key<'a>(
    plan: &'a Plan,
    rsc: RscIx,
    key: &'a Key,
) -> impl DoubleEndedIterator<Item = ActionIx> + 'a {
    plan[rsc].actions.iter().rev().copied().filter(move |&a| plan[a].key == *key)
}

/// The newest action of `rsc` with this task, exactly on `node` if one is given.
pub(super) fn first_of_task(
    plan: &Plan,
    rsc: RscIx,
    task: &Task,
    node: Option<NodeIx>,
) -> Option<ActionIx> {
    plan[rsc]
        .actions
        .iter()
        .rev()
        .copied()
        .find(|&a| plan[a].task == *task && node.is_none_or(|node| plan[a].node == Some(node)))
}

/// The newest action of `rsc` with this key exactly on `node`.
pub(super) fn on_node(plan: &Plan, rsc: RscIx, key: &Key, node: NodeIx) -> Option<ActionIx> {
    with_key(plan, rsc, key).find(|&a| plan[a].node == Some(node))
}

/// The actions of `rsc` with this key on `node`, newest first. Those without a node are given it
///
pub(super) fn adopt_on_node(plan: &mut Plan, rsc: RscIx, key: &Key, node: NodeIx) -> Vec<ActionIx> {
    let found: Vec<_> =
        with_key(plan, rsc, key).filter(|&a| plan[a].node.is_none_or(|n| n == node)).collect();
    for &ix in &found {
        plan[ix].node = Some(node);
    }
    found
}

/// True if the resource may start only after all fencing (I-81).
pub(super) fn requires_fencing(plan: &Plan, rsc: RscIx) -> bool {
    matches!(plan[rsc].requires, Requires::Fencing | Requires::Unfencing)
}

/// The text of a key with the resource's internal id, like `db_start_0`.
pub(super) fn key_text(plan: &Plan, ix: ActionIx) -> String {
    let action = &plan[ix];
    let rsc = action.rsc.map_or(Arc::from(""), |r| plan[r].id.clone());
    match &action.key {
        Key::Op(task, interval) => format!("{rsc}_{task}_{interval}"),
        Key::Notify(kind, task) => format!("{rsc}_{}_notify_{task}_0", kind.as_str()),
        Key::Fence(node, op) => format!("stonith-{}-{op}", plan[*node].name),
        Key::Shutdown(node) => format!("do_shutdown-{}", plan[*node].name),
        Key::LoadStopped(node) => format!("load_stopped_{}", plan[*node].name),
        Key::Named(name) => name.to_string(),
    }
}
