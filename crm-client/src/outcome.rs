//! The one wait after a change: whether the cluster has reached the state that the change was meant to produce.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crm_core::cib::{Element, upgrade};
use crm_core::model::status::{self, Standing, history::base};
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::client::{Client, WAIT};
use crate::error::{Error, Reason, Result};
use crate::predict::{Load, Predictor, Repair, Snapshot, as_it_is, nodes_with_failures, now};
use crate::problems::{self, Assessment, Code, Problem, Scope, Severity};
use crate::resources::names::named;
use crate::resources::places::Places;

/// How often an idle cluster is asked whether an agent has made a promotion possible.
const POLL: Duration = Duration::from_millis(250);

/// How long a service that was up before a change may wait for such a promotion.
const PROMOTION_WAIT: Duration = Duration::from_secs(30);

/// The way back from a commit.
pub(crate) const UNDO: &str = "'crm configure undo' reverts the last commit";

/// What a change has to achieve, besides leaving no service down after a failure.
#[derive(Default)]
pub(crate) struct Goal {
    /// These resources have to be up, whatever may prevent that.
    pub expected: BTreeSet<String>,
    /// The change is about these primitives, so a failure that keeps them down counts even if it is older.
    pub subjects: BTreeSet<String>,
}

impl Goal {
    /// An expected resource is also missed if it depends on one that is disabled.
    fn is_spoiled_by(&self, problem: &Problem) -> bool {
        let is_held = problem.code == Code::ResourceStoppedOnPurpose;
        is_outage(problem) || is_held && self.expected.contains(subject(problem))
    }
}

/// The cluster before a change.
struct Earlier<'a> {
    cib: &'a Element,
    load: Load,
    /// The subjects of its outages.
    down: BTreeSet<String>,
}

impl Earlier<'_> {
    fn read(cib: &Element) -> Result<Earlier<'_>> {
        let upgraded = upgrade(cib).map_err(crate::predict::Error::from)?;
        let assessment = Assessment::new(&upgraded, None, now());

        let outages = assessment.problems.iter().filter(|problem| is_outage(problem));
        let down = outages.map(|problem| subject(problem).to_string()).collect();
        Ok(Earlier { cib, load: Load::of(&assessment.cluster), down })
    }

    /// Whether an operation of this resource, or of one inside it, has failed since.
    fn has_failed_since(&self, current: &Element, problems: &[Problem], resource: &str) -> bool {
        let mut primitives = primitives_of(current, &[resource.into()]);
        primitives.insert(resource.into());

        primitives.iter().any(|id| has_failed(problems, id) && self.lacks_failure(current, id))
    }

    /// Whether the `current` CIB records a failure of this primitive that the earlier one does not.
    fn lacks_failure(&self, current: &Element, primitive: &str) -> bool {
        !failure_keys(current, primitive).is_subset(&failure_keys(self.cib, primitive))
    }
}

/// The primitives in these resources or tags.
pub(crate) fn primitives_of(cib: &Element, names: &[String]) -> BTreeSet<String> {
    let configuration = Configuration::new(cib);
    let ids: Vec<String> = names.iter().flat_map(|name| named(&configuration, name)).collect();

    let resources = ids.iter().filter_map(|id| configuration.find_resource(id));
    let parts = resources.flat_map(|found| found.element.descendants().chain([found.element]));
    let primitives = parts.filter(|part| part.name() == "primitive");
    primitives.filter_map(Element::id).map(String::from).collect()
}

/// An agent's condition does not count: the resource has started, and what it serves may be set up later.
fn is_outage(problem: &Problem) -> bool {
    problem.scope == Scope::Resource
        && problem.severity == Severity::Critical
        && problem.condition.is_none()
        && problem.code != Code::ServiceDown
}

fn subject(problem: &Problem) -> &str {
    base(problem.subject.as_deref().unwrap_or_default())
}

fn has_failed(problems: &[Problem], resource: &str) -> bool {
    problems.iter().any(|it| it.code == Code::OperationFailed && subject(it) == resource)
}

