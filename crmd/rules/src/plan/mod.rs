//! The plan rules: every difference between the coordinator's plans and what the scheduler computes from the CIB.
//!
//! [`RULES`] is the ordered list of all rules, and this file applies it to a [`Situation`], for the daemon, the
//! predictor and `crm why` alike. docs/design/plan-rules.md describes each rule. A plan is made in these steps:
//!
//! 1. [`Situation::scheduler_input`] rewrites a copy of the CIB, from which the scheduler computes a graph.
//! 2. [`Situation::revise`] changes that graph before it is reported.
//! 3. [`Situation::executor`] adds ordering, and omits the actions that have to wait for a later plan.
//!
//! An omitted action is not lost: the scheduler plans it again when what it waits for has happened. A [`Verdict`]
//! reports whether a rule has omitted anything. The *predictor* is the part of the client that simulates failures.

mod absent;
pub mod avoided;
mod busy;
mod daemon;
mod dependencies;
mod devices;
mod failed_stops;
mod holding;
mod list;
mod maintenance;
mod probes;
mod quorum;
mod removals;
mod situation;
mod switchover;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::transition::{Action, ActionId, Executor, Graph, Limits};

pub use busy::Busy;
pub use daemon::DaemonRules;
pub use list::RULES;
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

/// When a rule applies, and what it changes. The stages run in this order.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Corrects a copy of the document for every reader, including the status display. The function gets the real CIB
    /// and the copy.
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

/// The function that implements a rule, classified by where it can run. It changes a `T` and returns an `R`.
#[derive(Debug)]
enum Code<T, R> {
    /// It runs in the daemon and in clients.
    Shared(fn(&Situation<'_>, &mut T) -> R),
    /// It needs none of the daemon's own state, but clients skip it.
    DaemonOnly(fn(&Situation<'_>, &mut T) -> R),
    /// It needs the daemon's own state, and is skipped elsewhere.
    Daemon(fn(&dyn DaemonRules, &mut T) -> R),
}

// Deriving these would require `T` and `R` to be `Clone` and `Copy` too.
impl<T, R> Clone for Code<T, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T, R> Copy for Code<T, R> {}

impl<T, R: Default> Code<T, R> {
    /// Runs the rule. A rule that is skipped changes nothing, and returns the default result.
    fn apply(self, situation: &Situation<'_>, subject: &mut T) -> R {
        match (self, situation.daemon) {
            (Code::Shared(code), _) | (Code::DaemonOnly(code), Some(_)) => code(situation, subject),
            (Code::Daemon(code), Some(daemon)) => code(daemon, subject),
            (Code::Daemon(_) | Code::DaemonOnly(_), None) => R::default(),
        }
    }
}

/// Whether the rules have left a plan complete. The verdicts of several rules combine to the greatest one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Nothing was omitted.
    #[default]
    Complete,
    /// Actions may have been omitted. The event that they wait for triggers the next plan.
    Reduced,
    /// Omitted actions wait for probes. A probe with the expected result triggers no plan, so the coordinator has to
    /// make one itself.
    AwaitsProbes,
}

impl Verdict {
    /// The verdict of a rule that omits actions until probes have reported. It stays `Complete` if the rule has omitted
    /// nothing.
    #[must_use]
    pub fn until_probed(self) -> Verdict {
        if self == Verdict::Complete { self } else { Verdict::AwaitsProbes }
    }
}

/// A graph, and the actions that must not start.
#[derive(Debug)]
pub struct Selection {
    /// The whole plan.
    pub graph: Graph,
    /// The actions that must not start.
    pub omitted: BTreeSet<ActionId>,
}

impl Selection {
    /// Omits the actions that must wait. Returns [`Verdict::Reduced`] if there are any.
    pub fn omit(&mut self, must_wait: impl Fn(&Action) -> bool) -> Verdict {
        let mut verdict = Verdict::Complete;
        for (_, action) in self.graph.included().filter(|(_, action)| must_wait(action)) {
            self.omitted.insert(action.id);
            verdict = Verdict::Reduced;
        }
        verdict
    }
}

impl Situation<'_> {
    /// The rules that apply: all of them, unless a test has disabled one.
    fn rules(&self) -> impl Iterator<Item = &'static Rule> {
        RULES.iter().filter(|rule| self.left_out != Some(rule.name))
    }

    /// A copy of the CIB after the rules of the first stage, for display. Later stages add simulated state, which users
    /// must not see.
    pub fn corrected(cib: &Element) -> Element {
        let mut corrected = cib.clone();
        for rule in RULES {
            if let Stage::State(correct) = rule.stage {
                correct(cib, &mut corrected);
            }
        }
        corrected
    }

    /// The document that the scheduler gets.
    pub fn scheduler_input(&self) -> Element {
        // This copy lacks the private parts of the status. Rules that need those read `self.cib`.
        let mut input = status::published(self.cib);
        for rule in self.rules() {
            self.rewrite(rule, &mut input);
        }
        input
    }

    /// Applies a rule to the scheduler's input, if it belongs to one of the first two stages.
    fn rewrite(&self, rule: &Rule, input: &mut Element) {
        match rule.stage {
            Stage::State(correct) => correct(self.cib, input),
            Stage::Input(code) => code.apply(self, input),
            Stage::Revise(_) | Stage::Order(_) | Stage::Omit(_) => {}
        }
    }

    /// Turns the scheduler's graph into the plan that is reported.
    pub fn revise(&self, graph: &mut Graph) -> Verdict {
        let mut verdict = Verdict::Complete;
        for rule in self.rules() {
            if let Stage::Revise(code) = rule.stage {
                verdict = verdict.max(code.apply(self, graph));
            }
        }
        verdict
    }

    /// Applies the last two stages to a revised graph, and returns an executor that never starts the omitted actions.
    pub fn executor(&self, graph: Graph, limits: Limits) -> (Executor, Verdict) {
        let mut verdict = Verdict::Complete;
        let Selection { graph, omitted } =
            self.select(graph, |_, _, rule_verdict| verdict = verdict.max(rule_verdict));

        let mut executor = Executor::new(graph, limits);
        executor.withhold(|action| omitted.contains(&action.id));
        (executor, verdict)
    }

    /// Applies the stages `Order` and `Omit`. After each rule that may omit actions, `observe` gets that rule, the
    /// selection so far, and the rule's verdict.
    pub fn select(
        &self,
        graph: Graph,
        mut observe: impl FnMut(&'static Rule, &Selection, Verdict),
    ) -> Selection {
        let mut selection = Selection { graph, omitted: BTreeSet::new() };
        for rule in self.rules() {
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
