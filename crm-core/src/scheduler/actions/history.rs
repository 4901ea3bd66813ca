//! What changed between the history and the configuration, and what follows: restart, reload, new
//! or cancelled recurring operations.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::scheduler::input::{digests, failcount};
use crate::scheduler::model::{
    ById, CheckKind, DeferredCheck, Fact, HistoryIx, Marks, NodeIx, Note, OrderFlags, OrderRule,
    OrderSide, Reason, Record, Remark, RscIx, Task, Verdict, View,
};

use super::Plan;
use super::orderings::order_by;
use super::request::{clear_failcount, op};
use super::{cleanup, recurring, unfencing};

/// The reason shown for what a changed definition causes.
const CHANGED: &str = "resource definition change";

/// Compares all histories of nodes that can act.
pub(super) fn check(plan: &mut Plan) {
    let named = Named::new(plan);
    let mut by_node = vec![Vec::new(); plan.nodes.len()];
    for (i, history) in plan.histories.iter().enumerate() {
        by_node[history.node.ix()].push(HistoryIx::next(i));
    }
    let mut active_on = vec![Vec::new(); plan.nodes.len()];
    for rsc in plan.all_resources().filter(|rsc| plan[*rsc].is_primitive()) {
        for &node in &plan[rsc].active_on {
            active_on[node.ix()].push(rsc);
        }
    }
    let mut active = vec![false; plan.resources.len()];
    let mut matched = BTreeMap::new();
    for node in plan.node_order.clone() {
        if !(plan[node].maintenance || plan[node].available()) {
            continue;
        }
        let here = &active_on[node.ix()];
        here.iter().for_each(|rsc| active[rsc.ix()] = true);
        for &history in &by_node[node.ix()] {
            if plan[history].ops.is_empty() {
                continue;
            }
            let found = matched.entry(identity(&plan[history])).or_insert_with(|| {
                let meant = named.of(&plan[history].id)?;
                // Instances are many; only where they are active there is something to compare.
                Some((&meant.all[..], meant.alike && !agent_changed(plan, meant.all[0], history)))
            });
            let Some((meant, idle)) = *found else { continue };
            // The last one first, as Pacemaker lists them: the ids of actions follow from that.
            for &rsc in meant.iter().rev() {
                if active[rsc.ix()] || !idle {
                    check_resource(plan, rsc, node, history, active[rsc.ix()]);
                }
            }
        }
        here.iter().for_each(|rsc| active[rsc.ix()] = false);
    }
}

/// The addresses of a record's ID and agent. These strings are interned, so the records of one resource
/// usually have the same addresses on all nodes, and the lookup for the first node serves the others.
fn identity(record: &Record) -> [usize; 4] {
    [Some(&record.id), record.class.as_ref(), record.provider.as_ref(), record.kind.as_ref()]
        .map(|text| text.map_or(0, |text| text.as_ptr().addr()))
}

/// The primitives that an id in the history may mean.
struct Meant {
    /// In resource order.
    all: Vec<RscIx>,
    /// None is an orphan, and all have the same agent.
    alike: bool,
}

/// What ids in the history may mean; only to look one up.
struct Named(ById<Meant>);

impl Named {
    fn new(plan: &Plan) -> Named {
        let mut named = Named(ById::default());
        // In the order before placement.
        let cluster = plan.cluster();
        for &top in &cluster.top {
            for leaf in cluster.leaves(top) {
                let r = &plan[leaf];
                named.add(plan, r.id.clone(), leaf);
                if let Some(name) = r.history_name.as_ref().filter(|n| **n != r.id) {
                    named.add(plan, name.clone(), leaf);
                }
            }
        }
        named
    }

    fn add(&mut self, plan: &Plan, id: Arc<str>, rsc: RscIx) {
        let meant = self.0.entry(id).or_insert_with(|| Meant { all: Vec::new(), alike: true });
        let like_first =
            meant.all.first().is_none_or(|first| plan[*first].agent == plan[rsc].agent);
        meant.alike &= like_first && !plan[rsc].orphan;
        meant.all.push(rsc);
    }

    fn of(&self, id: &str) -> Option<&Meant> {
        self.0.get(id)
    }
}

