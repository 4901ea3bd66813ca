//! Looking up agents and wizards by the names that users type, and describing them as JSON.

use std::collections::BTreeMap;
use std::rc::Rc;

use crm_lrm::agents::{Agent, Interface};
use crm_lrm::operation::AgentName;
use serde_json::{Value, json};

use crate::agents::{Agents, Metadata, default_provider};
use crate::message::Message;
use crate::vocabulary::nearest;
use crate::wizard::{self, Wizard};

/// The agent that `[class:[provider:]]type` means.
pub fn agent_name(agents: &mut dyn Agents, name: &str) -> AgentName {
    let parts: Vec<&str> = name.split(':').collect();
    let (class, provider, kind) = match *parts {
        [kind] | ["ocf", kind] => ("ocf", Some(default_provider(agents, kind)), kind),
        [class, kind] => (class, None, kind),
        [class, provider, kind] => (class, Some(provider.into()), kind),
        _ => ("", None, name),
    };
    AgentName { class: class.into(), provider, kind: kind.into() }
}

/// `class:provider:type`, or `class:type`.
pub fn full_name(AgentName { class, provider, kind }: &AgentName) -> String {
    match provider {
        Some(provider) => format!("{class}:{provider}:{kind}"),
        None => format!("{class}:{kind}"),
    }
}

/// The agents of a class, from one provider or from all.
pub fn agents_of(agents: &mut dyn Agents, class: &str, provider: Option<&str>) -> Vec<AgentName> {
    let providers = match provider {
        None if class == "ocf" => agents.all_providers().into_iter().map(Some).collect(),
        _ => vec![provider.map(str::to_string)],
    };
    let mut all = Vec::new();
    for provider in providers {
        for kind in agents.list(class, provider.as_deref()) {
            all.push(AgentName { class: class.into(), provider: provider.clone(), kind });
        }
    }
    all
}

/// The agent that `name` means, and its metadata.
///
/// # Errors
/// There is no such agent, or it has no metadata.
pub fn find_agent(
    agents: &mut dyn Agents,
    name: &str,
) -> Result<(AgentName, Rc<Metadata>), Message> {
    let agent = agent_name(agents, name);
    if let Some(metadata) = agents.metadata(&agent.class, agent.provider.as_deref(), &agent.kind) {
        return Ok((agent, metadata));
    }
    if let Ok(found) = agents.standalone().catalog.resolve(&agent) {
        let why = agents.why_silent(&agent).map(|why| format!(": {why}")).unwrap_or_default();
        return Err(Message::error(format!("{name}: {} has no meta-data{why}", origin(&found))));
    }
    let all = agents.list(&agent.class, None);
    let near = nearest(&agent.kind, all.iter().map(String::as_str));
    let help = near.map(|near| format!("did you mean '{near}'?"));
    let help = package_advice(agent.provider.as_deref(), &agent.kind).or(help);
    Err(Message { help, ..Message::error(format!("no such resource agent: {name}")) })
}

/// Where to get one of Pacemaker's own agents that is not installed.
pub(crate) fn package_advice(provider: Option<&str>, kind: &str) -> Option<String> {
    const PACKAGED: &[&str] = &[
        "ClusterMon",
        "HealthCPU",
        "HealthIOWait",
        "HealthSMART",
        "SysInfo",
        "attribute",
        "controld",
        "ifspeed",
        "o2cb",
    ];

    let advice =
        "on Debian and Ubuntu, install the package pacemaker-resource-agents on every node";
    (provider == Some("pacemaker") && PACKAGED.contains(&kind)).then(|| advice.into())
}

/// What implements an agent.
pub fn origin(agent: &Agent) -> String {
    match (agent.built_in, agent.interface) {
        (true, _) => "an agent that is built in".to_owned(),
        (false, Interface::Systemd) => format!("systemd, for {}", agent.program.display()),
        (false, _) => agent.program.display().to_string(),
    }
}

/// An agent with its parameters and operations.
pub fn agent_json(agent: &AgentName, metadata: &Metadata) -> Value {
    json!({
        "name": full_name(agent), "class": agent.class, "provider": agent.provider, "type": agent.kind,
        "short": metadata.short, "long": metadata.long,
        "parameters": metadata.parameters, "operations": metadata.operations,
    })
}

/// One of Pacemaker's daemons, which describe their options as agents do.
pub fn daemon_json(name: &str, metadata: &Metadata) -> Value {
    json!({ "name": name, "short": metadata.short, "parameters": metadata.parameters })
}

/// Takes a wizard out of `all`.
///
/// # Errors
/// There is none of that name.
pub fn find_wizard(mut all: BTreeMap<String, Wizard>, name: &str) -> Result<Wizard, Message> {
    all.remove(name).ok_or_else(|| {
        let near = nearest(name, all.keys().map(String::as_str));
        let help =
            near.map_or("'script list' has them all".into(), |n| format!("did you mean {n}?"));
        Message::error(format!("there is no wizard '{name}'")).help(help)
    })
}

/// A wizard as an entry of a list.
pub fn wizard_summary(wizard: &Wizard) -> Value {
    json!({ "name": wizard.name, "about": wizard.about, "category": wizard.category })
}

/// A wizard with its parameters.
pub fn wizard_json(wizard: &Wizard) -> Value {
    let parameters = wizard.parameters.iter().map(|p| {
        json!({
            "name": p.name, "type": wizard::word(&p.kind), "required": p.required,
            "default": p.default, "about": p.about,
        })
    });
    let mut value = wizard_summary(wizard);
    value["help"] = json!(wizard.help);
    value["parameters"] = parameters.collect();
    value
}
