//! Follows which of this node's ring addresses exist.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Driver, uptime};
use crate::address::is_missing;

/// How often the addresses are checked while one is missing, and otherwise.
const CHECK_MISSING: Duration = Duration::from_millis(200);
const CHECK_PRESENT: Duration = Duration::from_secs(5);

/// Whether an interface has an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    /// Not since its socket was opened. Nothing is sent: with IPv6, peers would hear a node that cannot hear them.
    Awaited,
    Present,
    /// No longer. Sending continues, so that a short gap does not last until the next check.
    Removed,
}

/// This node's address on a link.
#[derive(Clone, Copy, Debug)]
pub(super) struct Own {
    pub(super) address: SocketAddr,
    pub(super) presence: Presence,
}

impl Own {
    pub(super) fn new(link: usize, address: SocketAddr) -> Own {
        let mut own = Own { address, presence: Presence::Present };
        if is_missing(address) {
            own.presence = Presence::Awaited;
            own.log_missing(link);
        }
        own
    }

    pub(super) fn is_present(&self) -> bool {
        self.presence == Presence::Present
    }

    fn log_missing(&self, link: usize) {
        let ip = self.address.ip();
        tracing::warn!(crm.kind = "link", "link {link} is down: no interface has the address {ip}");
    }
}

impl Driver {
    /// Holds the ring back, without any view, until this node has one of its addresses.
    ///
    /// A node that starts alone may have quorum: one of two whose previous daemon has crashed, or any with
    /// `wait_for_all: 0`. It would fence healthy peers that it cannot hear only because of its own missing address.
    pub(super) fn await_first_address(&mut self) {
        let has_peers = !self.wires.peers.ids().is_empty();
        let must_wait = |driver: &Driver| {
            has_peers && driver.wires.up && !driver.wires.own.iter().any(Own::is_present)
        };
        if must_wait(self) {
            tracing::warn!(
                crm.kind = "link",
                "this node has none of its ring addresses, and joins the cluster when it gets one"
            );
        }
        while must_wait(self) {
            self.publish();
            if self.wait_for_work(CHECK_MISSING) {
                self.work();
            }
            // There is no ring to leave.
            self.wires.up &= !self.shared.is_leaving();
            self.check_addresses();
        }
    }

    /// How long the thread may sleep before it must look for a missing address.
    pub(super) fn address_check_in(&self) -> Option<Duration> {
        (!self.wires.own.iter().all(Own::is_present)).then_some(CHECK_MISSING)
    }

    /// Notices addresses that have appeared or disappeared, if a check is due.
    pub(super) fn check_addresses(&mut self) {
        let interval = self.address_check_in().unwrap_or(CHECK_PRESENT);
        let now = uptime();
        if now < self.addresses_checked + interval {
            return;
        }
        self.addresses_checked = now;
        let mut has_new = false;
        for (link, own) in self.wires.own.iter_mut().enumerate() {
            match (own.is_present(), is_missing(own.address)) {
                (true, true) => {
                    own.presence = Presence::Removed;
                    own.log_missing(link);
                    // The address may return on another interface.
                    self.wires.groups.remove(&link);
                }
                (false, false) => {
                    own.presence = Presence::Present;
                    has_new = true;
                    let ip = own.address.ip();
                    tracing::info!(crm.kind = "link", "link {link} has its address {ip}");
                }
                _ => {}
            }
        }
        if has_new {
            self.join_groups();
        }
    }
}
