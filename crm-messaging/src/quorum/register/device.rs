//! The vote of a quorum device: a witness that gives it to one partition at a time.
//!
//! The device's client tells the register its [`Claim`]; members tell each other theirs. A claim names
//! the nodes that had the vote together and counts for every view with all of them, since no other
//! view can have one of them. What it changes in a view that is installed already comes about by
//! forming the ring anew with the same members, so that the verdict still is part of the view.
//!
//! When nodes get lost, those that are left and whose claim still stands keep their old view until the
//! device has decided: nobody else gets the vote before that. They order nothing meanwhile.
//!
//! With `model: ping` a claim says no more than that its node reaches the ping nodes. Both sides may, so it
//! decides nothing by itself: it only confirms a tie-breaker.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Register;
use crate::group::{NodeId, RingId};
use crate::totem::{Incarnation, Time};

/// Members repeat their claims every 50 ms; so long one holds for the others.
const FRESH: Duration = Duration::from_millis(250);
/// Begins a claim in a statement.
const WORD: &str = "device ";

/// What `quorum.device` says about the vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceVotes {
    /// How many.
    pub votes: u32,
    /// After the loss of nodes, the longest wait for the device's decision.
    pub patience: Duration,
}

/// What the device has said last about this node's partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Grows with every change.
    pub number: u64,
    /// The nodes that have the vote together; none: this node has no part in it.
    pub members: BTreeSet<NodeId>,
    /// New views may count on it. Without that nobody else has the vote, but the device is still
    /// thinking about this partition.
    pub firm: bool,
    /// It ends then, if it is not renewed.
    pub until: Instant,
}

/// What the device's client has to know about the ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Names the partition: the same for the same starts of the same nodes, whichever ring they form.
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
    /// The name of these starts of nodes.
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
    /// This node's ballot for the installed view counted on the device.
    balloted: bool,
    /// When the register was looked at last.
    now: Time,
}

/// Another node's claim.
#[derive(Clone, Debug)]
pub(super) struct TheirClaim {
    at: Time,
    firm: bool,
    members: BTreeSet<NodeId>,
}

impl Register {
    /// Whether there is a device.
    pub fn has_device(&self) -> bool {
        self.options.device.is_some() || self.options.ping
    }

    fn votes_of(&self, members: &BTreeSet<NodeId>) -> u32 {
        members.iter().filter_map(|node| self.listed.get(node)).sum()
    }

    /// Whether these nodes need nothing from the device.
    pub fn does_without_device(&self, members: &BTreeSet<NodeId>) -> bool {
        !self.has_device() || self.allows(members, false)
    }

    /// The nodes that the device is told as the whole cluster.
    pub fn configured(&self) -> BTreeSet<NodeId> {
        self.latest().voters.into_keys().collect()
    }

    /// Whether this node's own claim counts for a view of these nodes.
    pub(super) fn claims(&self, members: &BTreeSet<NodeId>) -> bool {
        let claim = self.device.mine.as_ref();
        claim.is_some_and(|c| c.firm && !c.members.is_empty() && c.members.is_subset(members))
            && self.may_be_few(members)
    }

    /// Less than half of the votes act with the device only once this node has heard all others. A node that it has
    /// never heard may be outdated and ignore the device, and a majority of such nodes would act too.
    fn may_be_few(&self, members: &BTreeSet<NodeId>) -> bool {
        let know = |node: &NodeId| *node == self.me || self.others.contains_key(node);
        2 * self.votes_of(members) >= self.config.expected_votes || self.listed.keys().all(know)
    }

    fn their_claims(&self, members: &BTreeSet<NodeId>) -> impl Iterator<Item = &TheirClaim> {
        let fresh = |claim: &&TheirClaim| self.device.now.since(claim.at) <= FRESH;
        let there = self.their_claims.iter().filter(|(node, _)| members.contains(node));
        there.map(|(_, claim)| claim).filter(fresh)
    }

