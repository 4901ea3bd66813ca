//! What runs on this node, for the health checks. It is all that the server learns of the CIB without a user.

use std::collections::{BTreeMap, BTreeSet};

use crm_client::access::Access;
use crm_client::predict::as_it_is;
use crm_client::problems::Daemon;
use crm_client::service::is_monitored;
use crm_core::model::instances::{self, State};
use crm_core::scheduler::model::{Cluster, View as _};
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

/// An instance that is not known to be down.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Instance {
    pub role: Role,
    pub is_monitored: bool,
}

/// The resources with such an instance on a node, by name.
pub type Roles = BTreeMap<String, Instance>;

#[derive(Deserialize, Serialize)]
pub struct Reading {
    pub quorate: bool,
    /// Changes whenever the roles may.
    pub version: String,
    /// None if the version is the known one.
    pub roles: Option<Roles>,
}

pub fn read(access: &mut dyn Access, known: Option<&str>) -> Result<Reading> {
    let daemon = Daemon::ask(access).ok_or_else(|| Refusal::internal("there is no daemon"))?;
    let state = daemon.reply.as_ref().map_err(Refusal::internal)?;
    let impaired = crm_client::service::impairments(&daemon.troubles())
        .into_keys()
        .filter(|(_, node)| *node == state.local_node);
    let impaired: BTreeSet<String> = impaired.map(|(id, _)| id).collect();
    let version =
        format!("{} {} {:?} {impaired:?}", state.incarnation, state.ring_seq, state.version);
    let mut reading = Reading { quorate: state.quorate, version, roles: None };
    if known != Some(&reading.version) {
        let cluster = as_it_is(&access.cib()?).map_err(Refusal::internal)?;
        reading.roles = Some(roles_on(&cluster, &state.local_node, &impaired));
    }
    Ok(reading)
}

/// The `impaired` primitives run there, but serve nobody.
pub fn roles_on(cluster: &Cluster, node: &str, impaired: &BTreeSet<String>) -> Roles {
    let Some(node) = cluster.node_named(node) else { return Roles::new() };
    // Looking a name up reads all resources, so only those are looked up that have an instance here.
    let here = cluster.all_resources().filter(|&rsc| {
        let all = instances::of(cluster, rsc);
        all.iter().any(|it| it.node == node || cluster[it.resource].active_on.contains(&node))
    });
    let mut names = BTreeMap::new();
    for (rsc, leaves) in here.map(|rsc| (rsc, cluster.leaves(rsc))) {
        if leaves.iter().all(|&leaf| !impaired.contains(&*cluster[leaf].xml_id)) {
            let mut active = leaves.iter().filter(|&&leaf| cluster[leaf].active_on.contains(&node));
            let is_monitored = active.all(|&leaf| is_monitored(cluster, leaf, node));
            names
                .extend([(&*cluster[rsc].xml_id, is_monitored), (&*cluster[rsc].id, is_monitored)]);
        }
    }
    let role = |name: &str| match instances::state_on(cluster, name, node)? {
        State::Started => Some(Role::Started),
        State::Unpromoted => Some(Role::Unpromoted),
        State::Promoted => Some(Role::Promoted),
        State::Stopped | State::Failed | State::Stopping | State::Starting => None,
    };
    names
        .into_iter()
        .filter_map(|(name, is_monitored)| {
            Some((name.into(), Instance { role: role(name)?, is_monitored }))
        })
        .collect()
}
