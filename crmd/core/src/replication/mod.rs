//! Which entries of the replicated log are kept, whatever fails.
//!
//! This is the view-change rule of Viewstamped Replication (Oki and Liskov 1988) on top of a ring that
//! already agrees on views and on the order of messages. The log's entries are opaque: an entry is known by
//! its [`Index`] and by a digest of the log up to it.
//!
//! **The rule**
//!
//! 1. A view that may act for the cluster opens an *era*, named by its ring. Rings of one node only grow, so
//!    eras are ordered. A log grows only while an era is open, by messages of that ring, in the ring's order.
//! 2. Before an era opens, its members compare their copies and all take the best one ([`best`]): the latest
//!    era, within it the longest log.
//! 3. Every member makes the copy and the era's [`Mark`] durable in one atomic step, then the entries.
//! 4. An entry is acknowledged when members with a majority of the expected votes have said, in the present
//!    era, that they have it on disk ([`Member::acknowledged`]).
//!
//! **Why an acknowledged entry is in every later era.** Let `e` be acknowledged in era `A`, and `B` be the next
//! era that opens. `e` is on the disks of a majority, all of them marked with `A` or later. The members of `B`
//! are a majority, too, so one of them has `e`, marked `A`; nobody has a later mark, since `B` is the next. All
//! copies marked `A` are beginnings of one log (the ring's order has no gaps while an era takes entries), so the
//! longest of them has `e`, and that is the one that `B` begins with. The same holds for the era after `B`.
//!
//! **Where half of the votes continue alone** (`two_node`, a quorum device, a tie-breaker) there is no second majority
//! to rely on. Every later majority includes one of them, so they acknowledge an entry once all of them have it. The
//! other half must be unable to do the same ([`Member::exclude`]): each of its nodes either was absent when the last
//! era opened, or has that era on its disk, so that it waits after a restart, and has since been fenced or has left.
//!
//! **A failed disk in a pair.** Every majority of two nodes includes both disks, so one disk suffices if the other node
//! cannot continue alone without the entry: it has the entry in memory, and its disk makes it wait after a restart
//! ([`Member::may_confirm_from_memory`]).
//!
//! **Provisional entries** are accepted although they cannot be acknowledged. Outside an era they form a *branch*, which
//! adds nothing to the length of a copy in rule 2. If another copy wins, they are merged into it ([`Claim::must_merge`]).
//!
//! **Serving without that guarantee.** An operator, a witness or a setting can let a partition serve although absent nodes
//! may have newer entries. Its mark then has a [`Parting`], and its era cannot be compared with theirs. When they meet, the
//! side that has been serving wins ([`winner`]), and the entries of the other side are merged.
//!
//! [`check`] explores all of this with the code below.

#[cfg(test)]
mod check;
mod sides;

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::{NodeId, RingId};
use crm_messaging::invariant;

pub use sides::{Activity, Parting, has_to_merge, winner};

/// The ring of the view that opened it.
pub type Era = RingId;

/// Before the first era.
pub const NO_ERA: Era = RingId { seq: 0, representative: NodeId(0) };

/// Place of an entry in the log. Grows along every log; the empty log ends at the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Index(pub u64, pub u64);

/// A digest of the log up to and including an entry.
pub type Digest = [u8; 32];

/// An entry, and with it all before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Head {
    /// Its place.
    pub index: Index,
    /// Of the log up to it.
    pub digest: Digest,
}

/// What is stored beside a copy of the log, always together with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The latest era whose beginning this copy contains.
    pub era: Era,
    /// That era had one member: whoever else there is cannot know anything newer.
    pub alone: bool,
    /// Nothing that this disk ever had is missing. False after damage, until the copy of others is taken.
    pub whole: bool,
    /// The newest entry that is known to be acknowledged.
    pub acknowledged: Head,
    /// The last entry that this copy has from its era, if further ones were added outside an era.
    pub branch: Option<Head>,
    /// The newest provisional entry, until it is acknowledged.
    pub provisional: Option<Head>,
    /// Where this copy has parted from nodes that could have newer entries, until all nodes have met again.
    pub parting: Option<Parting>,
    /// When its partition last served without some node, in milliseconds of the epoch. It never decreases.
    pub served_at_ms: u64,
}

