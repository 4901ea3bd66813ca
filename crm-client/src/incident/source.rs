//! Fetches the inputs of the analysis from the daemon or from a report.

use std::collections::HashMap;

use crm_api::observation::INDEX;
use crm_api::proto::ArchiveReply;
use crm_core::cib::{Element, parse, upgrade};
use crm_core::model::status::history::base;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::archive::Index;
use super::checkpoint::Checkpoint;
use super::types::{Class, Incident};
use super::{Analysis, choice};
use crate::access::Access;
use crate::error::Result;
use crate::history::{History, Source, report};
use crate::problems::{self, Assessment, Code, Problem, Scope};

/// The most transition inputs that are fetched and replayed for one incident.
const MAX_INPUTS: usize = 4;
const RECORDS_PER_QUERY: usize = 100;

/// The CIB in a report, preferably that of `node`.
fn reported_cib(history: &History, node: &str) -> Option<Element> {
    let Source::Reports(directory) = &history.source else { return None };
    let mut places = report::node_directories(directory);
    places.sort_by_key(|(name, _)| name != node);
    places
        .iter()
        .find_map(|(_, place)| parse(&std::fs::read_to_string(place.join("cib.xml")).ok()?).ok())
}

/// Analyzes the history of all nodes. Its secrets are masked as `history` says.
///
/// # Errors
/// The daemon cannot be asked, or the user may not read the whole CIB.
pub fn read(history: &mut History, access: &mut dyn Access) -> Result<Analysis> {
    if history.source != Source::Live {
        let mut merged = history.merged(access)?;
        Checkpoint::default().trim(&mut merged);
        // A report ends with its last event.
        return Ok(Analysis::new(&merged, reported_cib(history, &merged.node).as_ref(), 0));
    }
    let ArchiveReply { node, mut documents } = access.archived_incidents(&[INDEX.into()])?;
    let document = documents.remove(INDEX);
    let (mut index, damage) = match document.map(|data| decode::<Index>(&data, history)).transpose()
    {
        Ok(index) => (index.unwrap_or_default(), None),
        Err(error) => (
            Index::default(),
            Some(format!(
                "the archive of incidents is damaged, and is rebuilt from the events: {error}"
            )),
        ),
    };
    let now = || u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0);
    // The clock may have been set back.
    index.checkpoint.time_ms = index.checkpoint.time_ms.min(now());
    let mut merged =
        history.merged_from(access, &node, index.checkpoint.seq, index.checkpoint.time_ms)?;
    if merged.entries.is_empty() && index.checkpoint.seq > 0 {
        // The events were lost, and their numbers have begun anew.
        index.checkpoint.seq = 0;
        merged = history.merged_from(access, &node, 0, index.checkpoint.time_ms)?;
    }
    index.checkpoint.trim(&mut merged);
    let mut analysis = Analysis::after(index, &merged, access.cib().ok().as_ref(), now());
    analysis.notes.extend(damage);
    Ok(analysis)
}

