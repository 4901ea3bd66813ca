//! Who of the nodes that share a disk has its vote.
//!
//! Every node writes only its own block, and after each write it reads those of all. A side takes the vote
//! in two steps: it says that it *wants* it and finds nobody outside of its partition who claims anything,
//! then it says that it *holds* it and finds the same once more. Of two sides at least one sees the other
//! in this way, whatever the order in which the disk serves them. If both see each other, the larger one
//! stays, or the one with the lowest node.
//!
//! A claim has a lease: it ends so long after its node *began* the last write that was followed by a
//! reading. Others wait for one and a half times as long, from when they have seen that write. So a node that
//! crashes, is paused or no longer reaches the disk has given up before anybody follows; a write of it that
//! lands later is followed by a reading that finds the successor.
//!
//! While nodes get lost and the vote is not decided, who had it relies on it further and keeps saying that it
//! claims something. Whoever yields says so only when its ring does without the vote.
//!
//! A state machine: what the ring tells, finished rounds at the disk and the time go in; rounds and a
//! [`Claim`] come out.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crm_messaging::group::NodeId;
use crm_messaging::quorum::{Claim, Partition};

use super::block::{Block, Stand};

/// Rounds in one lease.
const ROUNDS: u32 = 4;
/// A lease lasts for so many rounds at least, however slow the disk is.
const WITHIN_LEASE: u32 = 6;
/// Between two rounds while something is being decided.
const SOON: Duration = Duration::from_millis(50);

/// How long the disk may be silent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// This node.
    pub node: NodeId,
    /// The lease while the vote is needed.
    pub patient: Duration,
    /// The lease while it is not: so a crash is soon decided.
    pub brisk: Duration,
    /// It claims nothing before it was checked.
    pub checks: bool,
}

/// See the module.
#[derive(Debug)]
pub struct Arbiter {
    settings: Settings,
    partition: Partition,
    /// This node may claim something: its checks have succeeded.
    fit: bool,
    /// The last write of this node, in this start or before; `None` until it was looked up.
    beat: Option<u64>,
    /// What is being written, and since when.
    round: Option<(Instant, Option<Block>)>,
    next: Instant,
    /// The partition has changed since the last round began.
    has_news: bool,
    /// How long a round takes, of late.
    takes: Duration,
    /// What others have written last, and when that was seen first.
    seen: BTreeMap<NodeId, (Block, Instant)>,
    /// Those of them whose claims have not ended, in the last round.
    up: BTreeMap<NodeId, Block>,
    /// For these nodes the last round has found no rival.
    free_for: Option<BTreeSet<NodeId>>,
    granted: Option<BTreeSet<NodeId>>,
    firm: bool,
    number: u64,
    until: Instant,
    /// Another machine writes into this node's block.
    twin: bool,
}

impl Arbiter {
    /// Claims nothing yet.
    pub fn new(settings: Settings, partition: Partition, now: Instant) -> Arbiter {
        Arbiter {
            fit: !settings.checks,
            settings,
            partition,
            beat: None,
            round: None,
            next: now,
            has_news: false,
            takes: Duration::ZERO,
            seen: BTreeMap::new(),
            up: BTreeMap::new(),
            free_for: None,
            granted: None,
            firm: false,
            number: 0,
            until: now,
            twin: false,
        }
    }

    /// The claim on the vote, for the ring.
    pub fn claim(&self) -> Claim {
        let members = self.granted.clone().unwrap_or_default();
        Claim { number: self.number, members, firm: self.firm, until: self.until }
    }

    /// Whether the present partition has the vote.
    pub fn holds(&self) -> bool {
        self.firm && self.granted.as_ref() == Some(&self.partition.members)
    }

    /// Whether the disk is at work.
    pub fn is_waiting(&self) -> bool {
        self.round.is_some()
    }

    /// Whether the checks of this node have succeeded.
    pub fn is_fit(&self) -> bool {
        self.fit
    }

    /// Whether another machine says that it is this node.
    pub fn has_twin(&self) -> bool {
        self.twin
    }

