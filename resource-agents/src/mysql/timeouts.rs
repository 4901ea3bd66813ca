//! How long an action waits for a server that is slow or has no free connection.

use std::time::Duration;

use crate::declare::Context;

/// The note that exists after a monitor has waited in vain for its whole timeout.
pub const HUNG: &str = "hung";
/// For waits that are not worth the action's timeout.
const BRIEF: Duration = Duration::from_secs(2);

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
        let whole = Duration::from_secs(context.timeout().mul_f64(0.95).as_secs().max(1));
        let brief = BRIEF.min(whole / 4);
        let recurs = !context.is_probe();
        // The next monitor makes up for these, and a notification holds up the whole cluster.
        let can_be_skipped = recurs || context.meta("notify_type").is_some();

        Self {
            greeting: if is_hung && !recurs { BRIEF.min(whole) } else { whole },
            vacancy: if can_be_skipped { brief } else { whole - brief },
        }
    }
}
