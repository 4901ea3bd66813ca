//! Requests for fencing.

use crate::proto::FenceRequest;

impl FenceRequest {
    /// An administrator's confirmation that a node is powered off.
    pub fn confirmation(node: &str) -> FenceRequest {
        let (node, action) = (node.into(), "off".into());
        FenceRequest { node, action, confirm: true, ..FenceRequest::default() }
    }
}
