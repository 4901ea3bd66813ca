//! Follows the states of the services over time, and decides which have lasted long enough to be recorded in the event
//! history. The analysis of incidents (`crm_client::incident`) reads those events to compute downtimes.
//!
//! A *state* is an outage, a warning from a resource's agent, or a period in which services are not monitored. Each has
//! a name, such as `down web`, which is the `action` of its events. Each run of the watch calls [`States::update`], and
//! a state passes through these stages:
//!
//! 1. It is a [`Candidate`] in every run in which it is present.
//! 2. It *qualifies* while it is not explained by work in progress. An outage, for example, qualifies only while the
//!    cluster is idle. If it stops qualifying, its time starts again.
//! 3. It is *recorded* with an event once it has qualified for its *minimum duration*.
//! 4. A second event ends it when it is no longer present.
//!
//! Two times matter. The time since which a state has qualified (`States::qualified_since`) alone decides *when* it is
//! recorded. Its beginning *dates* the event, whose `duration_ms` reaches back to it:
//!
//! | State              | Beginning                                           |
//! | ------------------ | --------------------------------------------------- |
//! | outage             | its time in `States::down`                          |
//! | unmonitored period | its time in `States::unknown`, less [`LAG_S`]       |
//! | agent's warning    | its time in `States::qualified_since`               |
//!
//! For example, a service goes down at 100, and the cluster is idle from 130. The outage is recorded at 145, with a
//! duration of 45 s.
//!
//! A service is *unmonitored* if it is [`Serving::Unknown`], unless that is because it lacks a monitor. The ledger and
//! the bulletin call the same services *unknown*.
//!
//! [`States`] is kept between the runs in the [ledger](super::ledger), whose *bulletin* is the part that clients read.
//! Times are seconds of the epoch.

use std::collections::BTreeMap;

use crm_api::event::{self, Code as EventCode};
use crm_api::proto::Event;
use crm_client::describe::node_list;
use crm_client::problems::{Code, Problem, Scope, Severity};
use crm_client::service::{Bulletin, Service, Serving};
use crm_core::model::status::history::base;
use serde::{Deserialize, Serialize};

/// How long a state has to last to be recorded. A shorter one is part of routine work, as when a replica catches up or
/// waits for its promotion score.
const MIN_DURATION_S: i64 = 15;
/// The minimum duration for a *stranded* service, which no node may run. It is shorter, because such a service is not
/// waiting for anything.
const STRANDED_MIN_DURATION_S: i64 = 5;
/// The maximum number of services that one event names.
const MAX_NAMES: usize = 200;
/// Limits the events of one run. Recording them triggers the next run, which continues with the rest.
const MAX_EVENTS: usize = 50;
/// A state may have begun this long before the run that sees it, because a run waits up to 10 s for a quiet cluster.
///
/// An unmonitored state is backdated by this much, so that the unmonitored period is not understated. An outage does
/// not need that, because the CIB usually has its beginning.
const LAG_S: i64 = 10;
/// The node of an event that is not about any one node.
const NO_NODE: &str = "";

/// The cluster as one run of the watch sees it.
pub struct Situation<'a> {
    pub services: &'a [Service],
    pub problems: &'a [Problem],
    pub is_idle: bool,
    pub is_quorate: bool,
    pub now: i64,
}

/// The result of an update.
#[derive(Debug, Default)]
pub struct Changes {
    /// The events to record in the history.
    pub events: Vec<Event>,
    /// In how many seconds the next candidate will have lasted long enough.
    pub again_in: Option<i64>,
}

impl Changes {
    /// Requests another run in `seconds` at the latest.
    fn run_again_in(&mut self, seconds: i64) {
        self.again_in = Some(self.again_in.map_or(seconds, |earlier| earlier.min(seconds)));
    }
}

