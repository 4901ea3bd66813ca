//! Where a service is asked, and how soon its answer is known.

use std::net::IpAddr;

use crm_core::agents::{Facts, Manages};
use crm_core::scheduler::model::{Cluster, RscIx};

/// How long a node may take to publish an answer, from the beginning of a start. It publishes none if it cannot ask.
pub(crate) const PUBLICATION_S: u64 = 10;

/// The address that a primitive configures, if it does.
pub(crate) fn address_of(cluster: &Cluster, leaf: RscIx) -> Option<IpAddr> {
    let resource = &cluster[leaf];
    if resource.orphan || Facts::of(&resource.agent).manages != Manages::Address {
        return None;
    }
    cluster.params(leaf, None).get("ip")?.parse().ok()
}