impl Default for Mark {
    fn default() -> Mark {
        Mark {
            era: NO_ERA,
            alone: false,
            whole: true,
            acknowledged: Head::default(),
            branch: None,
            provisional: None,
            parting: None,
            served_at_ms: 0,
        }
    }
}

impl Mark {
    /// Whether a node that starts with this copy knows all that there is: it was alone, and who else there is
    /// waits for it.
    pub fn is_last(&self) -> bool {
        self.alone && self.whole
    }

    /// The mark after the provisional entry `added` has followed `before`.
    #[must_use]
    pub fn with_provisional(self, before: Head, added: Head, is_in_era: bool) -> Mark {
        let branch = self.branch.or((!is_in_era).then_some(before));
        Mark { branch, provisional: Some(added), ..self }
    }

    /// The mark after all entries up to `index` have been acknowledged.
    #[must_use]
    pub fn confirmed_up_to(self, index: Index) -> Mark {
        Mark { provisional: self.provisional.filter(|it| it.index > index), ..self }
    }
}

/// How a member describes its copy to the others of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Claim {
    /// The copy's mark.
    pub mark: Mark,
    /// The newest entries, newest first; those of before are not remembered.
    pub log: Vec<Head>,
    /// Decides between equal copies, whose owners may differ in other things: more is better.
    pub preference: u64,
    /// Absent nodes that cannot have anything newer than this copy.
    pub excluded: BTreeSet<NodeId>,
    /// What the member's partition is doing for clients.
    pub activity: Activity,
}

impl Claim {
    /// The newest entry that is not part of a branch.
    fn head(&self) -> Head {
        self.mark.branch.or(self.log.first().copied()).unwrap_or_default()
    }

    /// Whether `other` has provisional entries that may be missing here.
    pub fn must_merge(&self, other: &Claim) -> bool {
        other.mark.provisional.is_some_and(|newest| !self.log.contains(&newest))
    }

    /// This copy has never had an entry, nor seen an era.
    fn is_blank(&self) -> bool {
        self.mark.era == NO_ERA && self.head().index == Index::default()
    }

    /// Whether this copy can say what has been acknowledged.
    fn is_evidence(&self) -> bool {
        self.mark.whole && !self.is_blank()
    }

    /// Whether `other` has an acknowledged entry that is missing here. That happens only where the rule has been
    /// overruled, for example by an operator or by copying disks.
    pub fn excludes(&self, other: &Claim) -> bool {
        let theirs = other.mark.acknowledged;
        if theirs.index == Index::default() {
            return false;
        }
        match self.log.iter().find(|head| head.index <= theirs.index) {
            Some(head) => head.index != theirs.index || head.digest != theirs.digest,
            // Older than what is remembered.
            None => self.log.is_empty(),
        }
    }
}

/// Whose copy is the newest, among copies whose eras can be compared.
pub fn best(claims: &BTreeMap<NodeId, Claim>) -> Option<NodeId> {
    let rank = |claim: &Claim| {
        (claim.mark.era, claim.head().index, claim.mark.branch.is_some(), claim.preference)
    };
    // Of equal ones the lowest node's.
    claims.iter().rev().max_by_key(|(_, claim)| rank(claim)).map(|(&node, _)| node)
}

/// What the protocol has to know of a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Electorate {
    /// The era that it may open.
    pub era: Era,
    /// Those who have the same copy now.
    pub members: BTreeSet<NodeId>,
    /// The view may act for the cluster.
    pub quorate: bool,
    /// Votes of all nodes, also where fewer would do for a quorum.
    pub expected: u32,
    /// All members allow several nodes without a majority to open an era. Older releases allow only a single node.
    pub minorities: bool,
}

