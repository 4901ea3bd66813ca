//! Incidents: what has happened, why, and for how long services were down.
//!
//! [`Analysis::new`] is a pure function of a merged history and a CIB. [`read`] fetches both, and [`complete`] adds what
//! only a single incident is worth: the scheduler's explanation and the current problems.
//!
//! | stage | module |
//! | --- | --- |
//! | index the events and the configuration | `log`, `services`, `renames` |
//! | find the history of each service's state | `downtime`, `degradations`, `spans` |
//! | follow each event's causes back to a first cause | `threads`, `contact` |
//! | decide what has happened to a lost node | `loss` |
//! | find the incident of each outage | `outages`, `phases`, `standalone` |
//! | add the archived incidents | `archive` |
//! | put it into words | `compose`, `steps`, `words`, `advice`, `choice`, `render` |

mod advice;
mod archive;
mod checkpoint;
mod choice;
mod compose;
mod contact;
mod degradations;
mod downtime;
mod log;
mod loss;
mod outages;
mod phases;
mod renames;
mod render;
mod services;
mod source;
mod spans;
mod standalone;
mod steps;
#[cfg(test)]
mod tests;
mod threads;
mod types;
mod words;

use crm_core::cib::Element;

pub use archive::Index;
pub use render::{availability_markdown, availability_text, line, list_markdown, markdown, text};
pub use source::{add_details, complete, read};
pub use types::{
    Availability, Bounds, Cause, Class, Incident, Loss, Outage, OutageKind, Period, PeriodState,
    Phases, Placement, ServiceAvailability, ServicePeriods, Step,
};
pub use words::total_impact;

use self::downtime::{Coverage, Downtime, ServiceHistory, Timelines};
use crate::error::{Reason, Result};
use crate::history::{self, Merged};

/// The states of all services over time, and the incidents that explain them.
#[derive(Clone, Debug, Default)]
pub struct Analysis {
    /// Oldest first.
    pub incidents: Vec<Incident>,
    /// What limits the history as a whole.
    pub notes: Vec<String>,
    history: ServiceHistory,
    end: checkpoint::Checkpoint,
    pending: archive::Pending,
}

impl Analysis {
    /// `cib` tells which primitives form a service. Without it, the operations of a group do not explain its outages.
    /// An outage that has not ended lasts until `now_ms`.
    pub fn new(merged: &Merged, cib: Option<&Element>, now_ms: u64) -> Analysis {
        Analysis::after(Index::default(), merged, cib, now_ms)
    }

    /// The same for the part of a history that follows an archive.
    fn after(index: Index, merged: &Merged, cib: Option<&Element>, now_ms: u64) -> Analysis {
        let checkpoint = &index.checkpoint;
        let log = log::Log::new(merged, checkpoint.time_ms, now_ms);
        let catalog = services::Catalog::new(cib, &log);
        let nodes = downtime::Nodes::new(&log);
        let mut threads = threads::Threads::trace(&log, &catalog, &nodes);

        // What has happened to the services.
        let timelines =
            Timelines::read(&log, &catalog, &nodes, &index.checkpoint, &index.incidents);
        let downtime = Downtime::new(&log, &catalog, &nodes, &threads, &timelines);
        let degradations = degradations::find(&log);

        let mut history = ServiceHistory::default();
        let earlier = index.coverage.clone().renamed(&catalog.lineage);
        history.coverage = Coverage::new(&log, &catalog, &timelines).after(earlier);

        let mut incidents = index.incidents.clone();
        for incident in &mut incidents {
            archive::rename(incident, &catalog.lineage);
            archive::resume(incident, &log, &catalog, &downtime);
            for outage in &incident.outages {
                history.add(outage.clone(), incident.class == Class::Planned);
            }
        }

        // Why it has happened.
        let verdicts = loss::judge_all(&log, &nodes, &threads);
        let outages = outages::explain(&log, &catalog, &mut threads, downtime.gaps);
        let mut explanations = compose::incidents(&log, &catalog, &threads, &verdicts, &outages);
        explanations.extend(standalone::incidents(&log, &catalog, &degradations, &outages));

        // An outage is unplanned unless a request explains it.
        for (origin, all) in outages {
            let class = explanations.get(&origin).map(|incident| incident.class);
            for found in all {
                history.add(found.outage, class == Some(Class::Planned));
            }
        }

        for mut incident in explanations.into_values() {
            catalog.lineage.add_ids(&mut incident);
            note_unobserved(&mut incident, &history.coverage);
            incidents.push(incident);
        }
        incidents.sort_by_key(|incident| incident.began_ms);

        let own = merged.entries.iter().filter(|entry| entry.recorded_by.contains(&merged.node));
        let open_states = degradations.iter().filter(|state| state.last.is_none());
        let end = checkpoint::Checkpoint {
            seq: own.map(|entry| entry.event.seq).max().unwrap_or(checkpoint.seq),
            time_ms: log.now,
            services: timelines.last_states(&catalog),
            is_recorded: timelines.is_recorded,
            running: Vec::new(),
            states: open_states.map(|state| log.facts[state.first].event.clone()).collect(),
        };
        let pending = archive::Pending {
            events: merged.entries.len(),
            last_ms: log.facts.last().map_or(0, |fact| fact.time),
            is_complete: merged.missing.is_empty(),
        };
        Analysis { incidents, notes: notes(&log, cib.is_some()), history, end, pending }
    }

