//! Failures: predicted ones, or real ones in the demo.

use std::time::Duration;

use crm_client::predict::{Fault, Predictor, Question, Snapshot};
use crm_lab::console::Controls;
use crm_language::configuration::Configuration;
use serde_json::json;

use super::{Call, Reply, items, strings};
use crate::cluster::Cluster;
use crate::error::{Error, Result};

pub fn simulate(call: &Call) -> Result<Reply> {
    let mut connection = call.connect();
    let cib = Snapshot::new(connection.cib()?.0);
    let configuration = Configuration::new(&cib);
    let (failing, nodes_up) = (strings(&call.body["nodes_fail"]), strings(&call.body["nodes_up"]));
    let mut nodes = [failing.clone(), nodes_up.clone()].concat();
    let mut faults: Vec<Fault> = failing.into_iter().map(|node| Fault::Node { node }).collect();
    faults.extend(call.flag("quorum_loss").then_some(Fault::Quorum));
    let failures = items(&call.body["failures"]);
    if nodes.len() + failures.len() > crate::http::limits::FAULTS {
        return Err(Error::invalid("too many simulated failures"));
    }
    for item in failures {
        let [resource, node] =
            ["resource", "node"].map(|field| item[field].as_str().unwrap_or_default());
        if configuration
            .find_resource(resource)
            .is_none_or(|o| o.kind != crm_language::Kind::Primitive)
        {
            return Err(Error::not_found(format!("there is no primitive resource {resource}")));
        }
        faults.push(Fault::Resource { resource: resource.into(), node: node.into() });
        nodes.push(node.into());
    }
    if let Some(node) = nodes.iter().find(|node| !configuration.has_node(node)) {
        return Err(Error::not_found(format!("there is no node {node}")));
    }
    let predictor = Predictor::new(connection.access.as_mut(), &cib)?;
    let outlook = predictor.events(&Question { nodes_up, faults, ..Question::default() })?;
    Ok(serde_json::to_value(outlook)?.into())
}

fn controls(call: &Call) -> Result<&Controls> {
    match &call.app.cluster {
        Cluster::Demo(controls) => Ok(controls),
        _ => Err(Error::not_found("this is available only in 'crm demo'")),
    }
}

pub fn demo(call: &Call) -> Result<Reply> {
    let controls = controls(call)?;
    Ok(json!({ "machines": controls.machines(), "client": controls.client(Duration::from_secs(60)) }).into())
}

pub fn fault(call: &Call) -> Result<Reply> {
    let fault = serde_json::from_value(call.body["fault"].clone())?;
    controls(call)?.apply(call.text("node"), fault).map_err(Error::invalid)?;
    demo(call)
}
