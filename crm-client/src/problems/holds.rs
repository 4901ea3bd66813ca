//! Finds the standby, move or ban that keeps a failed service from the node on which it would work.
//!
//! The usual advice after a failure is to repair it. Ending the hold is faster, so the advice begins with that.

use std::collections::BTreeMap;

use crm_assess::{Question, Settings};
use crm_core::cib::{Element, requests};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::status::{StatusMut, history::base};
use crm_core::scalar::step::Step;
use crm_core::scheduler::{self, Input, Recorded};

use super::{Assessment, Code, Problem, Scope};
use crate::load::Load;

/// The most holds that are tried. Each takes a simulation.
const MAX_HOLDS: usize = 4;

/// An operator's temporary instruction.
enum Hold<'a> {
    Standby(&'a str),
    Constraint { id: &'a str, resource: &'a str },
}

impl Hold<'_> {
    fn step_that_ends_it(&self) -> Step {
        let command = match self {
            Hold::Standby(node) => format!("crm node online {node}"),
            Hold::Constraint { resource, .. } => format!("crm resource clear {resource}"),
        };
        Step::repair(command).which("ends the outage")
    }

    fn remove_from(&self, cib: &mut Element) {
        match *self {
            Hold::Standby(node) => {
                set_attribute(
                    cib,
                    &AttributeChange { node, name: "standby", ..Default::default() },
                );
                StatusMut::new(cib).set_transient(node, "standby", None);
            }
            Hold::Constraint { id, .. } => {
                let constraints =
                    cib.child_or_insert("configuration").child_or_insert("constraints");
                constraints.retain(|constraint| constraint.id() != Some(id));
            }
        }
    }
}

fn is_lasting_outage(problem: &Problem) -> bool {
    matches!(problem.code, Code::ResourceStopped | Code::ResourceNotPromoted)
}

impl Assessment {
    /// Begins the advice for each service that is down after a failure with the step that brings it back, if any.
    pub(super) fn advise_ways_back(&mut self) {
        self.ways_back = self.find_ways_back();

        for problem in self.problems.iter_mut().filter(|problem| problem.scope == Scope::Resource) {
            let Some(subject) = &problem.subject else { continue };
            let mut services = self.services.iter().filter(|service| service.has_part(subject));

            if let Some(way_back) = services.find_map(|service| self.ways_back.get(&service.name)) {
                problem.steps.retain(|step| step.command != way_back.command);
                problem.steps.insert(0, way_back.clone());
                problem.quotes_reasons = true;
            }
        }
    }

    /// The step for each service, by its name.
    fn find_ways_back(&self) -> BTreeMap<String, Step> {
        let mut ways_back = BTreeMap::new();
        let has_fault = !self.cluster.failed_ops.is_empty()
            || self.problems.iter().any(|problem| problem.code == Code::ResourceNotPromoted);
        if !has_fault || !self.problems.iter().any(is_lasting_outage) {
            return ways_back;
        }

        for hold in self.holds().take(MAX_HOLDS) {
            let Some(served) = self.served_without(&hold) else { continue };

            for service in self.services.iter().filter(|service| service.has_outage()) {
                let outages = self.problems.iter().filter(|problem| is_lasting_outage(problem));
                let subjects = outages.filter_map(|problem| problem.subject.as_deref());
                let down: Vec<&str> =
                    subjects.filter(|id| service.has_part(id)).map(base).collect();

                if !down.is_empty() && down.iter().all(|id| served.serves(id)) {
                    ways_back
                        .entry(service.name.clone())
                        .or_insert_with(|| hold.step_that_ends_it());
                }
            }
        }
        ways_back
    }

    fn holds(&self) -> impl Iterator<Item = Hold<'_>> {
        let nodes = self.cluster.nodes.iter();
        let resting = nodes.filter(|node| node.online && node.standby && !node.standby_on_fail);
        let constraints = requests::requests(&self.cib).filter_map(|constraint| {
            Some(Hold::Constraint { id: constraint.id()?, resource: constraint.attr("rsc")? })
        });

        resting.map(|node| Hold::Standby(&node.name)).chain(constraints)
    }

    /// What would run after the end of a hold; none if that cannot be predicted.
    fn served_without(&self, hold: &Hold<'_>) -> Option<Load> {
        let mut cib = self.cib.clone();
        hold.remove_from(&mut cib);

        let settings = Settings { now: self.cluster.now, ..Settings::default() };
        let prediction =
            crm_assess::predict(&cib, &Recorded::of(&cib), &settings, &Question::default());
        let settled = prediction.ok()?.cib;
        Some(Load::of(&scheduler::status(&Input::new(&settled, settings.now))))
    }
}