    /// Whether one of these nodes has the vote for all of them, as far as this node knows.
    pub(super) fn has_claim(&self, members: &BTreeSet<NodeId>) -> bool {
        self.claims(members)
            || self.their_claims(members).any(|c| c.firm && c.members.is_subset(members))
    }

    /// Whether a node has reached the ping nodes lately.
    pub(super) fn reaches(&self, node: NodeId) -> bool {
        if node == self.me {
            return self.device.mine.as_ref().is_some_and(|claim| !claim.members.is_empty());
        }
        // Some words get lost, and the tie-breaker must not change with each of them.
        let claim = self.their_claims.get(&node);
        claim.is_some_and(|claim| self.device.now.since(claim.at) <= FRESH * 4)
    }

    /// Whether this node's last ballot counted on the device.
    pub(super) fn balloted(&mut self, on_device: bool) {
        self.device.balloted = on_device;
    }

    /// The device has spoken, or its client has lost it.
    pub fn claim(&mut self, claim: Claim) {
        self.device.mine = Some(claim);
    }

    /// The number of the last claim.
    pub fn claim_seen(&self) -> u64 {
        self.device.mine.as_ref().map_or(0, |claim| claim.number)
    }

    /// Notes the time, which tells how old the claims of others are.
    pub(super) fn watch_claims(&mut self, now: Time) {
        self.device.now = now;
    }

    /// Whether the installed view must be formed anew, since the device has changed its verdict.
    pub fn is_overtaken_by_device(&self) -> bool {
        let Some(view) = self.view.as_ref().filter(|_| self.has_device()) else { return false };
        if self.allows(&view.members, false) {
            return false;
        }
        if view.quorate {
            // Who has the vote for all may not have said so yet.
            let settled = self.device.now.since(view.since) > FRESH;
            return (self.device.balloted || settled) && !self.has_claim(&view.members);
        }
        !self.device.balloted
            && self.claims(&view.members)
            && self.allows(&view.members, true)
            && (self.seen_all || !self.config.wait_for_all)
    }

    /// Whether these nodes, who are left of a quorate view, may wait for the device's decision with
    /// the old view in force. `since`: when they have lost the others.
    pub fn may_wait_for_device(&self, members: &BTreeSet<NodeId>, since: Time, now: Time) -> bool {
        let Some(device) = self.options.device else { return false };
        let mine = self.device.mine.as_ref().map(|claim| &claim.members);
        let theirs = self.their_claims(members).map(|claim| &claim.members);
        now.since(since) < device.patience
            && self.allows(members, true)
            && mine.into_iter().chain(theirs).any(|had| members.is_subset(had))
    }

    /// What this node says to the others about its claim, after who counts.
    pub(super) fn claim_statement(&self) -> String {
        let Some(claim) = self.device.mine.as_ref().filter(|c| !c.members.is_empty()) else {
            return String::new();
        };
        let word = if claim.firm { "has" } else { "had" };
        let nodes: Vec<String> = claim.members.iter().map(NodeId::to_string).collect();
        format!("{WORD}{word} {}\n", nodes.join(","))
    }

    /// Takes another node's claim out of what it has said; the rest is about who counts.
    pub(super) fn told_claim<'a>(&mut self, from: NodeId, statement: &'a str) -> &'a str {
        let (rest, claim) = match statement.find(WORD) {
            Some(place) => statement.split_at(place),
            None => (statement, ""),
        };
        match their_claim(claim, self.device.now) {
            Some(claim) => {
                self.their_claims.insert(from, claim);
            }
            None => {
                self.their_claims.remove(&from);
            }
        }
        rest
    }
}

fn their_claim(text: &str, at: Time) -> Option<TheirClaim> {
    let (word, nodes) = text.strip_prefix(WORD)?.trim_end().split_once(' ')?;
    let nodes = nodes.split(',').map(|node| node.parse().ok().map(NodeId));
    Some(TheirClaim { at, firm: word == "has", members: nodes.collect::<Option<_>>()? })
}
