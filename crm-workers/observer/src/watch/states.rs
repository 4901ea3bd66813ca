//! Follows the states of the services over time, and decides which have lasted long enough to be recorded.
//! Times are seconds of the epoch.

use std::collections::BTreeMap;

use crm_api::event::{self, Code as EventCode};
use crm_api::proto::Event;
use crm_client::describe::node_list;
use crm_client::problems::{Code, Problem, Scope, Severity};
use crm_client::service::{Bulletin, Service, Serving};
use crm_core::model::status::history::base;
use serde::{Deserialize, Serialize};

/// A shorter state is part of routine work, as when a replica catches up or waits for its promotion score.
const HOLD_S: i64 = 15;
/// The same for a service that no node may run, which waits for nothing.
const STRANDED_HOLD_S: i64 = 5;
/// The most services that one event names.
const MAX_NAMES: usize = 200;
/// The most events of one run. Recording them causes the next one.
const MAX_EVENTS: usize = 50;
/// A state may have begun this long before the run that sees it.
const LAG_S: i64 = 10;

pub struct Situation<'a> {
    pub services: &'a [Service],
    pub problems: &'a [Problem],
    pub is_idle: bool,
    pub is_quorate: bool,
    pub now: i64,
}

#[derive(Debug, Default)]
pub struct Changes {
    pub events: Vec<Event>,
    pub again_in: Option<i64>,
}

impl Changes {
    /// If the answer is no, the next run is due when it would be yes.
    fn has_lasted(&mut self, since: i64, length: i64, now: i64) -> bool {
        let left = since + length - now;
        self.again_in = self.again_in.into_iter().chain((left > 0).then_some(left)).min();
        left <= 0
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct States {
    /// Since when each service has been down, or unknown.
    down: BTreeMap<String, i64>,
    unknown: BTreeMap<String, i64>,
    /// Since when each state has qualified for the history, by its name.
    candidates: BTreeMap<String, i64>,
    /// The text of the event that will end each recorded state.
    recorded: BTreeMap<String, String>,
}

/// A state that belongs into the history if it lasts.
struct Candidate {
    event: Event,
    hold_s: i64,
    /// Its beginning, if that precedes the time from which it qualifies.
    since: Option<i64>,
    /// Otherwise it only continues a state that is recorded already.
    qualifies: bool,
    ending: String,
}

/// Keeps the times of the names that remain, and adds the new ones.
fn follow<'a>(times: &mut BTreeMap<String, i64>, current: impl Iterator<Item = (&'a String, i64)>) {
    *times = current
        .map(|(name, first)| {
            (name.clone(), times.get(name).map_or(first, |known| first.min(*known)))
        })
        .collect();
}

fn names<'a>(all: impl IntoIterator<Item = &'a String>) -> String {
    node_list(all.into_iter().map(String::as_str), ", ")
}

impl States {
    /// `open` are the states that the history has without an end.
    pub fn update(&mut self, situation: &Situation<'_>, open: &[Event]) -> Changes {
        let Situation { services, now, .. } = *situation;
        let is_wanted = |name: &String| services.iter().any(|own| own.name == *name && own.wanted);
        let given_up = Vec::from_iter(self.down.keys().filter(|name| !is_wanted(name)).cloned());

        let down = services.iter().filter(|service| service.has_outage());
        follow(
            &mut self.down,
            down.map(|service| (&service.name, service.since.unwrap_or(now).min(now))),
        );

        // The lack of a monitor is permanent, so it is no state with a beginning and an end.
        let is_unknown =
            |service: &&Service| service.serving == Serving::Unknown && !service.lacks_monitor;
        follow(
            &mut self.unknown,
            services.iter().filter(is_unknown).map(|service| (&service.name, now)),
        );

        // A minority does not know what the other nodes run.
        let mut changes = Changes::default();
        if situation.is_quorate {
            self.record_given_up(given_up, &mut changes);
            let is_running =
                |first: &&Event| changes.events.iter().all(|end| end.action != first.action);
            let open = Vec::from_iter(open.iter().filter(is_running));
            self.record(situation, &open, &mut changes);
        }
        changes
    }

    /// Dates the outages as the history does, in milliseconds. The ledger may be from the other side of a partition, or
    /// from before a blackout.
    pub fn date_outages(&mut self, down_since: &BTreeMap<&str, u64>) {
        for (name, since) in &mut self.down {
            let noticed =
                down_since.get(name.as_str()).and_then(|ms| i64::try_from(ms / 1000).ok());
            *since = noticed.unwrap_or(*since);
        }
    }

    pub fn publish(&self, bulletin: &mut Bulletin) {
        (bulletin.down_since, bulletin.unknown_since) = (self.down.clone(), self.unknown.clone());
    }

