//! An administrator's request to fence a node.

use crm_api::proto::FenceRequest;

use crate::access::{Access, AccessError};
use crate::error::{Error, Reason, Result};

/// The daemon answers once every device has had its own timeout, and SBD alone can need minutes. This bound only keeps
/// a client from waiting for ever.
const WAIT_MS: u64 = 15 * 60 * 1000;

/// Has `node` fenced with `action`, and waits for the result. Returns the daemon's report.
///
/// # Errors
/// [`Error::NotFenced`] if the fencing has failed or was refused, and [`Error::Failed`] if its result is unknown.
pub fn fence(access: &mut dyn Access, node: &str, action: &str) -> Result<String> {
    let request = FenceRequest {
        node: node.into(),
        action: action.into(),
        timeout_ms: WAIT_MS,
        ..FenceRequest::default()
    };

    access.fence(&request).map_err(|error| match error {
        AccessError::Refused(reason) => Error::NotFenced { node: node.into(), reason },
        AccessError::TimedOut(_) | AccessError::Undecided(_) | AccessError::Lost(_) => {
            let text = format!("it is unknown whether {node} was fenced: {error}");
            let help = "the fencing may still succeed; check 'crm status' before you repeat it";
            Error::Failed(Reason::new(text).help(help))
        }
        other => other.into(),
    })
}
