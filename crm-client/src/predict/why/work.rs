//! The actions that stand between a resource or node and its planned state, and those of them that are awaited.

use std::collections::{BTreeMap, BTreeSet};

use crm_assess::Busy;
use crm_core::explain::{self, place};
use crm_core::model::properties::{ActionLimits, name};
use crm_core::model::status::history::base;
use crm_core::scheduler::Schedule;
use crm_core::scheduler::input::ops::op_timeout_on;
use crm_core::scheduler::model::{HistoryOp, NodeIx, RscIx, Task, View as _};
use crm_core::transition::{Action, ActionIx, ActionKind, Executor, Limits, Mark, Presence};

use super::waits::{Kind, Reach, Wait, span, time};

/// The status of an operation that has been ordered, and has not ended.
const PENDING: i32 = -1;
/// The most running operations that are listed.
const LISTED: usize = 5;

/// What a question is about.
#[derive(Clone, Copy)]
pub(super) enum Subject {
    Resource(RscIx),
    Node(NodeIx),
}

/// An operation that has been ordered, and has not ended.
struct Running<'a> {
    rsc: RscIx,
    node: NodeIx,
    task: &'a Task,
    op: &'a HistoryOp,
}

/// What is still to be done for a subject.
pub(super) struct Work<'a> {
    schedule: &'a Schedule,
    subject: Subject,
    /// The primitives of a resource.
    leaves: Vec<RscIx>,
    /// Its own actions, and all that they wait for.
    actions: BTreeSet<ActionIx>,
    /// In the whole cluster.
    running: Vec<Running<'a>>,
}

fn is_migration(operation: &str) -> bool {
    matches!(Task::parse(operation), Task::MigrateTo | Task::MigrateFrom)
}

impl<'a> Work<'a> {
    pub(super) fn new(schedule: &'a Schedule, subject: Subject) -> Work<'a> {
        let (plan, graph) = (&schedule.plan, &schedule.graph);
        let leaves = match subject {
            Subject::Resource(rsc) => plan.leaves(rsc),
            Subject::Node(_) => Vec::new(),
        };
        let ids: BTreeSet<&str> = leaves.iter().map(|&leaf| &*plan[leaf].id).collect();
        let is_own = |action: &Action| match subject {
            Subject::Resource(_) => action.owner.as_deref().is_some_and(|id| ids.contains(id)),
            Subject::Node(node) => {
                action.node.as_ref().is_some_and(|it| *it.name == *plan[node].name)
            }
        };
        let is_due = |action: &Action| matches!(action.mark, Mark::Included | Mark::Blocked);
        let own = graph.actions().filter(|(_, it)| is_due(it) && !it.is_recurring() && is_own(it));
        let mut open: Vec<ActionIx> = own.map(|(ix, _)| ix).collect();
        let mut actions: BTreeSet<ActionIx> = open.iter().copied().collect();
        while let Some(ix) = open.pop() {
            // A blocked action has no triggers.
            let is_blocked = graph.get(ix).is_some_and(|it| it.mark == Mark::Blocked);
            let before = graph.predecessors(ix).into_iter();
            let before = before.filter(|(_, how)| is_blocked || *how == Presence::Trigger);
            let before = before.map(|(ix, _)| ix);
            open.extend(
                before.filter(|&ix| graph.get(ix).is_some_and(is_due) && actions.insert(ix)),
            );
        }
        let mut running = Vec::new();
        for history in plan.histories.iter().filter(|it| plan[it.node].online) {
            for op in history.ops.iter().filter(|op| op.status == PENDING) {
                if let (Some(rsc), Some(task)) = (history.rsc, &op.task) {
                    running.push(Running { rsc, node: history.node, task, op });
                }
            }
        }
        Work { schedule, subject, leaves, actions, running }
    }

    fn actions(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter().filter_map(|&ix| self.schedule.graph.get(ix))
    }

    /// Whether a wait that the daemon reports holds the subject up.
    pub(super) fn is_held_by(&self, wait: &Wait, reach: &Reach) -> bool {
        let plan = &self.schedule.plan;
        let is_awaited = |node: &str| wait.nodes.iter().any(|it| it == node);
        let leaves = self.leaves.iter().map(|&leaf| &plan[leaf]);
        match (self.subject, reach) {
            (Subject::Node(node), _) => is_awaited(&plan[node].name),
            (_, Reach::Node) => {
                leaves.flat_map(|leaf| &leaf.active_on).any(|&node| is_awaited(&plan[node].name))
                    || self
                        .actions()
                        .filter_map(|it| it.node.as_ref())
                        .any(|it| is_awaited(&it.name))
            }
            (_, Reach::Cluster) => !self.actions.is_empty(),
            (_, Reach::Resources(ids)) => {
                let before = self.actions().filter_map(|action| action.owner.as_deref());
                let mut needed = leaves.map(|leaf| &*leaf.id).chain(before);
                needed.any(|needed| ids.iter().any(|id| base(id) == base(needed)))
            }
        }
    }

    /// Whether an action of the graph is for the resource and node of a running operation.
    fn is_behind(&self, action: &Action, running: &Running<'_>) -> bool {
        let plan = &self.schedule.plan;
        action.owner.as_deref().is_some_and(|id| base(id) == base(&plan[running.rsc].id))
            && action.node.as_ref().is_some_and(|node| *node.name == *plan[running.node].name)
    }

    /// The running operations of the whole cluster.
    pub(super) fn busy(&self) -> Busy {
        let (plan, mut busy) = (&self.schedule.plan, Busy::default());
        for running in self.running.iter().filter(|running| running.op.interval == 0) {
            busy.add(&plan[running.rsc].id, &plan[running.node].name);
        }
        busy
    }

    /// The running operations of the subject, and those that it waits for.
    pub(super) fn operations(&self, now_ms: u64) -> Vec<Wait> {
        let is_awaited = |running: &&Running<'_>| match self.subject {
            Subject::Node(node) => running.node == node,
            Subject::Resource(_) => {
                self.leaves.contains(&running.rsc)
                    || self.actions().any(|action| self.is_behind(action, running))
            }
        };
        let once = self.running.iter().filter(|running| running.op.interval == 0);
        let awaited: Vec<&Running<'_>> = once.filter(is_awaited).collect();
        let mut waits: Vec<Wait> =
            awaited.iter().take(LISTED).map(|running| self.operation(running, now_ms)).collect();
        if awaited.len() > LISTED {
            let text = format!("{} more operations", awaited.len() - LISTED);
            let until = "they have ended; 'crm status' lists them".into();
            waits.push(Wait::new(Kind::Operation, &[], text, until));
        }
        waits
    }

