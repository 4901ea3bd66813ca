//! A prediction as a user sees it: the effects, the graph of the steps, and the placement before and after.

use std::collections::{BTreeMap, BTreeSet};

use crm_assess::{Finding, Place, Prediction, Transition};
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::Recorded;
use crm_core::transition::{ActionIx, Mark};
use schemars::JsonSchema;
use serde::Serialize;

use super::Error;
use super::document::upgraded;
use super::effect::{self, Effect};
use crate::acl_filter::Filter;
use crate::plan::{is_step, words};

/// The most steps of a graph; the others are counted.
const MAX_STEPS: usize = 300;

/// An action in the transition graph.
#[derive(Clone, Debug, Serialize, JsonSchema)]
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
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct Instance {
    /// Where it is active.
    pub node: String,
    /// It has the promoted role.
    pub promoted: bool,
}

/// Where a primitive runs.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Placement {
    /// Its id.
    pub resource: String,
    /// Its instances now.
    pub before: Vec<Instance>,
    /// Its instances once the cluster is stable.
    pub after: Vec<Instance>,
}

/// What the cluster would do until it is stable.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct Outlook {
    /// The actions with their reasons.
    pub effects: Vec<Effect>,
    /// The effects that are due anyway.
    pub pending: Vec<Effect>,
    /// The graph, without probes, recurring monitors and pseudo-actions.
    pub steps: Vec<Step>,
    /// How many steps are left out.
    pub more: usize,
    /// The number of probes.
    pub probes: usize,
    /// Every primitive.
    pub placement: Vec<Placement>,
    /// The services that do not survive the failures.
    pub casualties: Vec<Finding>,
    /// What the cluster waits for, and what the prediction assumes.
    pub notes: Vec<String>,
    /// Whether the cluster has quorum in the end.
    pub quorate: bool,
    /// False if the whole CIB could not be read: anything may then be missing.
    pub reliable: bool,
    /// The instances now.
    #[serde(skip)]
    pub before: Vec<Place>,
    /// The instances once the cluster is stable.
    #[serde(skip)]
    pub after: Vec<Place>,
}

impl Outlook {
    /// The one transition that the scheduler made of a stored input, at its time.
    ///
    /// # Errors
    /// The schema is unknown, or the input is inconsistent.
    pub fn of_input(input: &Element, time: i64) -> Result<Outlook, Error> {
        let input = upgraded(input)?;
        let (before, prediction) =
            crm_assess::replay(&input, &Recorded::of(&input), Moment::local(time))?;
        let mut outlook = Outlook::default();
        outlook.append(&prediction, &Filter::Open);
        Ok(outlook.finish(before, &prediction, &Filter::Open))
    }

    /// Whether something that runs would be interrupted, or may be.
    pub fn disturbs(&self) -> bool {
        !self.reliable || self.effects.iter().any(|effect| effect.disturbs)
    }

    /// Whether there is nothing to say.
    pub fn is_empty(&self) -> bool {
        self.effects.is_empty() && self.notes.is_empty()
    }

    /// The effects as indented lines, then the casualties and the notes. `with_pending` includes what is due anyway.
    pub fn text(&self, with_pending: bool) -> String {
        let pending = self.pending.iter().filter(|_| with_pending);
        let (effects, mut out) = (Vec::from_iter(pending.chain(&self.effects)), String::new());
        if effects.is_empty() {
            out.push_str(if self.reliable { "  nothing\n" } else { "  unknown\n" });
        }
        effect::write(&effects, &mut out);
        for finding in &self.casualties {
            out.push_str(&format!("\n{}\n", crm_assess::consequence(finding)));
            out.extend(finding.cause.reasons.iter().map(|text| format!("  reason: {text}\n")));
            out.extend(finding.cause.remedies.iter().map(|text| format!("  remedy: {text}\n")));
        }
        if !self.notes.is_empty() {
            out.push('\n');
        }
        out.extend(self.notes.iter().map(|note| format!("Note: {note}\n")));
        out
    }

    /// Adds what follows the transitions so far.
    pub(super) fn append(&mut self, prediction: &Prediction, filter: &Filter) {
        self.pending.extend(effect::of(&prediction.due));
        self.effects.extend(effect::of(&prediction.transitions));
        for transition in &prediction.transitions {
            self.drop_blocked_steps();
            self.append_steps(transition, filter);
        }
        for note in &prediction.notes {
            if !self.notes.contains(note) {
                self.notes.push(note.clone());
            }
        }
    }

    fn append_steps(&mut self, transition: &Transition, filter: &Filter) {
        let offset = self.steps.len();
        let awaited: BTreeSet<usize> = self.steps.iter().flat_map(|s| s.after.clone()).collect();
        let last: Vec<usize> = (0..offset).filter(|at| !awaited.contains(at)).collect();
        let (steps, more, probes) = steps(transition, filter, MAX_STEPS.saturating_sub(offset));
        for mut step in steps {
            step.after.iter_mut().for_each(|at| *at += offset);
            if step.after.is_empty() {
                step.after.clone_from(&last);
            }
            self.steps.push(step);
        }
        (self.more, self.probes) = (self.more + more, self.probes + probes);
    }

