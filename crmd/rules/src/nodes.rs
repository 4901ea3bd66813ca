//! Looks up nodes in the configuration and in the node list.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_messaging::group::NodeId;

/// The `<node>` entries of the configuration.
pub fn node_entries(cib: &Element) -> impl Iterator<Item = &Element> {
    cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children)
}

/// The node with this name or number.
pub fn find(nodes: &BTreeMap<NodeId, String>, name: &str) -> Option<NodeId> {
    if let Some((&id, _)) = nodes.iter().find(|(_, node_name)| *node_name == name) {
        return Some(id);
    }

    let id = NodeId(name.parse().ok()?);
    nodes.contains_key(&id).then_some(id)
}