    fn operation(&self, &Running { rsc, node, task, op }: &Running<'_>, now_ms: u64) -> Wait {
        let plan = &self.schedule.plan;
        let operation = if *task == Task::Monitor { "probe" } else { task.as_str() };
        let mut text =
            format!("the {operation} of {} on {}", explain::name(plan, rsc), place(plan, node));
        let since = op.last_change.and_then(|seconds| u64::try_from(seconds).ok());
        let since = since.map(|seconds| seconds.saturating_mul(1000));
        text.extend(since.map(|since| format!(", which was ordered at {}", time(since))));
        let timeout = u64::try_from(op_timeout_on(plan, rsc, task, 0, node)).unwrap_or(0);
        let until = format!("its agent exits, or reaches the timeout of {}", span(timeout));
        let nodes = [plan[node].name.to_string()];
        Wait::new(Kind::Operation, &nodes, text, until).timed(since, timeout, now_ms)
    }

    /// The members for which a running operation counts: where it is run, and both ends of a migration.
    fn burdened(&self, running: &Running<'a>) -> BTreeSet<&'a str> {
        let plan = &self.schedule.plan;
        let router = plan[running.node].connection.and_then(|it| plan[it].active_on.first());
        let rare = running.op.rare();
        let ends = [&rare.migrate_source, &rare.migrate_target].into_iter().flatten();
        ends.map(|it| &**it).chain([&*plan[*router.unwrap_or(&running.node)].name]).collect()
    }

    /// The limits that keep an action from being ordered although nothing precedes it.
    pub(super) fn limits(&self, limits: ActionLimits, loads: &BTreeMap<String, u32>) -> Vec<Wait> {
        if self.running.is_empty() || self.actions.is_empty() {
            return Vec::new();
        }
        let graph = &self.schedule.graph;
        let ready = Executor::new(graph.clone(), Limits::of_all(usize::MAX)).start_ready();
        let ready = ready.into_iter().filter(|ix| self.actions.contains(ix));
        let mut waits = Vec::new();
        for action in ready.filter_map(|ix| graph.get(ix)).filter(|it| it.kind == ActionKind::RscOp)
        {
            if self.running.iter().any(|running| self.is_behind(action, running)) {
                continue;
            }
            let wait = self.limit(action, limits, loads);
            waits.extend(wait.filter(|wait| !waits.contains(wait)));
        }
        waits
    }

    fn limit(
        &self,
        action: &Action,
        limits: ActionLimits,
        loads: &BTreeMap<String, u32>,
    ) -> Option<Wait> {
        let reached =
            |node: Option<&str>, property: &str, what: &str, limit: Option<usize>, count: usize| {
                let limit = limit.filter(|limit| count >= *limit)?;
                let place = node.map_or("in the cluster".into(), |node| format!("on {node}"));
                let text =
                    format!("its turn: {property} limits the {what} {place} to {limit} at a time");
                let until =
                    format!("one of those that are running has ended, or you raise {property}");
                Some(Wait::new(Kind::Limit, &Vec::from_iter(node.map(String::from)), text, until))
            };
        let migrates = is_migration(&action.operation);
        let ends = ["migrate_source", "migrate_target"].map(|end| action.meta(end));
        let at = action.router.as_deref().or(action.node.as_ref().map(|node| &*node.name));
        let mut nodes = at.into_iter().chain(ends.into_iter().flatten().filter(|_| migrates));
        reached(None, name::BATCH_LIMIT, "actions", limits.cluster, self.running.len()).or_else(
            || {
                nodes.find_map(|node| {
                    let there =
                        || self.running.iter().filter(|it| self.burdened(it).contains(node));
                    let (all, load) =
                        (there().count(), loads.get(node).and_then(|&it| usize::try_from(it).ok()));
                    let moves = there().filter(|it| is_migration(it.task.as_str())).count();
                    let (node, migrations) = (Some(node), limits.migrations.filter(|_| migrates));
                    reached(node, name::NODE_ACTION_LIMIT, "operations", limits.node, all)
                        .or_else(|| reached(node, name::LOAD_THRESHOLD, "operations", load, all))
                        .or_else(|| {
                            reached(node, name::MIGRATION_LIMIT, "migrations", migrations, moves)
                        })
                })
            },
        )
    }
}
