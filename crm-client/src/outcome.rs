//! The wait after a change, which decides whether the cluster has reached the state that the change was meant to
//! produce.
//!
//! - An *outage* is a critical problem of a resource.
//! - A resource is *expected* if the `Goal` of the change requires it to be up.
//! - A resource is *served* if it is a working primitive, or a promotable clone with a promoted instance. A [`Load`] is
//!   the set of served resources in one state of the cluster; it has nothing to do with CPU load.
//! - A resource is *held down* if a fault, and not the configuration, keeps it from being served. That is a probe that
//!   has failed since the change, or a failed operation, a lost node or a replica that cannot be promoted.
//!   `held_down_by_failure` lists which of the last three count for which resource.
//! - A *shortfall* is an outage that fails the request. Any other outage causes only a warning.
//! - A *setback* is a failed operation or a fencing during the change, even if the cluster has recovered from it; see
//!   [`setbacks`].
//!
//! The wait is a loop. It waits until the cluster is idle, and reads the problems. Without an outage, the change has
//! succeeded. Otherwise `judge_outages` takes the first of these steps that applies:
//!
//! 1. A resource is down after a new failure, or an expected one is down after any failure: a shortfall. A resource
//!    that a failure had taken down before counts only if the change is about it.
//! 2. A clone may still be promoted, and a resource is down that is expected, was up before, or is held down: keep
//!    waiting. The cluster is idle until an agent sets a promotion score, so the outage may not be final.
//! 3. An expected resource is down, or one that a relocation has to keep up: a shortfall.
//! 4. A resource is held down: a shortfall.
//! 5. Otherwise the change has succeeded, with a warning.
//!
//! Success also needs the first answer of each checked service that has started meanwhile, and no new critical
//! condition.
//!
//! Finding a held-down resource can take several predictions, so it is tried only after step 3. If step 2 turns out to
//! apply to that resource, the wait remembers this, and the following observations stop at step 2.

mod before;
mod deadline;
mod recovery;
mod setbacks;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crm_core::cib::{Element, upgrade};
use crm_core::model::status::{self, history::base};
use crm_language::configuration::Configuration;
use crm_language::message::Message;

pub use self::before::Before;
pub(crate) use self::before::Impairment;
pub(crate) use self::deadline::Deadline;
pub(crate) use self::recovery::Failure;
use crate::client::Client;
use crate::error::{Error, Reason, Result};
use crate::predict::{Load, Predictor, Repair, Snapshot, as_it_is, now};
use crate::problems::{self, Assessment, Code, Problem, Scope, Severity};
use crate::resources::names::named;
use crate::resources::places::Places;

/// How often an idle cluster is asked whether an agent has made a promotion possible.
const POLL: Duration = Duration::from_millis(250);

/// How long a service that was up before a change may wait for such a promotion.
const PROMOTION_WAIT: Duration = Duration::from_secs(30);

/// The advice on how to revert a commit.
pub(crate) const UNDO: &str = "'crm configure undo' reverts the last commit";

/// What a change has to achieve, besides leaving no service down after a failure.
#[derive(Default)]
pub(crate) struct Goal {
    /// These resources have to be up, whatever may prevent that.
    pub expected: BTreeSet<String>,
    /// The change is about these primitives, so a failure that keeps them down counts even if it is older.
    pub subjects: BTreeSet<String>,
    /// Everything that was up has to be up again, as after a relocation.
    pub keeps_services: bool,
    /// The user has accepted the outage of these resources.
    pub given_up: BTreeSet<String>,
}

impl Goal {
    /// Whether a problem counts as an outage for this goal. That includes an expected resource that is stopped because
    /// it depends on a disabled one.
    fn is_spoiled_by(&self, problem: &Problem) -> bool {
        let is_stopped_on_purpose = problem.code == Code::ResourceStoppedOnPurpose;
        let counts = is_outage(problem) || (is_stopped_on_purpose && self.expects(problem));
        counts && !self.given_up.contains(resource_of(problem))
    }

    /// Whether the change is about a resource, so that it does not matter whether that was down before.
    pub(crate) fn concerns(&self, resource: &str) -> bool {
        self.expected.contains(resource) || self.subjects.contains(resource)
    }

