//! Executes a transition graph: decides which actions may start, given those that have completed.
//!
//! The caller initiates the actions that [`Executor::start_ready`] returns, and reports their results. It also watches
//! their timeouts, because this module reads no clock and does no I/O. An action is *waiting* until all its inputs are
//! complete, then *ready* until the [`Limits`] let it start, and then *in flight* until its result is reported.
//!
//! The rules are those of Pacemaker 2.1. After a failure or an abort, no further action starts, except pseudo actions
//! and actions whose priority reaches that of the abort. The latter are the notifications about what has already
//! happened. A large graph has one more exception: [`Executor::abort_except_probes`].
//!
//! A *pseudo action* runs nothing, and only joins the order of other actions. A *probe* is a one-time monitor that
//! finds out whether a resource is active. An *abort* ends the transition early, so that the scheduler can plan again;
//! actions in flight still finish.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::graph::{Action, ActionIx, ActionKind, Graph, Mark};

/// The priority of an abort that only actions of the highest priority survive.
pub const ABORT_ALL: i32 = 1_000_000;

/// A graph of up to this many actions runs in Pacemaker's order under any limit. The order decides what has happened
/// when a failure ends the transition, and so the next plan; changing it only pays in a large graph.
const SMALL_GRAPH: usize = 100;

/// How an action ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// As the scheduler expected.
    Done,
    /// Its agent has returned another result. Of the actions that wait for it, only the notifications about what has
    /// already happened will start.
    Unexpected,
    /// A probe has found its resource active. This is like `Unexpected`, but does not concern other probes.
    Discovery,
    /// Its outcome is unknown, or it could not be carried out: nothing that waits for it will start.
    Failed,
}

/// Why a transition ended before all of it was done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Abort {
    /// Actions with at least this priority still start.
    pub priority: i32,
    /// The reason, for the log.
    pub reason: String,
}

/// A graph under execution.
#[derive(Clone, Debug)]
pub struct Executor {
    graph: Graph,
    /// The number of incomplete inputs of each waiting action.
    waiting: BTreeMap<ActionIx, usize>,
    /// The ready actions, in the order in which they start.
    ready: BTreeSet<Ready>,
    /// The pseudo actions among them, to which no limit applies.
    ready_pseudo: BTreeSet<ActionIx>,
    /// The position of each included action in the graph's order. In a large graph that exceeds the limits, recurring
    /// actions rank last.
    rank: BTreeMap<ActionIx, usize>,
    in_flight: BTreeSet<ActionIx>,
    /// The operations in flight on each node.
    loads: BTreeMap<String, Load>,
    /// The actions that must never start.
    withheld: BTreeSet<ActionIx>,
    /// The number of completed actions, without pseudo actions.
    done: usize,
    limits: Limits,
    /// How many operations may be in flight on the nodes that have a limit of their own.
    node_limits: BTreeMap<String, usize>,
    abort: Option<Abort>,
    /// The ready probes that will start in spite of the abort.
    spared: BTreeSet<ActionIx>,
}

/// An entry in the queue of ready actions. The order of the fields sorts it: higher priority first, then lower rank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ready {
    priority: Reverse<i32>,
    rank: usize,
    ix: ActionIx,
}

/// The number of operations in flight on a node.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    operations: usize,
    /// How many of the operations are live migrations.
    migrations: usize,
}

/// How many actions may be in flight at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Actions of any kind (`batch-limit`).
    pub all: usize,
    /// Operations of resources on one node (`node-action-limit`).
    pub node: usize,
    /// Live migrations from or to one node (`migration-limit`).
    pub migrations: usize,
}

impl Limits {
    /// Limits only the total number of actions in flight.
    pub fn of_all(all: usize) -> Limits {
        Limits { all: all.max(1), node: usize::MAX, migrations: usize::MAX }
    }
}