/// The states that are being followed. This is a part of the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct States {
    /// Since when each service with an outage has been down.
    down: BTreeMap<String, i64>,
    /// Since when each unmonitored service has been unmonitored.
    unknown: BTreeMap<String, i64>,
    /// Since when each candidate has qualified, by its name. One that does not qualify at present has no entry.
    #[serde(rename = "candidates")]
    qualified_since: BTreeMap<String, i64>,
    /// The text of the event that will end each recorded state, by its name.
    recorded: BTreeMap<String, String>,
}

/// A state that is present in this run, whether or not it qualifies or is already recorded.
struct Candidate {
    name: String,
    /// The event that records its beginning.
    event: Event,
    /// How long it has to qualify before it is recorded.
    min_duration_s: i64,
    /// Its beginning, which dates the event. If none, the time since which it has qualified is used.
    began: Option<i64>,
    /// Whether it qualifies in this run, so that the time counts towards `min_duration_s`. If not, the candidate only
    /// keeps an already recorded state from ending.
    qualifies: bool,
    /// The text of the event that records its end.
    end_text: String,
}

/// Replaces the entries of `times` with those of `current`. A name that is in both keeps the earlier time.
fn update_times<'a>(
    times: &mut BTreeMap<String, i64>,
    current: impl Iterator<Item = (&'a String, i64)>,
) {
    let mut updated = BTreeMap::new();
    for (name, since) in current {
        let earliest = times.get(name).map_or(since, |&known| known.min(since));
        updated.insert(name.clone(), earliest);
    }
    *times = updated;
}

impl States {
    /// Follows the current situation, and returns the events to record. `open` has the first event of each state that
    /// the history shows without an end.
    pub fn update(&mut self, situation: &Situation<'_>, open: &[Event]) -> Changes {
        // This reads the outages of the last run, which the next line replaces.
        let given_up = self.given_up_outages(situation.services);
        self.update_service_times(situation);

        let mut changes = Changes::default();
        // A minority does not know what the other nodes run, so it records nothing.
        if !situation.is_quorate {
            return changes;
        }

        self.record_given_up(given_up, &mut changes);

        let current = self.current_states(situation);
        let qualifying = current.values().filter(|candidate| candidate.qualifies);
        // A candidate that has already qualified in the last run keeps its time.
        update_times(
            &mut self.qualified_since,
            qualifying.map(|candidate| (&candidate.name, situation.now)),
        );

        self.adopt_open_states(open, &changes.events);
        self.record_ends(&current, &mut changes);
        self.record_beginnings(current, situation.now, &mut changes);
        changes
    }

    /// Takes the beginning of each outage from the history, where that has one. The ledger is less reliable: it may be
    /// from the other side of a partition, or from before a blackout.
    ///
    /// The watch calls this after [`States::update`] and before [`States::publish`]. It thus corrects the times in the
    /// bulletin and for the next run, but not the events that this run has already produced.
    pub fn date_outages(&mut self, down_since_ms: &BTreeMap<&str, u64>) {
        for (name, since) in &mut self.down {
            if let Some(since_ms) = down_since_ms.get(name.as_str())
                && let Ok(since_s) = i64::try_from(since_ms / 1000)
            {
                *since = since_s;
            }
        }
    }

    /// Copies the times that clients need into the bulletin.
    pub fn publish(&self, bulletin: &mut Bulletin) {
        bulletin.down_since = self.down.clone();
        bulletin.unknown_since = self.unknown.clone();
    }

    /// The services that were down in the last run, and have since been disabled or deleted instead of repaired.
    fn given_up_outages(&self, services: &[Service]) -> Vec<String> {
        let is_wanted =
            |name: &String| services.iter().any(|service| service.name == *name && service.wanted);
        self.down.keys().filter(|name| !is_wanted(name)).cloned().collect()
    }

    /// Updates which services are down or unmonitored, and since when.
    fn update_service_times(&mut self, situation: &Situation<'_>) {
        let Situation { services, now, .. } = *situation;

        let down = services
            .iter()
            .filter(|service| service.has_outage())
            .map(|service| (&service.name, service.since.unwrap_or(now).min(now)));
        update_times(&mut self.down, down);

        // The lack of a monitor is permanent, so it is not a state with a beginning and an end.
        let unmonitored = services
            .iter()
            .filter(|service| service.serving == Serving::Unknown && !service.lacks_monitor)
            .map(|service| (&service.name, now));
        update_times(&mut self.unknown, unmonitored);
    }

