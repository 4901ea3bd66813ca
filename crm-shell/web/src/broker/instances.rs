//! What runs on this node, for the health checks. It is all that the server learns of the CIB without a user.

use std::collections::{BTreeMap, BTreeSet};

use crm_client::access::Access;
use crm_client::predict::as_it_is;
use crm_core::model::instances::{self, State};
use crm_core::scheduler::model::Cluster;
use serde::{Deserialize, Serialize};

use crate::auth::{Refusal, Result};

/// The role of a healthy instance.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Role {
    /// It is not promotable.
    Started,
    Unpromoted,
    Promoted,
}

/// The resources with a healthy instance on a node, by name.
pub type Roles = BTreeMap<String, Role>;

#[derive(Deserialize, Serialize)]
pub struct Reading {
    pub quorate: bool,
    /// Changes whenever the CIB does.
    pub version: String,
    /// None if the version is the known one.
    pub roles: Option<Roles>,
}

pub fn read(access: &mut dyn Access, known: Option<&str>) -> Result<Reading> {
    let state = access.state(None)?;
    let version = format!("{} {} {:?}", state.incarnation, state.ring_seq, state.version);
    let mut reading = Reading { quorate: state.quorate, version, roles: None };
    if known != Some(&reading.version) {
        let cluster = as_it_is(&access.cib()?).map_err(Refusal::internal)?;
        reading.roles = Some(roles_on(&cluster, &state.local_node));
    }
    Ok(reading)
}

pub fn roles_on(cluster: &Cluster, node: &str) -> Roles {
    let Some(node) = cluster.node_named(node) else { return Roles::new() };
    // Looking a name up reads all resources, so only those are looked up that have an instance here.
    let here = cluster.all_resources().filter(|&rsc| {
        let all = instances::of(cluster, rsc);
        all.iter().any(|it| it.node == node || cluster[it.resource].active_on.contains(&node))
    });
    let names: BTreeSet<&str> =
        here.flat_map(|rsc| [&*cluster[rsc].xml_id, &*cluster[rsc].id]).collect();
    let role = |name: &str| match instances::state_on(cluster, name, node)? {
        State::Started => Some(Role::Started),
        State::Unpromoted => Some(Role::Unpromoted),
        State::Promoted => Some(Role::Promoted),
        State::Stopped | State::Failed | State::Stopping | State::Starting => None,
    };
    names.into_iter().filter_map(|name| Some((name.into(), role(name)?))).collect()
}
