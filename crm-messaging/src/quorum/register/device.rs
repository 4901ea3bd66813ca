//! The vote of a quorum device, which gives it to one partition at a time.
//!
//! The device's client passes a [`Claim`] to the register, and members send each other theirs. A claim names the nodes
//! that have the vote together. Once it is firm, it counts for any view that contains all of them. Concurrent
//! views have no node in common, so only one of them qualifies.
//! If a claim changes the verdict on the installed view, the ring is formed again with the same members.
//!
//! After a failure, survivors whose claim is still valid keep their old view until the device has decided, because no
//! other partition can get the vote before that. They order no messages meanwhile.
//!
//! With `model: ping`, a claim only means that its node reaches the ping nodes. Both sides may do so, so it merely
//! confirms a tie-breaker.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Register;
use crate::group::{NodeId, RingId};
use crate::totem::{Incarnation, Time};

/// How long another member's claim counts. Members repeat their claims every 50 ms.
const CLAIM_LIFETIME: Duration = Duration::from_millis(250);
/// Begins a claim in a statement.
const CLAIM_PREFIX: &str = "device ";

/// What `quorum.device` says about the vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceVotes {
    /// The number of its votes.
    pub votes: u32,
    /// After the loss of nodes, the longest wait for the device's decision.
    pub patience: Duration,
}

/// The device's latest decision about this node's partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Grows with every change.
    pub number: u64,
    /// The nodes that have the vote together; empty if this node does not have it.
    pub members: BTreeSet<NodeId>,
    /// The device has granted the vote to this partition, so new views may rely on it. A claim that is not firm remains
    /// from an earlier partition: no other has the vote, but the device has not decided about this one yet.
    pub firm: bool,
    /// When it expires, unless it is renewed.
    pub until: Instant,
}

/// What the device's client has to know about the ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Names the partition in the form that the device's protocol requires. Its `seq` is no ring sequence number, but a
    /// hash of the members' IDs and incarnations, and so is the same whichever ring they form.
    pub id: RingId,
    /// Its members, or those that would be in it if the device agreed.
    pub members: BTreeSet<NodeId>,
    /// The whole cluster.
    pub configured: BTreeSet<NodeId>,
    /// This node may have quorum now that it would not have without the device.
    pub relies: bool,
    /// The last claim that the ring knows.
    pub seen: u64,
}

