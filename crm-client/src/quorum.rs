//! Lets a minority continue: the common part of `crm cluster continue` and `corosync-quorumtool -e`.

use std::time::{Duration, Instant};

use crm_api::proto::FenceRequest;

use crate::access::{Access, AccessError, Result};

/// How long the members may take to form a ring with quorum.
const TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(50);

/// Asks the members to count without the absent nodes, and waits until they have quorum.
///
/// # Errors
/// A node is not confirmed as off, or quorum does not follow; see [`AccessError`].
pub fn continue_without_absent(access: &mut dyn Access) -> Result<()> {
    let request =
        FenceRequest { confirm: true, continue_without_absent: true, ..FenceRequest::default() };
    access.fence(&request)?;
    let end = Instant::now() + TIMEOUT;
    while !access.state(None)?.quorate {
        if Instant::now() >= end || crate::sys::interrupted() {
            return Err(AccessError::Refused(
                "the members still have no quorum; 'crm status' shows why. On the Corosync engine, lower \
                 Corosync's expected votes too: 'corosync-quorumtool -e VOTES'"
                    .into(),
            ));
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}
