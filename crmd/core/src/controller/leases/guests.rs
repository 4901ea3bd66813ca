//! A node that stops its resources by itself leaves the machine of a guest running while the coordinator is stopping the
//! services in it.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::model::status::{history, remote_state};

use crate::controller::context::Context;

/// The time that the coordinator has between the end of one operation in a guest and the order for the next.
const NEXT_ORDER: Duration = Duration::from_millis(500);

/// The resources whose stop waits for their guests, and until when; none while an operation is in progress there.
#[derive(Clone, Debug, Default)]
pub(super) struct Guests(BTreeMap<String, Option<Duration>>);

impl Guests {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.0.values().flatten().min().copied()
    }

    pub(super) fn is_awaited(&self, resource: &str) -> bool {
        self.0.contains_key(resource)
    }

    /// Follows the operations in the guests of this node. Nothing waits unless `is_lease_running`: the stop of a machine
    /// also ends its services.
    pub(super) fn update(&mut self, cx: &Context, is_lease_running: bool) {
        let before = std::mem::take(&mut self.0);
        if !is_lease_running {
            return;
        }
        let (cib, now) = (cx.document(), cx.now.mono);
        for guest in remote_state::all(cib).filter(|it| cx.holder_of(*it) == Some(cx.local())) {
            let Some(machine) = guest.container() else { continue };
            if history::pending(cib, guest.name()).any(|(_, op)| op.is_pending_once()) {
                self.0.insert(machine.into(), None);
            } else if let Some(until) = before.get(machine).map(|at| at.unwrap_or(now + NEXT_ORDER))
                && now < until
                && remote_state::has_active_resources(cib, guest.name())
            {
                self.0.insert(machine.into(), Some(until));
            }
        }
    }
}
