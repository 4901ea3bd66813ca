//! The primitives of which a service consists.

use crm_core::agents::{Facts, Published};
use crm_core::scheduler::model::{Cluster, Resource, Role, RscIx, Task, View as _};

/// The primitives that provide a service, grouped by what they are instances of.
pub fn primitives(cluster: &Cluster, top: RscIx) -> Vec<Vec<RscIx>> {
    if let Some(bundle) = cluster[top].bundle_data() {
        return vec![
            bundle
                .replicas
                .iter()
                .map(|replica| replica.child.unwrap_or(replica.container))
                .collect(),
        ];
    }

    let mut parts: Vec<Vec<RscIx>> = Vec::new();
    for leaf in cluster.leaves(top) {
        let resource = &cluster[leaf];
        // A router and its checks only place the addresses, which are the service.
        let is_elector = matches!(
            Facts::of(&resource.agent).publishes,
            Some(Published::Priority | Published::CheckResult)
        );
        if resource.is_fence_device || resource.is_remote_connection || is_elector {
            continue;
        }
        match parts.iter_mut().find(|part| cluster[part[0]].xml_id == resource.xml_id) {
            Some(part) => part.push(leaf),
            None => parts.push(vec![leaf]),
        }
    }
    parts
}

/// The interval of the most frequent monitor for the current role of a primitive.
pub fn monitor_interval(resource: &Resource) -> Option<u32> {
    let fits = |role| match role {
        Some(Role::Promoted) => resource.role == Role::Promoted,
        Some(Role::Stopped) => false,
        _ => resource.role != Role::Promoted,
    };
    let monitors =
        resource.ops.iter().filter(|op| op.name == Task::Monitor && op.enabled && fits(op.role));
    monitors.map(|op| op.interval).filter(|interval| *interval > 0).min()
}
