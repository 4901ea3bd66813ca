//! Records the warnings of agents that have lasted, so that each becomes an incident.
//!
//! A *degradation* has a name, such as `degraded db`, which is the `action` of the two events that begin and end it. Times
//! are seconds of the epoch.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_client::problems::{Problem, Severity};
use crm_client::service::Service;
use crm_core::model::status::history::base;
use serde::{Deserialize, Serialize};

/// A shorter warning is part of routine work, as when a replica catches up.
const MIN_DURATION_S: i64 = 15;
/// Limits the events of one run. Recording them triggers the next run, which continues with the rest.
const MAX_EVENTS: usize = 50;

/// The result of an update.
#[derive(Debug, Default)]
pub struct Changes {
    /// The events to record in the history.
    pub events: Vec<Event>,
    /// In how many seconds the next warning will have lasted long enough.
    pub again_in: Option<i64>,
}

/// The degradations that are being followed. This is a part of the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Degradations {
    /// Since when each warning has been reported without an outage or a repair that would explain it.
    candidates: BTreeMap<String, i64>,
    /// The text of the event that will end each recorded one.
    recorded: BTreeMap<String, String>,
}

impl Degradations {
    /// Follows the present problems. `open` has the first event of each degradation that the history shows without an
    /// end. It gets one even if the ledger lacks it.
    pub fn update(
        &mut self,
        problems: &[Problem],
        services: &[Service],
        open: &[Event],
        now: i64,
    ) -> Changes {
        for first in open {
            self.recorded.entry(first.action.clone()).or_insert_with(|| end_text(&first.resource));
        }

        let mut changes = Changes::default();
        let mut present = BTreeSet::new();
        let earlier = std::mem::take(&mut self.candidates);

        for problem in problems.iter().filter(|problem| problem.severity > Severity::Notice) {
            let Some((condition, subject)) =
                problem.condition.as_ref().zip(problem.subject.as_ref())
            else {
                continue;
            };

            // The name leaves out the node, because both ends of a replication report the same fault.
            let resource = base(subject);
            let name = format!("degraded {resource}");
            present.insert(name.clone());

            let is_down = services.iter().any(|own| own.has_outage() && own.has_part(resource));
            if is_down || condition.progress.is_some() || self.recorded.contains_key(&name) {
                continue;
            }

            let since = earlier.get(&name).map_or(now, |since| now.min(*since));
            let remaining_s = since + MIN_DURATION_S - now;
            if remaining_s > 0 || changes.events.len() >= MAX_EVENTS {
                changes.again_in = changes.again_in.into_iter().chain([remaining_s.max(1)]).min();
                self.candidates.insert(name, since);
                continue;
            }

            self.recorded.insert(name.clone(), end_text(resource));
            changes.events.push(Event {
                action: name,
                resource: resource.into(),
                reason: condition.text.clone(),
                duration_ms: (now - since).unsigned_abs() * 1000,
                ..Event::new(Code::ServiceDegraded, &condition.node, problem.text.clone())
            });
        }

        let ended = self.recorded.extract_if(.., |name, _| !present.contains(name));
        for (action, text) in ended.take(MAX_EVENTS) {
            changes.events.push(Event { action, ..Event::new(Code::StateEnded, "", text) });
        }
        changes
    }
}

fn end_text(resource: &str) -> String {
    format!("the agent of {resource} no longer reports a warning")
}

#[cfg(test)]
mod tests {
    use crm_client::problems::{self, Condition};

    use super::*;

    /// The events while an agent reports a warning from 0 to `until`.
    fn recorded(until: i64, progress: Option<u8>) -> Vec<String> {
        let mut warning = Problem::new(problems::Code::ConditionWarning, "db:0", "it lags", []);
        warning.condition =
            Some(Condition { code: "lag".into(), node: "n1".into(), text: "".into(), progress });

        let mut degradations = Degradations::default();
        let mut all = Vec::new();
        for now in 0..60 {
            let problems = Vec::from_iter((now < until).then(|| warning.clone()));
            let events = degradations.update(&problems, &[], &[], now).events;
            all.extend(events.iter().map(|event| format!("{now} {} {}", event.code, event.action)));
        }
        all
    }

    #[test]
    fn only_a_lasting_warning_without_progress_is_recorded() {
        let expected = ["15 service-degraded degraded db", "40 state-ended degraded db"];

        assert_eq!(recorded(40, None), expected);
        assert_eq!(recorded(14, None), [""; 0]);
        assert_eq!(recorded(40, Some(5)), [""; 0]);
    }
}
