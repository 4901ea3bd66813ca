//! An administrator's request to fence a node.

use crm_api::proto::FenceRequest;

/// The daemon answers once every device has had its own timeout, and SBD alone can need minutes. This bound only keeps
/// a client from waiting for ever.
const WAIT_MS: u64 = 15 * 60 * 1000;

/// A request to fence `node` with `action`, which waits for slow devices.
pub fn request(node: &str, action: &str) -> FenceRequest {
    FenceRequest {
        node: node.into(),
        action: action.into(),
        timeout_ms: WAIT_MS,
        ..FenceRequest::default()
    }
}

/// A request to reset `node` as a real test, which also uses the devices that are disproved for it. A test is
/// no fence race, so it disables their delays.
pub fn test_request(node: &str) -> FenceRequest {
    FenceRequest { is_test: true, delay_s: -1, ..request(node, "reboot") }
}