impl Executor {
    /// Prepares the execution of a graph, without starting an action.
    pub fn new(graph: Graph, limits: Limits) -> Executor {
        let mut order: Vec<_> = graph.included().collect();
        if order.len() > limits.all.min(limits.node).max(SMALL_GRAPH) {
            // The first recurring monitor of one resource must not delay the start of another.
            order.sort_by_cached_key(|(_, action)| action.is_recurring());
        }
        let rank: BTreeMap<_, _> =
            order.into_iter().enumerate().map(|(rank, (ix, _))| (ix, rank)).collect();

        let mut executor = Executor {
            waiting: rank.keys().map(|&ix| (ix, graph.inputs(ix).len())).collect(),
            ready: BTreeSet::new(),
            ready_pseudo: BTreeSet::new(),
            in_flight: BTreeSet::new(),
            loads: BTreeMap::new(),
            withheld: BTreeSet::new(),
            done: 0,
            limits,
            node_limits: BTreeMap::new(),
            abort: None,
            spared: BTreeSet::new(),
            graph,
            rank,
        };

        let without_inputs: Vec<_> = executor
            .waiting
            .iter()
            .filter(|(_, inputs)| **inputs == 0)
            .map(|(&ix, _)| ix)
            .collect();
        for ix in without_inputs {
            executor.make_ready(ix);
        }
        executor
    }

    /// Sets the limits of individual nodes: how many operations each may have in flight. [`Limits::node`] still
    /// applies.
    pub fn set_node_limits(&mut self, node_limits: BTreeMap<String, usize>) {
        self.node_limits = node_limits;
    }

    /// The graph that is being executed.
    pub fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Ends the execution, and returns the graph.
    pub fn into_graph(self) -> Graph {
        self.graph
    }

    /// Returns the actions that the caller has to initiate, which then count as in flight. Ready pseudo actions are
    /// completed at once, and are not returned.
    pub fn start_ready(&mut self) -> Vec<ActionIx> {
        let mut started = Vec::new();
        let mut over_limit = Vec::new();

        // Stop as soon as nothing more can start. Scanning the whole queue after each result would take quadratic time.
        while (!self.is_full() || !self.ready_pseudo.is_empty())
            && let Some(entry) = self.ready.pop_first()
        {
            let ix = entry.ix;
            self.ready_pseudo.remove(&ix);
            let Some(action) = self.graph.get(ix) else { continue };

            if action.kind == ActionKind::Pseudo {
                self.complete(ix);
                continue;
            }
            // An abort is never lifted, so the action is dropped from the queue.
            if self.is_aborted_for(action.priority) && !self.spared.contains(&ix) {
                continue;
            }
            if self.is_full() || !self.nodes_have_capacity(action) {
                over_limit.push(entry);
                continue;
            }

            self.spared.remove(&ix);
            self.in_flight.insert(ix);
            self.adjust_loads(ix, 1);
            started.push(ix);
        }

        self.ready.extend(over_limit);
        started
    }

    /// Whether the total number of actions in flight has reached its limit.
    fn is_full(&self) -> bool {
        self.in_flight.len() >= self.limits.all
    }

    /// Whether an abort keeps actions of this priority from starting.
    fn is_aborted_for(&self, priority: i32) -> bool {
        self.abort.as_ref().is_some_and(|abort| priority < abort.priority)
    }

    /// Whether the limits of its nodes allow an action to start.
    fn nodes_have_capacity(&self, action: &Action) -> bool {
        loaded_nodes(action).all(|node| {
            // A node without an entry has no load, or no limit of its own.
            let load = self.loads.get(node).copied().unwrap_or_default();
            let own_limit = self.node_limits.get(node).copied().unwrap_or(usize::MAX);

            load.operations < own_limit.min(self.limits.node)
                && (!is_migration(action) || load.migrations < self.limits.migrations)
        })
    }

    /// Adds an action to the loads of its nodes if `change` is 1, or removes it if `change` is -1.
    fn adjust_loads(&mut self, ix: ActionIx, change: isize) {
        let Some(action) = self.graph.get(ix) else { return };
        for node in loaded_nodes(action) {
            let load = self.loads.entry(node.into()).or_default();
            load.operations = load.operations.saturating_add_signed(change);
            if is_migration(action) {
                load.migrations = load.migrations.saturating_add_signed(change);
            }
        }
    }

