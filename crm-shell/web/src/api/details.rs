//! One resource or node.

use crm_client::access::Access;
use crm_client::describe::result_text;
use crm_client::predict::{self, Snapshot, shapes};
use crm_client::resources::{constraints, operations};
use crm_core::cib::Element;
use crm_core::model::status::{self, failures};
use crm_core::redact::attribute_value;
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::{self, ConfigObject};
use super::{Call, name};
use crate::error::{Error, Result};

/// A recorded operation, with its result in words.
#[derive(PartialEq, Serialize, JsonSchema)]
struct Operation {
    #[serde(flatten)]
    recorded: operations::Operation,
    result: String,
    failed: bool,
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum AttributeScope {
    Permanent,
    Transient,
    Utilization,
}

#[derive(Serialize, JsonSchema)]
struct Attribute {
    node: String,
    name: String,
    value: String,
    scope: AttributeScope,
}

#[derive(Deserialize, Serialize, JsonSchema)]
struct ListedConstraint {
    kind: String,
    id: String,
    text: String,
}

#[derive(Serialize, JsonSchema)]
pub struct ResourceDetails {
    /// Null for an orphan.
    object: Option<ConfigObject>,
    #[schemars(with = "shapes::ResourceReport")]
    why: Value,
    explanation: String,
    operations: Vec<Operation>,
    fail_counts: Vec<Attribute>,
    constraints: Vec<ListedConstraint>,
}

#[derive(Serialize, JsonSchema)]
pub struct NodeDetails {
    explanation: String,
    attributes: Vec<Attribute>,
    operations: Vec<Operation>,
}

/// The explanation as text and as JSON.
fn why(
    access: &mut dyn Access,
    cib: &Element,
    name: &str,
    of_node: bool,
) -> Result<(String, Value)> {
    let kind = if of_node { "node" } else { "resource" };
    // The connection that has read the CIB knows whether a part of it is hidden.
    let cib = Snapshot::new(cib.clone());
    let report = match predict::why(access, &cib, name, None, of_node) {
        Err(error @ predict::Error::Access(_)) => return Err(error.into()),
        report => report.ok(),
    };
    let report = report.map(|explanation| (explanation.text, explanation.json));
    let report = report.filter(|(_, report)| report.get(kind).is_some());
    report.ok_or_else(|| Error::not_found(format!("there is no {kind} {name}")))
}

/// The recorded operations, newest first, with their results in words.
fn operations(cib: &Element, resource: Option<&str>, node: Option<&str>) -> Vec<Operation> {
    let mut all = Vec::new();
    for recorded in operations::recorded(cib, resource, node) {
        let code = recorded.exit_code.unwrap_or_default();
        let is_monitor = recorded.operation == "monitor";
        let is_probe = is_monitor && recorded.interval_ms == 0;
        let (result, failed) = match recorded.status.unwrap_or_default() {
            -1 => ("pending", false),
            1 => ("cancelled", false),
            2 => ("timed out", true),
            0 => (
                result_text(code),
                !(code == 0 || code == 8 && is_monitor || code == 7 && is_probe),
            ),
            _ => (result_text(code), true),
        };
        all.push(Operation { recorded, result: result.into(), failed });
    }
    all.sort_by_key(|op| std::cmp::Reverse(op.recorded.time));
    // The last failure is recorded twice while it is also the last operation.
    all.dedup();
    all
}

/// The permanent and transient attributes of the nodes whose name is `wanted`.
fn attributes(cib: &Element, wanted: impl Fn(&str) -> bool) -> Vec<Attribute> {
    let entries = cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children);
    let permanent =
        entries.filter_map(|entry| Some((entry.attr("uname")?, entry, AttributeScope::Permanent)));
    let transient = status::node_states(cib).filter_map(|state| {
        Some((state.name()?, state.attribute_owner()?, AttributeScope::Transient))
    });
    let mut all = Vec::new();
    for (node, owner, lifetime) in permanent.chain(transient).filter(|(node, ..)| wanted(node)) {
        for set in owner.children() {
            let scope =
                if set.name() == "utilization" { AttributeScope::Utilization } else { lifetime };
            for (name, value) in
                set.children().filter_map(|pair| pair.attr("name").zip(pair.attr("value")))
            {
                all.push(Attribute {
                    node: node.into(),
                    name: name.into(),
                    value: attribute_value(name, value).into(),
                    scope,
                });
            }
        }
    }
    all
}

pub fn resource(call: &Call) -> Result<ResourceDetails> {
    let name = name(call.parameter("name"))?;
    let mut connection = call.connect();
    let (cib, _) = connection.cib()?;
    let (explanation, why) = why(connection.access.as_mut(), &cib, name, false)?;
    let configuration = Configuration::new(&cib);
    let style = objects::style(&configuration, connection.settings.hidden);
    let object = configuration.find_resource(name);
    let operations = operations(&cib, Some(name), None);
    let mut fail_counts = attributes(&cib, |_| true);
    fail_counts.retain(|attribute| {
        let counted = failures::Name::parse_count(&attribute.name);
        counted
            .is_some_and(|name| operations.iter().any(|op| op.recorded.resource == name.resource))
    });
    // An orphan has a history, but no configuration.
    let constraints = object.as_ref().map(|_| constraints(&configuration, name));
    Ok(ResourceDetails {
        object: object.map(|object| objects::describe(&configuration, &object, &style)),
        why,
        explanation,
        operations,
        fail_counts,
        constraints: serde_json::from_value(constraints.unwrap_or_default().into())?,
    })
}

pub fn node(call: &Call) -> Result<NodeDetails> {
    let name = name(call.parameter("name"))?;
    let mut connection = call.connect();
    let (cib, _) = connection.cib()?;
    Ok(NodeDetails {
        explanation: why(connection.access.as_mut(), &cib, name, true)?.0,
        attributes: attributes(&cib, |node| node == name),
        operations: operations(&cib, None, Some(name)),
    })
}
