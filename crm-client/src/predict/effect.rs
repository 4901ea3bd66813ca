//! The actions of a prediction as a list for people.

use std::collections::BTreeMap;

use crm_assess::Transition;
use crm_core::explain::{self, Reason};
use crm_core::scheduler::model::ActionIx;
use schemars::JsonSchema;
use serde::Serialize;

use crate::acl_filter::{Filter, hidden_resources};
use crate::summary::{Line, summary};

/// One thing that would happen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Effect {
    /// `start`, `stop`, `move`, `restart`, `fence (reboot)`, ...
    pub action: String,
    /// The resource or the node.
    pub subject: String,
    /// Where: a node, or from which to which, with roles if there are some.
    pub place: String,
    /// It is needed and cannot be done now.
    pub blocked: bool,
    /// It interrupts something that runs.
    pub disturbs: bool,
    /// It depends on what an agent will do.
    pub likely: bool,
    /// It happens only when a maintenance ends, or an unmanaged resource is managed again.
    pub deferred: bool,
    /// Why, from the nearest reason to the event.
    #[schemars(with = "Vec<super::shapes::Reason>")]
    pub because: Vec<Reason>,
    /// The nodes and resources that `subject` names.
    #[serde(skip)]
    pub objects: Vec<String>,
}

impl Effect {
    /// What is done, whatever the reasons are.
    pub(super) fn identity(&self) -> (String, String, String, bool) {
        (self.action.clone(), self.subject.clone(), self.place.clone(), self.blocked)
    }
}

/// The effects of consecutive transitions. An action that stays blocked is listed once, and one that a later transition
/// carries out is not listed as blocked.
pub fn of(transitions: &[Transition]) -> Vec<Effect> {
    let mut all: Vec<Effect> = Vec::new();
    for transition in transitions {
        all.retain(|effect| !effect.blocked);
        all.extend(of_one(transition));
    }
    all
}

fn of_one(Transition { plan, stalled, is_likely, .. }: &Transition) -> Vec<Effect> {
    let because = |action: Option<ActionIx>| {
        action.map_or_else(Vec::new, |ix| explain::action(plan, ix).because)
    };
    let effect = |line: &Line| match line {
        Line::Node(line) => Effect {
            action: line.task.to_lowercase(),
            subject: line.node.clone(),
            place: String::new(),
            blocked: stalled.contains(&line.node),
            disturbs: true,
            likely: *is_likely,
            deferred: false,
            because: because(Some(line.action)),
            objects: line.objects.clone(),
        },
        Line::Resource(line) => Effect {
            action: line.verb.to_lowercase(),
            subject: line.resource.clone(),
            place: line.details.clone(),
            blocked: line.blocked || stalled.contains(&line.resource),
            // What is only started or promoted was not in use.
            disturbs: !matches!(line.verb, "Start" | "Promote"),
            likely: *is_likely,
            deferred: false,
            because: because(line.action),
            objects: vec![line.resource.clone()],
        },
    };
    summary(plan).lines.iter().map(effect).collect()
}

/// Replaces the effects on hidden resources with one for each kind of action.
pub fn filter(effects: &mut Vec<Effect>, filter: &Filter) {
    let mut hidden: BTreeMap<_, (usize, Effect)> = BTreeMap::new();
    for effect in
        effects.extract_if(.., |effect| !effect.objects.iter().all(|name| filter.shows(name)))
    {
        hidden
            .entry((effect.action.clone(), effect.blocked, effect.likely))
            .or_insert((0, effect))
            .0 += 1;
    }
    let counted = |(count, effect)| Effect {
        subject: hidden_resources(count),
        place: String::new(),
        ..effect
    };
    effects.extend(hidden.into_values().map(counted));
    if !filter.shows_reasons() {
        effects.iter_mut().for_each(|effect| effect.because.clear());
    }
}

/// One line for each, with the reasons below it; neighbours with the same reasons share them.
pub fn write(effects: &[&Effect], out: &mut String) {
    let wide = |of: fn(&Effect) -> &str| effects.iter().map(|e| of(e).len()).max().unwrap_or(0);
    let (verbs, subjects) = (wide(|e| &e.action), wide(|e| &e.subject));
    for (at, effect) in effects.iter().enumerate() {
        let Effect { action, subject, place, .. } = effect;
        let line = format!("  {action:verbs$}  {subject:subjects$}  {place}");
        out.push_str(line.trim_end());
        out.push_str(match (effect.blocked, effect.likely) {
            _ if effect.deferred => "  (when the maintenance ends)\n",
            (true, _) => "  cannot be done now\n",
            (false, true) => "  (likely)\n",
            (false, false) => "\n",
        });
        if effects.get(at + 1).is_some_and(|next| next.because == effect.because) {
            continue;
        }
        for reason in &effect.because {
            out.push_str(&format!("      because {reason}\n"));
        }
    }
}
