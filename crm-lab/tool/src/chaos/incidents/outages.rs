//! Compares the reported outages with what the observer saw.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;

use super::answer::Outage;
use crate::chaos::observer::{Condition, Sighting, Stretch};
use crate::chaos::upkeep::limits;
use crate::node::Role;

/// Reports have whole milliseconds.
const ROUNDING_MS: u64 = 2;
/// A stand-in has its role during the whole action, and the result is recorded later still. A lower bound may exceed
/// what was seen by this much, in addition to the configured durations and a stall of the machine.
const AGENT_TIME: Duration = Duration::from_secs(1);

/// A top-level resource.
#[derive(Clone, Debug)]
pub struct Service {
    pub name: String,
    pub is_clone: bool,
    /// It is down while one of these is held nowhere.
    pub roles: Vec<Role>,
    /// It runs twice while one of these is held more often.
    pub limits: BTreeMap<Role, usize>,
    /// The sum of the configured durations of its actions.
    pub action_time: Duration,
}

/// The services that have the roles in `baseline`.
pub fn services(
    cib: &Element,
    baseline: &BTreeMap<Role, usize>,
    action_time: impl Fn(&str) -> Duration,
) -> Vec<Service> {
    let limits = limits(cib);
    let describe = |resource: &Element| {
        let is_own = |role: &Role| resource.find_id(&role.resource).is_some();
        let roles = Vec::from_iter(baseline.keys().filter(|role| is_own(role)).cloned());
        let primitives = roles.iter().filter(|role| !role.promoted);
        let action_time = primitives.map(|role| action_time(&role.resource)).sum();
        let limits = limits.iter().filter(|(role, _)| is_own(role));
        (!roles.is_empty()).then_some(Service {
            name: resource.id()?.to_owned(),
            is_clone: matches!(resource.name(), "clone" | "master"),
            roles,
            limits: limits.map(|(role, limit)| (role.clone(), *limit)).collect(),
            action_time,
        })
    };
    let resources = cib.at(&["configuration", "resources"]);
    resources.into_iter().flat_map(Element::children).filter_map(describe).collect()
}

impl Service {
    /// Whether it is down, if only hosts in a condition up to `worst` count.
    pub fn is_down(&self, sightings: &[Sighting], worst: Condition) -> bool {
        self.roles.iter().any(|role| count(sightings, role, worst) == 0)
    }

    fn runs_twice(&self, sightings: &[Sighting], worst: Condition) -> bool {
        self.limits.iter().any(|(role, limit)| count(sightings, role, worst) > *limit)
    }
}

fn count(sightings: &[Sighting], role: &Role, worst: Condition) -> usize {
    sightings.iter().filter(|it| it.role == *role && it.condition <= worst).count()
}

/// What the observer saw during one fault.
pub struct Observed {
    /// When it started, since the epoch.
    pub start: Duration,
    pub stretches: Vec<Stretch>,
    pub stall: Duration,
}

impl Observed {
    fn ms(&self, time: Duration) -> u64 {
        milliseconds(self.start + time)
    }

    /// The periods in which something certainly held: from the first scan that saw it to the last.
    fn certain(&self, holds: impl Fn(&[Sighting]) -> bool) -> Vec<(u64, u64)> {
        let runs = self.stretches.split(|stretch| !holds(&stretch.sightings));
        let periods =
            runs.filter_map(|run| Some((self.ms(run.first()?.first), self.ms(run.last()?.last))));
        periods.filter(|(from, to)| from < to).collect()
    }

    /// The longest time for which something can have held: all but the periods in which it certainly did not.
    fn possible_ms(&self, holds: impl Fn(&[Sighting]) -> bool) -> u64 {
        let span = self.stretches.last().map_or(0, |last| milliseconds(last.last.max(last.first)));
        span.saturating_sub(total(&self.certain(|sightings| !holds(sightings))))
    }
}

pub fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn total(periods: &[(u64, u64)]) -> u64 {
    periods.iter().map(|(from, to)| to - from).sum()
}

/// How long one service was down, or ran twice, because of one fault.
#[derive(Debug)]
pub struct Comparison {
    pub service: String,
    /// `down` or `ran-twice`.
    pub kind: &'static str,
    pub observed_ms: u64,
    pub at_least_ms: u64,
    pub at_most_ms: u64,
    /// How the report contradicts the observation.
    pub error: Option<String>,
}

/// A comparison for everything that was observed or reported.
pub fn compare(services: &[Service], observed: &Observed, reported: &[&Outage]) -> Vec<Comparison> {
    let mut all = Vec::new();
    for service in services {
        let slack = milliseconds(AGENT_TIME + service.action_time + observed.stall);
        // Nobody can tell from outside whether a paused or separated host serves, nor whether a paused one runs twice.
        let down = (
            "down",
            observed.certain(|it| service.is_down(it, Condition::Paused)),
            observed.possible_ms(|it| service.is_down(it, Condition::Normal)),
        );
        let twice = (
            "ran-twice",
            observed.certain(|it| service.runs_twice(it, Condition::Separated)),
            observed.possible_ms(|it| service.runs_twice(it, Condition::Paused)),
        );
        for (kind, certain, possible_ms) in [down, twice] {
            let own = reported.iter().filter(|it| it.service == service.name && it.kind == kind);
            let own = Vec::from_iter(own.copied());
            if certain.is_empty() && own.is_empty() {
                continue;
            }
            let (observed_ms, service) = (total(&certain), service.name.clone());
            let at_least_ms = own.iter().map(|outage| outage.at_least_ms).sum();
            let at_most_ms = own.iter().map(|outage| outage.at_most_ms).sum();
            let error = if own.is_empty() {
                Some("it is not reported".to_owned())
            } else if own.iter().any(|outage| outage.ended.is_none()) {
                Some("the report says that it has not ended".to_owned())
            } else if at_least_ms > possible_ms + slack {
                Some(format!("it cannot have lasted longer than {possible_ms} ms"))
            } else if at_most_ms + ROUNDING_MS * (certain.len() as u64) < observed_ms {
                Some("it lasted longer than the upper bound".to_owned())
            } else {
                certain.iter().find_map(|period| uncovered(*period, &own))
            };
            all.push(Comparison { service, kind, observed_ms, at_least_ms, at_most_ms, error });
        }
    }
    all
}

/// Describes the first part of an observed period that lies outside the bounds of all reported outages.
fn uncovered((from, to): (u64, u64), reported: &[&Outage]) -> Option<String> {
    let bounds = reported.iter().filter_map(|it| Some((it.began.earliest_ms, it.ended?.latest_ms)));
    let mut bounds = Vec::from_iter(bounds);
    bounds.sort_unstable();
    let (mut covered, mut gap_end) = (from, to);
    for (earliest, latest) in bounds {
        if earliest > covered + ROUNDING_MS {
            gap_end = earliest.min(to);
            break;
        }
        covered = covered.max(latest);
    }
    (covered + ROUNDING_MS < to).then(|| {
        format!(
            "{} ms of it, from {covered} ms of the epoch, are outside the reported times",
            gap_end - covered
        )
    })
}