    /// Whether the claim is one for all of these nodes.
    fn counts_for(&self, members: &BTreeSet<NodeId>) -> bool {
        self.granted.as_ref().is_some_and(|granted| granted.is_subset(members))
    }

    fn grant(&mut self, granted: Option<BTreeSet<NodeId>>, firm: bool) {
        if (&self.granted, self.firm) != (&granted, firm) {
            (self.granted, self.firm) = (granted, firm);
            self.number += 1;
        }
    }

    /// The ring has another partition, or relies on the vote or does no longer.
    pub fn stands(&mut self, partition: Partition, now: Instant) {
        if partition == self.partition {
            return;
        }
        if partition.members != self.partition.members && self.granted.is_some() {
            // Nobody else has the vote yet, but nothing new is to be built on it.
            let firm = self.firm && self.counts_for(&partition.members);
            self.grant(self.granted.clone(), firm);
        }
        self.partition = partition;
        (self.next, self.has_news) = (now, true);
    }

    /// This node was checked.
    pub fn checked(&mut self, passed: bool, now: Instant) {
        if std::mem::replace(&mut self.fit, passed) != passed {
            self.next = now;
        }
    }

    /// When something is due.
    pub fn deadline(&self) -> Option<Instant> {
        let round = self.round.is_none().then_some(self.next);
        round.into_iter().chain(self.granted.as_ref().map(|_| self.until)).min()
    }

    /// Ends a claim that was not renewed.
    pub fn tick(&mut self, now: Instant) {
        if self.granted.is_some() && now >= self.until {
            self.grant(None, false);
        }
    }

    /// The next round at the disk, if one is due: what to write, if anything, before all blocks are read.
    /// Then call [`Arbiter::finished`] or [`Arbiter::failed`].
    pub fn next_round(&mut self, now: Instant) -> Option<Option<Block>> {
        self.tick(now);
        if self.round.is_some() || now < self.next {
            return None;
        }
        self.has_news = false;
        let block = self.beat.map(|beat| self.block(beat + 1));
        if let Some(block) = &block {
            if self.counts_for(&block.members) {
                // Others go by what they read: from now on it is a claim for all of these nodes.
                self.grant(Some(block.members.clone()), self.firm);
            }
            self.beat = Some(block.beat);
            // Whenever it lands, others count with its lease.
            self.until = self.until.min(now + lease(block));
        }
        self.round = Some((now, block.clone()));
        Some(block)
    }

    fn block(&mut self, beat: u64) -> Block {
        let members = self.partition.members.clone();
        let stand = if self.fit && !self.yields() {
            if self.holds() || self.free_for.as_ref() == Some(&members) {
                Stand::Holds
            } else {
                Stand::Wants
            }
        } else {
            self.grant(None, false);
            let done = self.partition.seen >= self.number && !self.partition.relies;
            if done { Stand::Down } else { Stand::Wants }
        };
        let Settings { patient, brisk, .. } = self.settings;
        let brisk = brisk.max(self.takes * WITHIN_LEASE);
        let lease = if self.partition.relies { patient } else { brisk.min(patient) };
        let lease = u32::try_from(lease.as_millis()).unwrap_or(u32::MAX);
        Block { beat, lease, stand, members }
    }

    /// Whether another side has the vote, or is to get it.
    pub fn yields(&self) -> bool {
        let mine = rank(&self.partition.members);
        let better = |(node, block): (&NodeId, &Block)| {
            !self.partition.members.contains(node)
                && !block.members.contains(&self.settings.node)
                && (block.stand == Stand::Holds || rank(&block.members) > mine)
        };
        !self.holds() && self.up.iter().any(better)
    }