    /// Whether the resource of a problem is expected to be up.
    fn expects(&self, problem: &Problem) -> bool {
        self.expected.contains(resource_of(problem))
    }
}

/// The cluster before a change.
struct Earlier<'a> {
    cib: &'a Element,
    /// The resources that were up.
    served: Load,
    /// The resources that had an outage.
    down: BTreeSet<String>,
    /// Those of them that had failed.
    broken: BTreeSet<String>,
}

impl Earlier<'_> {
    fn read(cib: &Element) -> Result<Earlier<'_>> {
        let upgraded = upgrade(cib).map_err(crate::predict::Error::from)?;
        let assessment = Assessment::new(&upgraded, None, now());

        let outages = assessment.problems.iter().filter(|problem| is_outage(problem));
        let down: BTreeSet<String> = outages.map(|problem| resource_of(problem).into()).collect();

        let problems = &assessment.problems;
        let mut broken = down.clone();
        broken.retain(|id| has_failed(problems, id) || has_failed_probe(problems, id));
        Ok(Earlier { cib, served: Load::of(&assessment.cluster), down, broken })
    }

    /// Whether a new failure of a resource can be blamed on the change.
    fn is_blamed_for(&self, goal: &Goal, resource: &str) -> bool {
        goal.concerns(resource) || !self.broken.contains(resource)
    }

    /// Whether an operation of this resource, or of a primitive inside it, has failed since the change.
    fn has_failed_since(&self, current: &Element, problems: &[Problem], resource: &str) -> bool {
        let mut primitives = primitives_of(current, &[resource.into()]);
        primitives.insert(resource.into());

        primitives.iter().any(|id| has_failed(problems, id) && self.is_failure_new(current, id))
    }

    /// Whether the `current` CIB records a failure of this primitive that the earlier one does not.
    fn is_failure_new(&self, current: &Element, primitive: &str) -> bool {
        !failure_keys(current, primitive).is_subset(&failure_keys(self.cib, primitive))
    }
}

/// The cluster at one moment of the wait, when it is idle and has outages.
struct Observation<'a> {
    earlier: Earlier<'a>,
    cib: Element,
    problems: &'a [Problem],
    /// The problems that spoil the goal.
    outages: Vec<&'a Problem>,
}

impl<'a> Observation<'a> {
    /// The first outage whose resource satisfies a condition.
    fn outage_of(&self, condition: impl Fn(&str) -> bool) -> Option<&'a Problem> {
        self.outages.iter().copied().find(|problem| condition(resource_of(problem)))
    }

    /// An outage of a resource that has failed since the change, or of an expected one that has failed at any time.
    fn failed_outage(&self, goal: &Goal) -> Option<&'a Problem> {
        self.outage_of(|resource| {
            let has_failed_anew = self.earlier.has_failed_since(&self.cib, self.problems, resource);
            (has_failed_anew && self.earlier.is_blamed_for(goal, resource))
                || (goal.expected.contains(resource) && has_failed(self.problems, resource))
        })
    }

    /// An outage of a resource whose probe has failed since the change.
    fn outage_after_failed_probe(&self, goal: &Goal) -> Option<&'a Problem> {
        self.outage_of(|resource| {
            has_failed_probe(self.problems, resource)
                && self.earlier.is_blamed_for(goal, resource)
                && self.earlier.is_failure_new(&self.cib, resource)
        })
    }

    /// An outage of a resource that was up before the change.
    fn interrupted_outage(&self) -> Option<&'a Problem> {
        self.outage_of(|resource| self.earlier.served.serves(resource))
    }

    /// The outages of clones that have no promoted instance.
    fn unpromoted(&self) -> impl Iterator<Item = &&'a Problem> {
        self.outages.iter().filter(|problem| problem.code == Code::ResourceNotPromoted)
    }
}