/// The usual secrets were masked before a document was archived, but a user may name further ones.
fn decode<T: DeserializeOwned>(data: &[u8], history: &History) -> serde_json::Result<T> {
    fn conceal(secrets: &crm_core::redact::Concealer, value: &mut Value) {
        match value {
            Value::String(text) => *text = secrets.conceal(text).into_owned(),
            Value::Array(all) => all.iter_mut().for_each(|it| conceal(secrets, it)),
            Value::Object(all) => all.values_mut().for_each(|it| conceal(secrets, it)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let text = std::str::from_utf8(data).map_err(serde::de::Error::custom)?;
    let Some(secrets) = history.secrets.as_ref().filter(|it| it.conceal(text) != *text) else {
        return serde_json::from_str(text);
    };
    let mut value = serde_json::from_str(text)?;
    conceal(secrets, &mut value);
    serde_json::from_str(&value.to_string())
}

/// Fetches the evidence, the steps and the advice of those incidents that are archived.
pub fn add_details(incidents: &mut [Incident], history: &History, access: &mut dyn Access) {
    let mut summaries: Vec<&mut Incident> =
        incidents.iter_mut().filter(|it| it.is_summary).collect();
    for batch in summaries.chunks_mut(RECORDS_PER_QUERY) {
        let names: Vec<String> = batch.iter().map(|it| it.record_name()).collect();
        let reply = access.archived_incidents(&names);
        for (incident, name) in batch.iter_mut().zip(&names) {
            let data = reply
                .as_ref()
                .map_err(ToString::to_string)
                .and_then(|it| it.documents.get(name).ok_or("it is missing".into()));
            match data.and_then(|data| decode(data, history).map_err(|error| error.to_string())) {
                Ok(record) => incident.add_details(record),
                Err(reason) => incident
                    .unknown
                    .push(format!("Its details: the record {name} cannot be read: {reason}.")),
            }
        }
    }
}

/// Adds why nodes were chosen, and what is still to be done. What cannot be fetched is listed as unknown.
pub fn complete(incident: &Incident, history: &mut History, access: &mut dyn Access) -> Incident {
    let mut incident = incident.clone();
    add_details(std::slice::from_mut(&mut incident), history, access);
    explain(&mut incident, history, access);
    match current_problems(history, access) {
        Ok(problems) => incident.to_do = to_do(&incident, &problems),
        Err(reason) => incident.unknown.push(format!("What is still to be done: {reason}.")),
    }
    if let Some(secrets) = &history.secrets {
        let reasons = incident.placements.iter_mut().filter_map(|it| it.why.as_mut());
        reasons
            .chain(&mut incident.to_do)
            .for_each(|text| *text = secrets.conceal(text).into_owned());
    }
    incident
}

fn explain(incident: &mut Incident, history: &mut History, access: &mut dyn Access) {
    let mut plans = HashMap::new();
    for placement in &mut incident.placements {
        let key = (placement.coordinator.clone(), placement.input.clone());
        if plans.len() >= MAX_INPUTS && !plans.contains_key(&key) {
            continue;
        }
        let plan = plans.entry(key).or_insert_with(|| {
            let input = history.input(access, &placement.coordinator, &placement.input);
            let plan = input.map_err(|error| error.to_string()).and_then(|input| {
                choice::replay(&input)
                    .ok_or_else(|| format!("{} has an unknown schema", placement.input))
            });
            plan.map_err(|reason| {
                incident.unknown.push(format!(
                    "Why {} was chosen for {}: {reason}.",
                    placement.node, placement.service
                ))
            })
            .ok()
        });
        placement.why = plan.as_ref().and_then(|plan| choice::explain(plan, placement));
    }
}

fn current_problems(
    history: &History,
    access: &mut dyn Access,
) -> std::result::Result<Vec<Problem>, String> {
    if history.source == Source::Live {
        return problems::ask(access).map_err(|error| error.to_string());
    }
    let cib = reported_cib(history, "").ok_or("the report has no cib.xml")?;
    let cib = upgrade(&cib).map_err(|error| error.to_string())?;
    Ok(Assessment::new(&cib, None, crate::predict::now()).problems)
}

fn to_do(incident: &Incident, problems: &[Problem]) -> Vec<String> {
    let is_own = |problem: &&Problem| match (problem.scope, &problem.subject) {
        (Scope::Node, Some(node)) => incident.nodes.contains(node),
        _ if problem.severity == problems::Severity::Notice
            && problem.code != Code::ResourceUnmanaged
            && incident.ended_ms.is_some() =>
        {
            false
        }
        // It is left from another incident.
        _ if problem.code == Code::OperationFailed && incident.class == Class::Planned => false,
        (Scope::Resource, Some(resource)) => {
            incident.resources.iter().any(|it| it == base(resource))
        }
        _ => incident.ended_ms.is_none() && incident.class == Class::Failure,
    };
    let own = || problems.iter().filter(is_own);
    // A consequence ends with its cause.
    let is_consequence = |problem: &Problem| {
        problem.cause.as_ref().is_some_and(|cause| {
            own().any(|it| (it.code, &it.subject) == (cause.code, &cause.subject))
        })
    };
    let line = |problem: &Problem| {
        // The reader has followed that advice already.
        let followed = problem.subject.as_deref().map(|name| problems::steps::incident(base(name)));
        let steps = problem.steps.iter().filter(|step| Some(*step) != followed.as_ref());
        match crm_core::scalar::step::help(steps) {
            help if help.is_empty() => problem.text.clone(),
            help => format!("{}: {help}", problem.text),
        }
    };
    own().filter(|it| !is_consequence(it)).map(line).collect()
}
