//! Whether the cluster has reached the state that a change was meant to produce.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crm_core::cib::{Element, upgrade};
use crm_core::model::status::history::base;
use crm_language::configuration::Configuration;

use crate::client::{Client, WAIT};
use crate::error::{Error, Reason, Result};
use crate::predict::now;
use crate::problems::{self, Assessment, Code, Problem, Scope, Severity};
use crate::resources::names::targets;
use crate::resources::places::Places;

/// How often an idle cluster is asked whether an agent has made a promotion possible.
const POLL: Duration = Duration::from_millis(250);

/// An agent's condition does not count: the resource has started, and what it serves may be set up later.
fn is_outage(problem: &Problem) -> bool {
    problem.scope == Scope::Resource
        && problem.severity == Severity::Critical
        && problem.condition.is_none()
}

fn subject(problem: &Problem) -> &str {
    base(problem.subject.as_deref().unwrap_or_default())
}

fn has_failed(problems: &[Problem], resource: &str) -> bool {
    problems.iter().any(|it| it.code == Code::OperationFailed && subject(it) == resource)
}

fn missed(problem: &Problem) -> Error {
    let text = format!("the change is in force, but {}", problem.text);
    Error::Failed(Reason::new(text).help(problem.help.as_str()))
}

impl Client<'_> {
    /// If the settings ask for it, waits for the cluster after a change of the CIB `before`.
    ///
    /// # Errors
    /// Those of [`wait`](Self::wait); [`Error::Failed`] if a resource is down since then, because an operation has failed.
    pub fn await_change(&mut self, before: &Element) -> Result<()> {
        match self.settings.wait {
            true => self.await_services(before, &BTreeSet::new(), WAIT),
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
        let deadline = Instant::now() + timeout;
        loop {
            self.wait(deadline.saturating_duration_since(Instant::now()).max(POLL))?;
            let all = self.current_problems()?;
            let outages: Vec<&Problem> = all.iter().filter(|it| is_outage(it)).collect();
            if outages.is_empty() {
                return Ok(());
            }
            let earlier = upgrade(before).map(|cib| Assessment::new(&cib, None, now()).problems);
            let earlier = earlier.unwrap_or_default();
            let is_new =
                |name: &str| !earlier.iter().any(|it| is_outage(it) && subject(it) == name);
            let is_failure =
                |name: &str| has_failed(&all, name) && (is_new(name) || expected.contains(name));
            if let Some(problem) = outages.iter().find(|it| is_failure(subject(it))) {
                return Err(missed(problem));
            }
            let Some(problem) = outages.iter().find(|it| expected.contains(subject(it))) else {
                return Ok(());
            };
            let may_follow = outages.iter().any(|it| it.code == Code::ResourceNotPromoted);
            if !may_follow || Instant::now() >= deadline {
                return Err(missed(problem));
            }
            std::thread::sleep(POLL);
        }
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
