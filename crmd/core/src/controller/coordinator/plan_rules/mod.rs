//! Everything by which the coordinator's plans differ from what the scheduler makes of the CIB.
//!
//! [`list::RULES`] is the one ordered list, and this file applies it. The daemon, the predictor and `crm why` all do
//! that with a [`Situation`]. docs/design/plan-rules.md describes each rule.

mod absent;
mod busy;
mod failed_stops;
mod holding;
mod list;
mod maintenance;
mod migrations;
mod probes;
mod quorum;
mod remote;
mod removals;
mod situation;
mod switchover;
#[cfg(test)]
mod tests;
mod unseen;

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::transition::{Action, ActionId, Executor, Graph, Limits};

pub use busy::Busy;
use list::RULES;
pub(super) use situation::Live;
pub use situation::Situation;

/// One difference between the coordinator's plans and the scheduler's.
#[derive(Debug)]
pub struct Rule {
    /// The name in the manual and in `crm why`.
    pub name: &'static str,
    /// What it does, for users.
    pub summary: &'static str,
    stage: Stage,
}

/// The rules that apply. A test can leave one out, to show that another test needs it.
fn rules() -> impl Iterator<Item = &'static Rule> {
    #[cfg(test)]
    let left_out = tests::left_out();
    #[cfg(not(test))]
    let left_out: Option<&str> = None;

    RULES.iter().filter(move |rule| left_out != Some(rule.name))
}

/// When a rule applies, and what it changes. The stages run in this order.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Corrects a copy of the document for every reader, including the status display.
    State(fn(&Element, &mut Element)),
    /// Rewrites the scheduler's input.
    Input(Code<Element, ()>),
    /// Changes the plan, before it is reported.
    Revise(Code<Graph, Verdict>),
    /// Adds to the order of execution.
    Order(Code<Graph, ()>),
    /// Omits actions, and so everything that waits for them.
    Omit(Code<Selection, Verdict>),
}

/// The code of a rule, by what it has to know.
#[derive(Debug)]
enum Code<T, R> {
    /// It needs only what a client can know too.
    Shared(fn(&Situation<'_>, &mut T) -> R),
    /// It needs the daemon's own state, and is skipped elsewhere.
    Daemon(fn(&Live<'_>, &mut T) -> R),
}

impl<T, R> Clone for Code<T, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T, R> Copy for Code<T, R> {}

impl<T, R: Default> Code<T, R> {
    fn apply(self, situation: &Situation<'_>, subject: &mut T) -> R {
        match (self, &situation.live) {
            (Code::Shared(code), _) => code(situation, subject),
            (Code::Daemon(code), Some(live)) => code(live, subject),
            (Code::Daemon(_), None) => R::default(),
        }
    }
}

/// What the rules have left of a plan. The greatest verdict counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// All of it.
    #[default]
    Complete,
    /// A part may be missing. The event that it waits for leads to the next plan.
    Reduced,
    /// A part waits for probes. Their expected results cause no plan, so the coordinator has to make one.
    AwaitsProbes,
}

impl Verdict {
    /// The verdict of a rule that omits actions until probes have reported.
    fn until_probed(self) -> Verdict {
        if self == Verdict::Complete { self } else { Verdict::AwaitsProbes }
    }
}

/// A graph, and the actions that must not start.
#[derive(Debug)]
struct Selection {
    graph: Graph,
    omitted: BTreeSet<ActionId>,
}

impl Selection {
    fn omit(&mut self, must_wait: impl Fn(&Action) -> bool) -> Verdict {
        let mut verdict = Verdict::Complete;
        for (_, action) in self.graph.included().filter(|(_, action)| must_wait(action)) {
            self.omitted.insert(action.id);
            verdict = Verdict::Reduced;
        }
        verdict
    }
}

impl Situation<'_> {
    /// A document after the rules of the first stage. Later stages add simulated state, which users must not see.
    pub fn corrected(cib: &Element) -> Element {
        let mut corrected = cib.clone();
        for rule in rules() {
            if let Stage::State(correct) = rule.stage {
                correct(cib, &mut corrected);
            }
        }
        corrected
    }

    /// The document that the scheduler gets.
    pub fn scheduler_input(&self) -> Element {
        let mut input = status::published(self.cib);
        for rule in rules() {
            self.rewrite(rule, &mut input);
        }
        input
    }

    fn rewrite(&self, rule: &Rule, input: &mut Element) {
        match rule.stage {
            Stage::State(correct) => correct(self.cib, input),
            Stage::Input(code) => code.apply(self, input),
            Stage::Revise(_) | Stage::Order(_) | Stage::Omit(_) => {}
        }
    }

    /// Turns the scheduler's graph into the plan that is reported.
    pub fn revise(&self, graph: &mut Graph) -> Verdict {
        let verdicts = rules().filter_map(|rule| match rule.stage {
            Stage::Revise(code) => Some(code.apply(self, graph)),
            _ => None,
        });
        verdicts.fold(Verdict::Complete, Ord::max)
    }

    /// The executor for a revised graph.
    pub fn executor(&self, graph: Graph, limits: Limits) -> (Executor, Verdict) {
        let mut verdict = Verdict::Complete;
        let Selection { graph, omitted } = self.select(graph, |_, _, it| verdict = verdict.max(it));
        let mut executor = Executor::new(graph, limits);
        executor.withhold(|action| omitted.contains(&action.id));
        (executor, verdict)
    }

    /// Applies the last two stages. `observe` is called after each rule that may omit actions.
    fn select(
        &self,
        graph: Graph,
        mut observe: impl FnMut(&'static Rule, &Selection, Verdict),
    ) -> Selection {
        let mut selection = Selection { graph, omitted: BTreeSet::new() };
        for rule in rules() {
            match rule.stage {
                Stage::State(_) | Stage::Input(_) | Stage::Revise(_) => {}
                Stage::Order(code) => code.apply(self, &mut selection.graph),
                Stage::Omit(code) => {
                    let verdict = code.apply(self, &mut selection);
                    observe(rule, &selection, verdict);
                }
            }
        }
        selection
    }
}