/// How it is known that a node has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// It has left, or a device has fenced it: it does nothing now, and after a restart it knows what its disk says.
    Ended,
    /// A human says that this cluster is to go on without it, whatever it has.
    Operator,
}

/// Why no entry can be added.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Closed {
    /// The members are not in step, or the view may not act.
    NoView,
    /// The members are no majority, and do not know whether these nodes have continued without them.
    Unsure(BTreeSet<NodeId>),
    /// Too few copies here can say what was acknowledged. These are not here.
    Unknown(BTreeSet<NodeId>),
}

/// One member's part in the protocol, without its copy of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    local: NodeId,
    /// Of every node of the cluster.
    votes: BTreeMap<NodeId, u32>,
    /// The same in a node list that is about to count. Until it does, an entry is acknowledged only if
    /// majorities of both lists have it: whichever of them a later era is opened by, it is there.
    next_votes: Option<BTreeMap<NodeId, u32>>,
    /// Members whose copy can say what has been acknowledged.
    evidence: BTreeSet<NodeId>,
    /// No member of the view has ever had an entry: the cluster is new.
    blank: bool,
    /// Nodes whose disk says that they were with this one: started alone, they do not go on.
    bound: BTreeSet<NodeId>,
    /// Nodes that cannot know anything newer until they meet this one.
    excluded: BTreeSet<NodeId>,
    /// Nodes that an operator wants to go on without.
    given_up: BTreeSet<NodeId>,
    view: Option<Electorate>,
    open: Option<Open>,
    /// Why the last attempt to open an era failed.
    refusal: Option<Closed>,
    /// The local disk is known not to say that this node was the last one.
    waits_after_restart: bool,
    /// This member's last report was from memory. It then does not mark itself as the last one, so that it can still
    /// confirm from memory when its peer returns.
    has_failed_disk: bool,
}

/// The era that is open.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Open {
    /// How far each member has said that its disk is.
    durable: BTreeMap<NodeId, Index>,
    /// How far the log is in the memory of a member of a pair whose disk has failed.
    in_memory: BTreeMap<NodeId, Index>,
    /// The ring's order has a gap: what comes now is not the same everywhere.
    ended: bool,
}

impl Member {
    /// A node that has just started with a copy of this mark.
    pub fn start(local: NodeId, votes: BTreeMap<NodeId, u32>, mark: &Mark) -> Member {
        let is_listed = invariant!(votes.contains_key(&local), "{local} is not in its node list");
        let others = votes.keys().copied().filter(|n| *n != local && is_listed);
        Member {
            local,
            evidence: BTreeSet::new(),
            blank: false,
            bound: BTreeSet::new(),
            excluded: if mark.is_last() { others.collect() } else { BTreeSet::new() },
            given_up: BTreeSet::new(),
            votes,
            next_votes: None,
            view: None,
            open: None,
            refusal: None,
            waits_after_restart: false,
            has_failed_disk: false,
        }
    }

    /// Another node list is about to count.
    pub fn add_votes(&mut self, votes: BTreeMap<NodeId, u32>) {
        // A new node has no copy until it meets the cluster.
        self.excluded.extend(votes.keys().filter(|node| !self.votes.contains_key(node)));
        self.next_votes = Some(votes);
    }

    /// The same for a list that other members had before this view. What they know about its new nodes has been compared.
    pub fn catch_up_on_votes(&mut self, votes: BTreeMap<NodeId, u32>) {
        self.next_votes = Some(votes);
    }

    /// It counts, and the one before does not any more.
    pub fn settle_votes(&mut self) {
        let Some(votes) = self.next_votes.take() else { return };
        self.votes = votes;
        let sum = self.votes();
        if let Some(view) = &mut self.view {
            view.expected = sum;
        }
    }

