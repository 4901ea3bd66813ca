//! Why a resource is where it is, or a node in its state, and what the cluster is waiting for.

mod abridge;
mod fenced;
mod held;
#[cfg(test)]
mod tests;
mod verdict;
mod waits;
mod work;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto::{Event, EventQuery, StateReply};
use crm_api::trouble::Trouble;
use crm_assess::Busy;
use crm_core::cib::Element;
use crm_core::explain::{self, NodeReport, Origin, Reason, ResourceReport};
use crm_core::model::properties::Properties;
use crm_core::model::status::{self, Standing, planning};
use crm_core::scalar::step;
use crm_core::scheduler::model::{Cluster, NodeIx, NodeKind, Role, RscIx, View as _};
use crm_core::scheduler::{self, Input, Plan, Schedule};
use serde_json::{Value, json};

use self::abridge::abridge;
use self::fenced::Fenced;
use self::held::Held;
use self::waits::{Kind, Reported, Wait};
use self::work::{Subject, Work};
use super::document::upgraded;
use super::{Error, Predictor, Question, Snapshot};
use crate::access::Access;
use crate::acl_filter::Filter;
use crate::problems::{Assessment, Attachment, Code, Daemon, Problem, Scope, Severity};

/// The newest events of awaited nodes that are read.
const RECENT: u32 = 256;

/// An explanation for people and for programs.
#[derive(Clone, Debug)]
pub struct Explanation {
    /// The decisive reason comes first.
    pub text: String,
    /// The same as an object.
    pub json: Value,
    /// The daemon's problems that the text explains as waits.
    pub awaited: Vec<Trouble>,
}

/// The events that an explanation draws on. There are none for a file, or for a user who may not read them.
#[derive(Default)]
struct Past {
    /// What has led to the last fencing of the node in question.
    fencing: Vec<Event>,
    /// This member's own, about the nodes that the cluster waits for.
    recent: Vec<Event>,
}

/// As [`Predictor::why`], with what the events tell about a past fencing and the time left of a wait. `cib` has just
/// been read from `access`.
///
/// # Errors
/// Nothing has that name, the schema is unknown, or the daemon has gone meanwhile.
pub fn why(
    access: &mut dyn Access,
    cib: &Snapshot,
    name: &str,
    on: Option<&str>,
    of_node: bool,
) -> Result<Explanation, Error> {
    let predictor = Predictor::new(access, cib)?;
    let mut past = Past::default();
    if let Some(state) = predictor.state().filter(|_| matches!(predictor.filter, Filter::Open)) {
        if status::node_named(cib, name).is_some() {
            past.fencing = fenced::recall(access, name);
        }
        let nodes = waits::awaited_nodes(state);
        if !nodes.is_empty() {
            let kinds = vec!["membership".into(), "fencing".into()];
            let query = EventQuery { kinds, nodes, limit: RECENT, ..EventQuery::default() };
            past.recent = access.events(&query).unwrap_or_default();
        }
    }
    let mut explanation = predictor.explain(name, on, of_node, &past)?;
    if !of_node && on.is_none() {
        predictor.lead_with_verdict(name, &mut explanation)?;
    }
    Ok(explanation)
}