    /// Removes the blocked steps, and renumbers the others.
    fn drop_blocked_steps(&mut self) {
        let kept = self.steps.iter().enumerate().filter(|(_, step)| !step.blocked);
        let index: BTreeMap<usize, usize> = kept.map(|(at, _)| at).zip(0..).collect();
        self.steps.retain(|step| !step.blocked);
        for step in &mut self.steps {
            step.after = step.after.iter().filter_map(|at| index.get(at).copied()).collect();
        }
    }

    /// Moves to `pending` the effects that these transitions of the unchanged CIB have too.
    pub(super) fn separate(&mut self, unchanged: &[Transition]) {
        let due: BTreeSet<_> = effect::of(unchanged).iter().map(Effect::identity).collect();
        self.pending.extend(self.effects.extract_if(.., |effect| due.contains(&effect.identity())));
    }

    /// Adds the state after the last prediction, and removes what the user may not see.
    pub(super) fn finish(
        mut self,
        before: Vec<Place>,
        last: &Prediction,
        filter: &Filter,
    ) -> Outlook {
        [self.before, self.after] = [before, last.placement()].map(|mut places| {
            places.retain(|place| filter.shows(&place.primitive));
            places
        });
        keep_numbers(&self.before, &mut self.after);
        let [mut before, mut after] = [&self.before, &self.after].map(|places| instances(places));
        let names: BTreeSet<String> = before.keys().chain(after.keys()).cloned().collect();
        let place = |resource: String| Placement {
            before: before.remove(&resource).unwrap_or_default(),
            after: after.remove(&resource).unwrap_or_default(),
            resource,
        };
        self.placement = names.into_iter().map(place).collect();
        self.casualties.clone_from(&last.casualties);
        self.casualties.iter_mut().for_each(|finding| filter.finding(finding));
        effect::filter(&mut self.effects, filter);
        effect::filter(&mut self.pending, filter);
        if !filter.shows_reasons() && !self.notes.is_empty() {
            self.notes =
                vec!["The result may also depend on a resource that you may not see.".into()];
        }
        self.reliable = !matches!(filter, Filter::Blind);
        let has_reasons = !self.effects.is_empty() || !self.casualties.is_empty();
        self.notes
            .extend(filter.note().filter(|_| has_reasons || !self.reliable).map(str::to_string));
        self.quorate = last.has_quorum;
        self
    }
}

/// Gives the instances of anonymous clones the numbers that they had on the same nodes. Every run of the scheduler numbers
/// them anew, which would look like a move.
fn keep_numbers(before: &[Place], after: &mut [Place]) {
    let mut by_clone: BTreeMap<String, Vec<&mut Place>> = BTreeMap::new();
    for place in after.iter_mut().filter(|place| place.is_anonymous) {
        by_clone.entry(place.primitive.clone()).or_default().push(place);
    }
    let nodes: BTreeMap<_, _> = before.iter().map(|old| (&old.instance, &old.nodes)).collect();
    for old in before.iter().filter(|place| place.is_anonymous && !place.nodes.is_empty()) {
        let Some(all) = by_clone.get_mut(&old.primitive) else { continue };
        let named = all.iter().position(|new| new.instance == old.instance);
        let is_settled =
            |new: &Place| !new.nodes.is_empty() && nodes.get(&new.instance) == Some(&&new.nodes);
        let stayed = all.iter().position(|new| new.nodes == old.nodes && !is_settled(new));
        if let Some((named, stayed)) = named.zip(stayed).filter(|(at, _)| !is_settled(all[*at])) {
            all[named].instance =
                std::mem::replace(&mut all[stayed].instance, old.instance.clone());
        }
    }
}

fn instances(places: &[Place]) -> BTreeMap<String, Vec<Instance>> {
    let mut all: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    for Place { primitive, nodes, is_promoted, .. } in places {
        let instance = |node: &String| Instance { node: node.clone(), promoted: *is_promoted };
        all.entry(primitive.clone()).or_default().extend(nodes.iter().map(instance));
    }
    all.values_mut().for_each(|instances| instances.sort());
    all
}

/// The steps, and the numbers of omitted steps and of probes.
fn steps(
    Transition { graph, stalled, .. }: &Transition,
    filter: &Filter,
    room: usize,
) -> (Vec<Step>, usize, usize) {
    // A resource that is to stop has a start without a node.
    let actions = graph.actions().filter(|(_, action)| is_step(action) && action.node.is_some());
    let (probes, mut shown): (Vec<_>, Vec<_>) =
        actions.partition(|(_, a)| a.operation == "monitor");
    let all = shown.len();
    shown.retain(|(_, a)| a.resource.as_ref().is_none_or(|resource| filter.shows(&resource.id)));
    shown.truncate(room);
    let more = all - shown.len();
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
            blocked: action.mark == Mark::Blocked
                || action
                    .owner
                    .as_deref()
                    .or(action.node.as_ref().map(|n| &*n.name))
                    .is_some_and(|it| stalled.contains(it)),
            after,
        }
    });
    (steps.collect(), more, probes.len())
}
