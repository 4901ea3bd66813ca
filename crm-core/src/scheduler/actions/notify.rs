//! Notifications: telling the instances of a clone what is about to happen and what has happened
//!

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::scheduler::model::{
    ActionIx, Key, Marks, NodeIx, NotifyKind, OrderFlags, OrderRule, Reason, Relation, Role, RscIx,
    Task, View,
};

use super::Plan;
use super::orderings::link_by;
use super::request::{COMPLETED, first_of_task, pseudo_with_key, request};

/// What relates a notification to what it is about.
const NOTIFIES: Relation = Relation::Rule(OrderRule::Notification);

/// What completes a task of a clone.
pub(super) fn completed(task: &Task) -> Option<Task> {
    Some(match task {
        Task::Start => Task::Running,
        Task::Stop => Task::Stopped,
        Task::Promote => Task::Promoted,
        Task::Demote => Task::Demoted,
        _ => return None,
    })
}

/// The four synchronisation points around one task.
#[derive(Clone, Copy, Default)]
struct Points {
    pre: Option<ActionIx>,
    pre_done: Option<ActionIx>,
    post: Option<ActionIx>,
    post_done: Option<ActionIx>,
}

fn find(plan: &Plan, rsc: RscIx, kind: NotifyKind, task: Task) -> Option<ActionIx> {
    let key = Key::Notify(kind, task);
    plan[rsc].actions.iter().copied().find(|&a| plan[a].key == key)
}

fn points(plan: &Plan, rsc: RscIx, task: &Task) -> Points {
    let Some(done) = completed(task) else { return Points::default() };
    Points {
        pre: find(plan, rsc, NotifyKind::Pre, task.clone()),
        pre_done: find(plan, rsc, NotifyKind::ConfirmedPre, task.clone()),
        post: find(plan, rsc, NotifyKind::Post, done.clone()),
        post_done: find(plan, rsc, NotifyKind::ConfirmedPost, done),
    }
}

/// The synchronisation points around a task of a clone, once.
pub(super) fn create_pseudo(
    plan: &mut Plan,
    clone: RscIx,
    action: ActionIx,
    complete: ActionIx,
    task: &Task,
) {
    let done = plan[complete].task.clone();
    if find(plan, clone, NotifyKind::Post, done).is_none() {
        surround(plan, clone, Some(action), complete, task);
    }
}

/// The synchronisation points around `action` and its completion, if the resource wants
/// notifications. Those that exist already, since the task completes in several ways, wait for
/// this completion, too.
fn surround(
    plan: &mut Plan,
    rsc: RscIx,
    action: Option<ActionIx>,
    complete: ActionIx,
    task: &Task,
) {
    if !plan[rsc].notify {
        return;
    }
    let mut pre_done = None;
    if let Some(action) = action {
        let pre = point(plan, rsc, NotifyKind::Pre, action, task);
        let confirmed = point(plan, rsc, NotifyKind::ConfirmedPre, action, task);
        plan[pre].marks.set(Marks::RUNNABLE);
        plan[confirmed].marks.set(Marks::RUNNABLE);
        link_by(plan, OrderRule::Notification, pre, confirmed, OrderFlags::ORDER);
        link_by(plan, OrderRule::Notification, confirmed, action, OrderFlags::ORDER);
        pre_done = Some(confirmed);
    }
    let post = point(plan, rsc, NotifyKind::Post, complete, task);
    let post_done = point(plan, rsc, NotifyKind::ConfirmedPost, complete, task);
    let runnable = plan[complete].marks.runnable();
    for ix in [post, post_done] {
        plan[ix].priority = COMPLETED;
        if runnable {
            plan[ix].marks.set(Marks::RUNNABLE);
        }
    }
    link_by(plan, OrderRule::Notification, complete, post, OrderFlags::THEN_REQ);
    link_by(plan, OrderRule::Notification, post, post_done, OrderFlags::THEN_REQ);
    if let Some(pre_done) = pre_done {
        link_by(plan, OrderRule::Notification, pre_done, post, OrderFlags::ORDER);
    }
}

