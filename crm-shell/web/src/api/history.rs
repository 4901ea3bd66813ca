//! Revisions, events and transitions.

use std::time::{SystemTime, UNIX_EPOCH};

use crm_api::proto::{Event, EventQuery};
use crm_client::history::{History, Source};
use crm_client::overview::standby::{self, Standby};
use crm_client::predict::Outlook;
use crm_client::revisions::{self, Entry, Step};
use crm_language::diff;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Call;
use super::objects::{self, Change};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::http::limits;

#[derive(Serialize, JsonSchema)]
pub struct Revision {
    #[serde(flatten)]
    entry: Entry,
    /// Absent in a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<Change>")]
    changes: Option<Vec<Change>>,
}

/// Something that has happened in the cluster.
#[derive(Serialize, JsonSchema)]
struct ClusterEvent {
    time_ms: u64,
    kind: String,
    text: String,
    /// Counts the events of one node.
    seq: u64,
    /// 0 for none.
    transition: u64,
    #[serde(skip_serializing_if = "String::is_empty")]
    node: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    resource: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    action: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    input: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    detail: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    action_count: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fenced: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    failed: bool,
    /// The same on every node that has recorded the event. Releases 0.1 and 0.2 record neither this field nor those that
    /// follow.
    #[serde(skip_serializing_if = "is_zero")]
    id: u64,
    /// The IDs of the events that have led to this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<u64>,
    /// What has happened, for example `lost`, `fenced` or `result`. Minor events have none, and later releases may add codes.
    #[serde(skip_serializing_if = "String::is_empty")]
    code: String,
    /// How long an operation or a silence has lasted.
    #[serde(skip_serializing_if = "is_zero")]
    duration_ms: u64,
    /// The interval of a recurring operation, or the failure timeout.
    #[serde(skip_serializing_if = "is_zero")]
    interval_ms: u64,
    /// An agent's exit reason, or the reason for a commit, a transition or a fencing.
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
    /// Who has made a commit, or asked for a fencing.
    #[serde(skip_serializing_if = "String::is_empty")]
    author: String,
    /// The revision that a commit has made.
    #[serde(skip_serializing_if = "String::is_empty")]
    revision: String,
    /// The operation was ended by its timeout.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    timed_out: bool,
    /// The resources that were active on a lost node, or the services whose state is recorded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    active: Vec<String>,
    /// Those of `active` that were promoted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    promoted: Vec<String>,
    /// The members of a term, or the nodes on which services run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<String>,
    /// In a report: the node that has recorded it, unless the node that made the report has. `seq` is that node's.
    #[serde(skip_serializing_if = "String::is_empty")]
    recorder: String,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl From<Event> for ClusterEvent {
    fn from(event: Event) -> ClusterEvent {
        let Event {
            time_ms,
            kind,
            text,
            seq,
            transition,
            node,
            resource,
            action,
            input,
            detail,
            exit_code,
            action_count,
            fenced,
            failed,
            id,
            causes,
            code,
            duration_ms,
            interval_ms,
            reason,
            author,
            revision,
            timed_out,
            active,
            promoted,
            nodes,
            uptime_ms: _,
            recorder,
        } = event;
        ClusterEvent {
            time_ms,
            kind,
            text,
            seq,
            transition,
            node,
            resource,
            action,
            input,
            detail,
            exit_code,
            action_count,
            fenced,
            failed,
            id,
            causes,
            code,
            duration_ms,
            interval_ms,
            reason,
            author,
            revision,
            timed_out,
            active,
            promoted,
            nodes,
            recorder,
        }
    }
}

/// In milliseconds of the epoch.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Period {
    pub(super) since_ms: Option<u64>,
    pub(super) until_ms: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
pub struct Events {
    now_ms: u128,
    /// Older events in the period were left out.
    truncated: bool,
    /// Oldest first.
    events: Vec<ClusterEvent>,
}

#[derive(Serialize, JsonSchema)]
pub struct Transition {
    number: u64,
    node: String,
    begun_ms: u64,
    ended_ms: Option<u64>,
    end: String,
    failed: bool,
    actions: Vec<String>,
    /// Null if the scheduler's input is not available; `note` then says why.
    outlook: Option<Outlook>,
    note: Option<String>,
}

/// Masks the secrets in texts that repeat a part of an event.
pub(super) struct Masks(History);

impl Masks {
    pub(super) fn new(connection: &Connection) -> Result<Masks> {
        let mut history = History::default();
        history.secrets = crm_core::redact::Concealer::new(&connection.settings.hidden);
        Ok(Masks(history))
    }

