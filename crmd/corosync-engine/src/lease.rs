//! The bound on a stale quorum, which Corosync does not give.
//!
//! A node keeps its view only while all members keep confirming its heartbeats. Each confirmation grants it a lease.
//! Watchdog and SBD fencing assume that a lost node has stopped feeding its watchdog, so where watchdogs are armed, a
//! quorate view is withheld until the leases of the absent nodes and their watchdogs have expired.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crm_messaging::group::NodeId;

use crate::round::Proposal;
use crate::wire::{Wait, from_ms, to_ms};

/// The lease of this node.
pub struct Lease {
    length: Duration,
    expires: Duration,
    /// When it would expire if only this node's Corosync had to confirm the heartbeats.
    echo_expires: Duration,
    /// Heartbeats that not all members have confirmed: the position in the view, and when each was sent.
    heartbeats: VecDeque<(u64, Duration)>,
}

impl Lease {
    pub fn new(from: Duration, length: Duration) -> Lease {
        let expires = from + length;
        Lease { length, expires, echo_expires: expires, heartbeats: VecDeque::new() }
    }

    /// When it ends, if the other daemons may be late by `stall`. This node's Corosync may not.
    pub fn expires(&self, stall: Duration) -> Duration {
        self.echo_expires.min(self.expires + stall)
    }

    /// Extends it by a time in which this process did not run.
    pub fn omit_pause(&mut self, pause: Duration) {
        self.expires += pause;
        self.echo_expires += pause;
    }

    /// Corosync has delivered one of this node's heartbeats.
    pub fn note_heartbeat(&mut self, position: u64, sent: Duration) {
        self.echo_expires = self.echo_expires.max(sent + self.length);
        self.heartbeats.push_back((position, sent));
    }

    /// All members have received the frames up to `position`.
    pub fn renew(&mut self, position: u64) {
        while let Some((_, sent)) = self.heartbeats.pop_front_if(|(at, _)| *at <= position) {
            self.expires = self.expires.max(sent + self.length);
        }
    }
}

/// The leases of other nodes.
pub struct Grants {
    started: Duration,
    /// When each node was last heard in a view, and the length of its lease.
    granted: BTreeMap<NodeId, (Duration, Duration)>,
    /// The watchdog timeout that each node has last reported.
    watchdogs: BTreeMap<NodeId, Duration>,
}

impl Grants {
    pub fn new(now: Duration) -> Grants {
        Grants { started: now, granted: BTreeMap::new(), watchdogs: BTreeMap::new() }
    }

    pub fn note_watchdog(&mut self, node: NodeId, timeout: Duration) {
        self.watchdogs.insert(node, timeout);
    }

    /// Whether any node has reported an armed watchdog.
    pub fn knows_watchdog(&self) -> bool {
        self.watchdogs.values().any(|timeout| !timeout.is_zero())
    }

    /// This node is about to confirm a proposal.
    pub fn grant(&mut self, proposal: &Proposal, now: Duration) {
        for (process, offer) in &proposal.members {
            self.granted.insert(process.node, (now, from_ms(offer.lease_ms)));
        }
    }

    pub fn extend(&mut self, node: NodeId, now: Duration) {
        self.granted.entry(node).and_modify(|(heard, _)| *heard = now);
    }

    /// The daemon of a node has exited, and its lease with it.
    pub fn revoke(&mut self, node: NodeId) {
        self.granted.remove(&node);
    }

    /// How long a quorate view must be withheld. `absent` are the nodes outside it that may have a daemon, `lease` is this
    /// node's own, and Corosync's ring has existed at least since `ring_since`. If the view needs the vote of a quorum device,
    /// `vote_since` is when it got that vote.
    pub fn wait(
        &self,
        absent: &[NodeId],
        lease: Duration,
        ring_since: Duration,
        vote_since: Option<Duration>,
        now: Duration,
    ) -> Wait {
        let watchdog = self.watchdogs.values().copied().max().unwrap_or_default();
        if watchdog.is_zero() || absent.is_empty() {
            return Wait::default();
        }
        let left =
            |from: Duration, lease: Duration| to_ms((from + lease + watchdog).saturating_sub(now));
        let granted = absent.iter().filter_map(|node| self.granted.get(node));
        Wait {
            granted_ms: granted.map(|(heard, lease)| left(*heard, *lease)).max().unwrap_or(0),
            inherited_ms: left(self.started, lease),
            limit_ms: left(ring_since, lease),
            device_ms: vote_since.map_or(0, |since| left(since, lease)),
        }
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.granted.keys().copied()
    }
}

/// How long the members of a complete proposal withhold it, if it has quorum.
pub fn delay(proposal: &Proposal) -> Duration {
    let waits = || proposal.entered.values().map(|enter| enter.wait);
    let granted = waits().map(|wait| wait.granted_ms).max().unwrap_or(0);
    // A member that still has quorum was in every view whose leases can be running, or has waited for them.
    let is_known = proposal.members.values().any(|offer| offer.is_quorate);
    let inherited = waits().map(|wait| wait.inherited_ms).max().filter(|_| !is_known).unwrap_or(0);
    let limit = waits().map(|wait| wait.limit_ms).min().unwrap_or(0);
    // Absent nodes may have had the device's vote before, and have granted leases to each other.
    let device = waits().map(|wait| wait.device_ms).min().unwrap_or(0);
    from_ms(granted.max(inherited.min(limit)).max(device))
}
