//! The problems that follow from the state of the services: outages, and missing or unknown protection.
//!
//! [`outages`] reports the services that are down although they should run. [`Assessment::with_protection`] takes the
//! *prediction*, which simulates the loss of each node, and gives each running service one of three results:
//!
//! - It has a *risk* if it would not survive the loss of some node. The prediction lists risks as [`Exposure`]s, each
//!   with the services that share one cause. A risk is *chosen* if it follows from the configuration or from a *hold*
//!   (an operator's temporary instruction, such as standby or a ban), and is then only a notice. A risk that a failure
//!   has caused is a warning.
//! - It has a *doubt* if the cluster would move it, but it is not known whether that would work; see [`doubts`].
//! - Otherwise it is *protected*.
//!
//! A service whose state is unknown, as during maintenance, is never protected. One that is down gets no result.
//!
//! The *evidence* of a service is shown with that result: where the service has run, and the readiness checks of other
//! nodes; see [`proof`].

mod doubts;
mod proof;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_assess::{Exposure, Protection};
use crm_core::model::status::history::base;
use crm_core::scalar::step::Step;

use self::doubts::{Doubt, Persistence};
use super::forecast::forecast;
use super::{Assessment, Code, Daemon, NO_SUBJECT, Problem, Scope, Severity, causes, steps};
use crate::describe::{ctime, node_list};
use crate::service::{LASTING_S, Risk, Service, Serving};

/// Ensures that every outage is at least a warning, and a lasting one critical, even if no other check knows its
/// reason.
pub(super) fn outages(assessment: &Assessment, now: i64, known: &[Problem]) -> Vec<Problem> {
    let reported = severities_of_outage_reports(known);
    let mut problems = Vec::new();

    for service in assessment.services.iter().filter(|service| service.has_outage()) {
        let problem = outage_problem(service, now);

        let worst_reported = service.parts.iter().filter_map(|id| reported.get(id)).max();
        let is_covered = worst_reported.is_some_and(|&severity| severity >= problem.severity);
        if !is_covered {
            problems.push(problem);
        }
    }
    problems
}

/// The highest severity among the problems that already stand for an outage of each resource, by its ID.
///
/// Every critical problem of a resource counts. Of the warnings only `ResourceStarting` does, which means that the
/// resource is down and the cluster is bringing it up.
fn severities_of_outage_reports(problems: &[Problem]) -> BTreeMap<String, Severity> {
    let mut reported = BTreeMap::new();

    for problem in problems.iter().filter(|problem| problem.scope == Scope::Resource) {
        if problem.severity == Severity::Critical || problem.code == Code::ResourceStarting {
            // Only a problem of the whole cluster has no subject.
            let id = base(problem.subject.as_deref().unwrap_or_default());
            let worst = reported.entry(id.to_string()).or_insert(problem.severity);
            *worst = problem.severity.max(*worst);
        }
    }
    reported
}

fn outage_problem(service: &Service, now: i64) -> Problem {
    let name = &service.name;
    let reason = service.reason.as_deref().unwrap_or_default();
    let step = Step::inspect(format!("crm why {name}"), "shows what the cluster does about it");

    // An outage whose beginning is not known counts as new.
    let duration_s = service.since.map_or(0, |since| now.saturating_sub(since));
    if duration_s >= LASTING_S {
        let since = ctime(now - duration_s);
        let text = format!("{name} has been down since {since} or earlier: {reason}");
        Problem::new(Code::ServiceDown, name, text, [step])
    } else {
        Problem::new(Code::ServiceInterrupted, name, format!("{name} is down: {reason}"), [step])
    }
}

impl Assessment {
    /// Adds what needs a simulation: how an outage could be ended, and whether each service is protected. In a large
    /// cluster the latter stays unknown if the coordinator's prediction is
    /// out of date, and a new one takes longer than `budget`.
    #[must_use]
    pub fn with_protection(mut self, daemon: Option<&Daemon>, budget: Duration) -> Assessment {
        // A CIB file, or a daemon that has not returned its state, leaves the protection unknown.
        let Some(daemon) = daemon.filter(|daemon| daemon.state().is_some()) else { return self };
        self.advise_ways_back();

        // If nothing runs, there is nothing to protect, and the prediction is skipped. A service that is down still
        // has evidence: where it has run, and what the nodes lack.
        if self.services.iter().all(|service| service.serving == Serving::Down) {
            proof::set_evidence(&mut self, &daemon.observed, None);
            return self;
        }

        // The forecast is the prediction in the form in which it is cached. Its result is an error if it has failed.
        let forecast = forecast(&self, daemon, budget);
        let protection = match &forecast {
            Some(forecast) => forecast.result.as_ref().map_err(String::as_str),
            None => Err("the coordinator has yet to simulate the latest change"),
        };
        proof::set_evidence(&mut self, &daemon.observed, protection.ok());

        match protection {
            Ok(protection) => {
                self.add_risks(protection);
                self.report_unfenceable_nodes(protection);
                self.judge_services_without_risk();
                proof::judge_fencing_tests(&mut self.services, daemon);
            }
            Err(reason) => self.report_missing_prediction(reason),
        }

        let mut problems = std::mem::take(&mut self.problems);
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        causes::link(&self, &mut problems);
        Assessment { forecast, problems, ..self }
    }