impl Predictor<'_> {
    /// Explains a resource, on all nodes or on one, or a node. A connection and its node have one name: `of_node` asks
    /// for the node.
    ///
    /// # Errors
    /// Nothing has that name, or the schema is unknown.
    pub fn why(&self, name: &str, on: Option<&str>, of_node: bool) -> Result<Explanation, Error> {
        self.explain(name, on, of_node, &Past::default())
    }

    fn state(&self) -> Option<&StateReply> {
        self.daemon.as_ref().and_then(Daemon::state)
    }

    fn explain(
        &self,
        name: &str,
        on: Option<&str>,
        of_node: bool,
        past: &Past,
    ) -> Result<Explanation, Error> {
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
        let subject = match (resource, node) {
            (Some(rsc), _) => Subject::Resource(rsc),
            (None, Some(node)) => Subject::Node(node),
            (None, None) => {
                let kind = if of_node { "node" } else { "resource or node" };
                let resources = plan.resources.iter().map(|resource| &*resource.xml_id);
                let resources = resources.filter(|id| !of_node && self.filter.shows(id));
                let names = plan.nodes.iter().map(|node| &*node.name).chain(resources);

                let near = crm_language::vocabulary::nearest(name, names);
                let hint = String::from_iter(near.map(|near| format!("; did you mean '{near}'?")));
                return Err(Error::NotFound(format!(
                    "why: {name} not found: there is no such {kind}{hint}"
                )));
            }
        };
        let work = Work::new(&schedule, subject);
        let (waits, awaited) = self.waits(&work, &past.recent);
        let fenced = node.and_then(|_| self.last_fencing(name, &past.fencing));
        let mut explanation = match subject {
            Subject::Resource(rsc) => {
                // A start that has been ordered, or that waits for its turn in a transition, is not omitted.
                let is_under_way =
                    waits.iter().any(|wait| matches!(wait.kind, Kind::Operation | Kind::Limit));
                let busy = if is_under_way { Busy::default() } else { work.busy() };
                let held = self.held(&cib, &schedule, rsc, busy);
                self.of_resource(&schedule, rsc, on, &waits, held.as_ref())?
            }
            Subject::Node(node) => self.of_node(plan, node, &waits, fenced.as_ref()),
        };
        explanation.awaited = awaited;
        self.add_copies(name, &mut explanation);
        if !waits.is_empty() {
            explanation.json["waits"] = json!(waits);
        }
        if let Some(fenced) = fenced {
            explanation.text = format!("{}\n{fenced}", explanation.text);
            explanation.json["last_fencing"] = json!(fenced);
        }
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
            let attached = plain(plan, &format!("{name} is {attachment}"));
            explanation.text = format!("{attached}\n{awaited}{}", explanation.text);
            explanation.json["remote"] = json!(attachment);
        }
        explanation.note(self.filter.note());
        Ok(explanation)
    }

    /// Puts the state of the service that a resource belongs to first. If it does not run, the reason for that is the answer.
    fn lead_with_verdict(&self, name: &str, explanation: &mut Explanation) -> Result<(), Error> {
        let daemon = self.daemon.as_ref();
        let is_node = status::node_named(self.base(), name).is_some();
        if daemon.is_none() || is_node || matches!(self.filter, Filter::Blind) {
            return Ok(());
        }

        let now = self.settings.now.epoch;
        let assessment = Assessment::new(&upgraded(self.base())?, daemon, now)
            .with_protection(daemon, Duration::ZERO);
        let service = assessment.services.into_iter().find(|service| service.has_part(name));
        let Some(service) = service.and_then(|own| self.filter.service(own)) else { return Ok(()) };

        let way_back =
            assessment.ways_back.get(&service.name).filter(|_| self.filter.shows_reasons());
        if let Some(step) = way_back {
            let name = &service.name;
            explanation.text = format!("{name} is down; {step}\n\n{}", explanation.text);
        } else if service.is_running() {
            explanation.text = format!("{}\n\n{}", verdict::text(&service, now), explanation.text);
        }
        explanation.json["service"] = json!(service);
        Ok(())
    }

    /// The state of the DRBD copies that a resource needs, unless all are up to date.
    fn add_copies(&self, name: &str, explanation: &mut Explanation) {
        let has_drbd =
            |it: &&Daemon| it.observed.reports.values().any(|report| !report.drbd.is_empty());
        let Some(daemon) = self.daemon.as_ref().filter(has_drbd) else { return };
        let Ok(cib) = crm_core::cib::upgrade(self.seen) else { return };
        let it = Assessment::new(&cib, Some(daemon), self.settings.now.epoch);
        let (mut copies, mut lines) = (Vec::new(), Vec::new());
        for data in it.replicated.iter().filter(|data| data.users.contains(name)) {
            copies.extend(data.drbd_copies());
            let behind = data.drbd_copies().filter(|copy| !copy.up_to_date);
            lines.extend(behind.map(|copy| {
                format!("The copy of {} on {} is {}.", copy.name, copy.node, copy.state)
            }));
            let outdated = it.problems.iter().filter(|it| {
                it.code == Code::DataOutdated && it.is_about(Scope::Resource, &data.id)
            });
            lines.extend(outdated.map(|problem| format!("What to do: {}.", problem.help())));
        }
        if !lines.is_empty() {
            explanation.text = format!("{}\n{}\n", explanation.text.trim_end(), lines.join("\n"));
            explanation.json["drbd"] = json!(copies);
        }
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

    /// What holds the work up, and the daemon's problems among that.
    fn waits(&self, work: &Work<'_>, events: &[Event]) -> (Vec<Wait>, Vec<Trouble>) {
        let now_ms = u64::try_from(self.settings.now.epoch).unwrap_or(0).saturating_mul(1000);
        let (mut waits, mut troubles) = (Vec::new(), Vec::new());
        if let Some(state) = self.state() {
            let reported = Reported { state, cib: self.seen, events, now_ms };
            for trouble in state.typed_troubles() {
                let wait = reported.wait(&trouble);
                if let Some((wait, _)) = wait.filter(|(wait, reach)| work.is_held_by(wait, reach)) {
                    // A fencing under way is reported twice.
                    waits.extend(Some(wait).filter(|wait| !waits.contains(wait)));
                    troubles.push(trouble);
                }
            }
        }
        if self.filter.shows_reasons() {
            let (limits, none) =
                (Properties::in_force(self.base()).action_limits(), BTreeMap::new());
            waits.extend(work.limits(limits, self.state().map_or(&none, |it| &it.load_limits)));
            waits.extend(work.operations(now_ms));
        } else {
            // The other kinds can name resources and fence devices.
            waits.retain(|wait| matches!(wait.kind, Kind::Lease | Kind::Nodes));
            waits.retain(|wait| wait.nodes.iter().all(|node| self.filter.shows(node)));
        }
        (waits, troubles)
    }

    fn last_fencing(&self, node: &str, events: &[Event]) -> Option<Fenced> {
        let mut fenced = Fenced::last(self.seen, events, node)?;
        fenced.device.take_if(|device| !self.filter.shows(device));
        Some(fenced)
    }

    fn of_node(
        &self,
        plan: &Plan,
        node: NodeIx,
        waits: &[Wait],
        fenced: Option<&Fenced>,
    ) -> Explanation {
        let mut report = explain::node(plan, node);
        if !report.online && !plan[node].unclean && plan[node].kind == NodeKind::Member {
            self.explain_absence(&mut report, fenced);
        }
        if !self.filter.shows_reasons() {
            (report.because, report.actions, report.fencing) = Default::default();
            report.active.retain(|id| self.filter.shows(id));
            report.assigned.retain(|id| self.filter.shows(id));
        }
        let json = json!(report);
        // A lease or a confirmation takes the place of the fencing that the scheduler misses.
        report.fencing.take_if(|_| !plan.options.fencing && replaces_fencing(waits));
        let lines: Vec<String> =
            [report.to_string()].into_iter().chain(waits.iter().map(Wait::to_string)).collect();
        Explanation::new(lines.join("\n"), json)
    }

    /// Adds why a member is offline, which is of no concern to the scheduler.
    fn explain_absence(&self, report: &mut NodeReport, fenced: Option<&Fenced>) {
        let state = status::node_named(self.base(), &report.node);
        let text = match state.map(|state| (state.was_fenced(), state.standing())) {
            Some((true, _)) if fenced.is_some_and(|it| it.confirmed) => {
                "it was confirmed to be off, and has not rejoined"
            }
            Some((true, _)) => "it was fenced, and has not rejoined",
            _ if !report.because.is_empty() => return,
            Some((_, Some(Standing::Lost | Standing::Leased))) => "contact with it was lost",
            Some((_, Some(Standing::Away))) => "its daemon is restarting",
            Some((_, Some(Standing::Pending))) => {
                "its daemon has not synchronized with the cluster yet"
            }
            _ => "its daemon was stopped, or has not reached this node since it started",
        };
        report.because = vec![Reason::new(text, Origin::Node { node: report.node.clone() })];
    }

    fn of_resource(
        &self,
        schedule: &Schedule,
        rsc: RscIx,
        on: Option<&str>,
        waits: &[Wait],
        held: Option<&Held>,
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
        let json = json!(report);
        let runs_nowhere = plan.leaves(rsc).iter().all(|&leaf| plan[leaf].assigned.is_none());
        if on.is_none() && (runs_nowhere || stays_unpromoted(plan, rsc)) {
            abridge(&mut report);
        }

        let mut explanation = Explanation::new(report.to_string(), json);
        let has_work = schedule.graph.work() > 0;
        let mut problems = Vec::new();
        if has_work || !plan.failed_ops.is_empty() || lacks_promotion(plan, rsc) {
            problems = self.problems_of(plan, rsc)?;
        }
        let is_unfenced = !plan.options.fencing && replaces_fencing(waits);
        problems.retain(|problem| !(is_unfenced && problem.code == Code::ResourceUnclean));
        explanation.lead_with(&problems, waits, held);
        let is_affected = |leaf: &RscIx| {
            let resource = &plan[*leaf];
            resource.role != resource.next_role
                || resource.assigned != resource.active_on.first().copied()
        };
        if has_work && self.filter.shows_reasons() && plan.leaves(rsc).iter().any(is_affected) {
            for note in self.ask(self.base(), &Question::default())?.notes {
                explanation.note(Some(&plain(plan, &note)));
            }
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
        let unconfirmed = all.iter().find(|problem| problem.code == Code::FencingUnconfirmed);
        let confirmation = unconfirmed.map(|problem| problem.steps.clone());
        let parts: Vec<RscIx> = plan.descendants(rsc).into_iter().chain([rsc]).collect();
        let is_own = |problem: &Problem| {
            let names = parts.iter().flat_map(|&part| [&plan[part].id, &plan[part].xml_id]);
            names.into_iter().any(|name| problem.is_about(Scope::Resource, name))
        };
        // Otherwise the report begins with the part that does not run.
        let runs = plan.leaves(rsc).iter().all(|&leaf| plan[leaf].assigned.is_some());
        let is_news = |problem: &Problem| match problem.code {
            Code::ResourceUnclean | Code::ResourceNotPromoted => true,
            Code::ResourceStopped => confirmation.is_some(),
            Code::OperationFailed => runs && !plan[rsc].is_primitive(),
            _ => false,
        };
        let is_condition =
            |problem: &&Problem| problem.condition.is_some() && problem.severity > Severity::Notice;
        let condition = all.iter().filter(is_condition).find(|problem| is_own(problem));
        let agents_advice = condition.map(|problem| problem.steps.clone());

        let mut problems: Vec<Problem> =
            all.into_iter().filter(|it| is_own(it) && is_news(it)).collect();
        problems.retain(|problem| problem.is_shown_by(&self.filter));
        for problem in &mut problems {
            problem.restrict(&self.filter);

            // The other advice is to ask this question.
            if problem.code == Code::ResourceNotPromoted && self.filter.shows_reasons() {
                let cause = crm_assess::explain(plan, plan.leaves(rsc), true);
                problem
                    .text
                    .extend(cause.reasons.iter().map(|reason| format!("\n  because {reason}")));
                problem.steps = agents_advice.clone().unwrap_or(cause.remedies);
            } else if confirmation.as_ref() != Some(&problem.steps) {
                problem.steps.clear();
            }
            problem.text = plain(plan, &problem.text);
        }
        Ok(problems)
    }
}

impl Explanation {
    fn new(text: String, json: Value) -> Explanation {
        Explanation { text, json, awaited: Vec::new() }
    }

    fn lead_with(&mut self, problems: &[Problem], waits: &[Wait], held: Option<&Held>) {
        if problems.is_empty() && waits.is_empty() && held.is_none() {
            return;
        }
        let mut lead = String::new();
        for (at, Problem { text, steps, .. }) in problems.iter().enumerate() {
            lead.push_str(&format!("{text}\n"));
            if !steps.is_empty() && problems.get(at + 1).is_none_or(|next| next.steps != *steps) {
                lead.push_str(&format!("  what would help: {}\n", step::help(steps)));
            }
        }
        lead.extend(waits.iter().map(|wait| format!("{wait}\n")));
        if let Some(held) = held {
            lead.push_str(&format!("{held}\n"));
            self.json["rule"] = json!(held);
        }
        self.text = format!("{lead}The scheduler's plan:\n{}", self.text);
        if !problems.is_empty() {
            self.json["problems"] = json!(problems);
        }
    }

    fn note(&mut self, note: Option<&str>) {
        let Some(note) = note else { return };
        self.text = format!("{}\nNote: {note}", self.text.trim_end());
        let mut notes = self.json["notes"].as_array().cloned().unwrap_or_default();
        notes.push(note.into());
        self.json["notes"] = notes.into();
    }
}

fn replaces_fencing(waits: &[Wait]) -> bool {
    waits.iter().any(|wait| matches!(wait.kind, Kind::Lease | Kind::Confirmation))
}

/// A problem or a note, with words in place of the IDs that the scheduler has generated.
fn plain(cluster: &Cluster, text: &str) -> String {
    let is_in_id = |c: char| c.is_alphanumeric() || "_-.:".contains(c);
    let is_generated =
        |&rsc: &RscIx| cluster[rsc].instance.is_some() || cluster.bundle_of(rsc).is_some();
    let mut plain = String::new();
    for piece in text.split_inclusive(|c| !is_in_id(c)) {
        let id = piece.trim_end_matches(|c| !is_in_id(c)).trim_end_matches(['.', ':']);
        let node = find_node(cluster, id).map(|node| explain::place(cluster, node));
        let resource = || Some(explain::name(cluster, cluster.resource(id).filter(is_generated)?));
        plain.push_str(node.or_else(resource).as_deref().unwrap_or(id));
        plain.push_str(&piece[id.len()..]);
    }
    plain
}

fn lacks_promotion(plan: &Plan, rsc: RscIx) -> bool {
    let leaves = plan.leaves(rsc);
    leaves.iter().any(|&leaf| plan[leaf].promotable)
        && leaves.iter().all(|&leaf| plan[leaf].role != Role::Promoted)
}

fn stays_unpromoted(plan: &Plan, rsc: RscIx) -> bool {
    lacks_promotion(plan, rsc)
        && plan.leaves(rsc).iter().all(|&leaf| plan[leaf].next_role != Role::Promoted)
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