/// Unlike other failures, this one is normal on a node that lacks the software, so it must not end the wait for a promotion.
fn has_failed_probe(problems: &[Problem], resource: &str) -> bool {
    problems.iter().any(|problem| problem.code == Code::ProbeFailed && subject(problem) == resource)
}

/// A fencing or a failed operation that a CIB records.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Setback {
    time: i64,
    text: String,
    /// A stop has failed, or a node was fenced that had been a member.
    is_grave: bool,
}

fn setbacks(cib: &Element, before: &Element) -> BTreeSet<Setback> {
    let was_member = |name: &str| {
        status::node_named(before, name).and_then(|it| it.standing()) == Some(Standing::Member)
    };
    let fenced = status::fencing::attempts(cib).filter(|it| it.has_fenced()).map(|it| Setback {
        time: it.completed.cast_signed(),
        text: format!("{} was fenced", it.target),
        is_grave: was_member(it.target),
    });
    let failed = status::node_states(cib).flat_map(|state| {
        let all = state
            .resources()
            .flat_map(|history| history.operations().map(move |op| (history.id(), op)));
        // A probe that finds a resource running is recorded in the same way.
        let failures = all.filter(|(_, op)| op.is_last_failure() && op.name() != "monitor");
        failures.filter_map(move |(id, op)| {
            let text = format!("{} of {id} failed on {}", op.name(), state.name()?);
            Some(Setback { time: op.changed_at()?, text, is_grave: op.name() == "stop" })
        })
    });
    fenced.chain(failed).collect()
}

/// The transition keys of the recorded failures of a resource. They tell a repeated failure from the earlier one.
fn failure_keys<'a>(cib: &'a Element, resource: &str) -> BTreeSet<&'a str> {
    status::node_states(cib)
        .flat_map(|state| state.resources())
        .filter(|history| base(history.id()) == resource)
        .filter_map(|history| history.last_failure()?.transition_key())
        .collect()
}

fn reason(problem: &Problem) -> Reason {
    Reason::new(&problem.text).help(problem.help.as_str())
}

/// The error for a change that stays, although it has missed its goal.
pub(crate) fn in_force(miss: Option<Reason>) -> Result<()> {
    miss.map_or(Ok(()), |it| {
        Err(Error::Failed(Reason {
            text: format!("the change is in force, but {}", it.text),
            ..it
        }))
    })
}

/// Puts the command that takes a change back before the other advice of a missed goal.
pub(crate) fn with_way_back(error: Error, way_back: Option<String>) -> Error {
    match (error, way_back) {
        (Error::Failed(reason), Some(way_back)) => {
            let advice: Vec<String> = [way_back].into_iter().chain(reason.help.clone()).collect();
            Error::Failed(reason.help(advice.join("; ")))
        }
        (error, _) => error,
    }
}

