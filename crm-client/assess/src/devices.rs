//! Fence devices that are configured, but that a recovery cannot count on.

use std::collections::BTreeMap;

use crm_core::Score;
use crm_core::agents::{Facts, Fencing};
use crm_core::model::status::failures::Kind;
use crm_core::scheduler::model::Cluster;
use crm_rules::fencing::Device;

use crate::{Name, Nodes};

/// Whether an agent waits for an administrator.
pub fn is_manual(kind: &str) -> bool {
    Facts::of_fence_agent(kind).fencing() == Some(Fencing::Manual)
}

/// Why an agent does not fence its target, if it does not. A reachable target is still a member of the partition.
pub fn shortcoming(kind: &str, is_reachable: bool) -> Option<&'static str> {
    match Facts::of_fence_agent(kind).fencing()? {
        Fencing::Manual => Some("waits for an administrator"),
        Fencing::Login if !is_reachable => Some("cannot fence an unresponsive node"),
        Fencing::CrashDump => Some("succeeds only after a kernel panic"),
        Fencing::OnlyItself => Some("cannot fence another node"),
        _ => None,
    }
}

/// Whether an agent reports success without acting on its target.
pub fn fences_nothing(kind: &str) -> bool {
    Facts::of_fence_agent(kind).fencing() == Some(Fencing::Simulated)
}

/// The parameters that identify the machine of an agent for a management controller, which can fence only that one.
pub fn machine(device: &Device) -> Option<[Option<&String>; 4]> {
    let is_controller = Facts::of_fence_agent(&device.kind).fencing() == Some(Fencing::Controller);
    let param = |name: &str| device.params.get(name);
    let address = param("ip").or(param("ipaddr"))?;
    // A host map can replace the address.
    (is_controller && param("pcmk_host_map").is_none())
        .then(|| [Some(address), param("ipport"), param("target"), param("systems_uri")])
}

/// By device, the nodes on which it has failed and has not been started again.
pub fn failures(cluster: &Cluster) -> BTreeMap<String, Nodes> {
    let mut failed: BTreeMap<String, Nodes> = BTreeMap::new();
    let devices = || cluster.resources.iter().filter(|r| r.is_fence_device && !r.orphan);
    for device in devices() {
        // Older clusters do not name the operation.
        let names = [Some(("start", 0)), None].map(|op| Kind::Count.name(&device.xml_id, op));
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
