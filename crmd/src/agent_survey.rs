//! Answers the node query for installed agents.

use std::os::unix::fs::MetadataExt as _;

use crm_api::agent_query::{Agents, Installation};
use crm_lrm::Catalog;
use crm_lrm::agents::Interface;
use crm_lrm::operation::AgentName;
use crmd_core::files;

/// What this node has for each name. No agent is run. Fails if an agent's file exists but cannot be read.
pub(crate) fn take(catalog: &Catalog, names: &[String]) -> Result<Agents, String> {
    let mut agents = Agents::new();
    for name in names {
        if let Some(installation) = installation(catalog, name)? {
            agents.insert(name.clone(), installation);
        }
    }
    Ok(agents)
}

/// Returns none for a name that is invalid, or that stands for a systemd unit.
fn installation(catalog: &Catalog, name: &str) -> Result<Option<Installation>, String> {
    let Some(name) = AgentName::parse(name) else { return Ok(None) };

    let installation = match catalog.resolve(&name) {
        Err(_) => Installation::Missing,
        Ok(agent) if agent.built_in => Installation::BuiltIn,
        Ok(agent) if agent.interface == Interface::Systemd => return Ok(None),
        // A file without the permission to execute it cannot be run, nor can a link to nothing.
        Ok(agent) if agent.program.metadata().is_ok_and(|file| file.mode() & 0o111 == 0) => {
            Installation::Missing
        }
        Ok(agent) => files::try_digest(&agent.program)
            .map_err(|error| format!("cannot read {}: {error}", agent.program.display()))?
            .map_or(Installation::Missing, Installation::File),
    };
    Ok(Some(installation))
}