/// One synchronisation point, as needed as `about`.
fn point(plan: &mut Plan, rsc: RscIx, kind: NotifyKind, about: ActionIx, task: &Task) -> ActionIx {
    let subject = plan[about].task.clone();
    let optional = plan[about].marks.optional();
    let (does, when) = match kind {
        NotifyKind::Pre => (Task::Notify, "pre"),
        NotifyKind::ConfirmedPre => (Task::Notified, "pre"),
        NotifyKind::Post => (Task::Notify, "post"),
        NotifyKind::ConfirmedPost => (Task::Notified, "post"),
    };
    let key = Key::Notify(kind, subject.clone());
    let ix = pseudo_with_key(plan, rsc, key, does, optional, false);
    let reason = Reason::Action(about, NOTIFIES);
    if optional {
        plan.run.journal.shown(ix, reason);
    } else {
        plan.run.journal.needed(ix, reason);
    }
    let action = &mut plan[ix];
    action.add_meta("notify_key_type", kind.as_str());
    action.add_meta("notify_key_operation", subject.as_str());
    action.add_meta("notify_type", when);
    action.add_meta("notify_operation", task.as_str());
    ix
}

/// Everyone has heard of `first` before `then` is announced.
pub(super) fn order_tasks(plan: &mut Plan, rsc: RscIx, first: &Task, then: &Task) {
    let (first, then) = (points(plan, rsc, first), points(plan, rsc, then));
    if let (Some(first), Some(then)) = (first.post_done, then.pre) {
        link_by(plan, OrderRule::Notification, first, then, OrderFlags::ORDER);
    }
}

/// A resource and where, as notifications list them.
type Entry = (RscIx, Option<NodeIx>);

/// What is, and what will be done, below a clone.
#[derive(Clone, Default)]
struct Picture {
    inactive: Vec<Entry>,
    active: Vec<Entry>,
    unpromoted: Vec<Entry>,
    promoted: Vec<Entry>,
    start: Vec<Entry>,
    stop: Vec<Entry>,
    promote: Vec<Entry>,
    demote: Vec<Entry>,
}

impl Picture {
    fn of(plan: &Plan, rsc: RscIx) -> Picture {
        let mut picture = Picture::default();
        for leaf in plan.leaves(rsc) {
            let r = &plan[leaf];
            let entry = (leaf, r.active_on.first().copied());
            match r.role {
                Role::Stopped => picture.inactive.push(entry),
                Role::Started => picture.active.push(entry),
                Role::Unpromoted => {
                    picture.active.push(entry);
                    picture.unpromoted.push(entry);
                }
                Role::Promoted => {
                    picture.active.push(entry);
                    picture.promoted.push(entry);
                }
                Role::Unknown => {}
            }
            for &ix in &r.actions {
                picture.add_action(plan, leaf, ix);
            }
        }
        picture
    }

    fn add_action(&mut self, plan: &Plan, leaf: RscIx, ix: ActionIx) {
        let action = &plan[ix];
        let Some(node) = action.node else { return };
        let list = match action.task {
            Task::Start => &mut self.start,
            Task::Stop => &mut self.stop,
            Task::Promote => &mut self.promote,
            Task::Demote => &mut self.demote,
            _ => return,
        };
        let dies = action.task == Task::Stop && plan[node].unclean;
        if action.marks.required() && (action.marks.runnable() || dies) {
            list.push((leaf, Some(node)));
        }
    }

    fn of_task(&self, task: &Task) -> &[Entry] {
        match task {
            Task::Start => &self.start,
            Task::Stop => &self.stop,
            Task::Promote => &self.promote,
            Task::Demote => &self.demote,
            _ => &[],
        }
    }

    /// The variables of.
    fn variables(&self, plan: &Plan, rsc: RscIx) -> Vec<Variable> {
        let mut out = Vec::new();
        let lists: [(&[&str], &[Entry]); 8] = [
            (&["stop"], &self.stop),
            (&["start"], &self.start),
            (&["demote"], &self.demote),
            (&["promote"], &self.promote),
            (&["active"], &self.active),
            (&["unpromoted", "slave"], &self.unpromoted),
            (&["promoted", "master"], &self.promoted),
            (&["inactive"], &self.inactive),
        ];
        for (names, entries) in lists {
            let (resources, nodes) = words(plan, entries);
            for name in names {
                out.push(variable(&format!("notify_{name}_resource"), &resources));
                if *name != "inactive" {
                    out.push(variable(&format!("notify_{name}_uname"), &nodes));
                }
            }
        }
        let by_name = || plan.node_order.iter().copied();
        let r = &plan[rsc];
        let allowed = by_name()
            .filter(|n| r.allowed.get(*n).is_some() && !plan.not_probed.contains(&(rsc, *n)));
        out.push(variable("notify_available_uname", &names(plan, allowed)));
        out.push(variable("notify_all_uname", &names(plan, by_name())));
        if plan[rsc].meta.get("container-attribute-target") == Some("host") {
            let hosts = by_name().map(|n| plan.guest_host(n).unwrap_or(n));
            out.push(variable("notify_all_hosts", &names(plan, hosts)));
        }
        out
    }
}

