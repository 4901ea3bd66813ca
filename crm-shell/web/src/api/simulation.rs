//! Failures: predicted ones, or real ones in the demo.

use std::time::Duration;

use crm_client::predict::{Fault, Outlook, Predictor, Question, Snapshot};
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Call;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::machines::{self, Controls, DemoMachine, DemoSpan};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct FailureRequest {
    resource: String,
    node: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SimulationRequest {
    nodes_fail: Vec<String>,
    nodes_up: Vec<String>,
    failures: Vec<FailureRequest>,
    quorum_loss: bool,
}

/// The demo's machines, and what its client saw in the last minute.
#[derive(Serialize, JsonSchema)]
pub struct Demo {
    machines: Vec<DemoMachine>,
    client: Vec<DemoSpan>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultRequest {
    node: String,
    #[schemars(with = "String", extend("enum" = ["pull-cable", "plug-cable", "crash", "power-on"]))]
    fault: machines::Fault,
}

pub fn simulate(call: &Call, request: SimulationRequest) -> Result<Outlook> {
    let mut connection = call.connect();
    let cib = Snapshot::new(connection.cib()?.0);
    let configuration = Configuration::new(&cib);
    let SimulationRequest { nodes_fail: failing, nodes_up, failures, quorum_loss } = request;
    let mut nodes = [failing.clone(), nodes_up.clone()].concat();
    let mut faults: Vec<Fault> = failing.into_iter().map(|node| Fault::Node { node }).collect();
    faults.extend(quorum_loss.then_some(Fault::Quorum));
    if nodes.len() + failures.len() > crate::http::limits::FAULTS {
        return Err(Error::invalid("too many simulated failures"));
    }
    for FailureRequest { resource, node } in failures {
        if configuration
            .find_resource(&resource)
            .is_none_or(|o| o.kind != crm_language::Kind::Primitive)
        {
            return Err(Error::not_found(format!("there is no primitive resource {resource}")));
        }
        faults.push(Fault::Resource { resource, node: node.clone() });
        nodes.push(node);
    }
    if let Some(node) = nodes.iter().find(|node| !configuration.has_node(node)) {
        return Err(Error::not_found(format!("there is no node {node}")));
    }
    let predictor = Predictor::new(connection.access.as_mut(), &cib)?;
    Ok(predictor.events(&Question { nodes_up, faults, ..Question::default() })?)
}

fn controls(call: &Call) -> Result<&dyn Controls> {
    match &call.app.cluster {
        Cluster::Demo(controls) => Ok(controls.as_ref()),
        _ => Err(Error::not_found("this is available only in 'crm demo'")),
    }
}

pub fn demo(call: &Call) -> Result<Demo> {
    let controls = controls(call)?;
    Ok(Demo { machines: controls.machines(), client: controls.client(Duration::from_secs(60)) })
}

pub fn fault(call: &Call, request: FaultRequest) -> Result<Demo> {
    controls(call)?.apply(&request.node, request.fault).map_err(Error::invalid)?;
    demo(call)
}
