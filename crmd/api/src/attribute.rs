//! Requests about node attributes.

use crate::proto::AttributeUpdate;

impl AttributeUpdate {
    /// A request from `node` to write all dampened values at once.
    pub fn refresh(node: &str) -> AttributeUpdate {
        let node = node.into();
        AttributeUpdate { node, transient: true, delay_only: true, ..AttributeUpdate::default() }
    }
}
