//! One resource or node.

use crm_client::describe::result_text;
use crm_client::predict::{self, Snapshot};
use crm_client::resources::{constraints, operations::recorded};
use crm_core::cib::Element;
use crm_core::model::status::{self, failures};
use crm_core::redact::attribute_value;
use crm_language::configuration::Configuration;
use serde_json::{Value, json};

use super::{Call, Reply, name, objects};
use crate::error::{Error, Result};

/// The explanation as text and as JSON.
fn why(cib: &Element, name: &str, of_node: bool) -> Result<(String, Value)> {
    let kind = if of_node { "node" } else { "resource" };
    let report = predict::why(&Snapshot::new(cib.clone()), name, None, of_node).ok();
    let report = report.filter(|(_, report)| report.get(kind).is_some());
    report.ok_or_else(|| Error::not_found(format!("there is no {kind} {name}")))
}

/// The recorded operations, newest first, with their results in words.
fn operations(cib: &Element, resource: Option<&str>, node: Option<&str>) -> Vec<Value> {
    let mut all: Vec<Value> = recorded(cib, resource, node).iter().map(|op| json!(op)).collect();
    for op in &mut all {
        let code =
            op["exit_code"].as_i64().and_then(|code| code.try_into().ok()).unwrap_or_default();
        let is_monitor = op["operation"] == "monitor";
        let is_probe = is_monitor && op["interval_ms"] == 0;
        let (result, failed) = match op["status"].as_i64().unwrap_or_default() {
            -1 => ("pending", false),
            1 => ("cancelled", false),
            2 => ("timed out", true),
            0 => (
                result_text(code),
                !(code == 0 || code == 8 && is_monitor || code == 7 && is_probe),
            ),
            _ => (result_text(code), true),
        };
        (op["result"], op["failed"]) = (result.into(), failed.into());
    }
    all.sort_by_key(|op| std::cmp::Reverse(op["time"].as_i64()));
    // The last failure is recorded twice while it is also the last operation.
    all.dedup();
    all
}

/// The permanent and transient attributes of the nodes whose name is `wanted`.
fn attributes(cib: &Element, wanted: impl Fn(&str) -> bool) -> Vec<Value> {
    let entries = cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children);
    let permanent = entries.filter_map(|entry| Some((entry.attr("uname")?, entry, "permanent")));
    let transient = status::node_states(cib)
        .filter_map(|state| Some((state.name()?, state.attribute_owner()?, "transient")));
    let mut all = Vec::new();
    for (node, owner, lifetime) in permanent.chain(transient).filter(|(node, ..)| wanted(node)) {
        for set in owner.children() {
            let scope = if set.name() == "utilization" { "utilization" } else { lifetime };
            for (name, value) in
                set.children().filter_map(|pair| pair.attr("name").zip(pair.attr("value")))
            {
                all.push(json!({ "node": node, "name": name, "value": attribute_value(name, value), "scope": scope }));
            }
        }
    }
    all
}

pub fn resource(call: &Call) -> Result<Reply> {
    let name = name(call.parameter("name"))?;
    let mut connection = call.connect();
    let (cib, _) = connection.cib()?;
    let (explanation, why) = why(&cib, name, false)?;
    let configuration = Configuration::new(&cib);
    let style = objects::style(&configuration, connection.settings.hidden);
    let object = configuration.find_resource(name);
    let operations = operations(&cib, Some(name), None);
    let mut fail_counts = attributes(&cib, |_| true);
    fail_counts.retain(|attribute| {
        let counted = attribute["name"].as_str().and_then(failures::Name::parse_count);
        counted.is_some_and(|name| operations.iter().any(|op| op["resource"] == name.resource))
    });
    // An orphan has a history, but no configuration.
    let constraints = object.as_ref().map(|_| constraints(&configuration, name));
    Ok(json!({
        "object": object.map(|object| objects::describe(&configuration, &object, &style)),
        "why": why, "explanation": explanation, "operations": operations, "fail_counts": fail_counts,
        "constraints": constraints.unwrap_or_default(),
    })
    .into())
}

pub fn node(call: &Call) -> Result<Reply> {
    let name = name(call.parameter("name"))?;
    let mut connection = call.connect();
    let (cib, _) = connection.cib()?;
    Ok(json!({
        "explanation": why(&cib, name, true)?.0,
        "attributes": attributes(&cib, |node| node == name),
        "operations": operations(&cib, None, Some(name)),
    })
    .into())
}
