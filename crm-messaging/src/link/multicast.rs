//! Which peers get what is sent to the multicast or broadcast address of a link.
//!
//! Switches are known to stop forwarding multicast without notice. So every node sends a *beacon* there once a
//! second, which lists the nodes whose beacons it gets. A peer that does not list this node gets copies by unicast.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::group::NodeId;
use crate::totem::Time;

/// How long a beacon counts: the next one may get lost.
const VALID: Duration = Duration::from_millis(2500);

#[derive(Debug)]
struct Beacon {
    at: Time,
    lists_this_node: bool,
}

/// The last beacon of every peer on every link.
#[derive(Debug, Default)]
pub struct Listeners {
    beacons: BTreeMap<(usize, NodeId), Beacon>,
}

impl Listeners {
    /// A beacon has come.
    pub fn beacon(&mut self, peer: NodeId, link: usize, lists_this_node: bool, now: Time) {
        self.beacons.insert((link, peer), Beacon { at: now, lists_this_node });
    }

    /// Forgets the beacons that are too old.
    pub fn expire(&mut self, now: Time) {
        self.beacons.retain(|_, beacon| now.since(beacon.at) <= VALID);
    }

    /// Whose beacons arrive on a link.
    pub fn heard(&self, link: usize) -> impl Iterator<Item = NodeId> {
        self.beacons.keys().filter(move |(on, _)| *on == link).map(|(_, peer)| *peer)
    }

    /// Whether a peer gets the multicast packets of this node on a link.
    pub fn has(&self, peer: NodeId, link: usize) -> bool {
        self.beacons.get(&(link, peer)).is_some_and(|beacon| beacon.lists_this_node)
    }
}
