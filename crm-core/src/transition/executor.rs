//! Carrying a graph out: what may start now, given what is complete.
//!
//! Input: a [`Graph`], results, aborts. Output: the actions to initiate, in order. No clock and no
//! I/O; the caller watches time-outs. The rules are Pacemaker 2.1's: an action starts when all its
//! triggers are complete; a failure or an abort stops everything that has not started, except
//! pseudo actions and actions whose priority reaches that of the abort (the notifications that
//! tell others what has already happened). A large graph has one more exception: [`Executor::abort_except_probes`].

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
    /// Its agent has reported something else. Of what waits for it, only the notifications that close it will start.
    Unexpected,
    /// The same for a probe that has found its resource active, which does not concern other probes.
    Discovery,
    /// Its outcome is unknown, or it could not be carried out: nothing that waits for it will start.
    Failed,
}

/// Why a transition ended before all of it was done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Abort {
    /// What has at least this priority goes on.
    pub priority: i32,
    /// In words.
    pub reason: String,
}

/// A graph under execution.
#[derive(Clone, Debug)]
pub struct Executor {
    graph: Graph,
    /// Triggers not yet complete, for every action that has not started.
    waiting: BTreeMap<ActionIx, usize>,
    /// Ready to start, best first: higher priority, then order of emission. In a large graph that exceeds the limits,
    /// recurring actions rank last.
    ready: BTreeSet<(std::cmp::Reverse<i32>, usize, ActionIx)>,
    /// The pseudo actions among them, which need no room.
    ready_pseudo: BTreeSet<ActionIx>,
    rank: BTreeMap<ActionIx, usize>,
    in_flight: BTreeSet<ActionIx>,
    /// What is in flight on each node.
    loads: BTreeMap<String, Load>,
    withheld: BTreeSet<ActionIx>,
    done: usize,
    limits: Limits,
    /// Operations at a time on nodes that take fewer than others.
    rooms: BTreeMap<String, usize>,
    abort: Option<Abort>,
    /// The ready probes that will start in spite of the abort.
    spared: BTreeSet<ActionIx>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Load {
    all: usize,
    migrations: usize,
}

/// How much may be in flight at a time.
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
    /// Only the whole is limited.
    pub fn of_all(all: usize) -> Limits {
        Limits { all: all.max(1), node: usize::MAX, migrations: usize::MAX }
    }
}

impl Executor {
    /// Nothing is started yet.
    pub fn new(graph: Graph, limits: Limits) -> Executor {
        let mut order: Vec<_> = graph.included().collect();
        if order.len() > limits.all.min(limits.node).max(SMALL_GRAPH) {
            // The first monitor of one resource must not take the room that another one needs for its start.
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
            rooms: BTreeMap::new(),
            abort: None,
            spared: BTreeSet::new(),
            graph,
            rank,
        };
        let free: Vec<_> =
            executor.waiting.iter().filter(|(_, n)| **n == 0).map(|(&ix, _)| ix).collect();
        free.into_iter().for_each(|ix| executor.make_ready(ix));
        executor
    }

    /// From now on these nodes take only so many operations at a time.
    pub fn set_rooms(&mut self, rooms: BTreeMap<String, usize>) {
        self.rooms = rooms;
    }

    /// What is executed.
    pub fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Gives the graph back.
    pub fn into_graph(self) -> Graph {
        self.graph
    }

    /// The actions to initiate now. They count as in flight from here on; pseudo actions are
    /// completed on the way and not returned.
    pub fn start_ready(&mut self) -> Vec<ActionIx> {
        let mut started = Vec::new();
        let mut held = Vec::new();
        // Going through all that wait for room, after each result, would take quadratic time.
        while (self.in_flight.len() < self.limits.all || !self.ready_pseudo.is_empty())
            && let Some(entry) = self.ready.pop_first()
        {
            let ix = entry.2;
            self.ready_pseudo.remove(&ix);
            let Some(action) = self.graph.get(ix) else { continue };
            let pseudo = action.kind == ActionKind::Pseudo;
            let stopped = self.abort.as_ref().is_some_and(|a| action.priority < a.priority);
            if stopped && !pseudo && !self.spared.contains(&ix) {
                continue;
            }
            if pseudo {
                self.complete(ix);
            } else if self.in_flight.len() >= self.limits.all || !self.has_room(action) {
                held.push(entry);
            } else {
                self.spared.remove(&ix);
                self.in_flight.insert(ix);
                self.count(ix, 1);
                started.push(ix);
            }
        }
        self.ready.extend(held);
        started
    }

