//! What forms are generated from: agents, properties, meta attributes and wizards.

use std::collections::BTreeMap;

use crm_language::agents::Metadata;
use crm_language::described::daemon_metadata;
use crm_language::properties::{Kind, PROPERTIES, Property};
use crm_language::wizard::Wizard;
use crm_language::{catalog, meta, wizard};
use serde_json::{Value, json};

use super::{Call, Reply, name};
use crate::error::{Error, Result};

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

/// The wizards that can be read; 'crm script list' reports the others.
fn wizards() -> BTreeMap<String, Wizard> {
    wizard::all(None).0
}

fn find_wizard(name: &str) -> Result<Wizard> {
    catalog::find_wizard(wizards(), name).map_err(|message| Error::not_found(message.text))
}

pub fn list(call: &Call) -> Result<Reply> {
    let mut installed = call.connect().agents;
    let classes = ["ocf", "stonith", "systemd", "lsb", "heartbeat"];
    let agents =
        classes.iter().flat_map(|class| catalog::agents_of(installed.as_mut(), class, None));
    let agents: Vec<String> = agents.map(|agent| catalog::full_name(&agent)).collect();
    let wizards: Value = wizards().values().map(catalog::wizard_summary).collect();
    Ok(json!({
        "agents": agents, "properties": parameters(PROPERTIES), "resource_meta": parameters(meta::RESOURCE),
        "clone_meta": parameters(meta::CLONE), "wizards": wizards,
    })
    .into())
}

pub fn agent(call: &Call) -> Result<Reply> {
    let name = name(call.parameter("name"))?;
    if let Some(text) = daemon_metadata(name) {
        let metadata = Metadata::parse(&text).map_err(Error::internal)?;
        return Ok(catalog::daemon_json(name, &metadata).into());
    }
    let found = catalog::find_agent(call.connect().agents.as_mut(), name);
    let (agent, metadata) = found.map_err(|message| Error::not_found(message.text))?;
    Ok(catalog::agent_json(&agent, &metadata).into())
}

pub fn wizard(call: &Call) -> Result<Reply> {
    Ok(catalog::wizard_json(&find_wizard(name(call.parameter("name"))?)?).into())
}

pub fn expand(call: &Call) -> Result<Reply> {
    let found = find_wizard(call.parameter("name"))?;
    let values = serde_json::from_value(call.body["values"].clone())?;
    let made =
        wizard::expand(&found, &values).map_err(|faults| Error::invalid(faults.join("\n")))?;
    Ok(json!({ "text": made.configuration, "after": made.after }).into())
}