    /// The states of the configured services during a period, which by default is the whole history.
    pub fn periods(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> Vec<ServicePeriods> {
        self.history.periods(from_ms, to_ms)
    }

    /// The first events of the degradations whose end has not been recorded.
    pub fn open_states(&self) -> &[crm_api::proto::Event] {
        &self.end.states
    }

    /// The incident with an ID that begins with `name`, or the newest failure of the resource or node with that name.
    /// `last` is the newest incident that is not minor. Both fall back to less serious ones.
    ///
    /// # Errors
    /// There is none, or there are several.
    pub fn find(&self, name: &str) -> Result<&Incident> {
        let all = &self.incidents;
        if name == "last" {
            let last = all.iter().rfind(|it| it.class != Class::Minor).or(all.last());
            return last.ok_or_else(|| Reason::new("the history has no incident").into());
        }
        let own = all.iter().filter(|it| it.resources.iter().chain(&it.nodes).any(|it| it == name));
        if let Some(newest) = own.max_by_key(|it| it.class) {
            return Ok(newest);
        }
        let prefix = name.to_ascii_lowercase();
        let fits = |id: &String| !prefix.is_empty() && id.starts_with(&prefix);
        let mut found: Vec<&Incident> = all.iter().filter(|it| fits(&it.id)).collect();
        if found.is_empty() {
            found.extend(all.iter().filter(|it| it.aliases.iter().any(fits)));
        }
        let reason = match found[..] {
            [one] => return Ok(one),
            [] => Reason::new(format!(
                "no incident has the ID '{name}', or concerns a resource or node of that name"
            ))
            .help("'crm incident' lists the incidents, and 'crm history events' also shows what an older release has recorded"),
            _ => Reason::new(format!("'{name}' is the beginning of {} IDs", found.len()))
                .help(format!("choose one: {}", words::some(found.iter().map(|it| &it.id)))),
        };
        Err(reason.into())
    }

    /// The incidents that reach into a period.
    pub fn between(
        &self,
        from_ms: Option<u64>,
        to_ms: Option<u64>,
    ) -> impl Iterator<Item = &Incident> {
        self.incidents.iter().filter(move |it| {
            to_ms.is_none_or(|to| it.began_ms <= to)
                && from_ms.zip(it.ended_ms).is_none_or(|(from, ended)| ended >= from)
        })
    }

    /// The availability of the configured services. By default, the period is the whole history.
    pub fn availability(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> Availability {
        self.history.availability(from_ms, to_ms)
    }
}

/// Mentions the downtime that has fallen into time without a daemon.
fn note_unobserved(incident: &mut Incident, coverage: &Coverage) {
    let outages = incident.outages.iter().filter(|outage| outage.kind == OutageKind::Down);
    let possible = outages
        .map(|outage| (outage.began.earliest_ms, outage.began.earliest_ms + outage.at_most_ms));

    let unobserved_ms = coverage.unobserved_ms(&spans::union(possible));
    if incident.class == Class::Failure && unobserved_ms >= 1000 {
        incident.unknown.push(format!(
            "The exact length of the outage: no daemon was recording during {} of it.",
            words::duration(unobserved_ms)
        ));
    }
}

fn notes(log: &log::Log<'_>, has_cib: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(last) = log.skipped.last() {
        notes.push(format!(
            "{} events until {} are not analyzed, because a member ran a release before 0.3, which records no \
             causes; 'crm history events' shows them",
            log.skipped.len(),
            history::time(last.event.time_ms)
        ));
    }
    if let Some(first) = log.facts.first().filter(|_| log.merged.is_truncated) {
        notes.push(format!("events before {} were not read", history::time(first.time)));
    }
    let missing = &log.merged.missing;
    match &missing[..] {
        [] => {}
        [one] => notes.push(format!("the history of {} is incomplete: {}", one.node, one.reason)),
        [first, ..] => notes.push(format!(
            "the histories of {} are incomplete ({}: {})",
            words::some(missing.iter().map(|it| &it.node)),
            first.node,
            first.reason
        )),
    }
    if !has_cib {
        notes.push(
            "the configuration is unavailable, so the causes of some outages may be missing".into(),
        );
    }
    notes
}
