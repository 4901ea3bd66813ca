//! Lets DRBD's fence handler wait for the end of a fence race.
//!
//! The survivor of a pair refuses the handler's constraint until its peer is fenced. DRBD calls the handler only once, and
//! suspends all writes for good if it fails.

use std::io::Write as _;
use std::time::{Duration, Instant};

use crm_core::model::status::{Standing, node_states};

use super::{Failure, REFUSED, Run};

const POLL: Duration = Duration::from_millis(200);
/// How long a refusal may last without a lost node, as it does while the membership changes.
const GRACE: Duration = Duration::from_secs(10);

impl Run<'_> {
    pub(super) fn outlasting_fence_race<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let is_handler = self.access.is_live() && std::env::var_os("DRBD_RESOURCE").is_some();
        let mut since = None::<Instant>;
        loop {
            match self.until_current(&mut attempt) {
                Err(failure)
                    if is_handler
                        && failure.exit == REFUSED
                        && since.is_none_or(|it| it.elapsed() < GRACE) => {}
                outcome => return outcome,
            }
            if since.is_none() {
                let _ = writeln!(
                    std::io::stderr(),
                    "INFO: waiting until the cluster accepts the change, as it does once the peer is fenced"
                );
            }
            if since.is_none() || self.awaits_fencing() {
                since = Some(Instant::now());
            }
            std::thread::sleep(POLL);
        }
    }

    fn awaits_fencing(&mut self) -> bool {
        self.access.state(None).is_ok_and(|state| state.quorate)
            && self.access.cib().is_ok_and(|cib| {
                node_states(&cib).any(|node| node.standing() == Some(Standing::Lost))
            })
    }
}
