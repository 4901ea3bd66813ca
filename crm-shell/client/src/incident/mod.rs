//! Incidents: what has happened, why, and for how long services were down.
//!
//! [`Analysis::new`] is a pure function of a merged history and a CIB. [`read`] fetches both, and [`complete`] adds what
//! only a single incident is worth: the scheduler's explanation and the current problems.
//!
//! | stage | module |
//! | --- | --- |
//! | index the events and the configuration | `log`, `services` |
//! | follow each event's causes back to a first cause | `threads`, `contact` |
//! | decide what has happened to a lost node | `loss` |
//! | replay the operations, and find outages | `lives`, `outages`, `phases`, `spans` |
//! | add the recorded states of services, and the archived incidents | `states`, `archive` |
//! | put it into words | `compose`, `steps`, `words`, `advice`, `choice`, `render` |

mod advice;
mod archive;
mod availability;
mod choice;
mod compose;
mod contact;
mod lives;
mod log;
mod loss;
mod outages;
mod phases;
mod render;
mod services;
mod source;
mod spans;
mod states;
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
    Availability, Bounds, Cause, Class, Incident, Loss, Outage, OutageKind, Phases, Placement,
    ServiceAvailability, Step,
};

use crate::error::{Reason, Result};
use crate::history::{self, Merged};

/// All incidents of a history.
#[derive(Clone, Debug, Default)]
pub struct Analysis {
    /// Oldest first.
    pub incidents: Vec<Incident>,
    /// What limits the history as a whole.
    pub notes: Vec<String>,
    coverage: availability::Coverage,
    end: archive::Checkpoint,
    pending: archive::Pending,
}

impl Analysis {
    /// `cib` tells which primitives form a service, and what runs although the history does not mention it. Without it,
    /// each primitive is a service. An outage that has not ended lasts until `now_ms`.
    pub fn new(merged: &Merged, cib: Option<&Element>, now_ms: u64) -> Analysis {
        Analysis::after(Index::default(), merged, cib, now_ms)
    }

    /// The same for the part of a history that follows an archive.
    fn after(index: Index, merged: &Merged, cib: Option<&Element>, now_ms: u64) -> Analysis {
        let Index { checkpoint, coverage: earlier, mut incidents } = index;
        let log = log::Log::new(merged, checkpoint.time_ms, now_ms);
        let catalog = services::Catalog::new(cib, &log);
        let mut threads = threads::Threads::trace(&log, &catalog);
        let verdicts = loss::judge_all(&log, &threads);
        let initial = if log.skipped.is_empty() { &checkpoint.running[..] } else { &[] };
        let replay = lives::Replay::run(&log, &catalog, &mut threads, &verdicts, initial);
        let outages = outages::find(&log, &catalog, &threads, &replay);
        let coverage = availability::Coverage::new(&log, &catalog, &replay).after(earlier);
        incidents.iter_mut().for_each(|it| archive::resume(it, &log, &catalog, &replay));
        incidents.extend(compose::incidents(&log, &catalog, &threads, &verdicts, outages));
        let states = states::apply(&log, &catalog, &mut incidents);
        incidents.sort_by_key(|it| it.began_ms);
        let own = merged.entries.iter().filter(|it| it.recorded_by.contains(&merged.node));
        let seq = own.map(|it| it.event.seq).max().unwrap_or(checkpoint.seq);
        let end = archive::Checkpoint {
            seq,
            time_ms: log.now,
            running: replay.running(&catalog),
            states,
        };
        let last_ms = log.facts.last().map_or(0, |it| it.time);
        let pending = archive::Pending {
            events: merged.entries.len(),
            last_ms,
            is_complete: merged.missing.is_empty(),
        };
        let mut notes = notes(&log, cib.is_some());
        let unobserved_ms = coverage.unobserved_downtime_ms(&incidents);
        if unobserved_ms >= 1000 {
            notes.push(format!(
                "up to {} of downtime fell into time when no daemon ran, so its length is an upper bound",
                words::duration(unobserved_ms)
            ));
        }
        Analysis { incidents, notes, coverage, end, pending }
    }

    /// The first events of the states of services whose end has not been recorded.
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
        self.coverage.availability(&self.incidents, from_ms, to_ms)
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
        notes
            .push("the configuration is unavailable, so each primitive counts as a service".into());
    }
    notes
}