    /// The disk has done what was asked; it has these blocks now.
    pub fn finished(&mut self, blocks: BTreeMap<NodeId, Block>, now: Instant) {
        self.tick(now);
        let Some((begun, written)) = self.round.take() else { return };
        // No lease is longer than `patient`, and a longer time would only take longer to be forgotten.
        let taken = now.saturating_duration_since(begun).min(self.settings.patient / WITHIN_LEASE);
        self.takes = (self.takes * 7 / 8).max(taken);
        let own = blocks.get(&self.settings.node).cloned().unwrap_or_default();
        self.twin = written.as_ref().is_some_and(|written| *written != own);
        self.beat = self.beat.max(Some(own.beat));
        let mut before = std::mem::take(&mut self.seen);
        for (node, block) in blocks.into_iter().filter(|(node, _)| *node != self.settings.node) {
            let same = before.remove(&node).filter(|(known, _)| *known == block);
            self.seen.insert(node, same.unwrap_or((block, now)));
        }
        // What was read may be as old as the begin of the round.
        let silence = |since: &Instant| begun.saturating_duration_since(*since);
        let up = self.seen.iter().filter(|(_, (block, since))| {
            block.stand != Stand::Down && silence(since) < lease(block) * 3 / 2
        });
        self.up = up.map(|(node, (block, _))| (*node, block.clone())).collect();
        let Some(block) = written else { return };
        self.judge(&block, begun);
        let settled = match block.stand {
            Stand::Holds => self.holds(),
            Stand::Wants => false,
            Stand::Down => !self.fit || self.yields(),
        };
        // Otherwise a long lease that is no longer needed would stay on the disk, and delay a failover.
        let settled = settled && !self.has_news;
        self.next = if settled { begun + lease(&block) / ROUNDS } else { now + SOON };
    }

    /// What it is worth that this block was written and then no other rivals were found than those.
    fn judge(&mut self, block: &Block, begun: Instant) {
        let me = self.settings.node;
        // Also who is thought to be on this side, until it says so, too.
        let apart = |(node, theirs): &(&NodeId, &Block)| {
            !block.members.contains(node) || !theirs.members.contains(&me)
        };
        let mut rivals = self.up.iter().filter(apart);
        let free = rivals.clone().next().is_none() && block.stand != Stand::Down && !self.twin;
        let taken = rivals.any(|(_, b)| b.stand == Stand::Holds && !b.members.contains(&me));
        self.free_for = free.then(|| block.members.clone());
        if taken || self.twin || block.stand == Stand::Down {
            return self.grant(None, false);
        }
        let has = self.firm && self.granted.as_ref() == Some(&block.members);
        if block.stand == Stand::Holds && (free || has) {
            let firm = block.members.is_subset(&self.partition.members);
            self.grant(Some(block.members.clone()), firm);
        }
        self.until = begun + lease(block);
    }

    /// The disk has failed. What was to be written may still land.
    pub fn failed(&mut self, now: Instant) {
        self.tick(now);
        self.round = None;
        self.free_for = None;
        self.next = now + self.settings.brisk / ROUNDS;
    }
}

fn lease(block: &Block) -> Duration {
    Duration::from_millis(block.lease.into())
}

/// Which of two sides gets the vote: the larger one, then the one with the lowest node.
fn rank(members: &BTreeSet<NodeId>) -> (usize, Reverse<Option<NodeId>>) {
    (members.len(), Reverse(members.first().copied()))
}

#[cfg(test)]
mod tests {
    use crm_messaging::group::RingId;

    use super::*;

    #[test]
    fn a_lease_that_is_no_longer_needed_is_shortened_at_once() {
        let (node, mut now) = (NodeId(1), Instant::now());
        let partition = |relies| Partition {
            id: RingId { seq: 1, representative: node },
            members: [node].into(),
            configured: [node].into(),
            relies,
            seen: 0,
        };
        let (patient, brisk) = (Duration::from_secs(60), Duration::from_secs(1));
        let settings = Settings { node, patient, brisk, checks: false };
        let mut arbiter = Arbiter::new(settings, partition(true), now);
        let on_disk = |block: Option<Block>| block.map(|it| (node, it)).into_iter().collect();
        // It reads, wants the vote, and holds it. The partition changes during the last of these rounds.
        for round in 0..3 {
            let block = arbiter.next_round(now).unwrap();
            arbiter.stands(partition(round < 2), now);
            arbiter.finished(on_disk(block), now);
            now += SOON;
        }
        assert!(arbiter.holds());
        assert_eq!(arbiter.next_round(now).flatten().map(|block| lease(&block)), Some(brisk));
    }
}
