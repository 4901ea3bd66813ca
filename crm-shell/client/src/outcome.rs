//! Whether the cluster has reached the state that a change was meant to produce.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crm_core::cib::{Element, upgrade};
use crm_core::model::status::{self, Standing, history::base};
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::client::{Client, WAIT};
use crate::error::{Error, Reason, Result};
use crate::predict::now;
use crate::problems::{self, Assessment, Code, Problem, Scope, Severity};
use crate::resources::names::targets;
use crate::resources::places::Places;
use crate::service::Serving;

/// How often an idle cluster is asked whether an agent has made a promotion possible.
const POLL: Duration = Duration::from_millis(250);

/// How long a service that was up before a change may wait for such a promotion.
const PROMOTION_WAIT: Duration = Duration::from_secs(30);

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

impl Client<'_> {
    /// If the settings ask for it, waits for the cluster after a change of the CIB `before`.
    ///
    /// # Errors
    /// Those of [`wait`](Self::wait); [`Error::Failed`] if a resource is down since then, because an operation has failed.
    pub fn await_change(&mut self, before: &Element) -> Result<()> {
        match self.settings.wait {
            true => self
                .await_services(before, &BTreeSet::new(), WAIT)
                .and_then(|()| self.report_setbacks(before)),
            false => Ok(()),
        }
    }

    /// Waits until the cluster is idle after a change of the CIB `before`, and the `expected` resources are up. An idle cluster
    /// may still be waiting for a promotion score, so only a failure ends the wait early.
    ///
    /// # Errors
    /// As [`await_change`](Self::await_change), and if an expected resource is down after the timeout.
    pub fn await_services(
        &mut self,
        before: &Element,
        expected: &BTreeSet<String>,
        timeout: Duration,
    ) -> Result<()> {
        in_force(self.await_outcome(before, expected, timeout)?)
    }

    /// The same, with what is down as the result.
    pub(crate) fn await_outcome(
        &mut self,
        before: &Element,
        expected: &BTreeSet<String>,
        timeout: Duration,
    ) -> Result<Option<Reason>> {
        let (deadline, mut idle_since) = (Instant::now() + timeout, None);
        loop {
            self.wait(deadline.saturating_duration_since(Instant::now()).max(POLL))?;
            let all = self.current_problems()?;
            // An agent's attribute may have begun the next transition since the cluster was idle.
            let is_starting = all.iter().any(|it| it.code == Code::ResourceStarting);
            if is_starting && Instant::now() < deadline && !self.access.state(None)?.idle {
                continue;
            }
            let outages: Vec<&Problem> = all.iter().filter(|it| is_outage(it)).collect();
            if outages.is_empty() {
                return Ok(None);
            }
            let earlier = upgrade(before).map(|cib| Assessment::new(&cib, None, now()));
            let (earlier, services) =
                earlier.map(|it| (it.problems, it.services)).unwrap_or_default();
            let current = self.cib()?;
            let is_new = |name: &str| {
                let was_down =
                    earlier.iter().any(|problem| is_outage(problem) && subject(problem) == name);
                !was_down || !failure_keys(&current, name).is_subset(&failure_keys(before, name))
            };
            let is_failure =
                |name: &str| has_failed(&all, name) && (is_new(name) || expected.contains(name));
            if let Some(problem) = outages.iter().find(|it| is_failure(subject(it))) {
                return Ok(Some(reason(problem)));
            }
            let may_follow = outages.iter().any(|it| it.code == Code::ResourceNotPromoted)
                && Instant::now() < deadline;
            let was_up = |name: &str| {
                services.iter().any(|it| it.serving == Serving::Up && it.has_part(name))
            };
            let interrupted = outages.iter().find(|it| was_up(subject(it)));
            match (outages.iter().find(|it| expected.contains(subject(it))), interrupted) {
                (Some(problem), _) if !may_follow => return Ok(Some(reason(problem))),
                (Some(_), _) => {}
                (None, Some(_))
                    if may_follow
                        && idle_since.get_or_insert_with(Instant::now).elapsed()
                            < PROMOTION_WAIT => {}
                // That may be the purpose of the change, as when the last node is put into standby.
                (None, Some(problem)) => {
                    self.report(Message::warning(&problem.text).help(&problem.help));
                    return Ok(None);
                }
                (None, None) => return Ok(None),
            }
            std::thread::sleep(POLL);
        }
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
        Ok(all
            .iter()
            .find(|it| {
                is_outage(it) && resources.contains(subject(it)) && has_failed(&all, subject(it))
            })
            .map(reason))
    }

    /// None for a file, and for a user who may not read the status.
    fn current_problems(&mut self) -> Result<Vec<Problem>> {
        let cib = self.cib()?;
        match self.access.is_live() && problems::require_status(&cib).is_ok() {
            true => Ok(problems::of_document(&cib, self.access)?),
            false => Ok(Vec::new()),
        }
    }

    /// If the settings ask for it, waits until resources have started, or stopped. Their role may have been set already.
    pub(crate) fn await_role(&mut self, names: &[String], runs: bool) -> Result<()> {
        if !self.settings.wait || !self.access.is_live() {
            return Ok(());
        }
        self.wait(WAIT)?;
        let cib = self.cib()?;
        let (configuration, mut primitives) = (Configuration::new(&cib), BTreeSet::new());
        for name in names {
            let resources = targets(&configuration, name)?;
            let resources = resources.iter().filter_map(|id| configuration.find_resource(id));
            let parts = resources.flat_map(|it| it.element.descendants().chain([it.element]));
            let parts = parts.filter(|it| it.name() == "primitive").filter_map(Element::id);
            primitives.extend(parts.map(String::from));
        }
        if runs {
            return self.await_services(&cib, &primitives, WAIT);
        }
        let places = Places::of(&cib);
        let Some(id) = primitives.iter().find(|id| places.is_running(id)) else { return Ok(()) };
        let reason = Reason::new(format!("the change is in force, but {id} is still running"));
        Err(Error::Failed(reason.help(format!("'crm why {id}' shows the reason"))))
    }
}