impl Partition {
    /// The ID of the partition of these incarnations.
    pub fn name(members: impl Iterator<Item = (NodeId, Incarnation)>) -> RingId {
        // FNV-1a: the same at every member, whatever release it has.
        let mut seq = 0xcbf2_9ce4_8422_2325_u64;
        let mut representative = None;
        for (node, start) in members {
            representative.get_or_insert(node);
            for byte in node.0.to_be_bytes().into_iter().chain(start.0.to_be_bytes()) {
                seq = (seq ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
        // 0 stands for no ring.
        RingId { seq: seq.max(1), representative: representative.unwrap_or(NodeId(0)) }
    }
}

/// What a register keeps about the device.
#[derive(Clone, Debug, Default)]
pub(super) struct Device {
    mine: Option<Claim>,
    /// This node's latest ballot has carried a claim.
    relied_on_device: bool,
    /// The time of the register's latest tick or view.
    now: Time,
}

/// Another node's claim.
#[derive(Clone, Debug)]
pub(super) struct PeerClaim {
    at: Time,
    firm: bool,
    members: BTreeSet<NodeId>,
}

impl Register {
    /// Whether there is a device.
    pub fn has_device(&self) -> bool {
        self.options.device.is_some() || self.options.ping
    }

    /// Whether these nodes need nothing from the device.
    pub fn does_without_device(&self, members: &BTreeSet<NodeId>) -> bool {
        !self.has_device() || self.wins_all(members, false)
    }

    /// The nodes that are reported to the device as the whole cluster.
    pub fn configured(&self) -> BTreeSet<NodeId> {
        self.in_force().voters.into_keys().collect()
    }

    /// Whether this node's own claim counts for a view of these nodes.
    pub(super) fn has_own_claim(&self, members: &BTreeSet<NodeId>) -> bool {
        let Some(claim) = &self.device.mine else { return false };

        let covers_view = !claim.members.is_empty() && claim.members.is_subset(members);
        claim.firm && covers_view && self.may_act_with_so_few(members)
    }

    /// A group with less than half of the expected votes may use this node's claim only once this node has had a
    /// statement from every other listed node.
    ///
    /// A node that it has never heard may be outdated and ignore the device, and a majority of such nodes would act too.
    fn may_act_with_so_few(&self, members: &BTreeSet<NodeId>) -> bool {
        let is_known = |node: &NodeId| *node == self.me || self.others.contains_key(node);
        let has_half = 2 * self.votes_of(members) >= self.config.expected_votes;
        has_half || self.listed.keys().all(is_known)
    }

    /// The unexpired claims of these nodes.
    fn peer_claims(&self, members: &BTreeSet<NodeId>) -> impl Iterator<Item = &PeerClaim> {
        let claims = members.iter().filter_map(|node| self.peer_claims.get(node));
        claims.filter(|claim| self.device.now.since(claim.at) <= CLAIM_LIFETIME)
    }

    /// Whether one of these nodes has the vote for all of them, as far as this node knows.
    pub(super) fn has_claim(&self, members: &BTreeSet<NodeId>) -> bool {
        self.has_own_claim(members)
            || self.peer_claims(members).any(|c| c.firm && c.members.is_subset(members))
    }

    /// Whether a node has reached the ping nodes lately.
    pub(super) fn reaches_ping_nodes(&self, node: NodeId) -> bool {
        if node == self.me {
            return self.device.mine.as_ref().is_some_and(|claim| !claim.members.is_empty());
        }
        // Some probes get lost, and the tie-breaker must not change with each of them.
        let claim = self.peer_claims.get(&node);
        claim.is_some_and(|claim| self.device.now.since(claim.at) <= CLAIM_LIFETIME * 4)
    }

    /// Records whether this node's latest ballot relied on the device.
    pub(super) fn set_relied_on_device(&mut self, on_device: bool) {
        self.device.relied_on_device = on_device;
    }

    /// Records a decision of the device, or the loss of the connection to it.
    pub fn claim(&mut self, claim: Claim) {
        self.device.mine = Some(claim);
    }

    /// The number of the last claim.
    pub fn claim_seen(&self) -> u64 {
        self.device.mine.as_ref().map_or(0, |claim| claim.number)
    }

    /// Sets the time by which the claims of other members expire.
    pub(super) fn advance_claim_clock(&mut self, now: Time) {
        self.device.now = now;
    }

    /// Whether the installed view must be formed anew, since the device has changed its verdict.
    pub fn has_device_changed_verdict(&self) -> bool {
        let Some(view) = self.view.as_ref().filter(|_| self.has_device()) else { return false };
        if self.wins_all(&view.members, false) {
            return false;
        }

        if view.quorate {
            // In a new view, the member that has the claim may not have announced it yet.
            let has_settled = self.device.now.since(view.since) > CLAIM_LIFETIME;
            return (self.device.relied_on_device || has_settled) && !self.has_claim(&view.members);
        }

        !self.device.relied_on_device
            && self.has_own_claim(&view.members)
            && self.wins_all(&view.members, true)
            && !self.is_waiting_for_all()
    }

    /// Whether these nodes, who are left of a quorate view, may wait for the device's decision with
    /// the old view in force. `since`: when they have lost the others.
    pub fn may_wait_for_device(&self, members: &BTreeSet<NodeId>, since: Time, now: Time) -> bool {
        let Some(device) = self.options.device else { return false };
        let mine = self.device.mine.as_ref().map(|claim| &claim.members);
        let theirs = self.peer_claims(members).map(|claim| &claim.members);

        // A vote needs a claim whose nodes are all present. Waiting needs the reverse: a claim, firm or not, that names
        // all present nodes.
        now.since(since) < device.patience
            && self.wins_all(members, true)
            && mine.into_iter().chain(theirs).any(|had| members.is_subset(had))
    }

    /// The last line of this node's statement, if it has a claim.
    pub(super) fn claim_statement(&self) -> String {
        let Some(claim) = self.device.mine.as_ref().filter(|c| !c.members.is_empty()) else {
            return String::new();
        };
        let word = if claim.firm { "has" } else { "had" };
        let nodes: Vec<String> = claim.members.iter().map(NodeId::to_string).collect();
        format!("{CLAIM_PREFIX}{word} {}\n", nodes.join(","))
    }

    /// Records the claim in another node's statement, and returns the rest, which are its electorates.
    pub(super) fn extract_claim<'a>(&mut self, from: NodeId, statement: &'a str) -> &'a str {
        let (rest, claim) = match statement.find(CLAIM_PREFIX) {
            Some(place) => statement.split_at(place),
            None => (statement, ""),
        };
        match parse_claim(claim, self.device.now) {
            Some(claim) => {
                self.peer_claims.insert(from, claim);
            }
            None => {
                self.peer_claims.remove(&from);
            }
        }
        rest
    }
}

fn parse_claim(text: &str, at: Time) -> Option<PeerClaim> {
    let (word, nodes) = text.strip_prefix(CLAIM_PREFIX)?.trim_end().split_once(' ')?;
    let nodes = nodes.split(',').map(|node| node.parse().ok().map(NodeId));
    Some(PeerClaim { at, firm: word == "has", members: nodes.collect::<Option<_>>()? })
}
