//! Why a resource is where it is, or a node in its state.

use crm_core::cib::Element;
use crm_core::explain::{self, ResourceReport};
use crm_core::model::status::planning;
use crm_core::scheduler::model::{Cluster, NodeIx, Role, RscIx, View as _};
use crm_core::scheduler::{self, Input, Plan, Schedule};
use serde_json::{Value, json};

use super::document::upgraded;
use super::{Error, Predictor, Question};
use crate::problems::{Assessment, Attachment, Code, Problem, Scope};

/// An explanation for people and for programs.
#[derive(Clone, Debug)]
pub struct Explanation {
    /// The decisive reason comes first.
    pub text: String,
    /// The same as an object.
    pub json: Value,
}

impl Predictor<'_> {
    /// Explains a resource, on all nodes or on one, or a node. A connection and its node have one name: `of_node` asks
    /// for the node.
    ///
    /// # Errors
    /// Nothing has that name, or the schema is unknown.
    pub fn why(&self, name: &str, on: Option<&str>, of_node: bool) -> Result<Explanation, Error> {
        let mut cib = self.prepared(self.base())?;
        // The connection of an awaited node is not disabled, so it is explained as it will be once the node answers.
        let is_awaited = planning::awaited(&cib).any(|node| node == name);
        if !is_awaited {
            planning::keep_awaited_stopped(&mut cib);
        }
        let schedule = self.schedule(&cib);
        let plan = &schedule.plan;
        let node = find_node(plan, name);
        let resource = find_resource(plan, name).filter(|_| !of_node && self.filter.shows(name));
        let mut explanation = match (resource, node) {
            (Some(rsc), _) => self.of_resource(&schedule, rsc, on)?,
            (None, Some(node)) => self.of_node(plan, node),
            (None, None) => {
                let kind = if of_node { "node" } else { "resource or node" };
                return Err(Error::NotFound(format!(
                    "why: {name} not found: there is no such {kind}"
                )));
            }
        };
        // For a remote node, how it is attached comes first.
        if let Some((node, attachment)) =
            node.and_then(|node| Some((node, Attachment::of(plan, node)?)))
        {
            let awaited = match (is_awaited, plan[node].remote_was_fenced) {
                (true, true) => {
                    "It has been fenced, and is connected again as soon as it answers. The plan for then:\n"
                }
                (true, false) => {
                    "It is connected again once it is known to be clean and answers. The plan for then:\n"
                }
                (false, _) => "",
            };
            explanation.text = format!("{name} is {attachment}\n{awaited}{}", explanation.text);
            explanation.json["remote"] = json!(attachment);
        }
        explanation.note(self.filter.note());
        Ok(explanation)
    }

    fn schedule(&self, cib: &Element) -> Schedule {
        let recorded = Some(self.base().recorded());
        scheduler::schedule(&Input {
            recorded,
            record: true,
            show_scores: false,
            ..Input::new(cib, self.settings.now)
        })
    }

    fn of_node(&self, plan: &Plan, node: NodeIx) -> Explanation {
        let mut report = explain::node(plan, node);
        if !self.filter.shows_reasons() {
            (report.because, report.actions, report.fencing) = Default::default();
            report.active.retain(|id| self.filter.shows(id));
            report.assigned.retain(|id| self.filter.shows(id));
        }
        Explanation { text: report.to_string(), json: json!(report) }
    }

    fn of_resource(
        &self,
        schedule: &Schedule,
        rsc: RscIx,
        on: Option<&str>,
    ) -> Result<Explanation, Error> {
        let plan = &schedule.plan;
        let mut report = explain::resource(plan, rsc);
        if let Some(name) = on {
            let node = find_node(plan, name)
                .ok_or_else(|| Error::NotFound(format!("why: there is no node {name}")))?;
            report = report.on_node(&plan[node].name);
        }
        if !self.filter.shows_reasons() {
            self.remove_reasons(&mut report);
        }
        let mut explanation = Explanation { text: report.to_string(), json: json!(report) };
        let has_work = schedule.graph.work() > 0;
        if has_work || !plan.failed_ops.is_empty() || lacks_promotion(plan, rsc) {
            explanation.lead_with(&self.problems_of(plan, rsc)?);
        }
        let is_affected = |leaf: &RscIx| {
            let resource = &plan[*leaf];
            resource.role != resource.next_role
                || resource.assigned != resource.active_on.first().copied()
        };
        if has_work && plan.leaves(rsc).iter().any(is_affected) {
            let notes = self.ask(self.base(), &Question::default())?.notes;
            notes
                .iter()
                .filter(|note| self.filter.shows_text(note))
                .for_each(|note| explanation.note(Some(note)));
        }
        Ok(explanation)
    }

    fn remove_reasons(&self, report: &mut ResourceReport) {
        (report.because, report.held, report.remedy, report.obstacles) = Default::default();
        (report.actions, report.scores, report.promotion) = Default::default();
        report.parts.retain(|part| self.filter.shows(&part.resource));
        report.parts.iter_mut().for_each(|part| self.remove_reasons(part));
    }

    /// The problems of a resource that the scheduler's report lacks, or has only among the details of a member.
    fn problems_of(&self, plan: &Plan, rsc: RscIx) -> Result<Vec<Problem>, Error> {
        let all =
            Assessment::new(&upgraded(self.base())?, self.daemon.as_ref(), self.settings.now.epoch)
                .problems;
        let is_waiting = all.iter().any(|problem| problem.code == Code::FencingUnconfirmed);
        let parts: Vec<RscIx> = plan.descendants(rsc).into_iter().chain([rsc]).collect();
        let is_own = |problem: &Problem| {
            let names = parts.iter().flat_map(|&part| [&plan[part].id, &plan[part].xml_id]);
            names.into_iter().any(|name| problem.is_about(Scope::Resource, name))
        };
        // Otherwise the report begins with the part that does not run.
        let runs = plan.leaves(rsc).iter().all(|&leaf| plan[leaf].assigned.is_some());
        let is_news = |problem: &Problem| match problem.code {
            Code::ResourceUnclean | Code::ResourceNotPromoted => true,
            Code::ResourceStopped => is_waiting,
            Code::OperationFailed => runs && !plan[rsc].is_primitive(),
            _ => false,
        };
        let mut problems: Vec<Problem> =
            all.into_iter().filter(|it| is_own(it) && is_news(it)).collect();
        problems.retain(|problem| self.filter.shows_text(&problem.text));
        for problem in &mut problems {
            // The other advice is to ask this question.
            if problem.code == Code::ResourceNotPromoted && self.filter.shows_reasons() {
                let cause = crm_assess::explain(plan, plan.leaves(rsc), true);
                problem
                    .text
                    .extend(cause.reasons.iter().map(|reason| format!("\n  because {reason}")));
                problem.help = cause.remedies.join("; ");
            } else if !(is_waiting && problem.code == Code::ResourceStopped) {
                problem.help.clear();
            }
        }
        Ok(problems)
    }
}