    /// A node list took effect while this node was away. Any other node may therefore have newer entries.
    pub fn adopt_votes(&mut self, votes: BTreeMap<NodeId, u32>) {
        self.next_votes = Some(votes);
        self.settle_votes();
        self.excluded.clear();
    }

    /// A view begins: the era before it ends. `joined` do not come from there together with this node.
    pub fn enter(&mut self, members: &BTreeSet<NodeId>, joined: &BTreeSet<NodeId>) {
        self.view = None;
        self.open = None;
        self.refusal = None;
        self.excluded.retain(|n| !members.contains(n));
        self.given_up.retain(|n| !members.contains(n));
        self.bound.retain(|n| !joined.contains(n));
    }

    /// What the members of the view say of their copies, which are being made equal.
    pub fn compare(&mut self, claims: &BTreeMap<NodeId, Claim>) {
        let evident = claims.iter().filter(|(_, claim)| claim.is_evidence());
        self.evidence = evident.map(|(&node, _)| node).collect();
        self.blank = claims.values().all(|claim| claim.is_blank() && claim.mark.whole);
        // Who has just come has not heard the operator, and all have to decide the same.
        self.given_up.clear();
        self.bound.clear();
        // What a member knew in an earlier era says nothing about who has continued since.
        let latest = claims.values().map(|claim| claim.mark.era).max();
        let current = claims.values().filter(|claim| Some(claim.mark.era) == latest);
        let excluded = current.flat_map(|claim| &claim.excluded);
        self.excluded = excluded.filter(|node| !claims.contains_key(node)).copied().collect();
    }

    /// The nodes that cannot have anything newer until they meet this one.
    pub fn excluded(&self) -> &BTreeSet<NodeId> {
        &self.excluded
    }

    /// The nodes that are not in the view, except those that an operator wants to continue without.
    pub fn absent(&self) -> BTreeSet<NodeId> {
        let is_here = |node: &NodeId| self.view.as_ref().is_some_and(|v| v.members.contains(node));
        let missed = |node: &NodeId| !is_here(node) && !self.given_up.contains(node);
        self.votes.keys().copied().filter(missed).collect()
    }

    /// Whether an operator wants to continue without this node.
    pub fn is_given_up(&self, node: NodeId) -> bool {
        self.given_up.contains(&node)
    }

    /// All of `view.members` have the same copy now. Returns the mark if an era begins.
    pub fn settle(&mut self, view: Electorate, mark: &Mark) -> Option<Mark> {
        if !invariant!(self.open.is_none(), "the era before {:?} is still open", view.era) {
            self.open = None;
        }
        self.view = Some(view);
        self.begin(mark)
    }

    /// A node that is not in the view has ended. Returns the mark if an era begins.
    pub fn exclude(&mut self, node: NodeId, word: Word, mark: &Mark) -> Option<Mark> {
        let is_member = self.view.as_ref().is_some_and(|view| view.members.contains(&node));
        if !invariant!(node != self.local && !is_member, "{node} is a member, and has not ended") {
            return None;
        }
        if word == Word::Operator {
            self.given_up.insert(node);
        } else if self.bound.contains(&node) {
            self.excluded.insert(node);
        }
        self.begin(mark)
    }

    /// Opens an era unless one is open or there is an obstacle, and returns its mark. All members must call it at the
    /// same position in the order of messages.
    pub fn begin(&mut self, mark: &Mark) -> Option<Mark> {
        let view = self.view.clone()?;
        self.refusal = self.obstacle(&view).filter(|_| self.open.is_none());
        if self.open.is_some() || self.refusal.is_some() {
            // A mark that was adopted from another member is stored as it is.
            self.waits_after_restart &= !mark.alone;
            return None;
        }
        self.open =
            Some(Open { durable: BTreeMap::new(), in_memory: BTreeMap::new(), ended: false });
        self.evidence = view.members.clone();
        self.excluded = self.votes.keys().filter(|n| !view.members.contains(n)).copied().collect();
        if !self.excluded.is_empty() {
            // The nodes that are excluded now know only an earlier era, and so does a member until it has stored this.
            self.bound.clear();
        }
        let alone = view.members.len() == 1 && !self.has_failed_disk;
        self.waits_after_restart &= !alone;
        let parting = mark.parting.filter(|_| !self.excluded.is_empty());
        Some(Mark { era: view.era, alone, whole: true, branch: None, parting, ..*mark })
    }

