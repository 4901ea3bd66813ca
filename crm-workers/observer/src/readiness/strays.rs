//! Finds the service addresses that this node has. The daemon, which has the history, decides which of them are strays.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crm_core::agents::{Check, Facts};
use crm_core::scheduler::model::{Cluster, RscIx};
use resource_agents::interface;

use super::needs::{Params, parameter};

/// By the ID of the resource.
pub fn held_addresses(
    cluster: &Cluster,
    primitives: &[(RscIx, Params)],
) -> BTreeMap<String, String> {
    let mut held = BTreeMap::new();
    for (rsc, params) in primitives {
        let resource = &cluster[*rsc];
        let Some(ip) = moving_address(Facts::of(&resource.agent), params) else { continue };

        // The check of the interface reports a kernel that cannot be asked.
        if interface::has_address(ip, parameter(params, "nic")).unwrap_or(false) {
            held.insert(resource.xml_id.to_string(), ip.to_string());
        }
    }
    held
}

/// The address that a resource offers to other hosts, in this host's network namespace.
fn moving_address(agent: &Facts, params: &Params) -> Option<IpAddr> {
    let is_visible =
        parameter(params, "network_namespace").is_none() && parameter(params, "nic") != Some("lo");
    if agent.check != Check::Interface || !is_visible {
        return None;
    }
    parameter(params, "ip")?.parse().ok()
}
