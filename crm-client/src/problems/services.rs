//! The problems that follow from the state of the services, whether or not another check knows their reason.

mod doubts;
mod proof;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_assess::{Exposure, Protection};
use crm_core::model::status::history::base;

use self::doubts::{Doubt, Term};
use super::code::MEMBERSHIP;
use super::forecast::forecast;
use super::{Assessment, Cause, Code, Daemon, Problem, Scope, Severity};
use crate::describe::{ctime, node_list};
use crate::service::{LASTING_S, Risk, Serving};

/// Makes every outage at least a warning, and a lasting one critical.
pub(super) fn outages(it: &Assessment, now: i64, all: &mut Vec<Problem>) {
    let mut reported: BTreeMap<String, Severity> = BTreeMap::new();
    for problem in all.iter().filter(|it| it.scope == Scope::Resource) {
        if problem.severity == Severity::Critical || problem.code == Code::ResourceStarting {
            let known = reported.entry(base(problem.subject.as_deref().unwrap_or_default()).into());
            let known = known.or_insert(problem.severity);
            *known = problem.severity.max(*known);
        }
    }
    for service in it.services.iter().filter(|it| it.has_outage()) {
        let (name, reason) = (&service.name, service.reason.as_deref().unwrap_or_default());
        let seconds = service.since.map_or(0, |since| now.saturating_sub(since));
        let (code, text) = match seconds >= LASTING_S {
            true => (
                Code::ServiceDown,
                format!("{name} has been down since {} or earlier: {reason}", ctime(now - seconds)),
            ),
            false => (Code::ServiceInterrupted, format!("{name} is down: {reason}")),
        };
        if service.parts.iter().filter_map(|id| reported.get(id)).max() < Some(&code.severity()) {
            all.push(Problem::new(
                code,
                name,
                text,
                format!("'crm why {name}' shows what the cluster does about it"),
            ));
        }
    }
}

impl Assessment {
    /// Adds whether each service is protected. In a large cluster that stays unknown if the coordinator's prediction is out
    /// of date, and a new one takes longer than `budget`.
    #[must_use]
    pub fn with_protection(mut self, daemon: Option<&Daemon>, budget: Duration) -> Assessment {
        let Some(daemon) = daemon.filter(|daemon| daemon.state().is_some()) else { return self };
        if self.services.iter().all(|service| service.serving == Serving::Down) {
            proof::collect(&mut self, &daemon.observed, None);
            return self;
        }

        let forecast = forecast(&self, daemon, budget);
        let protection = match &forecast {
            Some(forecast) => forecast.result.as_ref().map_err(String::as_str),
            None => Err("the coordinator has yet to simulate the latest change"),
        };
        proof::collect(&mut self, &daemon.observed, protection.ok());

        match protection {
            Ok(protection) => {
                self.apply(protection);
                self.conclude();
            }
            Err(reason) => self.lack_prediction(reason),
        }

        self.problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        Assessment { forecast, ..self }
    }

    fn lack_prediction(&mut self, reason: &str) {
        for service in self.services.iter_mut().filter(|service| service.serving == Serving::Up) {
            service.evidence.doubt = Some(reason.into());
        }

        let help = "'crm assess' simulates all failures";
        self.problems.push(protection_unknown("the services", reason, help));
    }

    /// Decides about the services that the prediction has left without a risk. Only one without a doubt is protected.
    fn conclude(&mut self) {
        let mut doubts = doubts::all(self, self.cluster.now.epoch);
        let mut doubted: BTreeMap<Doubt, Vec<&str>> = BTreeMap::new();

        for service in self.services.iter_mut().filter(|service| service.risk.is_none()) {
            if service.serving == Serving::Down {
                continue;
            }

            if !service.is_running() {
                // The hold, the probe or the restart has a problem of its own.
                service.protected = Some(false);
            } else if let Some(doubt) = doubts.remove(&service.name) {
                service.evidence.doubt = Some(doubt.text.clone());
                service.evidence.is_doubt_permanent = doubt.term == Term::Permanent;
                doubted.entry(doubt).or_default().push(&service.name);
            } else {
                service.protected = Some(true);
                proof::judge_test(service);
            }
        }

        for (doubt, names) in doubted.into_iter().filter(|(doubt, _)| doubt.term != Term::Passing) {
            let names = node_list(names, ", ");
            self.problems.push(protection_unknown(&names, &doubt.text, &doubt.help));
        }
    }

    /// Adds the risks.
    fn apply(&mut self, protection: &Protection) {
        let running = self.services.iter_mut().filter(|it| it.serving != Serving::Down);
        let mut running: BTreeMap<String, _> = running.map(|it| (it.name.clone(), it)).collect();
        let absence = self
            .problems
            .iter()
            .find(|it| MEMBERSHIP.contains(&it.code) && it.cause.is_none())
            .map(Cause::of);
        let mut exposures = Vec::from_iter(&protection.exposures);
        exposures.sort_by_key(|it| it.is_chosen);
        for exposure in exposures {
            let (risk, mut names) = (risk(exposure), BTreeSet::new());
            for name in &exposure.services {
                let Some(service) = running.remove(name) else { continue };
                (service.protected, service.risk) = (Some(false), Some(risk.clone()));
                // The hold that has ended its monitoring has a notice of its own.
                names.extend(service.is_running().then_some(name.as_str()));
            }
            let Some(&first) = names.first() else { continue };
            let code = if risk.chosen { Code::ServiceUnprotected } else { Code::ProtectionLost };
            let text = format!("{} would not survive {}", node_list(names, ", "), risk.text);
            let cause = absence.clone().filter(|_| !risk.chosen);
            self.problems.push(Problem { cause, ..Problem::new(code, first, text, risk.help) });
        }
        for (node, reason) in &protection.unfenceable {
            if !self
                .problems
                .iter()
                .any(|it| it.code == Code::NodeNotFenceable && it.is_about(Scope::Node, node))
            {
                let help = "repair the device, then run 'crm cluster fence-test'";
                self.problems.push(Problem::new(Code::NodeNotFenceable, node, reason, help));
            }
        }
    }
}

fn protection_unknown(services: &str, reason: &str, help: &str) -> Problem {
    let text =
        format!("it is not known whether {services} would survive the loss of a node: {reason}");
    Problem::new(Code::ProtectionUnknown, "", text, help)
}

fn risk(exposure: &Exposure) -> Risk {
    let Exposure { failures, reasons, remedies, is_chosen, .. } = exposure;
    let failures = match &failures[..] {
        [_] | [_, _] => failures.join(" or "),
        all => format!("one of {} nodes fails", all.len()),
    };
    let step = |remedy: &String| match remedy.starts_with("crm ") && !remedy.contains(',') {
        true => format!("run '{remedy}'"),
        false => remedy.clone(),
    };
    let steps: Vec<String> =
        remedies.iter().map(step).chain(["'crm assess' has the details".into()]).collect();
    Risk {
        text: format!("if {failures}: {}", reasons.join("; ")),
        help: steps.join("; "),
        chosen: *is_chosen,
    }
}

#[cfg(test)]
mod tests;