    fn obstacle(&self, view: &Electorate) -> Option<Closed> {
        let here = self.votes_of(&view.members);
        let majority = view.expected / 2 + 1;
        let absent = || self.absent().into_iter();
        if !view.quorate {
            return Some(Closed::NoView);
        }
        if here < majority {
            // A majority that meets later must include one of these members.
            let meets_all = here + majority > view.expected;
            let unsure: BTreeSet<NodeId> =
                absent().filter(|n| !meets_all || !self.excluded.contains(n)).collect();
            if !view.minorities && view.members.len() > 1 {
                let others = self.votes.keys().filter(|node| !view.members.contains(node));
                return Some(Closed::Unsure(others.copied().collect()));
            }
            return (!unsure.is_empty()).then_some(Closed::Unsure(unsure));
        }
        // A disk that was lost may have had what is not here. As many as a majority leaves over may be lost.
        let evident: BTreeSet<NodeId> =
            self.evidence.intersection(&view.members).copied().collect();
        let votes = self.votes_of(&evident);
        let enough = votes + majority > view.expected || absent().next().is_none();
        let known = self.blank || (votes > 0 && enough);
        (!known).then(|| Closed::Unknown(absent().collect()))
    }

    /// Whether this node is in the node list that counts.
    pub fn lists(&self, node: NodeId) -> bool {
        self.votes.contains_key(&node)
    }

    /// Of the whole node list.
    pub fn votes(&self) -> u32 {
        self.votes.values().fold(0, |sum, v| sum.saturating_add(*v))
    }

    fn votes_of(&self, nodes: &BTreeSet<NodeId>) -> u32 {
        nodes.iter().filter_map(|n| self.votes.get(n)).fold(0, |sum, v| sum.saturating_add(*v))
    }

    /// Messages are missing in the order from here on, until the next view: others may have had them.
    pub fn gap(&mut self) {
        match (&mut self.open, &mut self.view) {
            (Some(open), _) => open.ended = true,
            (None, Some(view)) => view.quorate = false,
            (None, None) => {}
        }
    }