/// What a wait remembers from one observation to the next.
struct Wait {
    deadline: Deadline,
    /// When the wait first found outages that no failure explains.
    idle_since: Option<Instant>,
    /// Whether a promotion score would end an outage. This needs a prediction, so it is computed at most once.
    would_score_help: Option<bool>,
    /// An earlier observation has found a resource held down, while a promotion was still possible.
    has_found_held_down: bool,
}

/// What follows from an observation.
enum Decision {
    /// The change has succeeded.
    Reached,
    /// The change has failed.
    Shortfall(Reason),
    /// A promotion may still end an outage: observe the cluster again after one polling interval.
    AwaitPromotion,
    /// A resource has just been found held down while a promotion is possible: observe again without a pause.
    ObserveAgain,
}

/// The primitives in these resources or tags.
pub(crate) fn primitives_of(cib: &Element, names: &[String]) -> BTreeSet<String> {
    let configuration = Configuration::new(cib);
    let ids: Vec<String> = names.iter().flat_map(|name| named(&configuration, name)).collect();

    let resources = ids.iter().filter_map(|id| configuration.find_resource(id));
    let parts =
        resources.flat_map(|resource| resource.element.descendants().chain([resource.element]));
    let primitives = parts.filter(|part| part.name() == "primitive");
    primitives.filter_map(Element::id).map(String::from).collect()
}

/// Whether a problem is an outage. A condition that an agent reports is not: the resource has started, and what it
/// serves may be set up later. `ServiceDown` is left out too: it is about a whole service, and depends on how long
/// that has been down.
fn is_outage(problem: &Problem) -> bool {
    problem.scope == Scope::Resource
        && problem.severity == Severity::Critical
        && problem.condition.is_none()
        && problem.code != Code::ServiceDown
}

/// The resource that a problem is about, without the number of a clone instance. Empty if the problem has no subject.
fn resource_of(problem: &Problem) -> &str {
    base(problem.subject.as_deref().unwrap_or_default())
}

fn has_failed(problems: &[Problem], resource: &str) -> bool {
    problems
        .iter()
        .any(|problem| problem.code == Code::OperationFailed && resource_of(problem) == resource)
}

/// Whether a probe of the resource has failed. This is separate from [`has_failed`], because a failed probe is normal
/// on a node that lacks the software, and so must not end the wait for a promotion.
fn has_failed_probe(problems: &[Problem], resource: &str) -> bool {
    problems
        .iter()
        .any(|problem| problem.code == Code::ProbeFailed && resource_of(problem) == resource)
}

/// The transition keys of the recorded failures of a resource. They distinguish a repeated failure from the earlier
/// one.
fn failure_keys<'a>(cib: &'a Element, resource: &str) -> BTreeSet<&'a str> {
    status::node_states(cib)
        .flat_map(|state| state.resources())
        .filter(|history| base(history.id()) == resource)
        .filter_map(|history| history.last_failure()?.transition_key())
        .collect()
}

fn reason(problem: &Problem) -> Reason {
    Reason::new(&problem.text).help(problem.help())
}

/// Turns the reason why a change has failed, if there is one, into an error that adds that the change stays in force.
pub(crate) fn in_force(failure: Option<Reason>) -> Result<()> {
    let Some(reason) = failure else { return Ok(()) };

    let text = format!("the change is in force, but {}", reason.text);
    Err(Error::Failed(Reason { text, ..reason }))
}

/// Puts `way_back`, the advice on how to revert a change, before the other advice of an [`Error::Failed`]. Other errors
/// are returned unchanged.
pub(crate) fn with_way_back(error: Error, way_back: Option<String>) -> Error {
    match (error, way_back) {
        (Error::Failed(reason), Some(way_back)) => {
            let advice = match &reason.help {
                Some(help) => format!("{way_back}; {help}"),
                None => way_back,
            };
            Error::Failed(reason.help(advice))
        }
        (error, _) => error,
    }
}

