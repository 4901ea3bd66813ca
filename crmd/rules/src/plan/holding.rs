//! Which rule holds an action back.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::transition::{Action, ActionId, Graph};

use super::{RULES, Rule, Situation};

impl Situation<'_> {
    /// The rule that keeps the selected actions out of the plan, or one of them from starting. `unruled` is the scheduler's
    /// graph for the CIB as it is, and `schedule` makes one for another input. None if they proceed, or if the scheduler
    /// itself does not plan them.
    pub fn holding_rule(
        &self,
        unruled: &Graph,
        is_selected: impl Fn(&Action) -> bool,
        schedule: impl Fn(&Element) -> Graph,
    ) -> Option<&'static Rule> {
        let is_planned = |graph: &Graph| graph.included().any(|(_, action)| is_selected(action));
        if !is_planned(unruled) {
            return None;
        }
        let input = self.scheduler_input();
        let mut graph = if input == *self.cib { unruled.clone() } else { schedule(&input) };
        if !is_planned(&graph) {
            return self.removing_rule(|input| is_planned(&schedule(input)));
        }
        self.revise(&mut graph);
        let mut holding = None;
        self.select(graph, |rule, selection, _| {
            let is_held = || {
                !selection.omitted.is_empty()
                    && !with_inputs(&selection.graph, &is_selected).is_disjoint(&selection.omitted)
            };
            if holding.is_none() && is_held() {
                holding = Some(rule);
            }
        });
        holding
    }

    /// The first rewrite of the input after which something is no longer planned.
    fn removing_rule(&self, is_planned: impl Fn(&Element) -> bool) -> Option<&'static Rule> {
        let mut input = status::published(self.cib);
        RULES.iter().find(|rule| {
            let before = input.clone();
            self.rewrite(rule, &mut input);
            input != before && !is_planned(&input)
        })
    }
}

/// The selected actions, and all that they wait for.
fn with_inputs(graph: &Graph, is_selected: impl Fn(&Action) -> bool) -> BTreeSet<ActionId> {
    let selected = graph.included().filter(|(_, action)| is_selected(action));
    let mut open: Vec<_> = selected.map(|(ix, _)| ix).collect();
    let mut all = BTreeSet::new();
    while let Some(ix) = open.pop() {
        if graph.get(ix).is_some_and(|action| all.insert(action.id)) {
            open.extend(graph.inputs(ix));
        }
    }
    all
}