impl Explanation {
    fn lead_with(&mut self, problems: &[Problem]) {
        if problems.is_empty() {
            return;
        }
        let mut lead = String::new();
        for (at, Problem { text, help, .. }) in problems.iter().enumerate() {
            lead.push_str(&format!("{text}\n"));
            if !help.is_empty() && problems.get(at + 1).is_none_or(|next| next.help != *help) {
                lead.push_str(&format!("  what would help: {help}\n"));
            }
        }
        self.text = format!("{lead}The scheduler's plan:\n{}", self.text);
        self.json["problems"] = json!(problems);
    }

    fn note(&mut self, note: Option<&str>) {
        let Some(note) = note else { return };
        self.text = format!("{}\nNote: {note}", self.text.trim_end());
        let mut notes = self.json["notes"].as_array().cloned().unwrap_or_default();
        notes.push(note.into());
        self.json["notes"] = notes.into();
    }
}

fn lacks_promotion(plan: &Plan, rsc: RscIx) -> bool {
    let leaves = plan.leaves(rsc);
    leaves.iter().any(|&leaf| plan[leaf].promotable)
        && leaves.iter().all(|&leaf| plan[leaf].role != Role::Promoted)
}

/// A resource by its id. What is configured in a clone or bundle has only instances: it is the whole.
fn find_resource(cluster: &Cluster, name: &str) -> Option<RscIx> {
    cluster.resource(name).or_else(|| {
        let instance = cluster.all_resources().find(|r| *cluster[*r].xml_id == *name)?;
        std::iter::successors(Some(instance), |r| cluster[*r].parent).last()
    })
}

fn find_node(cluster: &Cluster, name: &str) -> Option<NodeIx> {
    cluster.node_order.iter().copied().find(|&n| &*cluster[n].name == name)
}
