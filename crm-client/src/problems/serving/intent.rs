//! Which primitives the administrator keeps from running, without having disabled them: through a resource that they
//! depend on, or with a rule about the time.
//!
//! A ban or a standby that leaves a service without a node is no such intention, and remains an outage.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::status::history::base;
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Location, NodeIx, Role, RscIx, View as _};

use crate::describe::configured_role;
use crate::problems::{Assessment, Code, Problem};
use crate::service::dependencies::{self, Dependency};

/// The first cause for each primitive, as a clause, by its ID.
type Causes = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct Intent {
    stopped: Causes,
    unpromoted: Causes,
}

impl Intent {
    /// `problems` are those of the resources.
    pub(super) fn read(assessment: &Assessment, problems: &[Problem]) -> Intent {
        let plan = &assessment.schedule.plan;
        let mut intent = Intent::default();
        intent.add_disabled(plan);
        intent.add_tickets(plan, problems);
        intent.add_time_rules(plan, &LocationRules::read(&assessment.cib));

        if !intent.stopped.is_empty() || !intent.unpromoted.is_empty() {
            let dependencies = dependencies::all(&plan.constraints);
            while intent.add_dependents(plan, &dependencies) {}
        }
        intent
    }

    /// Why a primitive is not meant to run or, if it `needs_promotion`, to be promoted.
    pub(super) fn cause(&self, id: &str, needs_promotion: bool) -> Option<&String> {
        self.stopped.get(id).or(self.unpromoted.get(id).filter(|_| needs_promotion))
    }

    /// Replaces the critical problem of each resource that is down on purpose with a notice.
    pub(super) fn excuse(&self, plan: &Plan, problems: &mut [Problem]) {
        for problem in problems {
            let Some(name) = problem.subject.clone() else { continue };

            let (state, cause) = match problem.code {
                Code::ResourceStopped => ("does not run", self.cause(base(&name), false)),
                Code::ResourceNotPromoted => {
                    let cause = plan.resource(&name).and_then(|rsc| self.within(plan, rsc, true));
                    ("is not promoted", cause)
                }
                _ => continue,
            };
            if let Some(cause) = cause {
                let text = format!("{name} {state}, because {cause}");
                let help = format!("'crm why {name}' has the details");
                *problem = Problem::new(Code::ResourceStoppedOnPurpose, &name, text, help);
            }
        }
    }

    /// The cause for any primitive in a resource.
    fn within(&self, plan: &Plan, rsc: RscIx, needs_promotion: bool) -> Option<&String> {
        plan.leaves(rsc)
            .into_iter()
            .find_map(|leaf| self.cause(&plan[leaf].xml_id, needs_promotion))
    }

    /// Adds the primitives in a resource. Returns whether one of them was new.
    fn add(&mut self, plan: &Plan, rsc: RscIx, only_promotion: bool, cause: &str) -> bool {
        let causes = if only_promotion { &mut self.unpromoted } else { &mut self.stopped };
        let before = causes.len();
        for leaf in plan.leaves(rsc) {
            causes.entry(plan[leaf].xml_id.to_string()).or_insert_with(|| cause.into());
        }
        causes.len() > before
    }

    fn add_disabled(&mut self, plan: &Plan) {
        for rsc in plan.all_resources().filter(|&rsc| plan[rsc].is_primitive()) {
            let id = &plan[rsc].xml_id;
            // The cluster does not apply the role to it.
            if !plan[rsc].managed && !plan[rsc].active_on.is_empty() {
                continue;
            }

            match configured_role(&plan[rsc]) {
                Some(Role::Stopped) => self.add(plan, rsc, false, &format!("{id} is disabled")),
                Some(Role::Unpromoted) => self.add(plan, rsc, true, &format!("{id} is demoted")),
                _ => false,
            };
        }
    }

    fn add_tickets(&mut self, plan: &Plan, problems: &[Problem]) {
        let waiting = problems.iter().filter(|problem| problem.code == Code::ResourceAwaitsTicket);
        for name in waiting.filter_map(|problem| problem.subject.as_deref()) {
            let Some(rsc) = plan.all_resources().find(|&rsc| *plan[rsc].xml_id == *name) else {
                continue;
            };
            let only_promotion = !plan[rsc].is_primitive();
            self.add(plan, rsc, only_promotion, &format!("{name} waits for its ticket"));
        }
    }