type Variable = (Arc<str>, Arc<str>);

fn variable(name: &str, value: &str) -> Variable {
    (name.into(), value.into())
}

fn names(plan: &Plan, nodes: impl Iterator<Item = NodeIx>) -> String {
    let names: Vec<&str> = nodes.map(|n| &*plan[n].name).collect();
    if names.is_empty() { " ".into() } else { names.join(" ") }
}

/// Ids and node names, by resource id, each resource once (A-202, step 2).
fn words(plan: &Plan, entries: &[Entry]) -> (String, String) {
    let node_id = |n: Option<NodeIx>| n.map(|n| plan[n].id.clone());
    let mut sorted = entries.to_vec();
    sorted.sort_by_key(|&(r, n)| (plan[r].id.clone(), node_id(n)));
    sorted.dedup_by_key(|(r, _)| *r);
    if sorted.is_empty() {
        return (" ".into(), " ".into());
    }
    let resources: Vec<&str> = sorted.iter().map(|&(r, _)| &*plan[r].id).collect();
    let nodes = sorted.iter().filter_map(|&(_, n)| n);
    (resources.join(" "), names(plan, nodes))
}

/// The notifications of a clone, made when everything else is settled.
pub(super) fn create(plan: &mut Plan, clone: RscIx) {
    if !plan[clone].notify {
        return;
    }
    for task in [Task::Start, Task::Stop, Task::Promote, Task::Demote] {
        let points = points(plan, clone, &task);
        if points.post.is_none() {
            continue;
        }
        let picture = Picture::of(plan, clone);
        if let Some(&(part, _)) = picture.of_task(&task).first() {
            let action = first_of_task(plan, part, &task, None);
            let all = [points.pre, points.pre_done, points.post, points.post_done];
            for ix in all.into_iter().flatten() {
                plan[ix].marks.clear(Marks::OPTIONAL);
                if let Some(action) = action {
                    plan.run.journal.needed(ix, Reason::Action(action, NOTIFIES));
                }
            }
        }
        let variables = picture.variables(plan, clone);
        let wanted = task == Task::Stop || !picture.of_task(&task).is_empty();
        for leaf in plan.leaves(clone) {
            notify_instance(plan, leaf, &task, points, &variables, wanted);
        }
    }
}

/// What one instance is told of a task.
fn notify_instance(
    plan: &mut Plan,
    rsc: RscIx,
    task: &Task,
    points: Points,
    variables: &[Variable],
    wanted: bool,
) {
    for ix in plan[rsc].actions.clone() {
        let action = &plan[ix];
        let concerned = action.marks.required() && action.node.is_some();
        let told = matches!(action.task, Task::Start | Task::Stop | Task::Promote | Task::Demote);
        if concerned && told {
            add_variables(plan, ix, variables);
        }
    }
    if !wanted {
        return;
    }
    match task {
        Task::Stop | Task::Demote => notify_leaving(plan, rsc, task, points, variables),
        _ => notify_coming(plan, rsc, task, points, variables),
    }
}

fn notify_leaving(
    plan: &mut Plan,
    rsc: RscIx,
    task: &Task,
    points: Points,
    variables: &[Variable],
) {
    if plan[rsc].role == Role::Stopped {
        return;
    }
    let stop = first_of_task(plan, rsc, &Task::Stop, None);
    for node in plan[rsc].active_on.clone() {
        let gone = plan[node].unclean || plan[node].remote_requires_reset;
        if gone && stop.is_some_and(|s| plan[s].marks.pseudo()) {
            continue;
        }
        tell(plan, rsc, node, points.pre, points.pre_done, variables);
        if *task == Task::Demote || stop.is_none_or(|s| plan[s].marks.optional()) {
            tell_after(plan, rsc, node, points, variables);
        }
    }
}