/// for one resource on one node.
fn check_resource(plan: &mut Plan, rsc: RscIx, node: NodeIx, history: HistoryIx, active: bool) {
    if plan[rsc].orphan {
        let top = plan.top_of(rsc);
        let anonymous = plan[top].clone_data().is_some() && !plan[top].unique;
        if !anonymous {
            let reason = Reason::History(history, Remark::Orphan);
            cleanup::schedule(plan, rsc, node, false, reason);
        }
        return;
    }
    if agent_changed(plan, rsc, history) {
        let reason = Reason::History(history, Remark::OtherAgent);
        unfencing::trigger(plan, rsc, Some(node), reason, "Device definition changed");
        if active {
            let stop = op(plan, rsc, Task::Stop, 0, Some(node), false);
            plan.run.journal.needed(stop, reason);
            plan[rsc].start_pending = true;
            plan.run.journal.resource_first(rsc, Fact::StartPending, reason);
        }
        cleanup::schedule(plan, rsc, node, false, reason);
    }
    if !active {
        return;
    }
    let (start, stop) = (plan[history].last_start, plan[history].last_stop);
    if stop.is_some_and(|stop| start.is_none_or(|start| start < stop)) {
        return;
    }
    for entry in start.unwrap_or(0)..plan[history].ops.len() {
        check_entry(plan, rsc, node, history, entry);
    }
}

fn agent_changed(plan: &Plan, rsc: RscIx, history: HistoryIx) -> bool {
    let (agent, recorded) = (&plan[rsc].agent, &plan[history]);
    recorded.class.as_ref() != Some(&agent.class)
        || recorded.provider != agent.provider
        || recorded.kind.as_ref() != Some(&agent.kind)
}

/// One operation since the last start.
fn check_entry(plan: &mut Plan, rsc: RscIx, node: NodeIx, history: HistoryIx, entry: usize) {
    let recorded = &plan[history].ops[entry];
    let Some(task) = recorded.task.clone() else { return };
    let interval = recorded.interval;
    let maintenance = plan[rsc].maintenance || plan[node].maintenance;
    if interval > 0 && maintenance {
        cancel_recorded(plan, rsc, node, (history, entry), Remark::Maintenance);
        return;
    }
    let compared = matches!(task, Task::Monitor | Task::Start | Task::Promote | Task::MigrateFrom);
    if interval == 0 && !compared {
        return;
    }
    if digests::addressed_by_host(plan, rsc) {
        plan.deferred_checks.push(DeferredCheck {
            rsc,
            history,
            op: entry,
            kind: CheckKind::Active,
        });
    } else {
        check_definition(plan, rsc, node, history, entry);
    }
}

/// The comparisons that had to wait for the placement of containers, the last one first (A-53,
/// I-177).
pub(super) fn check_deferred(plan: &mut Plan) {
    for check in std::mem::take(&mut plan.deferred_checks).into_iter().rev() {
        let DeferredCheck { rsc, history, op, kind } = check;
        let node = plan[history].node;
        match kind {
            CheckKind::Active => check_definition(plan, rsc, node, history, op),
            CheckKind::LastFailure => {
                let verdict = digests::compare(plan, rsc, node, history, op);
                if !matches!(verdict, Verdict::Match | Verdict::Unknown) {
                    let reason = recorded(history, op, Remark::Changed);
                    clear_failcount(plan, rsc, node, reason);
                }
            }
        }
    }
}

/// True if failures on the node count.
pub(super) fn has_failed(plan: &mut Plan, rsc: RscIx, node: NodeIx) -> bool {
    failcount::effective(plan, rsc, node, None).count.value() != 0
}

/// Acts on a changed definition; a failure under the old one is forgotten.
fn check_definition(plan: &mut Plan, rsc: RscIx, node: NodeIx, history: HistoryIx, entry: usize) {
    let changed = definition_changed(plan, rsc, node, history, entry);
    if changed && has_failed(plan, rsc, node) {
        let reason = recorded(history, entry, Remark::Changed);
        clear_failcount(plan, rsc, node, reason);
    }
}

/// Something recorded, as a reason.
fn recorded(history: HistoryIx, entry: usize, remark: Remark) -> Reason {
    Reason::Operation(history, u32::try_from(entry).unwrap_or(u32::MAX), remark)
}

