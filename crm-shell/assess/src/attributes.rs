//! The node attributes that connectivity agents would set, for a CIB without a status.

use std::collections::BTreeMap;

use crm_core::scheduler::model::{Cluster, Role};

/// Each attribute with its value on a healthy network.
pub fn of_healthy_network(cluster: &Cluster) -> BTreeMap<String, u64> {
    let mut all = BTreeMap::new();
    for rsc in cluster.all_resources() {
        let resource = &cluster[rsc];
        if !resource.is_primitive() || resource.orphan || resource.goal == Some(Role::Stopped) {
            continue;
        }
        let param = |wanted: &str| {
            let params = cluster.params(rsc, None);
            params.iter().find(|(name, _)| name[..] == *wanted).map(|(_, value)| value.to_string())
        };
        let (name, value) = match &*resource.agent.kind {
            "ping" | "pingd" => {
                let hosts = param("host_list").map_or(0, |list| list.split_whitespace().count());
                ("pingd".to_string(), hosts as u64)
            }
            "ethmonitor" => (format!("ethmonitor-{}", param("interface").unwrap_or_default()), 1),
            _ => continue,
        };
        let multiplier = param("multiplier").and_then(|text| text.parse().ok()).unwrap_or(1);
        all.insert(param("name").unwrap_or(name), value.saturating_mul(multiplier));
    }
    all
}