    /// Records the result of an action. Returns false, and changes nothing, if the action is not in flight.
    pub fn finish(&mut self, ix: ActionIx, outcome: Ending) -> bool {
        if !self.in_flight.remove(&ix) {
            return false;
        }
        self.adjust_loads(ix, -1);

        // After an unexpected result the dependents are released, so that the notifications among them can start. The
        // abort holds back the others.
        match outcome {
            Ending::Done => self.complete(ix),
            Ending::Unexpected => {
                self.abort(ABORT_ALL, &self.failure_reason(ix));
                self.release_dependents(ix);
            }
            Ending::Discovery => {
                self.abort_except_probes(&self.failure_reason(ix));
                self.release_dependents(ix);
            }
            Ending::Failed => self.abort(ABORT_ALL, &self.failure_reason(ix)),
        }
        true
    }

    fn failure_reason(&self, ix: ActionIx) -> String {
        format!("{} failed", self.graph.get(ix).map_or("", |action| &action.key))
    }

    /// Starts no further action below `priority`. The first reason given for the highest priority is kept.
    pub fn abort(&mut self, priority: i32, reason: &str) {
        self.spared.clear();
        if self.abort.as_ref().is_none_or(|abort| abort.priority < priority) {
            self.abort = Some(Abort { priority, reason: reason.to_string() });
        }
    }

    /// Aborts, but in a large graph *spares* the probes that are ready: they still start, until the next
    /// [`Executor::abort`].
    ///
    /// Only the limits have kept those probes from being in flight already. If many resources are found running, each
    /// batch of probes would otherwise abort the transition, and the next batch would need a new plan.
    pub fn abort_except_probes(&mut self, reason: &str) {
        // Only the first abort selects probes. A later call keeps those that are left, which `abort` would clear.
        let spared = if self.abort.is_none() && self.rank.len() > SMALL_GRAPH {
            let ready = self.ready.iter().map(|entry| entry.ix);
            ready.filter(|ix| self.graph.get(*ix).is_some_and(Action::is_probe)).collect()
        } else {
            std::mem::take(&mut self.spared)
        };

        self.abort(ABORT_ALL, reason);
        self.spared = spared;
    }

    /// Whether probes have yet to start although the transition is aborted.
    pub fn has_spared_probes(&self) -> bool {
        !self.spared.is_empty()
    }

    /// Stops waiting for the results of these actions in flight. Their dependents never start.
    pub fn abandon(&mut self, unwanted: impl Fn(&Action) -> bool) {
        let is_unwanted = |ix: &ActionIx| self.graph.get(*ix).is_some_and(&unwanted);
        let abandoned: Vec<_> = self.in_flight.extract_if(.., is_unwanted).collect();
        for ix in abandoned {
            self.adjust_loads(ix, -1);
        }
    }

    /// Omits actions: neither they nor the actions that wait for them will start.
    pub fn withhold(&mut self, unwanted: impl Fn(&Action) -> bool) {
        let selected = self.graph.included().filter(|(_, action)| unwanted(action));
        self.withheld.extend(selected.map(|(ix, _)| ix));

        self.ready.retain(|entry| !self.withheld.contains(&entry.ix));
        self.ready_pseudo.retain(|ix| !self.withheld.contains(ix));
    }

    /// Whether an action other than a pseudo action is ready, or will be once the ready pseudo actions have completed.
    pub fn has_work(&self) -> bool {
        let mut waiting = self.waiting.clone();
        let mut ready: Vec<ActionIx> = self.ready.iter().map(|entry| entry.ix).collect();
        while let Some(ix) = ready.pop() {
            if self.graph.get(ix).is_some_and(|action| action.kind != ActionKind::Pseudo) {
                return true;
            }

            // Simulate the completion of the pseudo action.
            for dependent in self.graph.dependents(ix) {
                let Some(inputs) = waiting.get_mut(&dependent) else { continue };
                *inputs = inputs.saturating_sub(1);
                if *inputs == 0 && !self.withheld.contains(&dependent) {
                    ready.push(dependent);
                }
            }
        }
        false
    }

