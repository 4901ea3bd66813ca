//! The failures in the history. The cluster repairs many of them before any finding is seen.

use crm_client::incident::{Cause, Class, Incident, Outage, OutageKind};
use serde::{Deserialize, Serialize};

/// Only so many of the newest failures are considered.
const NEWEST: usize = 100;
/// More than [`NEWEST`], because a failure can be missing while a node's history is.
const REMEMBERED: usize = 300;
/// A failure that has ended longer ago is no news.
const RECENT_S: i64 = 3600;
/// The first run with a recipient may begin this long after the end of a failure that has followed its addition. After a
/// blackout, a node without quorum serves for up to a minute before it watches.
const SETUP_S: i64 = 75;

/// An incident, without the text that may not leave the cluster.
#[derive(Clone, Debug, Default)]
pub struct Failure {
    /// Its ID, and those that it had before the histories of two partitions were merged.
    pub ids: Vec<String>,
    /// The earliest time at which it may have begun.
    pub began: i64,
    /// When its first outage had begun at the latest. For a node that nobody has seen fail, that can be minutes later.
    pub interrupted_by: Option<i64>,
    pub ended: Option<i64>,
    pub title: String,
    /// When services were down, or may not have served.
    pub outages: Vec<Outage>,
    /// The services that it has interrupted.
    pub services: Vec<String>,
    pub nodes: Vec<String>,
    pub resources: Vec<String>,
}

impl Failure {
    pub fn has_outage(&self) -> bool {
        !self.services.is_empty()
    }

    /// Whether it has begun an outage of a service that has not ended.
    pub fn keeps_down(&self, service: &str) -> bool {
        self.outages.iter().any(|outage| outage.service == service && outage.ended.is_none())
    }

    pub fn interrupts(&self, service: &str) -> bool {
        self.services.iter().any(|name| name == service)
    }
}

pub fn recent(incidents: &[Incident], now: i64) -> Vec<Failure> {
    let is_recent = |incident: &&Incident| {
        incident.ended_ms.is_none_or(|ended| now - seconds(ended) < RECENT_S)
    };
    let newest = incidents.iter().rev().filter(is_recent).filter_map(failure).take(NEWEST);

    let mut all: Vec<Failure> = newest.collect();
    all.reverse();
    all
}

/// The outages of an incident that nobody has asked for.
pub fn unplanned(incident: &Incident) -> impl Iterator<Item = &Outage> {
    let outages = incident.outages.iter().filter(|_| incident.class == Class::Failure);
    outages.filter(|outage| outage.kind != OutageKind::Disabled)
}

fn failure(incident: &Incident) -> Option<Failure> {
    let is_failure = |kind| matches!(kind, OutageKind::Down | OutageKind::RanTwice);
    let outages = || incident.outages.iter().filter(|outage| is_failure(outage.kind));
    let has_outage = outages().next().is_some();

    // These are states, which their findings report if they last.
    let is_state = matches!(incident.cause, Cause::DiskFailed { .. } | Cause::Condition { .. });
    let has_blocked_writes =
        incident.outages.iter().any(|outage| outage.kind == OutageKind::WritesBlocked);
    if incident.class != Class::Failure || is_state && !has_outage && !has_blocked_writes {
        return None;
    }

    let (nodes, resources) = match &incident.cause {
        Cause::OperationFailed { resource, .. } | Cause::Condition { resource, .. } => {
            (Vec::new(), vec![resource.clone()])
        }
        _ => (incident.nodes.clone(), incident.resources.clone()),
    };
    Some(Failure {
        ids: [&incident.id].into_iter().chain(&incident.aliases).cloned().collect(),
        began: seconds(
            outages().fold(incident.began_ms, |time, own| time.min(own.began.latest_ms)),
        ),
        interrupted_by: outages().map(|outage| seconds(outage.began.latest_ms)).min(),
        ended: incident.ended_ms.map(seconds),
        title: title(incident),
        outages: unplanned(incident).cloned().collect(),
        services: outages().map(|outage| outage.service.clone()).collect(),
        nodes,
        resources,
    })
}

/// An exit reason can be the last line that an application has printed, and a command can have any value.
fn title(incident: &Incident) -> String {
    match &incident.cause {
        Cause::OperationFailed { node, resource, action, timed_out: true, .. } => {
            format!("{action} of {resource} timed out on {node}")
        }
        Cause::OperationFailed { node, resource, action, .. } => match action.as_str() {
            "monitor" | "asyncmon" => format!("{resource} failed on {node}"),
            _ => format!("{action} of {resource} failed on {node}"),
        },
        Cause::Commit { author, .. } => format!("{author} changed the configuration"),
        _ => incident.title.clone(),
    }
}

pub fn seconds(time_ms: u64) -> i64 {
    i64::try_from(time_ms / 1000).unwrap_or(i64::MAX)
}

/// The IDs of the failures that an alarm has taken, oldest first. A time would not survive a step of the clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known(Vec<String>);

impl Known {
    /// Those that had ended before the first recipient was added.
    pub fn past(failures: &[Failure], now: i64) -> Known {
        let is_past = |failure: &&Failure| failure.ended.is_some_and(|ended| now - ended > SETUP_S);
        let past = failures.iter().filter(is_past);
        Known(past.filter_map(|failure| failure.ids.first().cloned()).collect())
    }

    pub fn take_new<'a>(&mut self, failures: &'a [Failure]) -> Vec<&'a Failure> {
        let is_new = |failure: &&Failure| !failure.ids.iter().any(|id| self.0.contains(id));
        let new: Vec<&Failure> = failures.iter().filter(is_new).collect();

        self.0.extend(new.iter().filter_map(|failure| failure.ids.first().cloned()));
        self.0.drain(..self.0.len().saturating_sub(REMEMBERED));
        new
    }
}