/// Compares one operation and schedules what a difference asks for.
fn definition_changed(
    plan: &mut Plan,
    rsc: RscIx,
    node: NodeIx,
    history: HistoryIx,
    entry: usize,
) -> bool {
    let recorded = &plan[history].ops[entry];
    let Some(task) = recorded.task.clone() else { return false };
    let (interval, reloadable) = (recorded.interval, recorded.rare().restart_digest.is_some());
    let configured =
        plan[rsc].ops.iter().any(|o| o.enabled && o.name == task && o.interval == interval);
    if interval > 0 && !configured {
        if plan.options.stop_orphan_actions {
            cancel_recorded(plan, rsc, node, (history, entry), Remark::NotConfigured);
        }
        return true;
    }
    let recorded_as_start =
        interval == 0 && matches!(task, Task::Monitor | Task::MigrateFrom | Task::Promote);
    let task = if recorded_as_start { Task::Start } else { task };
    let verdict = digests::compare(plan, rsc, node, history, entry);
    if verdict == Verdict::Match {
        return false;
    }
    if digests::only_private_changed(plan, rsc, node, history, entry) {
        let op = &plan[history].ops[entry];
        let key = op.origin.as_ref().map_or_else(String::new, |key| {
            format!("{}:{}:{}:{}", key.action, key.transition, op.target_rc, key.uuid)
        });
        let magic = format!("{}:{};{key}", op.status, op.rc);
        plan.run.notes.push(Note::PrivateOperation { task, interval, rsc, node, magic });
        return false;
    }
    let reason = self::recorded(history, entry, Remark::Changed);
    if verdict == Verdict::Restart {
        force_restart(plan, rsc, task, interval, node, reason);
    } else if interval > 0 {
        let text = "Device parameters changed (reschedule)";
        unfencing::trigger(plan, rsc, Some(node), reason, text);
        let again = op(plan, rsc, task, interval, Some(node), true);
        plan[again].marks.set(Marks::RESCHEDULE);
        plan.run.journal.shown(again, reason);
    } else if reloadable {
        let text = "Device parameters changed (reload)";
        unfencing::trigger(plan, rsc, Some(node), reason, text);
        reload(plan, rsc, node, reason);
    } else {
        force_restart(plan, rsc, task, interval, node, reason);
    }
    true
}

/// The action is needed again, wherever it will be done.
fn force_restart(
    plan: &mut Plan,
    rsc: RscIx,
    task: Task,
    interval: u32,
    node: NodeIx,
    reason: Reason,
) {
    let required = op(plan, rsc, task, interval, None, false);
    plan[required].set_reason(CHANGED, true);
    plan.run.journal.needed(required, reason);
    unfencing::trigger(plan, rsc, Some(node), reason, "Device parameters changed");
}

/// The agent takes new parameters while the resource runs, unless it is stopped anyway.
fn reload(plan: &mut Plan, rsc: RscIx, node: NodeIx, reason: Reason) {
    let r = &plan[rsc];
    if !r.managed || r.failed {
        return;
    }
    if r.start_pending {
        let stop = op(plan, rsc, Task::Stop, 0, Some(node), false);
        plan.run.journal.needed(stop, reason);
        return;
    }
    plan[rsc].reload = true;
    let reload = op(plan, rsc, Task::Reload, 0, Some(node), false);
    plan[reload].set_reason(CHANGED, false);
    plan.run.journal.needed(reload, reason);
    for task in [Task::Stop, Task::Demote] {
        let flags = OrderFlags::ORDER | OrderFlags::THEN_CANCELS;
        let then = OrderSide::task(rsc, task);
        order_by(plan, OrderRule::Reload, OrderSide::Action(reload), then, flags);
    }
}

/// Cancels an operation that the history knows.
fn cancel_recorded(
    plan: &mut Plan,
    rsc: RscIx,
    node: NodeIx,
    (history, entry): (HistoryIx, usize),
    remark: Remark,
) {
    let recorded = &plan[history].ops[entry];
    let Some(task) = recorded.task.clone() else { return };
    let (interval, call) = (recorded.interval, recorded.call);
    let cancel = recurring::cancel(plan, rsc, task, interval, node);
    plan.run.journal.needed(cancel, self::recorded(history, entry, remark));
    if plan.release.planned_meta_wins() {
        plan[cancel].set_meta("call-id", call.to_string());
    } else {
        plan[cancel].add_meta("call-id", call.to_string());
    }
    let first = OrderSide::task(rsc, Task::Stop);
    order_by(plan, OrderRule::Recurring, first, OrderSide::Action(cancel), OrderFlags::ORDER);
}
