//! What one partition does about a failure: transitions until nothing changes, with the time of each action.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crm_core::Score;
use crm_core::cib::Element;
use crm_core::model::status::simulated::{Missing, StatusEditor};
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input, Plan, Recorded, Schedule};
use crm_core::transition::{Action, ActionIx, ActionKind, Graph, Presence, simulate};

use crate::durations::Durations;
use crate::fencing::{Fencing, Request};
use crate::quorum::Voting;
use crate::report::Cause;
use crate::services::{Change, Event, key};
use crate::{Error, Ms, Name, Nodes};

/// A start, a promotion and what depends on it can each need a transition. Some configurations never settle.
const TRANSITIONS: usize = 6;
/// The promotion score of instances that have no peer with one: that of DRBD with current data.
const FIRST_SCORE: i64 = 10_000;

/// What no failure changes.
pub struct Rules {
    pub now: Moment,
    pub voting: Voting,
    pub fencing: Fencing,
    pub durations: Durations,
    /// Promotable primitives that run without a promotion score on any node: their agents set none.
    pub unscored: BTreeSet<Name>,
}

/// Nodes that reach each other.
#[derive(Clone)]
pub struct Partition<'a> {
    pub members: Nodes,
    pub has_quorum: bool,
    pub has_witness: bool,
    pub broken_devices: &'a [&'a str],
}

/// When the simulation ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// No action is left, not even a probe or a new monitor.
    Idle,
    /// A transition leaves every resource where it was.
    Stable,
}

/// The reaction of a partition.
#[derive(Default)]
pub struct Recovery {
    pub events: Vec<Event>,
    /// The fenced nodes, with the time at which their device is started.
    pub fenced: BTreeMap<Name, Ms>,
    /// Why a node could not be fenced.
    pub unfenced: Option<Cause>,
}

impl Rules {
    pub fn input<'a>(&self, cib: &'a Element, recorded: &'a Recorded) -> Input<'a> {
        Input { recorded: Some(recorded), ..Input::new(cib, self.now) }
    }

    /// Runs transitions from the time `start`. `cib` ends as the input of the last one.
    pub fn recover(
        &self,
        cib: &mut Element,
        recorded: &Recorded,
        partition: &mut Partition<'_>,
        start: Ms,
        until: Until,
    ) -> Result<Recovery, Error> {
        let (mut recovery, mut time) = (Recovery::default(), start);
        for _ in 0..TRANSITIONS {
            let schedule = scheduler::schedule(&self.input(cib, recorded));
            let first = recovery.events.len();
            let done = self.execute(&schedule, partition, &mut time, &mut recovery);
            let events = &recovery.events[first..];
            let is_work = |ix: &ActionIx| {
                schedule.graph.get(*ix).is_some_and(|a| a.kind != ActionKind::Pseudo)
            };
            if !done.iter().any(is_work) || until == Until::Stable && cancel_out(events) {
                break;
            }
            let Schedule { plan, graph, .. } = schedule;
            let graph = if done.len() < graph.len() { subgraph(&graph, &done) } else { graph };
            simulate(
                &graph,
                cib,
                &|name| plan.named(name).is_some(),
                &[],
                Missing::default(),
                self.now.epoch,
            )?;
            self.set_promotion_scores(cib, &plan, events)?;
            self.record_unfencing(cib, &graph)?;
            let size = partition.members.len();
            partition.members.retain(|node| !recovery.fenced.contains_key(node));
            if partition.members.len() < size
                && !self.voting.is_quorate(&partition.members, partition.has_witness)
            {
                partition.has_quorum = false;
                cib.set_attr("have-quorum", "0");
            }
        }
        Ok(recovery)
    }

    /// Starts each action as soon as its inputs are complete, and advances `time`. Returns those that complete.
    fn execute(
        &self,
        Schedule { plan, graph, .. }: &Schedule,
        partition: &Partition<'_>,
        time: &mut Ms,
        recovery: &mut Recovery,
    ) -> Vec<ActionIx> {
        let mut waiting: BTreeMap<ActionIx, (usize, Ms)> =
            graph.included().map(|(ix, _)| (ix, (graph.inputs(ix).len(), *time))).collect();
        let mut ready: VecDeque<(ActionIx, Ms)> = waiting
            .iter()
            .filter(|(_, (inputs, _))| *inputs == 0)
            .map(|(ix, _)| (*ix, *time))
            .collect();
        let mut done = Vec::new();
        while let Some((ix, start)) = ready.pop_front() {
            let run = |action| self.run(plan, action, partition, start, recovery);
            let Some(end) = graph.get(ix).and_then(run) else { continue };
            done.push(ix);
            *time = end.max(*time);
            for dependent in graph.dependents(ix) {
                let Some((inputs, earliest)) = waiting.get_mut(&dependent) else { continue };
                (*inputs, *earliest) = (inputs.saturating_sub(1), end.max(*earliest));
                ready.extend((*inputs == 0).then_some((dependent, *earliest)));
            }
        }
        done
    }

