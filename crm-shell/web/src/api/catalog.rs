//! What forms are generated from: agents, properties, meta attributes and wizards.

use std::collections::BTreeMap;

use crm_language::agents::Metadata;
use crm_language::described::daemon_metadata;
use crm_language::properties::{Kind, PROPERTIES, Property};
use crm_language::{catalog, meta, wizard};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, name};
use crate::error::{Error, Result};

/// A parameter, property or meta attribute.
#[derive(Serialize, JsonSchema)]
struct Parameter {
    name: String,
    kind: String,
    required: bool,
    /// Another parameter of the agent replaces it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deprecated: bool,
    /// Of an agent's parameter: the group of those whose values must be unique together.
    #[serde(skip_serializing_if = "Option::is_none")]
    unique: Option<Option<String>>,
    default: Option<String>,
    short: String,
    long: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<String>")]
    choices: Option<&'static [&'static str]>,
}

#[derive(Serialize, JsonSchema)]
struct AgentOperation {
    name: String,
    timeout: Option<String>,
    interval: Option<String>,
    role: Option<String>,
    depth: Option<String>,
}

/// A resource agent, or one of Pacemaker's daemons, which has no class or type.
#[derive(Serialize, JsonSchema)]
pub struct Agent {
    name: String,
    class: Option<String>,
    provider: Option<String>,
    r#type: Option<String>,
    short: String,
    long: String,
    parameters: Vec<Parameter>,
    operations: Vec<AgentOperation>,
}

/// What forms are generated from.
#[derive(Serialize, JsonSchema)]
pub struct Catalog {
    agents: Vec<String>,
    properties: Vec<Parameter>,
    resource_meta: Vec<Parameter>,
    clone_meta: Vec<Parameter>,
    wizards: Vec<WizardSummary>,
}

#[derive(Serialize, JsonSchema)]
struct WizardSummary {
    name: String,
    about: String,
    category: String,
}

#[derive(Serialize, JsonSchema)]
struct WizardParameter {
    name: String,
    r#type: String,
    required: bool,
    default: Option<String>,
    about: String,
}

#[derive(Serialize, JsonSchema)]
pub struct Wizard {
    #[serde(flatten)]
    summary: WizardSummary,
    help: String,
    parameters: Vec<WizardParameter>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WizardRequest {
    values: BTreeMap<String, String>,
}

#[derive(Serialize, JsonSchema)]
pub struct WizardResult {
    /// The statements to commit.
    text: String,
    /// The manual steps that follow.
    after: String,
}

fn parameters(properties: &[Property]) -> Vec<Parameter> {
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
        Some(Parameter {
            name: property.name.into(),
            kind: kind.into(),
            required: false,
            deprecated: false,
            unique: None,
            default: Some(property.default.into()),
            short: property.about.into(),
            long: String::new(),
            choices: Some(choices),
        })
    };
    properties.iter().filter_map(describe).collect()
}

/// The wizards that can be read; 'crm script list' reports the others.
fn wizards() -> BTreeMap<String, wizard::Wizard> {
    wizard::all(None).0
}

fn find_wizard(name: &str) -> Result<wizard::Wizard> {
    catalog::find_wizard(wizards(), name).map_err(|message| Error::not_found(message.text))
}

fn summary(wizard: wizard::Wizard) -> WizardSummary {
    WizardSummary { name: wizard.name, about: wizard.about, category: wizard.category }
}

pub fn list(call: &Call) -> Result<Catalog> {
    let mut installed = call.connect().agents;
    let classes = ["ocf", "stonith", "systemd", "lsb", "heartbeat"];
    let agents =
        classes.iter().flat_map(|class| catalog::agents_of(installed.as_mut(), class, None));
    let agents: Vec<String> = agents.map(|agent| catalog::full_name(&agent)).collect();
    Ok(Catalog {
        agents,
        properties: parameters(PROPERTIES),
        resource_meta: parameters(meta::RESOURCE),
        clone_meta: parameters(meta::CLONE),
        wizards: wizards().into_values().map(summary).collect(),
    })
}

fn describe(name: String, metadata: &Metadata) -> Agent {
    let former: Vec<&String> = metadata.parameters.iter().flat_map(|p| &p.obsoletes).collect();
    let parameters = metadata.parameters.iter().cloned().map(|p| Parameter {
        deprecated: former.contains(&&p.name),
        name: p.name,
        kind: p.kind,
        required: p.required,
        unique: Some(p.unique),
        default: p.default,
        short: p.short,
        long: p.long,
        choices: None,
    });
    let operations = metadata.operations.iter().cloned().map(|op| AgentOperation {
        name: op.name,
        timeout: op.timeout,
        interval: op.interval,
        role: op.role,
        depth: op.depth,
    });
    Agent {
        name,
        class: None,
        provider: None,
        r#type: None,
        short: metadata.short.clone(),
        long: metadata.long.clone(),
        parameters: parameters.collect(),
        operations: operations.collect(),
    }
}

pub fn agent(call: &Call) -> Result<Agent> {
    let name = name(call.parameter("name"))?;
    if let Some(text) = daemon_metadata(name) {
        return Ok(describe(name.into(), &Metadata::parse(&text).map_err(Error::internal)?));
    }
    let found = catalog::find_agent(call.connect().agents.as_mut(), name);
    let (agent, metadata) = found.map_err(|message| Error::not_found(message.text))?;
    let described = describe(catalog::full_name(&agent), &metadata);
    Ok(Agent {
        class: Some(agent.class),
        provider: agent.provider,
        r#type: Some(agent.kind),
        ..described
    })
}

pub fn wizard(call: &Call) -> Result<Wizard> {
    let mut found = find_wizard(name(call.parameter("name"))?)?;
    let parameters = found.parameters.drain(..).map(|p| WizardParameter {
        r#type: wizard::word(&p.kind),
        name: p.name,
        required: p.required,
        default: p.default,
        about: p.about,
    });
    Ok(Wizard {
        parameters: parameters.collect(),
        help: found.help.clone(),
        summary: summary(found),
    })
}

pub fn expand(call: &Call, request: WizardRequest) -> Result<WizardResult> {
    let found = find_wizard(call.parameter("name"))?;
    let made = wizard::expand(&found, &request.values)
        .map_err(|faults| Error::invalid(faults.join("\n")))?;
    Ok(WizardResult { text: made.configuration, after: made.after })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_that_another_obsoletes_is_deprecated() {
        let text = "<resource-agent name='fence_x'><parameters><parameter name='ip' obsoletes='ipaddr'/>\
            <parameter name='ipaddr' deprecated='1'/></parameters></resource-agent>";
        let agent = describe(String::new(), &Metadata::parse(text).unwrap());
        assert_eq!(Vec::from_iter(agent.parameters.iter().map(|p| p.deprecated)), [false, true]);
    }
}