    /// Whether the nodes of an operation have room for it (as Pacemaker's controller counts: an
    /// operation counts where it runs, both halves of a migration on both its nodes).
    fn has_room(&self, action: &Action) -> bool {
        loads(action).all(|node| {
            let load = self.loads.get(node).copied().unwrap_or_default();
            let most = self.rooms.get(node).copied().unwrap_or(usize::MAX);
            load.all < most.min(self.limits.node)
                && (!is_migration(action) || load.migrations < self.limits.migrations)
        })
    }

    /// Adds an action to the loads of its nodes (1), or takes it off (−1).
    fn count(&mut self, ix: ActionIx, change: isize) {
        let Some(action) = self.graph.get(ix) else { return };
        for node in loads(action) {
            let load = self.loads.entry(node.into()).or_default();
            load.all = load.all.saturating_add_signed(change);
            if is_migration(action) {
                load.migrations = load.migrations.saturating_add_signed(change);
            }
        }
    }

    /// Takes the end of an action. Returns false, and changes nothing, if it is not in flight.
    pub fn finish(&mut self, ix: ActionIx, outcome: Ending) -> bool {
        if !self.in_flight.remove(&ix) {
            return false;
        }
        self.count(ix, -1);
        let reason = || format!("{} failed", self.graph.get(ix).map_or("", |a| &a.key));
        match outcome {
            Ending::Done => self.complete(ix),
            Ending::Discovery => self.abort_except_probes(&reason()),
            Ending::Unexpected | Ending::Failed => self.abort(ABORT_ALL, &reason()),
        }
        if matches!(outcome, Ending::Unexpected | Ending::Discovery) {
            self.release_dependents(ix);
        }
        true
    }

    /// Starts nothing more below `priority`. The first reason of the highest priority is kept.
    pub fn abort(&mut self, priority: i32, reason: &str) {
        self.spared.clear();
        if self.abort.as_ref().is_none_or(|a| a.priority < priority) {
            self.abort = Some(Abort { priority, reason: reason.to_string() });
        }
    }

    /// Aborts, but in a large graph the probes that only wait for room still start, until the next [`Executor::abort`].
    /// Without limits they would be in flight already. Adopting many resources would otherwise take a plan for each batch.
    pub fn abort_except_probes(&mut self, reason: &str) {
        let spared = if self.abort.is_none() && self.rank.len() > SMALL_GRAPH {
            let ready = self.ready.iter().map(|(_, _, ix)| *ix);
            ready.filter(|ix| self.graph.get(*ix).is_some_and(Action::is_probe)).collect()
        } else {
            std::mem::take(&mut self.spared)
        };
        self.abort(ABORT_ALL, reason);
        self.spared = spared;
    }

    /// Whether probes have yet to start although it is aborted.
    pub fn has_spared_probes(&self) -> bool {
        !self.spared.is_empty()
    }

    /// Forgets actions in flight that nobody waits for any more.
    pub fn abandon(&mut self, unwanted: impl Fn(&Action) -> bool) {
        let is_unwanted = |ix: &ActionIx| self.graph.get(*ix).is_some_and(&unwanted);
        for ix in self.in_flight.extract_if(.., is_unwanted).collect::<Vec<_>>() {
            self.count(ix, -1);
        }
    }

    /// Leaves actions out: they never start, nor does what waits for them.
    pub fn withhold(&mut self, unwanted: impl Fn(&Action) -> bool) {
        let unwanted = self.graph.included().filter(|(_, a)| unwanted(a)).map(|(ix, _)| ix);
        self.withheld.extend(unwanted);
        self.ready.retain(|(_, _, ix)| !self.withheld.contains(ix));
        self.ready_pseudo.retain(|ix| !self.withheld.contains(ix));
    }

    /// Whether anything but pseudo actions will start if all that starts succeeds.
    pub fn has_work(&self) -> bool {
        let mut waiting = self.waiting.clone();
        let mut open: Vec<ActionIx> = self.ready.iter().map(|(_, _, ix)| *ix).collect();
        while let Some(ix) = open.pop() {
            if self.graph.get(ix).is_some_and(|a| a.kind != ActionKind::Pseudo) {
                return true;
            }
            for next in self.graph.dependents(ix) {
                let Some(left) = waiting.get_mut(&next) else { continue };
                *left = left.saturating_sub(1);
                if *left == 0 && !self.withheld.contains(&next) {
                    open.push(next);
                }
            }
        }
        false
    }

