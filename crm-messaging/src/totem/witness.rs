//! The ring's interface to the client of a quorum device. [`crate::quorum`] counts the device's vote.

use std::collections::BTreeSet;

use super::nodeset::NodeSet;
use super::ring::Ring;
use super::types::{Incarnation, Time};
use crate::group::{NodeId, RingId};
use crate::quorum::{Claim, Partition};

impl Ring {
    /// Handles a decision of the device, or the loss of the connection to it.
    pub fn claim(&mut self, claim: Claim, now: Time) {
        self.register.claim(claim);

        // The claim may give quorum to all members, so they should learn of it at once.
        self.hurry(now);
        self.review_membership(now);
    }

    /// Returns whether this node keeps its old view while the quorum device decides about `next`, which has no quorum yet.
    /// If so, it proposes nothing meanwhile.
    pub(super) fn wait_for_device(&mut self, next: NodeSet, now: Time) -> bool {
        let since = self.device_wait.map_or(now, |(_, since)| since);

        // Members that have fallen silent meanwhile may already act with other nodes, without needing the device.
        let still_heard = next & self.recently_heard(now);
        let may_wait = [next, still_heard].into_iter().all(|members| {
            self.register.may_wait_for_device(&self.roster.nodes(members), since, now)
        });

        if may_wait {
            self.device_wait = Some((next, since));
            self.proposal = None;
        } else {
            self.device_wait = None;
        }
        may_wait
    }

    /// The partition for which the client asks the device. `None` without a device.
    pub fn partition(&self) -> Option<Partition> {
        if !self.register.has_device() {
            return None;
        }

        let members = match self.device_wait {
            Some((next, _)) if !self.is_operational() => self.roster.nodes(next),
            _ => self.current.members.clone(),
        };
        let is_independent = self.is_operational() && self.register.does_without_device(&members);

        Some(Partition {
            id: self.partition_id(&members),
            members,
            configured: self.register.configured(),
            relies: self.quorate && !is_independent,
            seen: self.register.claim_seen(),
        })
    }

    fn partition_id(&self, members: &BTreeSet<NodeId>) -> RingId {
        Partition::name(members.iter().map(|node| (*node, self.incarnation_of(*node))))
    }

    /// The incarnation with which a node is a member, or else the one that was heard last.
    fn incarnation_of(&self, node: NodeId) -> Incarnation {
        let as_member = self.incarnations.get(&node).copied();
        as_member.or_else(|| self.detector.incarnation(node)).unwrap_or_default()
    }
}