    /// Marks the protection of all services that are up as unknown.
    fn report_missing_prediction(&mut self, reason: &str) {
        for service in self.services.iter_mut().filter(|service| service.serving == Serving::Up) {
            service.evidence.doubt = Some(reason.into());
        }

        let step = Step::inspect("crm assess", "simulates all failures");
        self.problems.push(protection_unknown("the services", reason, vec![step]));
    }

    /// Decides whether the services without a risk are protected. They are if they run, and there is no doubt about
    /// them.
    fn judge_services_without_risk(&mut self) {
        let mut doubts = doubts::by_service(self, self.cluster.now.epoch);
        let mut doubted: BTreeMap<Doubt, Vec<&str>> = BTreeMap::new();

        for service in self.services.iter_mut().filter(|service| service.risk.is_none()) {
            if service.serving == Serving::Down {
                continue;
            }

            if !service.is_running() {
                // Its state is unknown, as during maintenance, a probe or a restart of the daemon. That is
                // reported as a problem of its own.
                service.protected = Some(false);
            } else if let Some(doubt) = doubts.remove(&service.name) {
                service.evidence.doubt = Some(doubt.text.clone());
                service.evidence.is_doubt_permanent = doubt.persistence == Persistence::Permanent;
                doubted.entry(doubt).or_default().push(&service.name);
            } else {
                service.protected = Some(true);
                proof::judge_failover_test(service, &self.schedule.plan);
            }
        }

        // Services with the same doubt share one problem.
        for (doubt, names) in doubted {
            // A transient doubt is about to end by itself.
            if doubt.persistence == Persistence::Transient {
                continue;
            }

            let names = node_list(names, ", ");
            self.problems.push(protection_unknown(&names, &doubt.text, doubt.steps));
        }
    }

    /// Marks the exposed services as not protected, and adds a problem for each exposure.
    fn add_risks(&mut self, protection: &Protection) {
        let mut without_risk: BTreeMap<String, &mut Service> = self
            .services
            .iter_mut()
            .filter(|service| service.serving != Serving::Down)
            .map(|service| (service.name.clone(), service))
            .collect();

        // A service gets only its first risk, so the risks that result from a failure precede the chosen ones.
        let mut exposures: Vec<&Exposure> = protection.exposures.iter().collect();
        exposures.sort_by_key(|exposure| exposure.is_chosen);

        for exposure in exposures {
            let risk = risk(exposure);

            let mut reported = BTreeSet::new();
            for name in &exposure.services {
                let Some(service) = without_risk.remove(name) else { continue };
                service.protected = Some(false);
                service.risk = Some(risk.clone());

                // The problem leaves out a service whose state is unknown, because the cause of that, such as
                // maintenance, is reported on its own.
                if service.is_running() {
                    reported.insert(name.as_str());
                }
            }

            // A problem has one subject, so the first service stands for all that its text names.
            let Some(&first) = reported.first() else { continue };
            let related = reported.iter().skip(1).map(ToString::to_string).collect();
            let text = format!("{} would not survive {}", node_list(reported, ", "), risk.text);
            let code = if risk.chosen { Code::ServiceUnprotected } else { Code::ProtectionLost };
            self.problems.push(Problem { related, ..Problem::new(code, first, text, risk.steps) });
        }
    }

    /// Adds a problem for each node that cannot be fenced because a device has failed its test.
    fn report_unfenceable_nodes(&mut self, protection: &Protection) {
        for (node, reason) in &protection.unfenceable {
            let is_reported = self.problems.iter().any(|problem| {
                problem.code == Code::NodeNotFenceable && problem.is_about(Scope::Node, node)
            });
            if !is_reported {
                let test = steps::test_fencing()
                    .after("repair the device, or correct its address or password");
                self.problems.push(Problem::new(Code::NodeNotFenceable, node, reason, [test]));
            }
        }
    }
}

fn protection_unknown(services: &str, reason: &str, steps: Vec<Step>) -> Problem {
    let text =
        format!("it is not known whether {services} would survive the loss of a node: {reason}");
    Problem::new(Code::ProtectionUnknown, NO_SUBJECT, text, steps)
}

/// Puts an exposure into words.
fn risk(exposure: &Exposure) -> Risk {
    let failures = match exposure.failures.len() {
        1 | 2 => exposure.failures.join(" or "),
        count => format!("one of {count} nodes fails"),
    };

    let mut steps = exposure.steps.clone();
    steps.push(Step::inspect("crm assess", "has the details"));

    Risk {
        text: format!("if {failures}: {}", exposure.reasons.join("; ")),
        steps,
        chosen: exposure.is_chosen,
    }
}

#[cfg(test)]
mod tests;