    pub(super) fn apply(&self, text: &mut String) {
        if let Some(secrets) = &self.0.secrets {
            *text = secrets.conceal(text).into_owned();
        }
    }

    fn entry(&self, mut entry: Entry) -> Entry {
        entry.reason.iter_mut().chain([&mut entry.command]).for_each(|text| self.apply(text));
        entry
    }
}

pub fn revisions(call: &Call) -> Result<Vec<Revision>> {
    let mut connection = call.connect();
    let (all, masks) = (connection.access.revisions(None)?.revisions, Masks::new(&connection)?);
    Ok(all.iter().map(|it| Revision { entry: masks.entry(it.into()), changes: None }).collect())
}

pub fn revision(call: &Call) -> Result<Revision> {
    let version = revisions::version(call.parameter("revision"))
        .ok_or_else(|| Error::not_found("a revision is a number"))?;
    let mut connection = call.connect();
    let Step { revision, before, after } = Step::read(connection.access.as_mut(), version)?;
    let changes = objects::changes(diff::changes(&before, &after, &connection.settings.hidden));
    let entry = Masks::new(&connection)?.entry(Entry::from(&revision));
    Ok(Revision { entry, changes: Some(changes) })
}

pub fn standby_periods(call: &Call) -> Result<Vec<Standby>> {
    Ok(standby::periods(call.connect().access.as_mut())?)
}

/// The history of the cluster, or of the report if one is shown. It masks secrets.
pub(super) fn history(call: &Call, connection: &Connection) -> Result<History> {
    let Masks(mut history) = Masks::new(connection)?;
    if let Cluster::Report { directory, .. } = &call.app.cluster {
        history.source = Source::Reports(directory.clone());
    }
    Ok(history)
}

pub fn events(call: &Call, period: Period) -> Result<Events> {
    let Period { since_ms: since, until_ms: until } = period;
    let connection = call.connect();
    let (mut history, mut access) = (history(call, &connection)?, connection.access);
    let mut events = match call.app.cluster.is_live() {
        true => {
            let recorded = access.events(&EventQuery {
                since_ms: since.unwrap_or(0),
                until_ms: until.unwrap_or(0),
                limit: limits::EVENTS + 1,
                ..EventQuery::default()
            })?;
            recorded.into_iter().filter_map(|event| history.seen(event)).collect()
        }
        false => {
            (history.from_ms, history.to_ms) = (since, until);
            history.events(access.as_mut())?
        }
    };
    let excess = events.len().saturating_sub(limits::EVENTS as usize);
    events.drain(..excess);
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    Ok(Events {
        now_ms,
        truncated: excess > 0,
        events: events.into_iter().map(ClusterEvent::from).collect(),
    })
}

pub fn transition(call: &Call) -> Result<Transition> {
    let unknown =
        || Error::not_found(format!("transition {} is not known", call.parameter("number")));
    // Only a number: the history would also take the path of a file.
    let number: u64 = call.parameter("number").parse().map_err(|_| unknown())?;
    let connection = call.connect();
    let masks = Masks::new(&connection)?;
    let (mut history, mut access) = (history(call, &connection)?, connection.access);
    let all = history.transitions(access.as_mut())?;
    let mut found =
        all.into_iter().rfind(|transition| transition.number == number).ok_or_else(unknown)?;
    found.actions.iter_mut().chain([&mut found.end]).for_each(|text| masks.apply(text));
    let input = history.document(access.as_mut(), Some(&number.to_string()));
    let outlook = input.map_err(Error::from).and_then(|input| {
        let time = input.attr("execution-date").and_then(|time| time.parse().ok());
        let time = time.or(i64::try_from(found.begun_ms / 1000).ok()).unwrap_or_default();
        Ok(Outlook::of_input(&input, time)?)
    });
    Ok(Transition {
        number,
        node: found.node,
        begun_ms: found.begun_ms,
        ended_ms: found.ended_ms,
        end: found.end,
        failed: found.failed,
        actions: found.actions,
        note: outlook.as_ref().err().map(|error| error.text.clone()),
        outlook: outlook.ok(),
    })
}
