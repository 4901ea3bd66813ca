//! The names and states of resources and nodes.

use crm_core::scheduler::model::{Agent, Cluster, NodeIx, Resource, Role, RscIx};

/// The id without the instance number, unless the number tells instances apart.
pub fn printable_id(rsc: &Resource) -> &str {
    if rsc.unique { &rsc.id } else { &rsc.xml_id }
}

/// `CLASS[:PROVIDER]:TYPE`.
pub fn agent_name(agent: &Agent) -> String {
    match &agent.provider {
        Some(provider) if &*agent.class == "ocf" => {
            format!("{}:{provider}:{}", agent.class, agent.kind)
        }
        Some(_) | None => format!("{}:{}", agent.class, agent.kind),
    }
}

/// Whether the resource runs; of a collective, whether `all` of it does, or any of it.
pub fn is_active(cluster: &Cluster, rsc: RscIx, all: bool) -> bool {
    let resource = &cluster[rsc];
    if resource.is_primitive() {
        return resource.active_on.iter().any(|&node| {
            let node = &cluster[node];
            node.unclean || node.online || !resource.managed
        });
    }
    let mut parts = resource.children.iter();
    if all {
        parts.all(|&child| is_active(cluster, child, true))
    } else {
        parts.any(|&child| is_active(cluster, child, false))
    }
}

/// The target role as configured.
pub fn configured_role(resource: &Resource) -> Option<Role> {
    resource.meta.get("target-role").and_then(Role::parse)
}

/// The state of a node in words (O-73).
pub fn node_state_words(cluster: &Cluster, ix: NodeIx) -> &'static str {
    let node = &cluster[ix];
    if node.unclean {
        return match (node.online, node.pending) {
            (true, _) => "UNCLEAN (online)",
            (false, true) => "UNCLEAN (pending)",
            (false, false) => "UNCLEAN (offline)",
        };
    }
    if node.pending {
        return "pending";
    }
    if node.standby_on_fail && node.online {
        return "standby (on-fail)";
    }
    match (node.standby, node.maintenance, node.online) {
        (true, _, true) if !node.running.is_empty() => "standby (with active resources)",
        (true, _, true) => "standby",
        (true, _, false) => "OFFLINE (standby)",
        (false, true, true) => "maintenance",
        (false, true, false) => "OFFLINE (maintenance)",
        (false, false, true) => "online",
        (false, false, false) => "OFFLINE",
    }
}
