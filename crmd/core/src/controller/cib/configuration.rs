//! What the controller reads from the configuration itself, without the scheduler.

use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::scalar::{milliseconds, parse_bool};
use crm_messaging::group::NodeId;

/// The `<node>` entries of the configuration.
pub fn node_entries(cib: &Element) -> impl Iterator<Item = &Element> {
    cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children)
}

/// Whether the configuration has an entry for a node.
pub fn has_entry(cib: &Element, node: NodeId) -> bool {
    let id = node.to_string();
    node_entries(cib).any(|entry| entry.id() == Some(&id))
}

/// Whether any resource is configured.
pub fn has_resources(cib: &Element) -> bool {
    cib.at(&["configuration", "resources"]).is_some_and(|r| r.children().next().is_some())
}

/// Whether only time shows that a lost node has stopped its resources: there is no fencing, and `no-quorum-policy` does
/// not let both sides of a partition continue.
pub fn relies_on_leases(cib: &Element) -> bool {
    !property_is_on(cib, "stonith-enabled", true)
        && property(cib, "no-quorum-policy") != Some("ignore")
}

/// The value of a cluster property that is in force, in its standard spelling.
pub fn property<'a>(cib: &'a Element, name: &str) -> Option<&'a str> {
    Properties::in_force(cib).get(name)
}

/// A boolean cluster property.
pub fn property_is_on(cib: &Element, name: &str, default: bool) -> bool {
    property(cib, name).and_then(parse_bool).unwrap_or(default)
}

/// The timeout of an action that has none configured.
pub const DEFAULT_TIMEOUT_MS: u64 = 20_000;
/// `cluster-delay` unless configured.
const CLUSTER_DELAY: Duration = Duration::from_secs(60);
/// `cluster-delay`: how long after an action's timeout its result may still arrive.
pub fn cluster_delay(cib: &Element) -> Duration {
    let configured = property(cib, "cluster-delay").and_then(milliseconds);
    configured.map_or(CLUSTER_DELAY, Duration::from_millis)
}