    /// Ends the outages of services that were disabled or deleted instead of repaired. Only these ends name their service.
    fn record_given_up(&mut self, services: Vec<String>, changes: &mut Changes) {
        for resource in services.into_iter().take(MAX_EVENTS) {
            let action = outage_name(&resource);
            self.recorded.remove(&action);

            let text = format!("{resource} is no longer meant to run");
            changes.events.push(Event {
                action,
                resource,
                ..Event::new(EventCode::StateEnded, "", text)
            });
        }
    }

    fn record(&mut self, it: &Situation<'_>, open: &[&Event], changes: &mut Changes) {
        let outages = it
            .services
            .iter()
            .filter_map(|service| Some(outage(it, service, *self.down.get(&service.name)?)));
        let conditions = it.problems.iter().filter_map(|problem| condition(it, problem));
        let all: BTreeMap<String, Candidate> =
            outages.chain(conditions).chain(self.unmonitored(it)).collect();
        follow(
            &mut self.candidates,
            all.iter().filter(|(_, own)| own.qualifies).map(|(name, _)| (name, it.now)),
        );
        for first in open {
            self.recorded
                .entry(first.action.clone())
                .or_insert_with(|| format!("this has ended: {}", first.text));
        }
        for (action, text) in
            self.recorded.extract_if(.., |name, _| !all.contains_key(name)).take(MAX_EVENTS)
        {
            changes.events.push(Event { action, ..Event::new(EventCode::StateEnded, "", text) });
        }
        for (action, Candidate { event, hold_s, since, ending, .. }) in all {
            let Some(&qualified) =
                self.candidates.get(&action).filter(|_| !self.recorded.contains_key(&action))
            else {
                continue;
            };
            if changes.events.len() < MAX_EVENTS && changes.has_lasted(qualified, hold_s, it.now) {
                let duration_ms = (it.now - since.unwrap_or(qualified)).unsigned_abs() * 1000;
                self.recorded.insert(action.clone(), ending);
                changes.events.push(Event { action, duration_ms, ..event });
            }
        }
    }

    /// The services that became unknown together are one state. If some of them are monitored again, the rest is a new one.
    fn unmonitored(&self, it: &Situation<'_>) -> Vec<(String, Candidate)> {
        let mut by_time: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for (name, since) in &self.unknown {
            by_time.entry(*since).or_default().push(name.clone());
        }

        let mut all = Vec::new();
        for (since, services) in &by_time {
            for services in services.chunks(MAX_NAMES) {
                let text = format!("not monitored: {}", names(services));
                let candidate = Candidate {
                    event: Event {
                        active: services.to_vec(),
                        ..Event::new(EventCode::Unmonitored, "", text)
                    },
                    hold_s: 0,
                    since: Some(since - LAG_S),
                    qualifies: it.is_idle,
                    ending: format!("the monitoring of {} has changed", names(services)),
                };
                let identity = event::id(format_args!("{services:?}"));
                all.push((format!("unmonitored {identity:x}"), candidate));
            }
        }
        all
    }
}

fn outage_name(service: &str) -> String {
    format!("down {service}")
}

fn outage(situation: &Situation<'_>, service: &Service, since: i64) -> (String, Candidate) {
    let name = &service.name;
    let explains = |problem: &&Problem| {
        (problem.scope, problem.severity) == (Scope::Resource, Severity::Critical)
            && problem.code != Code::ServiceDown
            && problem.subject.as_ref().is_some_and(|id| service.has_part(id))
    };
    let cause = situation.problems.iter().find(explains);
    let is_stranded = cause.is_some_and(|problem| problem.code == Code::ResourceStopped);
    let reason =
        cause.map(|problem| &problem.text).or(service.reason.as_ref()).cloned().unwrap_or_default();

    let event = Event::new(EventCode::ServiceDown, "", format!("{name} is down: {reason}"));
    let candidate = Candidate {
        event: Event { resource: name.clone(), reason, active: service.parts.clone(), ..event },
        hold_s: if is_stranded { STRANDED_HOLD_S } else { HOLD_S },
        since: Some(since),
        qualifies: situation.is_idle,
        ending: format!("the outage of {name} is no longer reported"),
    };
    (outage_name(name), candidate)
}

