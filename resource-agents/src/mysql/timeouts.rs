//! How long an action waits for a server that is slow or has no free connection.
//!
//! A monitor that has waited in vain leaves the *note* [`HUNG`], a run-time file. The actions that then recover the
//! server wait only briefly for it, so that the failover is not delayed by one full timeout for each of them.

use std::time::Duration;

use crate::declare::Context;

/// The note that exists after a monitor has waited in vain: for a greeting, or for its whole timeout.
pub const HUNG: &str = "hung";
/// A server that sends no greeting for this long hangs.
pub const SILENCE: Duration = Duration::from_secs(crm_scalar::condition::STALL_S as u64);
/// For waits that are not worth the action's timeout.
pub const BRIEF: Duration = Duration::from_secs(2);
/// The share of the action's timeout that a wait may use.
const WAIT_SHARE: f64 = 0.95;

/// The limits for each connection to the server.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// For the server's greeting, in whole seconds. It leaves the action the time to report why it has failed.
    pub greeting: Duration,
    /// For a free connection.
    pub vacancy: Duration,
}

impl Timeouts {
    /// Derives them from the action's timeout. The recovery of a server that `is_hung` does not wait for it again.
    pub fn new(context: &Context, is_hung: bool) -> Self {
        let whole = Duration::from_secs(context.timeout().mul_f64(WAIT_SHARE).as_secs().max(1));
        let brief = BRIEF.min(whole / 4);

        // A recurring monitor or a notification waits only briefly for a free connection: the next monitor makes up for
        // it, and a notification holds up the whole cluster.
        // `is_probe` is true for every action without an interval.
        let is_recurring = !context.is_probe();
        let can_be_skipped = is_recurring || context.meta("notify_type").is_some();

        Self {
            greeting: if is_hung && !is_recurring { BRIEF.min(whole) } else { whole },
            vacancy: if can_be_skipped { brief } else { whole - brief },
        }
    }
}
