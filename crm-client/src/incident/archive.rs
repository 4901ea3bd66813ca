//! The archive: the result of the analysis up to a checkpoint, so that only the later events have to be analyzed again.
//!
//! Its index has a summary of each incident, and the state in which the analysis continues. The details of each incident
//! are a record of their own.

use serde::{Deserialize, Serialize};

use super::checkpoint::Checkpoint;
use super::downtime::{Coverage, Downtime};
use super::log::Log;
use super::renames::Lineage;
use super::services::Catalog;
use super::types::{Bounds, Cause, Class, Incident, OutageKind};
use super::{Analysis, compose, words};

const DAY_MS: u64 = 86_400_000;
/// How long an incident is kept after its end.
const KEPT_MS: u64 = 366 * DAY_MS;
/// Beyond this number the minor incidents go, and then the oldest.
const MAX_INCIDENTS: usize = 5000;
/// The most steps in a record. Those in the middle go.
const MAX_STEPS: usize = 60;
/// After this time without an event, nothing more is learned about an incident whose nodes are all back.
const QUIET_MS: u64 = 600_000;
/// So many events are archived even if their incidents are not over, long before the history would drop them.
const MAX_PENDING: usize = 2000;

/// The index of an archive. That of an empty one is the default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    pub(super) checkpoint: Checkpoint,
    pub(super) coverage: Coverage,
    /// Oldest first, without their details.
    pub(super) incidents: Vec<Incident>,
}

/// What an analysis has read since the checkpoint.
#[derive(Clone, Debug, Default)]
pub struct Pending {
    pub events: usize,
    pub last_ms: u64,
    /// No node's history is missing.
    pub is_complete: bool,
}

impl Index {
    /// The names of its records.
    pub fn records(&self) -> impl Iterator<Item = String> {
        self.incidents.iter().map(Incident::record_name)
    }
}

impl Incident {
    /// The name of its record in the archive.
    pub fn record_name(&self) -> String {
        format!("{}-{}", self.began_ms, self.id)
    }

    fn summary(mut self) -> Incident {
        if let Cause::OperationFailed { output, .. } = &mut self.cause {
            output.clear();
        }
        let (evidence, steps, placements, advice, unknown) = Default::default();
        Incident { evidence, steps, placements, advice, unknown, is_summary: true, ..self }
    }

    fn record(mut self) -> Incident {
        let surplus = self.steps.len().saturating_sub(MAX_STEPS);
        if surplus > 0 {
            self.steps.drain(MAX_STEPS / 2..MAX_STEPS / 2 + surplus);
            self.unknown.push(format!("{surplus} steps in the middle were not archived."));
        }
        self
    }

    /// Completes a summary, which has the newer times if an outage has outlasted the checkpoint.
    pub(super) fn add_details(&mut self, record: Incident) {
        let Incident { cause, evidence, steps, placements, advice, unknown, .. } = record;
        *self = Incident {
            cause,
            evidence,
            steps,
            placements,
            advice,
            unknown,
            is_summary: false,
            ..self.clone()
        };
    }
}

impl Analysis {
    /// Whether it is time to archive what has happened since the checkpoint.
    pub fn is_ripe(&self) -> bool {
        let Pending { events, last_ms, is_complete } = self.pending;
        let is_over = self.incidents.iter().all(|it| it.is_summary || it.ended_ms.is_some());
        events >= MAX_PENDING || is_complete && is_over && last_ms + QUIET_MS <= self.end.time_ms
    }

    /// The next index, and the records that it adds.
    pub fn into_archive(self) -> (Index, Vec<Incident>) {
        let Analysis { mut incidents, history, end, .. } = self;
        let mut coverage = history.coverage;

        // The next analysis derives these again.
        incidents.retain(|it| end.states.iter().all(|state| compose::id(state) != it.id));
        let mut horizon = end.time_ms.saturating_sub(KEPT_MS);
        incidents.retain(|it| it.ended_ms.is_none_or(|ended| ended >= horizon));
        let surplus = incidents.len().saturating_sub(MAX_INCIDENTS);
        incidents.extract_if(.., |it| it.class == Class::Minor).take(surplus).for_each(drop);
        let surplus = incidents.len().saturating_sub(MAX_INCIDENTS);
        for dropped in incidents.extract_if(.., |it| it.ended_ms.is_some()).take(surplus) {
            horizon = horizon.max(dropped.ended_ms.unwrap_or(0));
        }
        coverage.forget_before(horizon);
        let records =
            incidents.iter().filter(|it| !it.is_summary).cloned().map(Incident::record).collect();
        let incidents = incidents.into_iter().map(Incident::summary).collect();
        (Index { checkpoint: end, coverage, incidents }, records)
    }
}

/// Applies the renames since the checkpoint to an archived incident.
pub fn rename(incident: &mut Incident, lineage: &Lineage) {
    let mut is_changed = false;
    for outage in &mut incident.outages {
        let present = lineage.present_id(&outage.service, 0).to_owned();
        is_changed |= present != outage.service;
        outage.service = present;
    }

    if is_changed {
        incident.impact = words::impact(&incident.cause, &incident.outages);
    }
    lineage.add_ids(incident);
}

/// Ends or prolongs the outages of an archived incident that were open at the checkpoint.
pub fn resume(incident: &mut Incident, log: &Log<'_>, catalog: &Catalog, downtime: &Downtime<'_>) {
    incident.is_summary = true;
    if incident.outages.iter().all(|it| it.ended.is_some()) {
        return;
    }
    for outage in incident.outages.iter_mut().filter(|it| it.ended.is_none()) {
        let end = downtime.end_of(outage, log, catalog).map(|time| time.max(log.since));
        let more = end.unwrap_or(log.now).saturating_sub(log.since);
        outage.ended = end.map(|time| Bounds { earliest_ms: time, latest_ms: time });
        outage.at_most_ms = outage.at_most_ms.saturating_add(more);
        outage.phases.waiting_ms = outage.phases.waiting_ms.saturating_add(more);
        if outage.at_least_ms > 0 {
            outage.at_least_ms = outage.at_least_ms.saturating_add(more);
        } else if let Some(ended) = &mut outage.ended {
            ended.earliest_ms = outage.began.earliest_ms;
            outage.began.latest_ms = ended.latest_ms;
        }

        // It has turned out to be a planned interruption.
        let has_returned = end.is_some_and(|time| time > log.since);
        if outage.kind == OutageKind::Disabled && has_returned && incident.class == Class::Planned {
            outage.kind = OutageKind::Down;
        }
    }
    let ends = incident
        .outages
        .iter()
        .filter(|it| it.kind != OutageKind::Disabled)
        .map(|it| Some(it.ended?.latest_ms));
    let ends: Option<Vec<u64>> = ends.collect();
    incident.ended_ms = ends.and_then(|all| all.into_iter().chain(incident.ended_ms).max());
    incident.impact = words::impact(&incident.cause, &incident.outages);
}