    fn add_time_rules(&mut self, plan: &Plan, rules: &LocationRules<'_>) {
        for timed in
            plan.locations.iter().filter(|location| rules.timed.contains_key(&*location.id))
        {
            let only_promotion = timed.role == Some(Role::Promoted);
            let applies = |location: &&Location| {
                let is_own = location.rsc == timed.rsc || plan.is_ancestor(location.rsc, timed.rsc);
                is_own && rules.is_fixed(location) && (location.role.is_none() || only_promotion)
            };
            let is_closed = |&node: &NodeIx| {
                let mut entries =
                    plan.locations.iter().filter(applies).flat_map(|location| &location.nodes);
                entries.any(|(at, score)| *at == node && score.is_forbidden())
                    || plan.lacks_location(timed.rsc, node)
            };

            // In an opt-in cluster, a rule that does not hold withdraws the permission.
            let is_in_force = timed.nodes.iter().any(|(_, score)| score.is_forbidden())
                || timed.nodes.is_empty() && !plan.options.symmetric;
            if is_in_force && plan.node_order.iter().all(is_closed) {
                let constraint = rules.timed.get(&*timed.id).copied().unwrap_or_default();
                let subject = &plan[timed.rsc].xml_id;
                let cause = format!("location '{constraint}' excludes {subject} at this time");
                self.add(plan, timed.rsc, only_promotion, &cause);
            }
        }
    }

    /// Follows each dependency and each group by one step. Returns whether that has added anything.
    fn add_dependents(&mut self, plan: &Plan, dependencies: &[Dependency]) -> bool {
        let mut has_grown = false;
        for Dependency { dependent, primary } in dependencies {
            if let Some(cause) = self.within(plan, primary.resource, primary.is_promoted).cloned() {
                has_grown |= self.add(plan, dependent.resource, dependent.is_promoted, &cause);
            }
        }

        for group in plan.all_resources().filter(|&rsc| plan[rsc].group_data().is_some()) {
            let members = plan.children(group);
            for (&first, &then) in members.iter().zip(members.iter().skip(1)) {
                if let Some(cause) = self.within(plan, first, false).cloned() {
                    has_grown |= self.add(plan, then, false, &cause);
                }
            }
        }
        has_grown
    }
}

/// The locations whose result no failure can change, by the ID of the constraint or of its rule.
#[derive(Default)]
struct LocationRules<'a> {
    /// Those that depend on the time, each with the ID of its constraint.
    timed: BTreeMap<&'a str, &'a str>,
    constant: BTreeSet<&'a str>,
}

impl<'a> LocationRules<'a> {
    fn read(cib: &'a Element) -> LocationRules<'a> {
        let mut rules = LocationRules::default();
        let section = cib.at(&["configuration", "constraints"]);

        for constraint in section.into_iter().flat_map(|all| all.children_named("rsc_location")) {
            // The date in the constraint of a move or a ban is its lifetime.
            let Some(id) = constraint.id().filter(|id| !id.starts_with("cli-")) else { continue };

            for element in constraint.children_named("rule").chain([constraint]) {
                let Some(own_id) = element.id().filter(|_| !reads_state(element)) else { continue };
                if element.descendants().any(|inner| inner.name() == "date_expression") {
                    rules.timed.insert(own_id, id);
                } else {
                    rules.constant.insert(own_id);
                }
            }
        }
        rules
    }

    fn is_fixed(&self, location: &Location) -> bool {
        self.timed.contains_key(&*location.id) || self.constant.contains(&*location.id)
    }
}

/// Whether a rule may read a node attribute that an agent changes.
fn reads_state(rule: &Element) -> bool {
    rule.descendants().chain([rule]).any(|element| {
        element.attr("attribute").is_some_and(|name| name != "#uname")
            || element.attr("score-attribute").is_some()
            || element.attr("id-ref").is_some()
    })
}

#[cfg(test)]
mod tests;
