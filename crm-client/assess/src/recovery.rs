//! What one partition does: transitions until the cluster is stable.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::status::simulated::{Missing, StatusEditor};
use crm_core::model::status::{StatusMut, changes, planning};
use crm_core::scheduler::{self, Input, Plan, Recorded, Schedule};
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Presence, simulate};

use crate::rules::{Partition, Rules};
use crate::services::{Change, Event};
use crate::timeline::Timeline;
use crate::{Error, Ms};

/// A start, a promotion and what depends on it can each need a transition. Some configurations never settle.
const TRANSITIONS: usize = 8;

/// When the simulation ends, and what it keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// No action is left, not even a probe or a new monitor.
    Idle,
    /// The same, and every transition is kept with its reasons.
    Explained,
    /// A transition restarts resources, and leaves each where it was.
    Stable,
}

/// One run of the scheduler, and how its graph was executed.
pub struct Transition {
    /// The decisions, with their reasons.
    pub plan: Plan,
    /// The actions.
    pub graph: Graph,
    /// The resources and fencing targets whose actions wait for something that cannot be done.
    pub stalled: BTreeSet<String>,
    /// It depends on a value that an agent is assumed to set.
    pub is_likely: bool,
}

/// The reaction of a partition.
#[derive(Default)]
pub struct Recovery {
    pub timeline: Timeline,
    /// Empty without [`Until::Explained`].
    pub transitions: Vec<Transition>,
    /// What agents are assumed to do, in sentences.
    pub assumed: BTreeSet<String>,
    /// The last transition that was simulated still had new actions.
    pub is_unsettled: bool,
}

impl Rules {
    /// Runs transitions from the time `start`. `cib` ends as the input of the last one.
    pub fn recover(
        &self,
        cib: &mut Element,
        recorded: &Recorded,
        partition: &mut Partition<'_>,
        start: Ms,
        until: Until,
    ) -> Result<Recovery, Error> {
        let timeline = Timeline { time: start, ..Timeline::default() };
        let (mut recovery, mut previous) = (Recovery { timeline, ..Recovery::default() }, None);
        let record = until == Until::Explained;
        for _ in 0..TRANSITIONS {
            let situation = self.situation(cib, partition);
            let view = situation.scheduler_input();
            let Schedule { plan, mut graph, .. } =
                scheduler::schedule(&Input { record, ..self.input(&view, recorded) });
            situation.revise(&mut graph);
            let (mut executor, _) = situation.executor(graph, self.limits);
            drop(situation);
            let (timeline, is_likely) = (&mut recovery.timeline, !recovery.assumed.is_empty());
            let first = timeline.events.len();
            let done = timeline.execute(self, &plan, &mut executor, partition);
            let graph = executor.into_graph();
            // The simulation of an action such as the clearing of a fail count leaves no trace, so it is planned again.
            let work = Some(signature(&graph, &done));
            if work == previous {
                timeline.events.truncate(first);
                return Ok(recovery);
            }
            let events = &timeline.events[first..];
            let is_last = done.is_empty() || until == Until::Stable && cancel_out(events);
            if !is_last {
                let part = (done.len() < graph.work()).then(|| subgraph(&graph, &done));
                let executed = part.as_ref().unwrap_or(&graph);
                let is_known = |name: &str| plan.named(name).is_some();
                erase_restarted_histories(cib, executed);
                simulate(executed, cib, &is_known, &[], Missing::default(), self.now.epoch)?;
                self.record_unfencing(cib, executed)?;
                forget_outdated_digests(cib, executed);
                if changes::are_recorded(cib) {
                    StatusMut::new(cib).end_removals();
                }
                erase_histories(cib, executed);
                recovery.assumed.extend(self.agents.act(cib, &plan, events)?);
                self.remove_fenced(cib, partition, timeline);
            }
            if record {
                let stalled = stalled(&graph, &done, timeline.unfenced.is_some());
                recovery.transitions.push(Transition { plan, graph, stalled, is_likely });
            }
            if is_last {
                return Ok(recovery);
            }
            previous = work;
        }
        Ok(Recovery { is_unsettled: true, ..recovery })
    }

    /// A partition that fences its own members can lose its quorum.
    fn remove_fenced(&self, cib: &mut Element, partition: &mut Partition<'_>, timeline: &Timeline) {
        let size = partition.members.len();
        partition.members.retain(|node| !timeline.fenced.contains_key(node));
        if partition.members.len() < size
            && !self.voting.is_quorate(&partition.members, partition.has_witness)
        {
            partition.has_quorum = false;
            StatusMut::new(cib).set_quorum(false);
        }
    }

