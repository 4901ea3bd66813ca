//! Fence devices that are configured, but that a recovery cannot count on.

use std::collections::BTreeMap;

use crm_core::Score;
use crm_core::scheduler::model::Cluster;

use crate::{Name, Nodes};

/// Why an agent does not fence its target, if it does not. A reachable target is still a member of the partition.
pub fn shortcoming(kind: &str, is_reachable: bool) -> Option<&'static str> {
    match kind {
        "meatware" | "fence_manual" => Some("waits for an administrator"),
        "ssh" | "external/ssh" if !is_reachable => Some("cannot fence an unresponsive node"),
        "fence_kdump" | "external/kdumpcheck" => Some("succeeds only after a kernel panic"),
        "suicide" => Some("cannot fence another node"),
        "null" => Some("reports success without fencing, so resources can run twice"),
        _ => None,
    }
}

/// By device, the nodes on which it has failed and has not been started again.
pub fn failures(cluster: &Cluster) -> BTreeMap<String, Nodes> {
    let mut failed: BTreeMap<String, Nodes> = BTreeMap::new();
    let devices = || cluster.resources.iter().filter(|r| r.is_fence_device && !r.orphan);
    for device in devices() {
        // Older clusters do not name the operation.
        let names = ["#start_0", ""].map(|op| format!("fail-count-{}{op}", device.xml_id));
        for &node in &cluster.node_order {
            let mut instances = devices().filter(|r| r.xml_id == device.xml_id);
            let has_failed = match instances.find(|r| r.active_on.contains(&node)) {
                Some(instance) => instance.failed,
                None => {
                    let count = |name: &String| {
                        cluster[node].attr(name).map_or(Score::ZERO, |n| cluster.options.score(n))
                    };
                    count(&names[0]) > Score::ZERO || count(&names[1]) >= Score::INFINITY
                }
            };
            if has_failed {
                let name: Name = cluster[node].name.clone();
                failed.entry(device.xml_id.to_string()).or_default().insert(name);
            }
        }
    }
    failed
}
