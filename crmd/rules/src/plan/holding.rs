//! Finds the rule that holds back an action, for `crm why`.
//!
//! A [plan rule](super) can do that in two ways: it rewrites the scheduler's input so that the action is not planned,
//! or it omits the planned action or one that it waits for. Both are found by applying the rules one at a time. The
//! *selected* actions are those that the user asks about, such as the start of one resource.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::transition::{Action, ActionId, Graph};

use super::{RULES, Rule, Selection, Situation};

impl Situation<'_> {
    /// The rule that keeps the selected actions out of the plan, or prevents one of them from starting.
    ///
    /// `plain_graph` is the scheduler's graph for the unchanged CIB, and `schedule` computes the graph for another
    /// input. Returns `None` if the actions proceed, or if the scheduler itself does not plan them.
    pub fn blocking_rule(
        &self,
        plain_graph: &Graph,
        is_selected: impl Fn(&Action) -> bool,
        schedule: impl Fn(&Element) -> Graph,
    ) -> Option<&'static Rule> {
        let is_planned = |graph: &Graph| graph.included().any(|(_, action)| is_selected(action));
        if !is_planned(plain_graph) {
            return None;
        }

        let input = self.scheduler_input();
        let mut graph = if input == *self.cib { plain_graph.clone() } else { schedule(&input) };
        if !is_planned(&graph) {
            // A rule has changed the input so that the scheduler no longer plans the actions.
            return self.rule_that_prevents_planning(|input| is_planned(&schedule(input)));
        }

        // Otherwise a rule may omit them, or something that they wait for.
        self.revise(&mut graph);
        let mut holding = None;
        self.select(graph, |rule, selection, _| {
            if holding.is_none() && is_held_back(selection, &is_selected) {
                holding = Some(rule);
            }
        });
        holding
    }

    /// The first rule after whose rewrite of the input `is_planned` is false.
    fn rule_that_prevents_planning(
        &self,
        is_planned: impl Fn(&Element) -> bool,
    ) -> Option<&'static Rule> {
        let mut input = status::published(self.cib);
        for rule in RULES {
            let before = input.clone();
            self.rewrite(rule, &mut input);
            if input != before && !is_planned(&input) {
                return Some(rule);
            }
        }
        None
    }
}

/// Whether a selected action is omitted, or waits for one that is.
fn is_held_back(selection: &Selection, is_selected: impl Fn(&Action) -> bool) -> bool {
    !selection.omitted.is_empty()
        && !with_inputs(&selection.graph, is_selected).is_disjoint(&selection.omitted)
}

/// The selected actions, and all that they wait for.
fn with_inputs(graph: &Graph, is_selected: impl Fn(&Action) -> bool) -> BTreeSet<ActionId> {
    let selected = graph.included().filter(|(_, action)| is_selected(action));
    let mut to_visit: Vec<_> = selected.map(|(ix, _)| ix).collect();

    let mut visited = BTreeSet::new();
    while let Some(ix) = to_visit.pop() {
        let Some(action) = graph.get(ix) else { continue };
        if visited.insert(action.id) {
            to_visit.extend(graph.inputs(ix));
        }
    }
    visited
}