    /// As the coordinator does. Otherwise every transition would unfence the node again.
    fn record_unfencing(&self, cib: &mut Element, graph: &Graph) -> Result<(), Error> {
        let actions = graph.included().map(|(_, action)| action);
        for action in
            actions.filter(|a| a.operation == "stonith" && a.meta("stonith_action") == Some("on"))
        {
            let (Some(node), time) = (&action.node, self.now.epoch.max(1).to_string()) else {
                continue;
            };
            for (name, value) in [
                ("#node-unfenced", Some(time.as_str())),
                ("#digests-all", action.meta("digests_all")),
                ("#digests-secure", action.meta("digests_secure")),
            ] {
                let Some(value) = value else { continue };
                StatusEditor::new(cib).update_transient(&node.name, name, |_| value.into())?;
            }
        }
        Ok(())
    }
}

/// These actions, independent of their order and their numbers.
fn signature(graph: &Graph, actions: &[ActionIx]) -> BTreeSet<(String, Option<String>)> {
    let name = |action: &Action| (action.key.clone(), action.node.as_ref().map(|n| n.name.clone()));
    actions.iter().filter_map(|ix| graph.get(*ix)).map(name).collect()
}

/// The resources and fencing targets with a step that has not completed. Unless a fencing has failed, which holds up
/// everything that matters, those that have made another step are left out: their stop does happen.
fn stalled(graph: &Graph, done: &[ActionIx], is_unfenced: bool) -> BTreeSet<String> {
    let done: BTreeSet<ActionIx> = done.iter().copied().collect();
    let subjects = |is_done: bool| -> BTreeSet<&str> {
        let steps = graph.included().filter(|(ix, action)| {
            let is_step = !matches!(&*action.operation, "monitor" | "notify" | "cancel");
            action.kind != ActionKind::Pseudo && is_step && done.contains(ix) == is_done
        });
        steps
            .filter_map(|(_, a)| a.owner.as_deref().or(a.node.as_ref().map(|n| &*n.name)))
            .collect()
    };
    let begun = if is_unfenced { BTreeSet::new() } else { subjects(true) };
    subjects(false).difference(&begun).map(ToString::to_string).collect()
}

fn forget_outdated_digests(cib: &mut Element, executed: &Graph) {
    let starts =
        executed.included().filter(|(_, a)| matches!(&*a.operation, "start" | "migrate_from"));
    for (node, resource) in starts.filter_map(|(_, a)| a.node.as_ref().zip(a.resource.as_ref())) {
        planning::forget_partial_digests(cib, &node.id, &resource.id);
    }
}

/// The nodes and resources of an operation's actions.
fn places<'a>(executed: &'a Graph, operation: &str) -> BTreeSet<(&'a String, &'a String)> {
    let actions = executed.included().filter(|(_, action)| action.operation == operation);
    actions
        .filter_map(|(_, action)| Some((&action.node.as_ref()?.id, &action.resource.as_ref()?.id)))
        .collect()
}

/// A simulated start keeps the agent that a history names, so the next transition would restart the resource again.
fn erase_restarted_histories(cib: &mut Element, executed: &Graph) {
    for (node, resource) in places(executed, "delete").intersection(&places(executed, "start")) {
        StatusMut::new(cib).forget_resource(node, resource);
    }
}

/// As the daemon does for a resource whose agent has changed. The failures of the old agent no longer prevent a start then.
fn erase_histories(cib: &mut Element, executed: &Graph) {
    for (node, resource) in places(executed, "delete").difference(&places(executed, "start")) {
        StatusMut::new(cib).forget_resource(node, resource);
    }
}

/// Whether everything that stops or is demoted comes back on the same node, and nothing else starts.
fn cancel_out(events: &[Event]) -> bool {
    let mut balance: BTreeMap<_, i32> = BTreeMap::new();
    for event in events {
        let is_role = matches!(event.change, Change::Promote | Change::Demote);
        let step = if matches!(event.change, Change::Start | Change::Promote) { 1 } else { -1 };
        *balance.entry((&event.resource, &event.node, is_role)).or_default() += step;
    }
    !balance.is_empty() && balance.values().all(|sum| *sum == 0)
}

/// The graph of these actions, which are in the order of their execution.
fn subgraph(graph: &Graph, actions: &[ActionIx]) -> Graph {
    let mut part = Graph::new(graph.settings.clone());
    let mut previous = None;
    for action in actions.iter().filter_map(|ix| graph.get(*ix)) {
        let ix = part.add(action.clone());
        if let Some(previous) = previous.replace(ix) {
            part.order(previous, ix, Presence::Trigger);
        }
    }
    part
}
