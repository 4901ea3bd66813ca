//! Agents: which there are, and their metadata.

use std::path::Path;

use crm_core::cib::{Element, parse};
use crm_language::agents::{Agents, Installed};
use crm_lrm::operation::AgentName;

use super::super::{Done, Failure, Run};
use super::NAME;
use super::show::names;
use crate::exit::Exit;

fn installed(run: &Run<'_>) -> Installed {
    Installed::new(run.carried)
}

/// `--list-standards`.
pub(super) fn standards(run: &mut Run<'_>) -> Done {
    let here = |path: &str| Path::new(path).is_dir();
    let optional = [("systemd", "/run/systemd/system"), ("heartbeat", "/etc/ha.d/resource.d")];
    let mut all: Vec<String> = ["ocf", "lsb", "service"].map(str::to_string).to_vec();
    all.extend(optional.iter().filter(|(_, path)| here(path)).map(|(name, _)| (*name).to_string()));
    all.push("stonith".into());
    names(run, "standards", None, &all);
    Ok(Exit::OK)
}

/// `--list-ocf-providers` and `--list-ocf-alternatives`.
pub(super) fn providers(run: &mut Run<'_>) -> Done {
    let mut agents = installed(run);
    let agent = run.options.last("list-ocf-alternatives").map(str::to_string);
    let found = match &agent {
        Some(agent) => agents.providers(agent),
        None => agents.all_providers(),
    };
    if found.is_empty() {
        let what = agent.map(|a| format!(" for {a}")).unwrap_or_default();
        let text = format!(
            "{NAME}: No OCF providers found{what}\nError performing operation: No such object"
        );
        return Err(Failure::new(Exit::NO_SUCH, text));
    }
    names(run, "providers", None, &found);
    Ok(Exit::OK)
}

/// `--list-agents`.
pub(super) fn list(run: &mut Run<'_>) -> Done {
    let asked = run.options.last("list-agents").unwrap_or_default().to_string();
    let (class, provider) = match asked.split_once(':') {
        Some((class, provider)) => (class, Some(provider)),
        None => (asked.as_str(), None),
    };
    let mut agents = installed(run);
    let mut found = agents.list(class, provider);
    // pcs refuses a short name such as IPaddr2 if several providers list it.
    if provider == Some("crm") {
        found.retain(|kind| agents.providers(kind).iter().all(|it| it == "crm"));
    }
    if found.is_empty() {
        let and = provider.map(|p| format!(" and provider '{p}'")).unwrap_or_default();
        let text = format!(
            "{NAME}: No agents found for standard '{class}'{and}\n\
             Error performing operation: Error occurred"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    names(run, "agents", None, &found);
    Ok(Exit::OK)
}

/// `--show-metadata`.
pub(super) fn metadata(run: &mut Run<'_>) -> Done {
    let asked = run.options.last("show-metadata").unwrap_or_default().to_string();
    let wrong = |text: String| {
        let text = format!("{NAME}: {text}\nError performing operation: No such object");
        Failure::new(Exit::NO_SUCH, text)
    };
    let name = Some(&asked)
        .filter(|name| name.contains(':'))
        .and_then(|name| AgentName::parse(name))
        .ok_or_else(|| wrong(format!("'{asked}' is not a valid agent specification")))?;
    let document = installed(run).description(&name).ok_or_else(|| {
        wrong(format!("Metadata query for {asked} failed: No such device or address"))
    })?;
    let text =
        Some(&document).filter(|_| name.kind.starts_with("fence_")).and_then(|t| as_device(t));
    let text = text.unwrap_or(document);
    run.print("metadata", &text);
    Ok(Exit::OK)
}

/// A fence agent's document as the cluster has it: the cluster itself gives some of the parameters, and
/// starts and stops devices.
fn as_device(text: &str) -> Option<String> {
    const GIVEN: [&str; 3] = ["action", "plug", "port"];
    let mut document = parse(&text[text.find("<resource-agent")?..]).ok()?;
    let parameters = document.child_mut("parameters").into_iter().flat_map(Element::children_mut);
    for parameter in parameters.filter(|p| p.attr("name").is_some_and(|n| GIVEN.contains(&n))) {
        parameter.set_attr("required", "0");
    }
    let actions = document.child_or_insert("actions");
    if !actions.children().any(|a| a.attr("name") == Some("stop")) {
        for name in ["stop", "start"] {
            actions.push(Element::new("action").with("name", name).with("timeout", "20s"));
        }
    }
    Some(document.to_pretty())
}