    /// When the action ends; none if it cannot succeed.
    fn run(
        &self,
        plan: &Plan,
        action: &Action,
        partition: &Partition<'_>,
        start: Ms,
        recovery: &mut Recovery,
    ) -> Option<Ms> {
        let Some(node) = action.node.as_ref().map(|node| node.name.as_str()) else {
            return Some(start);
        };
        let event = |time, resource, change| Event {
            time,
            resource,
            node: node.into(),
            change,
            is_fault: false,
        };
        if action.operation == "stonith" && action.meta("stonith_action") != Some("on") {
            // A guest node is fenced by a pseudo action, when its container stops.
            let end = match action.kind {
                ActionKind::Pseudo => start,
                _ => self.fence(action, node, partition, start, recovery)?,
            };
            recovery.events.push(event(start, None, Change::Stop));
            return Some(end);
        }
        let owner = action.owner.as_deref().filter(|_| action.kind == ActionKind::RscOp);
        let Some(rsc) = owner.and_then(|id| plan.resource(id)) else { return Some(start) };
        let resource = &plan[rsc];
        let end = start.saturating_add(self.durations.of(resource, &action.operation));
        let (time, change) = match action.operation.as_str() {
            "start" | "migrate_from" => (end, Change::Start),
            "promote" => (end, Change::Promote),
            "stop" => (start, Change::Stop),
            "demote" => (start, Change::Demote),
            _ => return Some(end),
        };
        recovery.events.push(event(time, Some(key(resource).clone()), change));
        Some(end)
    }

    fn fence(
        &self,
        action: &Action,
        target: &str,
        partition: &Partition<'_>,
        start: Ms,
        recovery: &mut Recovery,
    ) -> Option<Ms> {
        let seconds =
            action.meta("priority_fencing_delay").and_then(|text| text.parse::<u32>().ok());
        let request = Request {
            target,
            members: &partition.members,
            has_quorum: partition.has_quorum,
            broken: partition.broken_devices,
            delay: Ms::from(seconds.unwrap_or(0)) * 1_000,
        };
        match self.fencing.fence(&self.voting, &request) {
            Ok(success) => {
                recovery.fenced.insert(target.into(), start.saturating_add(success.begins));
                Some(start.saturating_add(success.ends))
            }
            Err(cause) => {
                recovery.unfenced.get_or_insert(cause);
                None
            }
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
                set_attribute(&mut StatusEditor::new(cib), &node.name, name, |_| value.into())?;
            }
        }
        Ok(())
    }

    /// An agent sets its promotion score when it starts. A new instance gets the lowest positive one of its peers.
    fn set_promotion_scores(
        &self,
        cib: &mut Element,
        plan: &Plan,
        events: &[Event],
    ) -> Result<(), Error> {
        let promotable: BTreeSet<&Name> = plan
            .resources
            .iter()
            .filter(|r| r.promotable && r.is_primitive())
            .map(|r| key(r))
            .collect();
        let is_new = |event: &&Event| {
            let stops = |other: &Event| {
                other.change == Change::Stop
                    && other.resource == event.resource
                    && other.node == event.node
            };
            let is_scored = |name| promotable.contains(name) && !self.unscored.contains(name);
            event.change == Change::Start
                && event.resource.as_ref().is_some_and(is_scored)
                && !events.iter().any(stops)
        };
        for Event { resource, node, .. } in events.iter().filter(is_new) {
            let name = format!("master-{}", resource.as_deref().unwrap_or_default());
            let Some(node) = plan.node_named(node) else { continue };
            let scores =
                plan.nodes.iter().filter_map(|peer| Some(plan.options.score(peer.attr(&name)?)));
            let score = scores
                .filter(|score| *score > Score::ZERO)
                .min()
                .unwrap_or(Score::new(FIRST_SCORE));
            // Agents in a bundle set the attribute on the guest node or on its host.
            let host = plan.guest_container(node).and_then(|container| plan[container].assigned);
            for node in
                [node].into_iter().chain(host).filter(|&node| plan[node].attr(&name).is_none())
            {
                StatusEditor::new(cib).set_transient(
                    &plan[node].name,
                    Missing::default(),
                    &name,
                    &score.to_string(),
                )?;
            }
        }
        Ok(())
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
    balance.values().all(|sum| *sum == 0)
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

/// Changes a transient attribute, whatever its id is.
pub fn set_attribute(
    status: &mut StatusEditor<'_>,
    node: &str,
    name: &str,
    value: impl FnOnce(&str) -> String,
) -> Result<(), Error> {
    status.update_transient(node, name, value)?;
    Ok(())
}
