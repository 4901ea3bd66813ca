//! What forms are generated from: agents, properties, meta attributes and wizards.

use crm_language::properties::{Kind, PROPERTIES, Property};
use crm_language::{meta, wizard};
use serde_json::{Value, json};

use super::{Call, Reply, items};
use crate::error::{Error, Result};
use crate::shell;

fn parameters(properties: &[Property]) -> Value {
    let describe = |property: &Property| {
        let (kind, choices): (&str, &[&str]) = match property.kind {
            Kind::Internal => return None,
            Kind::Boolean => ("boolean", &[]),
            Kind::Integer => ("integer", &[]),
            Kind::Score => ("score", &[]),
            Kind::Time => ("time", &[]),
            Kind::Text => ("string", &[]),
            Kind::OneOf(choices) => ("select", choices),
        };
        Some(json!({
            "name": property.name, "kind": kind, "required": false, "default": property.default,
            "short": property.about, "long": "", "choices": choices,
        }))
    };
    properties.iter().filter_map(describe).collect()
}

pub fn list(call: &Call) -> Result<Reply> {
    let mut shell = call.reading();
    let mut agents = Vec::new();
    for class in ["ocf", "stonith", "systemd", "lsb", "heartbeat"] {
        for agent in items(&shell.run(&["ra", "list", class])?) {
            let parts = ["class", "provider", "type"].map(|part| agent[part].as_str());
            agents.push(parts.into_iter().flatten().collect::<Vec<_>>().join(":"));
        }
    }
    Ok(json!({
        "agents": agents, "properties": parameters(PROPERTIES), "resource_meta": parameters(meta::RESOURCE),
        "clone_meta": parameters(meta::CLONE), "wizards": shell.run(&["script", "list"])?,
    })
    .into())
}

fn look_up(call: &Call, level: &str, command: &str) -> Result<Reply> {
    let name = shell::name(call.parameter("name"))?;
    Ok(call
        .reading()
        .run(&[level, command, name])
        .map_err(|error| Error::not_found(error.text))?
        .into())
}

pub fn agent(call: &Call) -> Result<Reply> {
    look_up(call, "ra", "info")
}

pub fn wizard(call: &Call) -> Result<Reply> {
    look_up(call, "script", "show")
}

pub fn expand(call: &Call) -> Result<Reply> {
    let found = call
        .reading()
        .with(|session| crm_shell::levels::script::find(session, call.parameter("name")));
    let found = found.map_err(|error| Error::not_found(error.text))?;
    let values = serde_json::from_value(call.body["values"].clone())?;
    let made =
        wizard::expand(&found, &values).map_err(|faults| Error::invalid(faults.join("\n")))?;
    Ok(json!({ "text": made.configuration, "after": made.after }).into())
}