    /// Ends the outages of services that were disabled or deleted. The event is written even if the outage was too
    /// short to be recorded.
    ///
    /// Only these end events have a `resource`. That is how the analysis of incidents distinguishes a service that is
    /// no longer wanted from one that has recovered (`incident/downtime/intent.rs`).
    fn record_given_up(&mut self, services: Vec<String>, changes: &mut Changes) {
        for resource in services.into_iter().take(MAX_EVENTS) {
            let action = outage_name(&resource);
            self.recorded.remove(&action);

            let text = format!("{resource} is no longer meant to run");
            let end = Event::new(EventCode::StateEnded, NO_NODE, text);
            changes.events.push(Event { action, resource, ..end });
        }
    }

    /// All states that are present, by name. Of several with the same name, the last one counts.
    fn current_states(&self, situation: &Situation<'_>) -> BTreeMap<String, Candidate> {
        let outages = situation.services.iter().filter_map(|service| {
            let &since = self.down.get(&service.name)?;
            Some(outage(situation, service, since))
        });
        let degradations =
            situation.problems.iter().filter_map(|problem| degradation(situation, problem));

        let candidates = outages.chain(degradations).chain(self.unmonitored_states(situation));
        candidates.map(|candidate| (candidate.name.clone(), candidate)).collect()
    }

    /// Treats the states that are open in the history as recorded, even if the ledger lacks them, so that they get an
    /// end. `ends` are the events with which this run has already ended states.
    fn adopt_open_states(&mut self, open: &[Event], ends: &[Event]) {
        for beginning in open {
            let has_ended = ends.iter().any(|end| end.action == beginning.action);
            if !has_ended {
                self.recorded
                    .entry(beginning.action.clone())
                    .or_insert_with(|| format!("this has ended: {}", beginning.text));
            }
        }
    }

    /// Ends the recorded states that are no longer present.
    fn record_ends(&mut self, current: &BTreeMap<String, Candidate>, changes: &mut Changes) {
        let ended = self.recorded.extract_if(.., |name, _| !current.contains_key(name));
        for (action, text) in ended.take(MAX_EVENTS) {
            changes
                .events
                .push(Event { action, ..Event::new(EventCode::StateEnded, NO_NODE, text) });
        }
    }

    /// Records the candidates that have qualified for their minimum duration, and requests another run for the others.
    fn record_beginnings(
        &mut self,
        current: BTreeMap<String, Candidate>,
        now: i64,
        changes: &mut Changes,
    ) {
        for (name, candidate) in current {
            // A candidate without an entry does not qualify.
            let Some(&qualified_since) = self.qualified_since.get(&name) else { continue };
            if self.recorded.contains_key(&name) {
                continue;
            }
            // The events of this run trigger another one, which records the rest.
            if changes.events.len() >= MAX_EVENTS {
                continue;
            }

            let remaining_s = qualified_since + candidate.min_duration_s - now;
            if remaining_s > 0 {
                changes.run_again_in(remaining_s);
                continue;
            }

            let began = candidate.began.unwrap_or(qualified_since);
            let duration_ms = (now - began).unsigned_abs() * 1000;
            self.recorded.insert(name.clone(), candidate.end_text);
            changes.events.push(Event { action: name, duration_ms, ..candidate.event });
        }
    }

    /// The services that became unmonitored together are one state, whose name is a digest of their names. If some of
    /// them are monitored again, that state ends, and the remaining services begin a new one.
    fn unmonitored_states(&self, situation: &Situation<'_>) -> Vec<Candidate> {
        let mut by_time: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for (name, since) in &self.unknown {
            by_time.entry(*since).or_default().push(name.clone());
        }

        let mut candidates = Vec::new();
        for (&since, services) in &by_time {
            for chunk in services.chunks(MAX_NAMES) {
                candidates.push(unmonitored(situation, chunk, since));
            }
        }
        candidates
    }
}

