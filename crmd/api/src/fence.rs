//! Requests for fencing.

use crate::proto::FenceRequest;

impl FenceRequest {
    /// An administrator's confirmation that a node is powered off.
    pub fn confirmation(node: &str) -> FenceRequest {
        let (node, action) = (node.into(), "off".into());
        FenceRequest { node, action, confirm: true, ..FenceRequest::default() }
    }
}

/// Why a daemon does not fence a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceRefusal {
    /// There is no such node.
    UnknownNode,
    /// No device can fence it.
    NoDevice,
    /// The partition has no quorum.
    NoQuorum,
}

/// The cause in the answer to a request for fencing. The API has no field for it, so daemons must keep these
/// beginnings.
pub fn fence_refusal(text: &str) -> Option<FenceRefusal> {
    let causes = [
        ("there is no node", FenceRefusal::UnknownNode),
        ("no fencing device", FenceRefusal::NoDevice),
        ("this partition has no quorum", FenceRefusal::NoQuorum),
    ];
    causes.into_iter().find(|(beginning, _)| text.starts_with(beginning)).map(|(_, cause)| cause)
}
