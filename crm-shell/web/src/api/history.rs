//! Revisions, events and transitions.

use std::time::{SystemTime, UNIX_EPOCH};

use crm_api::proto::EventQuery;
use crm_client::history::{History, Source};
use crm_client::predict::Outlook;
use crm_client::revisions::{self, Step};
use serde_json::{Value, json};

use super::{Call, Reply};
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::http::limits;

pub fn revisions(call: &Call) -> Result<Reply> {
    let all = call.connect().access.revisions(None)?.revisions;
    Ok(all.iter().map(revisions::to_json).collect::<Value>().into())
}

pub fn revision(call: &Call) -> Result<Reply> {
    let version = revisions::version(call.parameter("revision"))
        .ok_or_else(|| Error::not_found("a revision is a number"))?;
    let mut connection = call.connect();
    Ok(Step::read(connection.access.as_mut(), version)?.to_json(&connection.settings.hidden).into())
}

/// The history of the cluster, or of the report if one is shown.
fn history(call: &Call) -> History {
    let mut history = History::default();
    if let Cluster::Report { directory, .. } = &call.app.cluster {
        history.source = Source::Reports(directory.clone());
    }
    history
}

pub fn events(call: &Call) -> Result<Reply> {
    let [since, until] =
        ["since_ms", "until_ms"].map(|name| call.parameter(name).parse::<u64>().ok());
    let (mut access, mut history) = (call.connect().access, history(call));
    let mut events = match call.app.cluster.is_live() {
        true => access.events(&EventQuery {
            since_ms: since.unwrap_or(0),
            until_ms: until.unwrap_or(0),
            limit: limits::EVENTS + 1,
            ..EventQuery::default()
        })?,
        false => {
            (history.from_ms, history.to_ms) = (since, until);
            history.events(access.as_mut())?
        }
    };
    let excess = events.len().saturating_sub(limits::EVENTS as usize);
    events.drain(..excess);
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    Ok(json!({ "now_ms": now_ms, "truncated": excess > 0, "events": events }).into())
}

pub fn transition(call: &Call) -> Result<Reply> {
    let unknown =
        || Error::not_found(format!("transition {} is not known", call.parameter("number")));
    // Only a number: the history would also take the path of a file.
    let number: u64 = call.parameter("number").parse().map_err(|_| unknown())?;
    let (mut access, mut history) = (call.connect().access, history(call));
    let all = history.transitions(access.as_mut())?;
    let found =
        all.into_iter().rfind(|transition| transition.number == number).ok_or_else(unknown)?;
    let input = history.document(access.as_mut(), Some(&number.to_string()));
    let outlook = input.map_err(Error::from).and_then(|input| {
        let time = input.attr("execution-date").and_then(|time| time.parse().ok());
        let time = time.or(i64::try_from(found.begun_ms / 1000).ok()).unwrap_or_default();
        Ok(Outlook::of_input(&input, time)?)
    });
    Ok(json!({
        "number": number, "node": found.node, "begun_ms": found.begun_ms, "ended_ms": found.ended_ms,
        "end": found.end, "failed": found.failed, "actions": found.actions,
        "outlook": outlook.as_ref().ok(), "note": outlook.as_ref().err().map(|error| &error.text),
    })
    .into())
}
