//! Delays the stop of a guest node's machine while the coordinator is stopping the services in it.
//!
//! This applies when a node without quorum stops its resources by itself. The *machine* of a guest node is the resource
//! that contains it, such as a virtual machine.
//!
//! Without fencing, that node has only its [*lease*](super) to stop everything. It cannot stop the services inside a
//! guest by itself: the coordinator orders those stops, one after another. So the machine waits while an operation runs
//! in the guest, and for [`NEXT_ORDER`] after each, unless nothing is active there any more.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::model::status::{history, remote_state};

use crate::controller::context::Context;

/// The time that the coordinator has between the end of one operation in a guest and the order for the next.
const NEXT_ORDER: Duration = Duration::from_millis(500);

/// How long the stop of a machine waits.
#[derive(Clone, Copy, Debug)]
enum Wait {
    /// An operation is in progress in the guest.
    ForOperation,
    /// The last operation has ended, and the coordinator may order another until this time.
    ForNextOrder(Duration),
}

/// The machines whose stop waits for their guests.
#[derive(Clone, Debug, Default)]
pub(super) struct Guests {
    /// By the resource ID of the machine.
    waits: BTreeMap<String, Wait>,
}

impl Guests {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        let deadlines = self.waits.values().filter_map(|wait| match wait {
            Wait::ForOperation => None,
            Wait::ForNextOrder(until) => Some(*until),
        });
        deadlines.min()
    }

    /// Whether a resource is a machine whose stop has to wait.
    pub(super) fn delays_stop_of(&self, resource: &str) -> bool {
        self.waits.contains_key(resource)
    }

    /// Follows the operations in the guests whose connection runs on this node. A stop waits only while the lease is
    /// running. After its expiry the services must end at once, and stopping the machine ends them.
    pub(super) fn update(&mut self, cx: &Context, is_lease_running: bool) {
        let previous = std::mem::take(&mut self.waits);
        if !is_lease_running {
            return;
        }

        let cib = cx.document();
        let now = cx.now.mono;
        let connected_here =
            remote_state::all(cib).filter(|node| cx.holder_of(*node) == Some(cx.local()));
        for guest in connected_here {
            // A remote node that is not a guest has no machine.
            let Some(machine) = guest.container() else { continue };
            // Recurring monitors do not count.
            if history::pending(cib, guest.name()).any(|(_, op)| op.is_pending_once()) {
                self.waits.insert(machine.into(), Wait::ForOperation);
                continue;
            }

            let until = match previous.get(machine) {
                Some(Wait::ForOperation) => now + NEXT_ORDER,
                Some(Wait::ForNextOrder(until)) => *until,
                // The coordinator has not been working in this guest, so there is no next order to wait for.
                None => continue,
            };
            if now < until && remote_state::has_active_resources(cib, guest.name()) {
                self.waits.insert(machine.into(), Wait::ForNextOrder(until));
            }
        }
    }
}