    /// The actions that have been initiated and have not finished.
    pub fn in_flight(&self) -> impl Iterator<Item = ActionIx> + '_ {
        self.in_flight.iter().copied()
    }

    /// Why the transition was aborted, if it was.
    pub fn aborted(&self) -> Option<&Abort> {
        self.abort.as_ref()
    }

    /// Whether the transition has ended: no action is in flight, and none can start.
    pub fn is_finished(&self) -> bool {
        self.in_flight.is_empty()
            && self.spared.is_empty()
            && self.ready.iter().all(|entry| self.is_prevented_by_abort(entry))
    }

    fn is_prevented_by_abort(&self, entry: &Ready) -> bool {
        let Reverse(priority) = entry.priority;
        let is_pseudo =
            self.graph.get(entry.ix).is_some_and(|action| action.kind == ActionKind::Pseudo);
        !is_pseudo && self.is_aborted_for(priority)
    }

    /// How many actions have completed, and how many there are. Pseudo actions do not count.
    pub fn progress(&self) -> (usize, usize) {
        (self.done, self.graph.work())
    }

    fn complete(&mut self, ix: ActionIx) {
        if self.graph.get(ix).is_some_and(|action| action.kind != ActionKind::Pseudo) {
            self.done += 1;
        }
        self.release_dependents(ix);
    }

    /// Ends the wait for this action. Dependents that have no other incomplete input become ready.
    fn release_dependents(&mut self, ix: ActionIx) {
        for dependent in self.graph.dependents(ix) {
            let Some(inputs) = self.waiting.get_mut(&dependent) else { continue };
            *inputs = inputs.saturating_sub(1);
            if *inputs == 0 {
                self.make_ready(dependent);
            }
        }
    }

    /// Queues an action whose inputs are complete, unless it must never start.
    fn make_ready(&mut self, ix: ActionIx) {
        self.waiting.remove(&ix);
        let Some(action) = self.graph.get(ix) else { return };
        if action.mark != Mark::Included || self.withheld.contains(&ix) {
            return;
        }

        let Some(&rank) = self.rank.get(&ix) else { return };
        self.ready.insert(Ready { priority: Reverse(action.priority), rank, ix });
        if action.kind == ActionKind::Pseudo {
            self.ready_pseudo.insert(ix);
        }
    }
}

fn is_migration(action: &Action) -> bool {
    action.operation.starts_with("migrate_")
}

