//! Answers the node query for installed agents.

use std::os::unix::fs::MetadataExt as _;

use crm_api::agent_query::{Agents, Installation};
use crm_lrm::Catalog;
use crm_lrm::agents::Interface;
use crm_lrm::operation::AgentName;
use crmd_core::files;

/// What this node has for each name. No agent is run.
pub(crate) fn take(catalog: &Catalog, names: &[String]) -> Agents {
    let installation = |name: &str| match catalog.resolve(&AgentName::parse(name)?) {
        Err(_) => Some(Installation::Missing),
        Ok(agent) if agent.built_in => Some(Installation::BuiltIn),
        Ok(agent) if agent.interface == Interface::Systemd => None,
        // A file without the permission to execute it cannot be run, nor can a link to nothing.
        Ok(agent) if agent.program.metadata().is_ok_and(|file| file.mode() & 0o111 == 0) => {
            Some(Installation::Missing)
        }
        Ok(agent) => {
            Some(files::digest(&agent.program).map_or(Installation::Missing, Installation::File))
        }
    };
    names.iter().filter_map(|name| Some((name.clone(), installation(name)?))).collect()
}