fn notify_coming(plan: &mut Plan, rsc: RscIx, task: &Task, points: Points, variables: &[Variable]) {
    if plan[rsc].next_role == Role::Stopped {
        return;
    }
    let start = first_of_task(plan, rsc, &Task::Start, None);
    let connection = start
        .and_then(|s| plan[s].node)
        .and_then(|n| plan[n].connection)
        .and_then(|c| first_of_task(plan, c, &Task::Start, None));
    if connection.is_some_and(|c| !plan[c].marks.runnable()) {
        return;
    }
    let Some(node) = plan[rsc].assigned else { return };
    if *task == Task::Promote || start.is_none_or(|s| plan[s].marks.optional()) {
        tell(plan, rsc, node, points.pre, points.pre_done, variables);
    }
    tell_after(plan, rsc, node, points, variables);
}

/// The notification of one instance on one node.
fn tell(
    plan: &mut Plan,
    rsc: RscIx,
    node: NodeIx,
    point: Option<ActionIx>,
    done: Option<ActionIx>,
    variables: &[Variable],
) -> Option<ActionIx> {
    let (point, done) = (point?, done?);
    if !plan[node].online || !plan[point].marks.runnable() {
        return None;
    }
    let kind = match plan[point].meta("notify_type") {
        Some("pre") => NotifyKind::Pre,
        _ => NotifyKind::Post,
    };
    let about = Task::parse(plan[point].meta("notify_operation")?);
    let optional = plan[point].marks.optional();
    let key = Key::Notify(kind, about);
    let ix = request(plan, rsc, key, Task::Notify, Some(node), optional);
    if !optional {
        plan.run.journal.needed(ix, Reason::Action(point, NOTIFIES));
    }
    for extra in plan[point].extra.clone() {
        plan[ix].add_meta(&extra.name, &extra.value);
    }
    add_variables(plan, ix, variables);
    link_by(plan, OrderRule::Notification, point, ix, OrderFlags::ORDER);
    link_by(plan, OrderRule::Notification, ix, done, OrderFlags::ORDER);
    Some(ix)
}

/// The notification after the fact; recurring operations wait until all have heard.
fn tell_after(plan: &mut Plan, rsc: RscIx, node: NodeIx, points: Points, variables: &[Variable]) {
    if let Some(ix) = tell(plan, rsc, node, points.post, points.post_done, variables) {
        plan[ix].priority = COMPLETED;
    }
    let Some(done) = points.post_done else { return };
    for ix in plan[rsc].actions.clone() {
        if plan[ix].interval() > 0 && plan[ix].task != Task::Cancel {
            link_by(plan, OrderRule::Notification, done, ix, OrderFlags::ORDER);
        }
    }
}

fn add_variables(plan: &mut Plan, ix: ActionIx, variables: &[Variable]) {
    if plan.release.planned_meta_wins() {
        variables.iter().for_each(|(name, value)| plan[ix].set_meta(name, value));
        return;
    }
    let known: BTreeSet<Arc<str>> = plan[ix].extra.iter().map(|e| e.name.clone()).collect();
    for (name, value) in variables.iter().filter(|(n, _)| !known.contains(n)) {
        plan[ix].add_meta(name, value);
    }
}

/// A stop that fencing does is told to the others after the fencing: all of them, if the resource
/// was active on several nodes that are fenced.
pub(super) fn after_fencing(plan: &mut Plan, rsc: RscIx, stop: ActionIx, fence: ActionIx) {
    let Some(node) = plan[stop].node else { return };
    surround(plan, rsc, None, fence, &Task::Stop);
    let points = Points {
        post: find(plan, rsc, NotifyKind::Post, Task::Fence),
        post_done: find(plan, rsc, NotifyKind::ConfirmedPost, Task::Fence),
        ..Points::default()
    };
    let variables = [
        variable("notify_stop_resource", &plan[rsc].id),
        variable("notify_stop_uname", &plan[node].name),
    ];
    let top = plan.top_of(rsc);
    for leaf in plan.leaves(top) {
        notify_instance(plan, leaf, &Task::Stop, points, &variables, true);
    }
}