fn condition(it: &Situation<'_>, problem: &Problem) -> Option<(String, Candidate)> {
    let (condition, resource) = (problem.condition.as_ref()?, base(problem.subject.as_deref()?));
    let is_outage = it.services.iter().any(|it| it.has_outage() && it.has_part(resource));
    let event = Event::new(EventCode::ServiceDegraded, &condition.node, problem.text.clone());
    let candidate = Candidate {
        event: Event { resource: resource.into(), reason: condition.text.clone(), ..event },
        hold_s: HOLD_S,
        since: None,
        // A repair that makes progress is no new failure.
        qualifies: !is_outage && condition.progress.is_none(),
        ending: format!("the agent of {resource} no longer reports a warning"),
    };
    // Both ends of a replication report the same fault.
    (problem.severity > Severity::Notice).then(|| (format!("degraded {resource}"), candidate))
}

#[cfg(test)]
mod tests {
    use crm_client::service::Risk;

    use super::*;

    fn web(serving: Serving, chosen: Option<bool>) -> Service {
        let risk =
            chosen.map(|chosen| Risk { text: "if n1 fails".into(), help: String::new(), chosen });
        let protected = (serving == Serving::Up).then_some(risk.is_none());
        Service {
            name: "web".into(),
            serving,
            since: None,
            reason: None,
            wanted: true,
            protected,
            risk,
            evidence: Default::default(),
            lacks_monitor: false,
            is_stopped_indirectly: false,
            parts: Vec::new(),
        }
    }

    /// What is recorded and sent while the service goes through these phases. A run happens only when it is due.
    fn play(is_idle: bool, phases: &[(i64, Service)]) -> Vec<String> {
        let (mut stored, mut all, mut begin) = ("{}".to_string(), Vec::new(), 0);
        for (length, service) in phases {
            let mut next = Some(begin);
            while let Some(now) = next.filter(|now| *now < begin + length) {
                let mut states: States = serde_json::from_str(&stored).unwrap();
                let it = Situation {
                    services: std::slice::from_ref(service),
                    problems: &[],
                    is_idle,
                    is_quorate: true,
                    now,
                };
                let Changes { events, again_in } = states.update(&it, &[]);
                let texts = events.into_iter().map(|it| it.code);
                all.extend(texts.map(|text| format!("{now} {text}")));
                (stored, next) =
                    (serde_json::to_string(&states).unwrap(), again_in.map(|wait| now + wait));
            }
            begin += length;
        }
        all
    }

    #[test]
    fn routine_work_is_silent() {
        let phases = [
            (14, web(Serving::Down, None)),
            (900, web(Serving::Up, Some(true))),
            (14, web(Serving::Up, Some(false))),
            (9, web(Serving::Up, None)),
        ];
        assert_eq!(play(true, &phases), [""; 0]);
    }

    #[test]
    fn only_a_service_without_a_node_is_recorded() {
        let outage = |length| [(length, web(Serving::Down, None)), (9, web(Serving::Up, None))];
        assert_eq!(play(false, &outage(80)), [""; 0]);
        assert_eq!(play(true, &outage(40)), ["15 service-down", "40 state-ended"]);
    }

    fn update(
        states: &mut States,
        service: &Service,
        problems: &[Problem],
        now: i64,
    ) -> Vec<Event> {
        let services = std::slice::from_ref(service);
        states
            .update(&Situation { services, problems, is_idle: true, is_quorate: true, now }, &[])
            .events
    }

    #[test]
    fn a_service_that_no_node_may_run_is_recorded_after_a_few_seconds() {
        let service = Service { parts: vec!["web".into()], ..web(Serving::Down, None) };
        let problems = [Problem::new(Code::ResourceStopped, "web", "web runs nowhere", "")];

        let mut states = States::default();
        let counts = [2, 7].map(|now| update(&mut states, &service, &problems, now).len());
        assert_eq!(counts, [0, 1]);
    }

    #[test]
    fn only_the_end_of_an_outage_that_is_given_up_names_the_service() {
        let disabled = Service { wanted: false, ..web(Serving::Down, None) };
        for (next, resource) in [(disabled, "web"), (web(Serving::Up, None), "")] {
            let mut states = States::default();
            for now in [0, 20] {
                update(&mut states, &web(Serving::Down, None), &[], now);
            }

            let events = update(&mut states, &next, &[], 30);
            let ends = events.iter().map(|end| (end.action.as_str(), end.resource.as_str()));
            assert_eq!(Vec::from_iter(ends), [("down web", resource)]);
        }
    }

    #[test]
    fn the_history_dates_an_outage_whatever_the_ledger_has() {
        for first_seen in [86, 160] {
            let mut states = States::default();
            update(&mut states, &web(Serving::Down, None), &[], first_seen);
            states.date_outages(&[("web", 100_400), ("other", 1000)].into());

            let mut bulletin = Bulletin::default();
            states.publish(&mut bulletin);
            assert_eq!(bulletin.down_since, [("web".into(), 100)].into());
        }
    }
}
