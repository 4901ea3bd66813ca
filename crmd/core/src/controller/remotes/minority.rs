//! What a holder without quorum does with a remote node.
//!
//! It cannot tell whether a majority exists, or whether that reaches the node. So it keeps the link, and its partition
//! applies `no-quorum-policy` to the node's services. Without fencing that happens at once, within the holder's lease. With
//! fencing nothing depends on it, so a majority first gets time to take the node over with its services running.

use std::time::Duration;

use crm_core::model::status::Standing;
use crm_messaging::proto::peer::Order;
use crm_remote::link::Target;

use super::settings::NO_WATCHDOG;
use crate::controller::context::Context;

/// The time for a majority to connect. `remote-failure-timeout` is added, so that no order enters a link that is broken.
const TAKEOVER: Duration = Duration::from_secs(5);

/// Whether no other partition can be taking over this one's remote nodes.
pub(super) fn has_no_rival(cx: &Context) -> bool {
    let is_harmless = |node: &_| cx.is_member(*node) || cx.standing(*node) == Some(Standing::Left);
    cx.may_run_services() || cx.nodes().keys().all(is_harmless)
}

/// Whether this partition has to stop or demote the services behind a link. A node with a watchdog needs no orders for
/// that, and must not keep a link: a majority counts on its reset.
pub(super) fn must_stop_services(cx: &Context, target: &Target) -> bool {
    let is_frozen = cx.freezes_without_quorum();
    let has_watchdog = target.watchdog.as_deref().is_some_and(|value| value != NO_WATCHDOG);
    !(cx.has_quorum() || is_frozen || has_watchdog)
}

/// The state of a link whose holder has no quorum.
#[derive(Clone, Debug)]
pub(super) struct Minority {
    takeover_by: Option<Duration>,
    /// The orders that wait for that time. They are void if the link ends first.
    deferred: Vec<Order>,
}

impl Minority {
    pub(super) fn new(cx: &Context, target: &Target) -> Minority {
        let takeover_by =
            cx.is_fencing_enabled().then(|| cx.now.mono + target.dead_after + TAKEOVER);
        Minority { takeover_by, deferred: Vec::new() }
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.takeover_by
    }

    pub(super) fn awaits_takeover(&self) -> bool {
        self.takeover_by.is_some()
    }

    pub(super) fn defer(&mut self, order: Order) {
        self.deferred.push(order);
    }

    pub(super) fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    pub(super) fn into_deferred(self) -> Vec<Order> {
        self.deferred
    }

    /// The deferred orders, once the time for a takeover has passed.
    pub(super) fn take_due(&mut self, now: Duration) -> Vec<Order> {
        match self.takeover_by.take_if(|at| now >= *at) {
            Some(_) => std::mem::take(&mut self.deferred),
            None => Vec::new(),
        }
    }
}