impl Client<'_> {
    /// Like [`await_outcome`](Self::await_outcome), for a change after which some resources have to be up.
    pub(crate) fn await_shortfall(
        &mut self,
        before: &Before,
        expected: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<Option<Reason>> {
        let goal = Goal { expected: expected.clone(), ..Goal::default() };
        self.await_outcome(before, &goal, deadline)
    }

    /// Waits for the outcome of a change; the module's header has the steps. Returns why it has failed, if it has.
    pub(crate) fn await_outcome(
        &mut self,
        before: &Before,
        goal: &Goal,
        deadline: Deadline,
    ) -> Result<Option<Reason>> {
        if let Some(shortfall) = self.await_resources(before, goal, deadline)? {
            return Ok(Some(shortfall));
        }
        if let Some(silence) = self.await_answers(before, goal)? {
            return Ok(Some(silence));
        }
        Ok(before.new_impairment(self.access, goal))
    }

    /// Waits until the cluster is idle, and then for a promotion that may still bring a resource up.
    fn await_resources(
        &mut self,
        before: &Element,
        goal: &Goal,
        deadline: Deadline,
    ) -> Result<Option<Reason>> {
        let mut wait =
            Wait { deadline, idle_since: None, would_score_help: None, has_found_held_down: false };

        loop {
            self.await_idle(before, &mut wait.deadline)?;
            let problems = self.current_problems()?;

            // An attribute that an agent has set may have started the next transition since the cluster was idle.
            let is_starting = problems.iter().any(|problem| problem.code == Code::ResourceStarting);
            if is_starting && !wait.deadline.has_expired() && !self.access.state(None)?.idle {
                continue;
            }

            let outages: Vec<&Problem> =
                problems.iter().filter(|problem| goal.is_spoiled_by(problem)).collect();
            if outages.is_empty() {
                return Ok(None);
            }

            let earlier = Earlier::read(before)?;
            let observation =
                Observation { earlier, cib: self.cib()?, problems: &problems, outages };
            match self.judge_outages(&observation, goal, &mut wait)? {
                Decision::Reached => return Ok(None),
                Decision::Shortfall(reason) => return Ok(Some(reason)),
                Decision::AwaitPromotion => std::thread::sleep(POLL),
                Decision::ObserveAgain => {}
            }
        }
    }

    /// Decides whether the outages of an idle cluster fail the change, are acceptable, or may still end by a promotion.
    /// The step numbers are those of the module's header.
    fn judge_outages(
        &mut self,
        observation: &Observation<'_>,
        goal: &Goal,
        wait: &mut Wait,
    ) -> Result<Decision> {
        // Step 1.
        if let Some(problem) = observation.failed_outage(goal) {
            return Ok(Decision::Shortfall(reason(problem)));
        }

        // Step 2. Wait for a promotion only for the sake of a resource that matters to this change.
        let expected_outage = observation.outage_of(|resource| goal.expected.contains(resource));
        let may_be_promoted = self.may_be_promoted(observation, expected_outage.is_some(), wait)?;
        let is_worth_waiting = expected_outage.is_some()
            || observation.interrupted_outage().is_some()
            || wait.has_found_held_down;
        if may_be_promoted && is_worth_waiting {
            return Ok(Decision::AwaitPromotion);
        }

        // Step 3.
        let lost_service = observation.interrupted_outage().filter(|_| goal.keeps_services);
        if let Some(problem) = expected_outage.or(lost_service) {
            return Ok(Decision::Shortfall(reason(problem)));
        }

        match self.held_down_outage(observation, goal)? {
            // Step 2 applies after all. The flag makes the next observation wait there, without these predictions.
            Some(_) if may_be_promoted => {
                wait.has_found_held_down = true;
                Ok(Decision::ObserveAgain)
            }
            // Step 4.
            Some(problem) => Ok(Decision::Shortfall(reason(problem))),
            // Step 5.
            None => {
                self.warn_of_outage(observation);
                Ok(Decision::Reached)
            }
        }
    }

    /// An outage of a resource that is held down.
    fn held_down_outage<'a>(
        &mut self,
        observation: &Observation<'a>,
        goal: &Goal,
    ) -> Result<Option<&'a Problem>> {
        if let Some(problem) = observation.outage_after_failed_probe(goal) {
            return Ok(Some(problem));
        }
        self.held_down_by_failure(observation, goal)
    }

    /// Whether a clone lacks a promotion, and there is still time to wait for it:
    ///
    /// - While an expected resource is down, that time lasts until the deadline.
    /// - Otherwise it lasts for at most [`PROMOTION_WAIT`], and only if a promotion score would end an outage.
    ///
    /// The first call starts that timer in `wait`, which also caches the prediction.
    fn may_be_promoted(
        &mut self,
        observation: &Observation<'_>,
        is_expected_down: bool,
        wait: &mut Wait,
    ) -> Result<bool> {
        let idle_time = wait.idle_since.get_or_insert_with(Instant::now).elapsed();
        let lacks_promotion = observation.unpromoted().next().is_some();
        if !lacks_promotion {
            return Ok(false);
        }

        if wait.would_score_help.is_none() {
            wait.would_score_help = Some(self.would_score_end_outage(observation)?);
        }

        if wait.deadline.has_expired() {
            return Ok(false);
        }
        if is_expected_down {
            return Ok(true);
        }
        Ok(wait.would_score_help == Some(true) && idle_time < PROMOTION_WAIT)
    }

    /// Whether a promotion score would end one of the outages. No score does if the constraints forbid the promotion.
    fn would_score_end_outage(&mut self, observation: &Observation<'_>) -> Result<bool> {
        let current = Snapshot::new(observation.cib.clone());
        let predictor = Predictor::new(self.access, &current)?;
        let served_with_scores = predictor.load_after(&current, Repair::OperationsAndReplicas)?;

        Ok(observation.unpromoted().any(|problem| served_with_scores.serves(resource_of(problem))))
    }

    /// Warns of one outage that does not fail the change, preferably a new one. It may be the purpose of the change, as
    /// when the last node is put into standby, or have nothing to do with it.
    fn warn_of_outage(&mut self, observation: &Observation<'_>) {
        let down_before = &observation.earlier.down;
        let new_outage = observation.outage_of(|resource| !down_before.contains(resource));
        let old_outage = observation.outage_of(|resource| down_before.contains(resource));

        if let Some(problem) = observation.interrupted_outage().or(new_outage) {
            self.report(Message::warning(&problem.text).help(problem.help()));
        } else if let Some(problem) = old_outage {
            let text = format!("as before the change, {}", problem.text);
            self.report(Message::warning(text).help(problem.help()));
        }
    }

    /// An outage that concerns the change, and that the cluster would end if it were not for a fault.
    ///
    /// To find one, the predictor simulates a [`Repair`], which removes some kinds of faults from the CIB, and returns
    /// what would be served then. The kinds that count depend on the state of the resource before the change:
    ///
    /// | Before the change | Faults that count |
    /// | --- | --- |
    /// | served | failed operations, replicas that cannot be promoted, lost or fenced nodes |
    /// | no outage, or any state for one of [`Goal::subjects`] | failed operations |
    fn held_down_by_failure<'a>(
        &mut self,
        observation: &Observation<'a>,
        goal: &Goal,
    ) -> Result<Option<&'a Problem>> {
        let earlier = &observation.earlier;
        let recorded_state = as_it_is(&observation.cib)?;
        let served = Load::of(&recorded_state);
        let current = Snapshot::new(observation.cib.clone());
        let predictor = Predictor::new(self.access, &current)?;

        let mut down = observation.outages.clone();
        // A resource that works despite its problem is not held down.
        down.retain(|problem| !served.serves(resource_of(problem)));

        // A resource that was up before: any failure counts, even a lost node or a replica that cannot take over.
        let was_served = outages_of(&down, |resource| earlier.served.serves(resource));
        let repairable = ended_by_repair(&predictor, &current, &was_served, Repair::Everything)?;
        if let Some(&problem) = repairable.first() {
            return Ok(Some(problem));
        }

        // A resource that had no outage before, or that the change is about: only failed operations count, because the
        // replica of a new clone may merely be slow to get its score.
        let new_or_subject = outages_of(&down, |resource| {
            !earlier.down.contains(resource) || goal.subjects.contains(resource)
        });
        let repairable =
            ended_by_repair(&predictor, &current, &new_or_subject, Repair::Operations)?;
        Ok(repairable.first().copied())
    }

    /// Warns of the setbacks since the CIB `before`, even if the cluster has recovered from them. Fails after a grave
    /// one: a failed stop, or the fencing of a member.
    pub(crate) fn report_setbacks(&mut self, before: &Element) -> Result<()> {
        in_force(self.grave_setback(before)?)
    }

    /// Returns the last grave setback since the CIB `before`, and warns of all other setbacks.
    pub(crate) fn grave_setback(&mut self, before: &Element) -> Result<Option<Reason>> {
        const HELP: &str = "'crm incident last' has the details";

        let mut setbacks = setbacks::since(before, &self.cib()?);
        let last_grave_index = setbacks.iter().rposition(|setback| setback.is_grave);
        let last_grave = last_grave_index.map(|index| setbacks.remove(index));

        for setback in &setbacks {
            self.report(Message::warning(format!("meanwhile, {}", setback.text)).help(HELP));
        }
        Ok(last_grave.map(|setback| Reason::new(format!("meanwhile, {}", setback.text)).help(HELP)))
    }

    /// The outage of one of these resources that is down after a failure, however old that failure is.
    pub(crate) fn failed_among(&mut self, resources: &BTreeSet<String>) -> Result<Option<Reason>> {
        let problems = self.current_problems()?;

        for outage in problems.iter().filter(|problem| is_outage(problem)) {
            let id = resource_of(outage);
            if resources.contains(id)
                && (has_failed(&problems, id) || has_failed_probe(&problems, id))
            {
                return Ok(Some(reason(outage)));
            }
        }
        Ok(None)
    }

    /// The cluster's problems. Empty for a CIB file, and for a user who may not read the status.
    fn current_problems(&mut self) -> Result<Vec<Problem>> {
        let cib = self.cib()?;
        if !self.access.is_live() || problems::require_status(&cib).is_err() {
            return Ok(Vec::new());
        }
        Ok(problems::without_predictions(&cib, self.access)?)
    }

    /// Fails if one of these primitives does not run. A hold can cause that without an outage.
    pub(crate) fn require_started(&mut self, primitives: &BTreeSet<String>) -> Result<()> {
        let cib = self.cib()?;
        if !self.access.is_live() || problems::require_status(&cib).is_err() {
            return Ok(());
        }

        let cluster = as_it_is(&cib)?;
        let is_held = |id: &str| {
            let mut instances = cluster.resources.iter().filter(|resource| *resource.xml_id == *id);
            cluster.options.stop_all || instances.any(|resource| !resource.managed)
        };
        let places = Places::of(&cib);
        let Some(id) = primitives.iter().find(|id| is_held(id) && !places.is_running(id)) else {
            return Ok(());
        };

        let reason = Reason::new(format!("the change is in force, but {id} does not run"));
        Err(Error::Failed(reason.help(format!("'crm why {id}' shows the reason"))))
    }

    /// Fails if one of these primitives is still running.
    pub(crate) fn require_stopped(&mut self, primitives: &BTreeSet<String>) -> Result<()> {
        let places = Places::of(&self.cib()?);
        let Some(id) = primitives.iter().find(|id| places.is_running(id)) else { return Ok(()) };

        let reason = Reason::new(format!("the change is in force, but {id} is still running"));
        Err(Error::Failed(reason.help(format!("'crm why {id}' shows the reason"))))
    }
}

/// The outages whose resource satisfies a condition.
fn outages_of<'a>(outages: &[&'a Problem], condition: impl Fn(&str) -> bool) -> Vec<&'a Problem> {
    outages.iter().copied().filter(|problem| condition(resource_of(problem))).collect()
}

/// The outages that are predicted to end after a repair. Without outages, the predictor is not run.
fn ended_by_repair<'a>(
    predictor: &Predictor<'_>,
    cib: &Element,
    outages: &[&'a Problem],
    repair: Repair,
) -> Result<Vec<&'a Problem>> {
    if outages.is_empty() {
        return Ok(Vec::new());
    }

    let served_if_repaired = predictor.load_after(cib, repair)?;
    Ok(outages_of(outages, |resource| served_if_repaired.serves(resource)))
}
