//! One transition as data for a drawing: its effects, its graph, and the placement before and after it.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, Role};
use crm_core::scheduler::{self, Input};
use crm_core::transition::{ActionIx, Graph, Injections, Mark, inject, simulate};
use serde::Serialize;

use super::Error;
use super::{Effect, agents, document, effects, end_waiting, monitor_interval, without_awaited};
use crate::plan::{is_step, words};

/// The most steps of a graph; the others are counted.
const MAX_STEPS: usize = 300;

/// An action in the transition graph.
#[derive(Clone, Debug, Serialize)]
pub struct Step {
    /// `start`, `stop`, `promote`, `fence`, ...
    pub operation: String,
    /// None for fencing.
    pub resource: Option<String>,
    /// Where it runs, or the target of fencing.
    pub node: String,
    /// `start vip on node1`, as in `crm status` and in events.
    pub text: String,
    /// It is needed and cannot be done.
    pub blocked: bool,
    /// The indices of the steps that it waits for.
    pub after: Vec<usize>,
}

/// An active instance of a resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Instance {
    node: String,
    promoted: bool,
}

/// Where a primitive runs.
#[derive(Clone, Debug, Serialize)]
pub struct Placement {
    resource: String,
    before: Vec<Instance>,
    after: Vec<Instance>,
}

/// What a transition would do.
#[derive(Clone, Debug, Serialize)]
pub struct Outlook {
    /// The actions with their reasons.
    pub effects: Vec<Effect>,
    /// The effects that [`Outlook::separate`] found to be due anyway.
    pub pending: Vec<Effect>,
    /// The graph, without probes, recurring monitors and pseudo-actions.
    pub steps: Vec<Step>,
    /// How many steps are left out.
    pub more: usize,
    /// The number of probes.
    pub probes: usize,
    /// Every primitive.
    pub placement: Vec<Placement>,
}

/// The injection for a failed monitor of a primitive.
pub fn failure(cib: &Element, resource: &str, node: &str) -> String {
    format!("{resource}_monitor_{}@{node}=1", monitor_interval(cib, resource))
}

fn input(cib: &Element, time: i64) -> Input<'_> {
    Input { record: true, show_scores: false, ..Input::new(cib, Moment { epoch: time, offset: 0 }) }
}

fn upgraded(cib: &Element) -> Result<Element, Error> {
    let empty = Element::new("configuration");
    document(cib, cib.child("configuration").unwrap_or(&empty))
}

impl Outlook {
    /// Schedules `cib` at `time`, after the injections. Also returns the CIB after the transition.
    ///
    /// # Errors
    /// The schema is unknown, or an injection names an unknown node or resource.
    pub fn of(
        cib: &Element,
        injections: &Injections,
        time: i64,
    ) -> Result<(Outlook, Element), Error> {
        let failed = Error::Simulation;
        let mut cib = upgraded(cib)?;
        let mut before = instances(&scheduler::status(&input(&cib, time)));
        let injections = &end_waiting(&mut cib, injections);
        let agents = agents(&cib);
        let agent_of = |id: &str| agents.iter().find(|(n, _)| n == id).map(|(_, a)| a.clone());
        inject(&mut cib, injections, &agent_of, time).map_err(|e| failed(e.to_string()))?;
        let schedule = scheduler::schedule(&input(&without_awaited(&cib), time));
        let known = |name: &str| schedule.plan.named(name).is_some();
        simulate(&schedule.graph, &mut cib, &known, &[], injections.missing(), time)
            .map_err(|e| failed(e.to_string()))?;
        let mut after = instances(&scheduler::status(&input(&cib, time)));
        let names: BTreeSet<String> = before.keys().chain(after.keys()).cloned().collect();
        let place = |resource: String| Placement {
            before: before.remove(&resource).unwrap_or_default(),
            after: after.remove(&resource).unwrap_or_default(),
            resource,
        };
        let placement = names.into_iter().map(place).collect();
        let (steps, more, probes) = steps(&schedule.graph);
        let effects = effects(&schedule.plan);
        Ok((Outlook { effects, pending: Vec::new(), steps, more, probes, placement }, cib))
    }

    /// Moves to `pending` the effects that the unchanged CIB has too.
    ///
    /// # Errors
    /// The schema is unknown.
    pub fn separate(&mut self, unchanged: &Element, time: i64) -> Result<(), Error> {
        if self.effects.is_empty() {
            return Ok(());
        }
        let unchanged = without_awaited(&upgraded(unchanged)?);
        let due = effects(&scheduler::schedule(&input(&unchanged, time)).plan);
        let all = std::mem::take(&mut self.effects).into_iter();
        (self.pending, self.effects) = all.partition(|e| due.iter().any(|d| d.is_like(e)));
        Ok(())
    }

    /// Appends the transition that follows this one.
    pub fn append(&mut self, next: Outlook) {
        let offset = self.steps.len();
        let awaited: BTreeSet<usize> = self.steps.iter().flat_map(|s| s.after.clone()).collect();
        let last: Vec<usize> = (0..offset).filter(|at| !awaited.contains(at)).collect();
        for mut step in next.steps {
            step.after.iter_mut().for_each(|at| *at += offset);
            if step.after.is_empty() {
                step.after.clone_from(&last);
            }
            self.steps.push(step);
        }
        for (own, later) in self.placement.iter_mut().zip(next.placement) {
            own.after = later.after;
        }
        self.effects.extend(next.effects);
        self.more += next.more;
        self.probes += next.probes;
    }
}

fn instances(cluster: &Cluster) -> BTreeMap<String, Vec<Instance>> {
    let mut all: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    for resource in cluster.resources.iter().filter(|r| r.is_primitive() && !r.orphan) {
        let promoted = resource.role == Role::Promoted;
        let own = all.entry(resource.xml_id.to_string()).or_default();
        let nodes = resource.active_on.iter().map(|&node| cluster[node].name.to_string());
        own.extend(nodes.map(|node| Instance { node, promoted }));
    }
    all.values_mut().for_each(|instances| instances.sort());
    all
}

/// The steps, and the numbers of omitted steps and of probes.
fn steps(graph: &Graph) -> (Vec<Step>, usize, usize) {
    // A resource that is to stop has a start without a node.
    let actions = graph.actions().filter(|(_, action)| is_step(action) && action.node.is_some());
    let (probes, mut shown): (Vec<_>, Vec<_>) =
        actions.partition(|(_, a)| a.operation == "monitor");
    let more = shown.len().saturating_sub(MAX_STEPS);
    shown.truncate(MAX_STEPS);
    let index: BTreeMap<ActionIx, usize> = shown.iter().map(|(ix, _)| *ix).zip(0..).collect();
    let steps = shown.iter().map(|(ix, action)| {
        let (mut after, mut seen, mut open) =
            (Vec::new(), BTreeSet::from([*ix]), graph.inputs(*ix));
        while let Some(input) = open.pop() {
            match index.get(&input) {
                _ if !seen.insert(input) => {}
                Some(at) => after.push(*at),
                None => open.extend(graph.inputs(input)),
            }
        }
        Step {
            operation: action.operation.replace("stonith", "fence"),
            resource: action.resource.as_ref().map(|resource| resource.id.clone()),
            node: action.node.as_ref().map(|node| node.name.clone()).unwrap_or_default(),
            text: words(action),
            blocked: action.mark == Mark::Blocked,
            after,
        }
    });
    (steps.collect(), more, probes.len())
}