/// The state of `services` that were first seen unmonitored at `since`.
fn unmonitored(situation: &Situation<'_>, services: &[String], since: i64) -> Candidate {
    let identity = event::id(format_args!("{services:?}"));
    let names = node_list(services.iter().map(String::as_str), ", ");
    let event = Event::new(EventCode::Unmonitored, NO_NODE, format!("not monitored: {names}"));

    Candidate {
        name: format!("unmonitored {identity:x}"),
        // `active` is the event's general list of resources. Here it has the unmonitored services.
        event: Event { active: services.to_vec(), ..event },
        min_duration_s: 0,
        began: Some(since - LAG_S),
        qualifies: situation.is_idle,
        end_text: format!("the monitoring of {names} has changed"),
    }
}

fn outage_name(service: &str) -> String {
    format!("down {service}")
}

/// The state of a service that is down. It only qualifies while the cluster is idle, and so is not recovering it.
fn outage(situation: &Situation<'_>, service: &Service, since: i64) -> Candidate {
    let name = &service.name;
    let cause = situation.problems.iter().find(|problem| explains_outage(problem, service));
    // `ResourceStopped` means that the resource runs nowhere, and cannot be started.
    let is_stranded = cause.is_some_and(|problem| problem.code == Code::ResourceStopped);
    let reason = match cause {
        Some(problem) => problem.text.clone(),
        None => service.reason.clone().unwrap_or_default(),
    };

    let event = Event::new(EventCode::ServiceDown, NO_NODE, format!("{name} is down: {reason}"));
    Candidate {
        name: outage_name(name),
        // `active` is the event's general list of resources. Here it has the parts of the service, running or not.
        event: Event { resource: name.clone(), reason, active: service.parts.clone(), ..event },
        min_duration_s: if is_stranded { STRANDED_MIN_DURATION_S } else { MIN_DURATION_S },
        began: Some(since),
        qualifies: situation.is_idle,
        end_text: format!("the outage of {name} is no longer reported"),
    }
}

/// Whether a problem is a critical one of a part of the service, other than the report of the outage itself.
fn explains_outage(problem: &Problem, service: &Service) -> bool {
    problem.scope == Scope::Resource
        && problem.severity == Severity::Critical
        && problem.code != Code::ServiceDown
        && problem.subject.as_ref().is_some_and(|id| service.has_part(id))
}

/// The state for a problem, if that is a condition that an agent reports, and is at least a warning.
fn degradation(situation: &Situation<'_>, problem: &Problem) -> Option<Candidate> {
    let condition = problem.condition.as_ref()?;
    let resource = base(problem.subject.as_deref()?);
    if problem.severity <= Severity::Notice {
        return None;
    }

    let is_part_of_outage =
        situation.services.iter().any(|service| service.has_outage() && service.has_part(resource));
    // A repair that makes progress is not a new failure.
    let is_being_repaired = condition.progress.is_some();

    let event = Event::new(EventCode::ServiceDegraded, &condition.node, problem.text.clone());
    Some(Candidate {
        // The name leaves out the node, because both ends of a replication report the same fault.
        name: format!("degraded {resource}"),
        event: Event { resource: resource.into(), reason: condition.text.clone(), ..event },
        min_duration_s: MIN_DURATION_S,
        began: None,
        qualifies: !is_part_of_outage && !is_being_repaired,
        end_text: format!("the agent of {resource} no longer reports a warning"),
    })
}

#[cfg(test)]
mod tests {
    use crm_client::service::Risk;

    use super::*;

    fn web(serving: Serving, chosen: Option<bool>) -> Service {
        let risk =
            chosen.map(|chosen| Risk { text: "if n1 fails".into(), steps: Vec::new(), chosen });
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
            answers: true,
            check_command: None,
            is_partial: false,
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
        let problems = [Problem::new(Code::ResourceStopped, "web", "web runs nowhere", [])];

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