    /// What has been initiated and not finished.
    pub fn in_flight(&self) -> impl Iterator<Item = ActionIx> + '_ {
        self.in_flight.iter().copied()
    }

    /// Why it ends early, if it does.
    pub fn aborted(&self) -> Option<&Abort> {
        self.abort.as_ref()
    }

    /// Nothing is in flight, and nothing can start.
    pub fn is_over(&self) -> bool {
        self.in_flight.is_empty()
            && self.spared.is_empty()
            && self.ready.iter().all(|&(priority, _, ix)| {
                let pseudo = self.graph.get(ix).is_some_and(|a| a.kind == ActionKind::Pseudo);
                !pseudo && self.abort.as_ref().is_some_and(|a| priority.0 < a.priority)
            })
    }

    /// How much of the work is complete, and how much there is.
    pub fn progress(&self) -> (usize, usize) {
        (self.done, self.graph.work())
    }

    fn complete(&mut self, ix: ActionIx) {
        let work = self.graph.get(ix).is_some_and(|a| a.kind != ActionKind::Pseudo);
        self.done += usize::from(work);
        self.release_dependents(ix);
    }

    fn release_dependents(&mut self, ix: ActionIx) {
        for next in self.graph.dependents(ix) {
            let Some(left) = self.waiting.get_mut(&next) else { continue };
            *left = left.saturating_sub(1);
            if *left == 0 {
                self.make_ready(next);
            }
        }
    }

    fn make_ready(&mut self, ix: ActionIx) {
        self.waiting.remove(&ix);
        let included = self.graph.get(ix).filter(|a| a.mark == Mark::Included);
        if self.withheld.contains(&ix) {
            return;
        }
        if let (Some(action), Some(&rank)) = (included, self.rank.get(&ix)) {
            self.ready.insert((std::cmp::Reverse(action.priority), rank, ix));
            if action.kind == ActionKind::Pseudo {
                self.ready_pseudo.insert(ix);
            }
        }
    }
}

fn is_migration(action: &Action) -> bool {
    action.operation.starts_with("migrate_")
}

/// The nodes that an action is work for.
fn loads(action: &Action) -> impl Iterator<Item = &str> {
    let at = action.router.as_deref().or(action.node.as_ref().map(|n| &*n.name));
    let other = match &*action.operation {
        "migrate_to" => action.meta("migrate_target"),
        "migrate_from" => action.meta("migrate_source"),
        _ => None,
    };
    at.into_iter()
        .chain(other.filter(|o| at != Some(o)))
        .filter(|_| action.kind == ActionKind::RscOp)
}

#[cfg(test)]
mod tests {
    use super::super::graph::tests::action;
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
        assert!(!e.is_over());
        e.finish(last[0], Ending::Done);
        assert!(e.is_over() && e.aborted().is_none());
        assert_eq!(e.progress(), (4, 4));
    }

    #[test]
    fn a_failure_stops_what_has_not_started_and_waits_for_what_has() {
        let mut e = executor(3, &[(1, 3)], |_| {});
        let first = e.start_ready();
        e.finish(first[0], Ending::Failed);
        assert_eq!(e.start_ready(), []);
        assert!(!e.is_over(), "2 is still in flight");
        e.finish(first[1], Ending::Done);
        assert!(e.is_over());
        assert_eq!(e.aborted().unwrap().reason, "r1_start_0 failed");
    }

    /// Runs `count` actions with the first `probes` as probes, of which the last waits for the first. Returns how many start.
    fn started_after_discoveries(count: u32, probes: u32, second: Ending) -> usize {
        let mut e = executor(count, &[(1, probes)], |a| {
            a.operation = if a.id.0 <= probes { "monitor" } else { "start" }.into();
        });
        let (mut started, mut next) = (e.start_ready(), 0);
        while let Some(&ix) = started.get(next) {
            assert!(!e.is_over());
            e.finish(ix, if next == 1 { second } else { Ending::Discovery });
            started.extend(e.start_ready());
            next += 1;
        }
        assert!(e.is_over() && e.aborted().is_some());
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
        assert!(e.is_over());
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
        assert!(e.is_over());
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
        assert!(e.is_over() && !e.has_work());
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