    /// Whether an entry that is delivered now belongs to the log.
    pub fn takes_entries(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.ended)
    }

    /// Whether a provisional entry that is delivered now is added to a branch: the members are in sync, without an era.
    pub fn takes_branch_entries(&self) -> bool {
        self.view.is_some() && self.open.is_none()
    }

    /// Why no era is open.
    pub fn closed(&self) -> Option<Closed> {
        if self.open.is_some() {
            return None;
        }
        let is_explained = self.view.is_none() || self.refusal.is_some();
        _ = invariant!(is_explained, "a view has neither an era nor an obstacle to one");
        Some(self.refusal.clone().unwrap_or(Closed::NoView))
    }

    /// `node` has said that its disk has the log up to `index`, marked with `era`.
    pub fn stored(&mut self, node: NodeId, era: Era, index: Index) {
        let (Some(open), Some(view)) = (&mut self.open, &self.view) else { return };
        if view.era != era || !view.members.contains(&node) {
            return;
        }
        let known = open.durable.entry(node).or_default();
        *known = index.max(*known);
        if node != self.local {
            self.bound.insert(node);
        } else {
            self.has_failed_disk = false;
            self.waits_after_restart |= view.members.len() > 1;
        }
    }

    /// Whether the cluster has two nodes with equal votes, and both are in the open era.
    fn is_complete_pair(&self) -> bool {
        let is_half = |node: &NodeId| {
            self.votes
                .get(node)
                .is_some_and(|votes| u64::from(*votes) * 2 == u64::from(self.votes()))
        };
        let has_both =
            |view: &Electorate| view.members.len() == 2 && view.members.iter().all(is_half);
        self.open.is_some()
            && self.votes.len() == 2
            && self.next_votes.is_none()
            && self.view.as_ref().is_some_and(has_both)
    }

    /// Whether this member may report what it has in memory, instead of what it has on disk.
    pub fn may_confirm_from_memory(&self) -> bool {
        self.waits_after_restart && self.is_complete_pair()
    }

    /// `node` has made such a report.
    pub fn confirmed_from_memory(&mut self, node: NodeId, era: Era, index: Index) {
        let counts = self.is_complete_pair() && self.view.as_ref().is_some_and(|it| it.era == era);
        let counts = counts
            && invariant!(
                node != self.local || self.waits_after_restart,
                "a node that may start as the last one has confirmed from memory"
            );
        if let Some(open) = self.open.as_mut().filter(|_| counts) {
            open.in_memory.insert(node, index);
            match node == self.local {
                true => self.has_failed_disk = true,
                false => _ = self.bound.insert(node),
            }
        }
    }

    /// The reports from memory that count.
    fn in_memory(&self) -> impl Iterator<Item = (&NodeId, &Index)> {
        self.open.iter().flat_map(|open| &open.in_memory).filter(|_| self.is_complete_pair())
    }

    /// Votes of disks without which nothing is acknowledged.
    fn needed(&self, view: &Electorate) -> u32 {
        (view.expected / 2 + 1).min(self.votes_of(&view.members))
    }

    /// Whether anything can be acknowledged while the disks of these members take nothing.
    pub fn can_do_without(&self, disks: &BTreeSet<NodeId>) -> bool {
        self.has_disk_majority(disks)
            || (disks.len() == 1 && self.in_memory().any(|(node, _)| disks.contains(node)))
    }

    /// Whether the disks of the other members are enough by themselves.
    pub fn has_disk_majority(&self, disks: &BTreeSet<NodeId>) -> bool {
        self.view.as_ref().is_none_or(|view| {
            let rest = view.members.difference(disks).copied().collect();
            self.votes_of(&rest) >= self.needed(view)
        })
    }

    /// Up to where everything is acknowledged in the era that is open.
    pub fn acknowledged(&self) -> Option<Index> {
        let (open, view) = (self.open.as_ref()?, self.view.as_ref()?);
        let present = kept_by(open, &self.votes, self.needed(view));
        let on_other_disk = |(node, index): (&NodeId, &Index)| {
            let (_, stored) = open.durable.iter().find(|(other, _)| *other != node)?;
            Some(*index.min(stored))
        };
        match &self.next_votes {
            None => present.max(self.in_memory().filter_map(on_other_disk).max()),
            Some(next) => {
                let here = |n: &&NodeId| view.members.contains(n);
                let sum = |nodes: &mut dyn Iterator<Item = &NodeId>| {
                    nodes.filter_map(|n| next.get(n)).sum::<u32>()
                };
                let majority = sum(&mut next.keys()) / 2 + 1;
                let needed = majority.min(sum(&mut next.keys().filter(here)));
                present.min(kept_by(open, next, needed))
            }
        }
    }
}

/// Up to where disks with so many of these votes have everything.
fn kept_by(open: &Open, votes: &BTreeMap<NodeId, u32>, needed: u32) -> Option<Index> {
    let mut disks: Vec<(Index, NodeId)> = open.durable.iter().map(|(n, i)| (*i, *n)).collect();
    disks.sort_unstable_by(|a, b| b.cmp(a));
    let mut sum = 0;
    disks.into_iter().find_map(|(index, node)| {
        sum += votes.get(&node).copied().unwrap_or(0);
        (sum >= needed).then_some(index)
    })
}
