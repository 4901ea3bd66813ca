//! What resources and nodes are called in a sentence. The IDs that the scheduler generates for the instances of clones
//! and the parts of bundles are in no configuration, so they are described instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::status::history::base;
use crate::scheduler::model::{Cluster, NodeIx, Replica, RscIx};

/// A resource, in a sentence that also names its node.
pub fn name(cluster: &Cluster, rsc: RscIx) -> String {
    let r = &cluster[rsc];
    if let Some(part) = bundle_part(cluster, rsc) {
        return part;
    }
    let id = base(&r.xml_id);
    match r.instance {
        Some(number) if r.unique => format!("instance {number} of {id}"),
        _ if r.is_remote_connection => format!("the connection to {id}"),
        _ => id.to_string(),
    }
}

/// A resource, in a sentence that may not be true of its other instances.
pub(super) fn subject(cluster: &Cluster, rsc: RscIx) -> String {
    let (r, name) = (&cluster[rsc], name(cluster, rsc));
    if r.instance.is_some() && !r.unique { format!("an instance of {name}") } else { name }
}

/// A node.
pub fn place(cluster: &Cluster, node: NodeIx) -> String {
    replica_node(cluster, node).unwrap_or_else(|| cluster[node].name.to_string())
}

/// The ID that commands accept for a resource: the configured one, or that of the bundle that implies it.
pub(super) fn configured(cluster: &Cluster, rsc: RscIx) -> &str {
    let r = &cluster[rsc];
    let implied_by = cluster.bundle_of(rsc).filter(|_| r.instance.is_none());
    base(&cluster[implied_by.or(r.container.filter(|_| r.internal)).unwrap_or(rsc)].xml_id)
}

fn replica_of(cluster: &Cluster, rsc: RscIx) -> Option<(&str, &Replica)> {
    let bundle = &cluster[cluster.bundle_of(rsc)?];
    let has = |it: &&Replica| [Some(it.container), it.ip, it.connection].contains(&Some(rsc));
    Some((&bundle.xml_id, bundle.bundle_data()?.replicas.iter().find(has)?))
}

fn bundle_part(cluster: &Cluster, rsc: RscIx) -> Option<String> {
    let bundle = &cluster[cluster.bundle_of(rsc)?];
    if bundle.bundle_data()?.clone == Some(rsc) {
        return Some(format!("the service in {}", bundle.xml_id));
    }
    let (bundle, replica) = replica_of(cluster, rsc)?;
    let number = replica.number;
    Some(match &replica.address {
        Some(address) if replica.ip == Some(rsc) => format!("address {address} of {bundle}"),
        _ if replica.container == rsc => format!("container {number} of {bundle}"),
        _ => format!("the connection to replica {number} of {bundle}"),
    })
}

pub(super) fn replica_node(cluster: &Cluster, node: NodeIx) -> Option<String> {
    let (bundle, replica) = replica_of(cluster, cluster[node].connection?)?;
    Some(format!("replica {} of {bundle}", replica.number))
}

/// The words for those IDs in a report that do not stand for themselves.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Labels(BTreeMap<Arc<str>, String>);

impl Labels {
    pub(super) fn of_nodes(cluster: &Cluster) -> Labels {
        let label =
            |&node: &NodeIx| Some((cluster[node].name.clone(), replica_node(cluster, node)?));
        Labels(cluster.node_order.iter().filter_map(label).collect())
    }

    pub(super) fn of_resources(cluster: &Cluster, list: impl Iterator<Item = RscIx>) -> Labels {
        Labels(list.map(|rsc| (cluster[rsc].id.clone(), name(cluster, rsc))).collect())
    }

    pub(super) fn get<'a>(&'a self, id: &'a str) -> &'a str {
        self.0.get(id).map_or(id, String::as_str)
    }
}
