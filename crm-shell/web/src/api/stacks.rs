//! LVS and DRBD. Their state is in each node's kernel, not in the CIB.

use crm_api::topic::Topic;
use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Call;
use crate::broker::Task;
use crate::cluster::Cluster;
use crate::drbd;
use crate::error::{Error, Result};

#[derive(Deserialize, Serialize, JsonSchema)]
struct RealServer {
    server: String,
    state: Option<String>,
    checked: Option<bool>,
    reason: Option<String>,
    seconds: Option<u64>,
    weight: Option<u32>,
    active: u32,
    inactive: u32,
    connections: u64,
    connections_per_second: u64,
}

#[derive(Deserialize, Serialize, JsonSchema)]
struct VirtualService {
    service: String,
    director: Option<String>,
    scheduler: Option<String>,
    persistent: Option<u32>,
    fallback: Option<String>,
    connections: u64,
    connections_per_second: u64,
    bytes_in_per_second: u64,
    bytes_out_per_second: u64,
    servers: Vec<RealServer>,
}

#[derive(Deserialize, Serialize, JsonSchema)]
struct Director {
    name: String,
    role: String,
    file: Option<String>,
    problem: Option<String>,
}

/// The output of `crm lvs --json`.
#[derive(Deserialize, Serialize, JsonSchema)]
struct Lvs {
    directors: Vec<Director>,
    services: Vec<VirtualService>,
}

/// What one node's kernel reports.
#[derive(Serialize, JsonSchema)]
pub struct StackReport {
    node: String,
    lvs: Option<Lvs>,
    drbd: Vec<drbd::Volume>,
    errors: Vec<String>,
}

/// The configured directors and DRBD resources, and the report of the node that answered.
#[derive(Serialize, JsonSchema)]
pub struct Stacks {
    directors: Vec<String>,
    drbd: Vec<String>,
    local: Option<StackReport>,
}

#[derive(PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum StackName {
    Lvs,
    Drbd,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StackRequest {
    stack: StackName,
    nodes: Vec<String>,
}

/// The ids of the primitives whose agents manage such a thing.
fn primitives(configuration: &Configuration, subject: Manages) -> Vec<String> {
    let objects =
        configuration.objects().into_iter().filter(|o| o.kind == crm_language::Kind::Primitive);
    let resolved = objects.filter_map(|object| configuration.resolved(object.element));
    let wanted = resolved.filter(|primitive| Facts::of_element(primitive).manages == subject);
    wanted.filter_map(|primitive| primitive.id().map(str::to_string)).collect()
}

/// The volumes of a node, with the names of their peers.
fn named(mut volumes: Vec<drbd::Volume>, node: &str, cib: &Element) -> Vec<drbd::Volume> {
    if !volumes.is_empty() {
        drbd::name_peers(&mut volumes, node, &scheduler::status(&Input::new(cib, Moment::now())));
    }
    volumes
}

/// A user gets the kernel's view of a stack only if the ACLs show one of its resources.
pub fn local(call: &Call) -> Result<Stacks> {
    let mut connection = call.connect();
    let cib = connection.cib()?.0;
    let configuration = Configuration::new(&cib);
    let directors = primitives(&configuration, Manages::VirtualServices);
    let disks = primitives(&configuration, Manages::Drbd);
    let mut report = None;
    if matches!(call.app.cluster, Cluster::Daemon(_)) {
        let mut errors = Vec::new();
        let lvs = (!directors.is_empty()).then(|| call.ask(Task::Lvs));
        let lvs = lvs.and_then(|view| view.map_err(|error| errors.push(error.text)).ok()).flatten();
        let volumes = (!disks.is_empty())
            .then(|| call.ask(Task::Drbd).map(|text: String| drbd::volumes(&text)))
            .and_then(|v| v.map_err(|error| errors.push(error.text)).ok());
        let node = connection.access.state(None)?.local_node;
        let volumes = named(volumes.unwrap_or_default(), &node, &cib);
        report = Some(StackReport { node, lvs, drbd: volumes, errors });
    }
    Ok(Stacks { directors, drbd: disks, local: report })
}

pub fn query(call: &Call, request: StackRequest) -> Result<Vec<StackReport>> {
    let is_lvs = request.stack == StackName::Lvs;
    let nodes = request.nodes;
    if nodes.is_empty() {
        return Err(Error::invalid("name at least one node"));
    }
    let topic = if is_lvs { Topic::Lvs } else { Topic::Drbd };
    let mut connection = call.connect();
    let answers = connection.access.query_nodes(&topic, &nodes)?;
    let cib = connection.access.cib()?;
    let reports = answers.into_iter().map(|answer| {
        let text = String::from_utf8_lossy(&answer.content);
        let lvs = serde_json::from_str::<Lvs>(&text).ok().filter(|_| is_lvs);
        let failed = !answer.trouble.is_empty() || is_lvs && lvs.is_none();
        let errors =
            Vec::from_iter(failed.then(|| format!("{} {text}", answer.trouble).trim().to_string()));
        let volumes = named(drbd::volumes(&text), &answer.node, &cib);
        StackReport { node: answer.node, lvs, drbd: volumes, errors }
    });
    Ok(reports.collect())
}
