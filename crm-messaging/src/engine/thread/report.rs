//! What people see of the ring: its counters, and in words what is wrong with a peer.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::super::troubles::Trouble;
use super::Driver;
use crate::group::NodeId;

/// What is wrong with the peer of that name, and what to do about it.
fn words(node: NodeId, name: &str, trouble: Trouble) -> String {
    match trouble {
        Trouble::Key => {
            format!(
                "{name} uses another key: copy the same /etc/crm/authkey to both nodes, and restart \
                 each daemon that was started with a different one"
            )
        }
        Trouble::Cluster => format!(
            "{name} belongs to a cluster of another name: make `cluster_name` in cluster.conf \
             the same on both nodes"
        ),
        Trouble::Version => format!(
            "{name} speaks another version of the ring's protocol: install the same version of \
             crm on both nodes"
        ),
        Trouble::Outdated => format!(
            "{name} runs release 0.2 or older, which cannot form a cluster with this one: upgrade \
             through release 0.5, or stop the cluster and upgrade all nodes"
        ),
        Trouble::Twin => format!(
            "two machines claim to be {name} (node number {node}), and the newcomer is refused: power the \
             copy off, or give it a number and an address of its own"
        ),
        Trouble::Size => format!(
            "large packets of {name} do not arrive here: set `netmtu` in cluster.conf to what the \
             network carries, or correct the MTU of an interface or switch"
        ),
    }
}

impl Driver {
    /// Says in words what is wrong with peers.
    fn note_troubles(&mut self) {
        let now = self.station.now();
        for ((node, trouble), packets) in self.station.take_troubles() {
            let Some(name) = self.wires.peers.name(node) else { continue };
            let text = || words(node, name, trouble);
            if let Some(text) = self.troubles.note((node, trouble), packets, text, now) {
                tracing::warn!("{text}");
            }
        }
    }

    fn log_send_errors(&mut self) {
        let now = self.station.now();
        for (index, link) in self.wires.links.iter_mut().enumerate() {
            if let Some((count, error)) = link.errors.report(now) {
                tracing::warn!("send errors on link {index}: {count}, most recently {error}");
            }
        }
    }

    /// Refreshes the picture that others have of this thread.
    pub(super) fn publish(&mut self) {
        self.note_troubles();
        self.log_send_errors();
        let (station, now) = (&self.station, self.station.now());
        let peers = self.wires.peers.ids().into_iter();
        let peers = peers.map(|node| (node, station.peer_stats(node))).collect();
        let mut troubles = self.troubles.all(|node| station.hears(node), now);
        troubles.extend(self.disk_failure.clone());
        for (index, link) in self.wires.links.iter_mut().enumerate() {
            troubles.extend(link.errors.lasting(now).map(|error| {
                format!("this node's packets cannot be sent on link {index} ({error}): check its firewall and its interface")
            }));
        }
        let send_errors = self.wires.links.iter().map(|link| link.errors.total()).collect();
        let twins = self.troubles.twins(now);
        let (ring, counts, clock) = (&station.ring, &station.counts, &station.clock);
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.shared.dead_after.store(millis(ring.timing().dead_after), Ordering::Relaxed);
        self.shared.time_to_exclusion.store(millis(ring.time_to_exclusion(now)), Ordering::Relaxed);
        let missing = self.wires.own.iter().enumerate().filter(|(_, own)| !own.is_present());
        let missing = missing.map(|(link, own)| (link, own.address.ip())).collect();
        self.shared.update_stats(|stats| {
            stats.missing_addresses = missing;
            stats.state = ring.state_name();
            stats.ring = Some(ring.id());
            stats.delivered = ring.counters.delivered;
            stats.sent = ring.counters.sent;
            stats.retransmitted = ring.counters.retransmitted;
            stats.tokens = ring.counters.tokens;
            stats.views = ring.counters.views;
            stats.rotation = ring.counters.rotation;
            stats.deaf = ring.deaf(now);
            stats.packets_out = counts.packets_out;
            stats.packets_in = counts.packets_in;
            stats.foreign = counts.foreign;
            stats.unauthentic = counts.unauthentic;
            stats.other_cluster = counts.other_cluster;
            stats.other_version = counts.other_version;
            stats.unlisted = counts.unlisted;
            stats.replayed = counts.replayed;
            stats.malformed = counts.malformed;
            stats.pauses = clock.pauses;
            stats.longest_pause = clock.longest;
            stats.peers = peers;
            stats.troubles = troubles;
            stats.twins = twins;
            stats.send_errors = send_errors;
        });
    }
}