impl Client<'_> {
    /// The wait that `-w` asks for.
    pub(crate) fn await_goal(&mut self, before: &Element, goal: &Goal) -> Result<()> {
        in_force(self.await_outcome(before, goal, WAIT)?)?;
        self.report_setbacks(before)
    }

    /// Waits until the cluster is idle after a change of the CIB `before`, and the `expected` resources are up. An idle cluster
    /// may still be waiting for a promotion score, so only a failure ends the wait early. Returns what is down.
    ///
    /// # Errors
    /// Those of [`wait`](Self::wait).
    pub fn await_shortfall(
        &mut self,
        before: &Element,
        expected: &BTreeSet<String>,
        timeout: Duration,
    ) -> Result<Option<Reason>> {
        let goal = Goal { expected: expected.clone(), subjects: BTreeSet::new() };
        self.await_outcome(before, &goal, timeout)
    }

    fn await_outcome(
        &mut self,
        before: &Element,
        goal: &Goal,
        timeout: Duration,
    ) -> Result<Option<Reason>> {
        let deadline = Instant::now() + timeout;
        let mut idle_since = None;
        let mut is_held_down = false;
        let mut is_promotion_allowed = None;

        loop {
            self.wait(deadline.saturating_duration_since(Instant::now()).max(POLL))?;
            let all = self.current_problems()?;
            // An agent's attribute may have begun the next transition since the cluster was idle.
            let is_starting = all.iter().any(|it| it.code == Code::ResourceStarting);
            if is_starting && Instant::now() < deadline && !self.access.state(None)?.idle {
                continue;
            }

            let outages: Vec<&Problem> =
                all.iter().filter(|problem| goal.is_spoiled_by(problem)).collect();
            if outages.is_empty() {
                return Ok(None);
            }

            let earlier = Earlier::read(before)?;
            let current = self.cib()?;
            let is_expected = |problem: &&&Problem| goal.expected.contains(subject(problem));
            let failed = outages.iter().find(|problem| {
                earlier.has_failed_since(&current, &all, subject(problem))
                    || is_expected(problem) && has_failed(&all, subject(problem))
            });
            if let Some(problem) = failed {
                return Ok(Some(reason(problem)));
            }

            let missed = outages.iter().find(is_expected);
            let interrupted = outages.iter().find(|problem| earlier.load.serves(subject(problem)));
            let idle_time = idle_since.get_or_insert_with(Instant::now).elapsed();
            let lacks_promotion =
                outages.iter().any(|problem| problem.code == Code::ResourceNotPromoted);
            if lacks_promotion && is_promotion_allowed.is_none() {
                is_promotion_allowed = Some(self.allows_promotion(&current, &outages)?);
            }
            let awaits_score = is_promotion_allowed == Some(true) && idle_time < PROMOTION_WAIT;
            let may_be_promoted =
                lacks_promotion && Instant::now() < deadline && (missed.is_some() || awaits_score);
            if may_be_promoted && (missed.is_some() || interrupted.is_some() || is_held_down) {
                std::thread::sleep(POLL);
                continue;
            }

            if let Some(problem) = missed {
                return Ok(Some(reason(problem)));
            }
            let unprobed = outages.iter().copied().find(|problem| {
                has_failed_probe(&all, subject(problem))
                    && earlier.lacks_failure(&current, subject(problem))
            });
            let held_down = match unprobed {
                Some(problem) => Some(problem),
                None => self.held_down_by_failure(&earlier, current, &outages, goal)?,
            };
            match held_down {
                Some(_) if may_be_promoted => is_held_down = true,
                Some(problem) => return Ok(Some(reason(problem))),
                None => {
                    self.warn_of_outage(&earlier, &outages);
                    return Ok(None);
                }
            }
        }
    }

    /// Whether a promotion score would end one of these outages. None does if the constraints forbid the promotion.
    fn allows_promotion(&mut self, current: &Element, outages: &[&Problem]) -> Result<bool> {
        let current = Snapshot::new(current.clone());
        let predictor = Predictor::new(self.access, &current)?;
        let scored = predictor.load_after(&current, Repair::OperationsAndReplicas)?;

        let mut unpromoted =
            outages.iter().filter(|problem| problem.code == Code::ResourceNotPromoted);
        Ok(unpromoted.any(|problem| scored.serves(subject(problem))))
    }

    /// An outage may be the purpose of a change, as when the last node is put into standby, or have nothing to do with it.
    fn warn_of_outage(&mut self, earlier: &Earlier<'_>, outages: &[&Problem]) {
        let interrupted = outages.iter().find(|problem| earlier.load.serves(subject(problem)));
        let new = outages.iter().find(|problem| !earlier.down.contains(subject(problem)));
        let old = outages.iter().find(|problem| earlier.down.contains(subject(problem)));

        if let Some(problem) = interrupted.or(new) {
            self.report(Message::warning(&problem.text).help(&problem.help));
        } else if let Some(problem) = old {
            let text = format!("as before the change, {}", problem.text);
            self.report(Message::warning(text).help(&problem.help));
        }
    }

    /// An outage that concerns the change, and that the cluster would end but for an earlier failure.
    fn held_down_by_failure<'p>(
        &mut self,
        earlier: &Earlier<'_>,
        current: Element,
        outages: &[&'p Problem],
        goal: &Goal,
    ) -> Result<Option<&'p Problem>> {
        let load = Load::of(&as_it_is(&current)?);
        let current = Snapshot::new(current);
        let predictor = Predictor::new(self.access, &current)?;
        let find = |is_meant: &dyn Fn(&str) -> bool| {
            let mut down = outages.iter().copied().filter(|problem| !load.serves(subject(problem)));
            down.find(|problem| is_meant(subject(problem)))
        };

        let find_repairable = |is_meant: &dyn Fn(&str) -> bool, repair| -> Result<_> {
            if find(is_meant).is_none() {
                return Ok(None);
            }
            let repaired = predictor.load_after(&current, repair)?;
            Ok(find(&|name| is_meant(name) && repaired.serves(name)))
        };

        // A replica that cannot take over has failed too. One of a new clone may only be slow to get its score.
        let was_up = |name: &str| earlier.load.serves(name);
        if let Some(problem) = find_repairable(&was_up, Repair::Everything)? {
            return Ok(Some(problem));
        }

        let is_concerned =
            |name: &str| !earlier.down.contains(name) || goal.subjects.contains(name);
        if let Some(problem) = find_repairable(&is_concerned, Repair::Operations)? {
            return Ok(Some(problem));
        }

        // What was down before concerns the change only if that has offered it a node on which it has failed, or whose
        // replica cannot be promoted.
        let was_down = |name: &str| earlier.down.contains(name);
        let on_each_node = nodes_with_failures(&current).map(Repair::OperationsOn);
        for repair in on_each_node.chain([Repair::OperationsAndReplicas]) {
            if find(&was_down).is_none() {
                break;
            }

            let offered = predictor.load_after(&current, repair)?;
            let is_offered = |name: &str| was_down(name) && offered.serves(name);
            if find(&is_offered).is_none() {
                continue;
            }

            let known = predictor.load_after(earlier.cib, repair)?;
            if let Some(problem) = find(&|name| is_offered(name) && !known.serves(name)) {
                return Ok(Some(problem));
            }
        }
        Ok(None)
    }

    /// Warns about the operations that have failed since the CIB `before`, although the cluster may have recovered from
    /// that. Fails after a failed stop or a fencing.
    pub(crate) fn report_setbacks(&mut self, before: &Element) -> Result<()> {
        in_force(self.grave_setback(before)?)
    }

    /// The same, with the last grave setback as the result.
    pub(crate) fn grave_setback(&mut self, before: &Element) -> Result<Option<Reason>> {
        const HELP: &str = "'crm incident last' has the details";
        let known = setbacks(before, before);
        let mut new = Vec::from_iter(
            setbacks(&self.cib()?, before).into_iter().filter(|it| !known.contains(it)),
        );
        let grave = new.iter().rposition(|it| it.is_grave).map(|at| new.remove(at));
        new.iter().for_each(|it| {
            self.report(Message::warning(format!("meanwhile, {}", it.text)).help(HELP))
        });
        Ok(grave.map(|it| Reason::new(format!("meanwhile, {}", it.text)).help(HELP)))
    }

    /// One of these resources that is down after a failure, whenever that was.
    pub(crate) fn failed_among(&mut self, resources: &BTreeSet<String>) -> Result<Option<Reason>> {
        let all = self.current_problems()?;
        let is_broken = |id: &str| has_failed(&all, id) || has_failed_probe(&all, id);

        let mut outages = all.iter().filter(|problem| is_outage(problem));
        let failed = outages
            .find(|problem| resources.contains(subject(problem)) && is_broken(subject(problem)));
        Ok(failed.map(reason))
    }

    /// None for a file, and for a user who may not read the status.
    fn current_problems(&mut self) -> Result<Vec<Problem>> {
        let cib = self.cib()?;
        match self.access.is_live() && problems::require_status(&cib).is_ok() {
            true => Ok(problems::of_document(&cib, self.access)?),
            false => Ok(Vec::new()),
        }
    }

    /// Fails if one of these primitives is still running.
    pub(crate) fn require_stopped(&mut self, primitives: &BTreeSet<String>) -> Result<()> {
        let places = Places::of(&self.cib()?);
        let Some(id) = primitives.iter().find(|id| places.is_running(id)) else { return Ok(()) };
        let reason = Reason::new(format!("the change is in force, but {id} is still running"));
        Err(Error::Failed(reason.help(format!("'crm why {id}' shows the reason"))))
    }
}
