//! Delays the stop of a guest node's machine while the coordinator is stopping the services in it.
//!
//! This applies when a node without quorum stops its resources by itself. The *machine* of a guest node is the resource
//! that contains it, such as a virtual machine.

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
pub(super) struct Guests(BTreeMap<String, Wait>);

impl Guests {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        let deadlines = self.0.values().filter_map(|wait| match wait {
            Wait::ForOperation => None,
            Wait::ForNextOrder(until) => Some(*until),
        });
        deadlines.min()
    }

    pub(super) fn is_awaited(&self, resource: &str) -> bool {
        self.0.contains_key(resource)
    }

    /// Follows the operations in the guests of this node. Nothing waits unless `is_lease_running`, because the stop of
    /// a machine also ends its services.
    pub(super) fn update(&mut self, cx: &Context, is_lease_running: bool) {
        let previous = std::mem::take(&mut self.0);
        if !is_lease_running {
            return;
        }

        let cib = cx.document();
        let now = cx.now.mono;
        for guest in remote_state::all(cib).filter(|node| cx.holder_of(*node) == Some(cx.local())) {
            let Some(machine) = guest.container() else { continue };
            if history::pending(cib, guest.name()).any(|(_, op)| op.is_pending_once()) {
                self.0.insert(machine.into(), Wait::ForOperation);
                continue;
            }

            let until = match previous.get(machine) {
                Some(Wait::ForOperation) => now + NEXT_ORDER,
                Some(Wait::ForNextOrder(until)) => *until,
                None => continue,
            };
            if now < until && remote_state::has_active_resources(cib, guest.name()) {
                self.0.insert(machine.into(), Wait::ForNextOrder(until));
            }
        }
    }
}
