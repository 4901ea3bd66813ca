//! What the controller reads from the configuration itself, without the scheduler.

use crm_core::cib::Element;
use crm_messaging::group::NodeId;
use crm_rules::nodes::node_entries;

/// Whether the configuration has an entry for a node.
pub fn has_entry(cib: &Element, node: NodeId) -> bool {
    let id = node.to_string();
    node_entries(cib).any(|entry| entry.id() == Some(&id))
}

/// Whether any resource is configured.
pub fn has_resources(cib: &Element) -> bool {
    let section = cib.at(&["configuration", "resources"]);
    section.is_some_and(|resources| resources.children().next().is_some())
}

/// The timeout of an action that has none configured.
pub const DEFAULT_TIMEOUT_MS: u64 = 20_000;