/// The nodes against whose limits an action counts. As in Pacemaker's controller, a resource operation counts on the
/// member that executes it, and each half of a migration also counts on the migration's other node.
///
/// The operations of fence devices do not count. They wait while their device switches a node, and would hold up the
/// recovery of that node's resources.
fn loaded_nodes(action: &Action) -> impl Iterator<Item = &str> {
    let is_of_device =
        action.resource.as_ref().is_some_and(|resource| resource.agent.class == "stonith");
    if action.kind != ActionKind::RscOp || is_of_device {
        return [None, None].into_iter().flatten();
    }

    let executor = action.router.as_deref().or(action.node.as_ref().map(|node| node.name.as_str()));
    let migration_peer = match action.operation.as_str() {
        "migrate_to" => action.meta("migrate_target"),
        "migrate_from" => action.meta("migrate_source"),
        _ => None,
    };
    let other_node = migration_peer.filter(|&peer| Some(peer) != executor);
    [executor, other_node].into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::super::graph::tests::action;
    use super::super::graph::{AgentRef, ResourceRef};
    use super::super::{NodeRef, Presence};
    use super::*;

    /// Edges as "1>2"; ids from 1, priorities by id.
    fn executor(count: u32, edges: &[(u32, u32)], change: impl Fn(&mut Action)) -> Executor {
        let mut graph = Graph::default();
        let mut places = Vec::new();
        for id in 1..=count {
            let mut a = action(id, &format!("r{id}_start_0"), Mark::Included);
            change(&mut a);
            places.push(graph.add(a));
        }
        for &(first, then) in edges {
            graph.order(places[first as usize - 1], places[then as usize - 1], Presence::Trigger);
        }
        Executor::new(graph, Limits::of_all(8))
    }

    fn ids(e: &Executor, started: &[ActionIx]) -> Vec<u32> {
        started.iter().map(|&ix| e.graph().get(ix).unwrap().id.0).collect()
    }

    #[test]
    fn a_pseudo_action_completes_behind_actions_that_wait_for_room() {
        let mut e = executor(11, &[(10, 11)], |a| match a.id.0 {
            10 => a.kind = ActionKind::Pseudo,
            11 => a.priority = 1,
            _ => {}
        });
        let first = e.start_ready();
        assert_eq!(ids(&e, &first), [1, 2, 3, 4, 5, 6, 7, 8]);
        for (done, next) in [(first[0], 11), (first[1], 9)] {
            e.finish(done, Ending::Done);
            let started = e.start_ready();
            assert_eq!(ids(&e, &started), [next]);
        }
    }

    #[test]
    fn actions_start_when_their_triggers_are_complete() {
        let mut e = executor(4, &[(1, 3), (2, 3), (3, 4)], |_| {});
        let first = e.start_ready();
        assert_eq!(ids(&e, &first), [1, 2]);
        assert!(e.finish(first[0], Ending::Done) && !e.finish(first[0], Ending::Done));
        assert_eq!(e.start_ready(), []);
        e.finish(first[1], Ending::Done);
        let third = e.start_ready();
        assert_eq!(ids(&e, &third), [3]);
        e.finish(third[0], Ending::Done);
        let last = e.start_ready();
        assert!(!e.is_finished());
        e.finish(last[0], Ending::Done);
        assert!(e.is_finished() && e.aborted().is_none());
        assert_eq!(e.progress(), (4, 4));
    }

    #[test]
    fn a_failure_stops_what_has_not_started_and_waits_for_what_has() {
        let mut e = executor(3, &[(1, 3)], |_| {});
        let first = e.start_ready();
        e.finish(first[0], Ending::Failed);
        assert_eq!(e.start_ready(), []);
        assert!(!e.is_finished(), "2 is still in flight");
        e.finish(first[1], Ending::Done);
        assert!(e.is_finished());
        assert_eq!(e.aborted().unwrap().reason, "r1_start_0 failed");
    }

    /// Runs `count` actions with the first `probes` as probes, of which the last waits for the first. Returns how many start.
    fn started_after_discoveries(count: u32, probes: u32, second: Ending) -> usize {
        let mut e = executor(count, &[(1, probes)], |a| {
            a.operation = if a.id.0 <= probes { "monitor" } else { "start" }.into();
        });
        let (mut started, mut next) = (e.start_ready(), 0);
        while let Some(&ix) = started.get(next) {
            assert!(!e.is_finished());
            e.finish(ix, if next == 1 { second } else { Ending::Discovery });
            started.extend(e.start_ready());
            next += 1;
        }
        assert!(e.is_finished() && e.aborted().is_some());
        started.len()
    }

    #[test]
    fn the_ready_probes_of_a_large_graph_outlive_discoveries_but_no_failure() {
        assert_eq!(started_after_discoveries(120, 50, Ending::Done), 49);
        assert_eq!(started_after_discoveries(120, 50, Ending::Unexpected), 9);
        assert_eq!(started_after_discoveries(100, 50, Ending::Done), 8);
    }

    #[test]
    fn pseudo_actions_and_the_highest_priority_outlive_an_abort() {
        let mut e = executor(4, &[(1, 2), (2, 3), (2, 4)], |a| match a.id.0 {
            2 => a.kind = ActionKind::Pseudo,
            3 => a.priority = ABORT_ALL,
            _ => {}
        });
        let first = e.start_ready();
        e.abort(ABORT_ALL, "something changed");
        e.finish(first[0], Ending::Done);
        let more = e.start_ready();
        assert_eq!(ids(&e, &more), [3]);
        e.finish(more[0], Ending::Done);
        assert!(e.is_finished());
    }

    #[test]
    fn notifications_follow_a_reported_failure_but_not_an_unknown_outcome() {
        for (ending, following) in [(Ending::Unexpected, vec![3]), (Ending::Failed, vec![])] {
            let mut e = executor(4, &[(1, 2), (2, 3), (1, 4)], |a| match a.id.0 {
                2 => a.kind = ActionKind::Pseudo,
                3 => a.priority = ABORT_ALL,
                _ => {}
            });
            let first = e.start_ready();
            e.finish(first[0], ending);
            let more = e.start_ready();
            assert_eq!((ids(&e, &more), e.progress().0), (following, 0));
        }
    }

    #[test]
    fn a_cycle_holds_up_its_actions_and_those_after_it() {
        let e = executor(5, &[(1, 2), (2, 3), (3, 2), (3, 4), (1, 5)], |_| {});
        assert_eq!(Vec::from_iter(e.graph().deadlocked().map(|a| a.id.0)), [2, 3, 4]);
    }

    #[test]
    fn the_batch_limit_holds_and_blocked_actions_never_start() {
        let mut graph = Graph::default();
        for id in 1..=3 {
            graph.add(action(id, &format!("r{id}_start_0"), Mark::Included));
        }
        let held = graph.add(action(4, "b_stop_0", Mark::Blocked));
        let then = graph.add(action(5, "b_start_0", Mark::Included));
        graph.order(held, then, Presence::Trigger);
        let mut e = Executor::new(graph, Limits::of_all(2));
        let first = e.start_ready();
        assert_eq!(ids(&e, &first), [1, 2]);
        assert_eq!(e.start_ready(), []);
        e.finish(first[0], Ending::Done);
        let second = e.start_ready();
        assert_eq!(ids(&e, &second), [3]);
        e.finish(first[1], Ending::Done);
        e.finish(second[0], Ending::Done);
        assert_eq!(e.start_ready(), []);
        assert!(e.is_finished());
    }

    #[test]
    fn starts_go_before_first_monitors_only_in_a_large_graph() {
        for (resources, expected) in [(50, [2, 4, 6]), (51, [17, 19, 21])] {
            let edges: Vec<_> = (1..=resources).map(|it| (2 * it - 1, 2 * it)).collect();
            let mut e = executor(2 * resources, &edges, |a| {
                if a.id.0 % 2 == 0 {
                    a.operation = "monitor".into();
                    a.attributes.insert("CRM_meta_interval".into(), "10000".into());
                }
            });
            let first = e.start_ready();
            assert_eq!(ids(&e, &first), [1, 3, 5, 7, 9, 11, 13, 15]);
            for (done, next) in first.into_iter().zip(expected) {
                e.finish(done, Ending::Done);
                let started = e.start_ready();
                assert_eq!(ids(&e, &started), [next]);
            }
        }
    }

    #[test]
    fn what_is_withheld_holds_up_only_what_waits_for_it() {
        let mut e = executor(5, &[(1, 2), (3, 4), (4, 5)], |a| {
            if a.id.0 == 3 {
                a.kind = ActionKind::Pseudo;
            }
        });
        e.withhold(|a| a.id.0 == 1);
        assert!(e.has_work());
        let first = e.start_ready();
        assert_eq!(ids(&e, &first), [4]);
        e.withhold(|a| a.id.0 == 5);
        e.finish(first[0], Ending::Done);
        assert_eq!(e.start_ready(), []);
        assert!(e.is_finished() && !e.has_work());
    }

    #[test]
    fn the_start_of_a_fence_device_leaves_room_for_a_service() {
        let mut e = executor(3, &[], |a| {
            let class = if a.id.0 == 1 { "stonith" } else { "ocf" };
            let agent = AgentRef { class: class.into(), ..AgentRef::default() };
            a.resource = Some(ResourceRef { id: format!("r{}", a.id.0), long_id: None, agent });
            a.node = Some(NodeRef { id: "x".into(), name: "x".into() });
        });
        e.limits.node = 1;

        let started = e.start_ready();

        assert_eq!(ids(&e, &started), [1, 2]);
    }

    #[test]
    fn a_node_has_room_for_so_many_operations_and_migrations() {
        let on = |a: &mut Action, name: &str| {
            a.node = Some(NodeRef { id: name.into(), name: name.into() });
        };
        let change = |a: &mut Action| match a.id.0 {
            1..=3 => on(a, "x"),
            4 | 5 => {
                a.operation = "migrate_to".into();
                a.attributes.insert("CRM_meta_migrate_target".into(), "z".into());
                on(a, if a.id.0 == 4 { "y" } else { "w" });
            }
            _ => on(a, "z"),
        };
        let mut e = executor(6, &[], change);
        e.limits = Limits { node: 2, migrations: 1, ..Limits::of_all(8) };
        let first = e.start_ready();
        assert_eq!(ids(&e, &first), [1, 2, 4, 6], "3 is too much for x, 5 a second one for z");
        e.finish(first[2], Ending::Done);
        let next = e.start_ready();
        assert_eq!(ids(&e, &next), [5]);
        e.finish(first[0], Ending::Done);
        assert_eq!(e.start_ready().len(), 1);
    }
}
