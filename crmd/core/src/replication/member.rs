//! One member's state in the [commit rule](super): when its view may add entries to the log, and which entries are
//! acknowledged.
//!
//! # Terms
//!
//! - An *era* is a period in which one view may add entries to the log, like a term in Raft. An entry is *acknowledged*
//!   when enough members have reported in that era that it is on their disks.
//! - The [`Mark`] is the metadata that is stored with a member's *copy* of the log. If it records an era with a single
//!   member, that node is the *last* one, and may open an era alone after a restart.
//! - Any other node *waits for its peers* after a restart, because they may have newer entries.
//! - A copy is *intact* if it is neither damaged (`Mark::whole` is true) nor blank, as it would be on a new disk.
//! - A *branch* consists of provisional entries, which are added outside an era and cannot be acknowledged yet.
//!
//! # Opening an era
//!
//! A view change calls [`Member::enter`], then [`Member::compare`], and [`Member::settle`] when all copies are equal.
//! In the open era, the members' reports arrive through [`Member::stored`], and [`Member::acknowledged`] evaluates
//! them.
//!
//! A majority needs enough intact copies, because only those show what was acknowledged. A view without a majority may
//! open an era only if every absent node is accounted for, in one of two ways:
//!
//! - The node is *ruled out*: it cannot have newer entries. It was absent when the last era opened, or it has since
//!   left or been fenced, and its disk makes it wait for its peers after a restart. A [`Claim`] lists these nodes as
//!   `excluded`.
//! - The node is *confirmed off*: an operator has decided to continue without it, whatever entries it has.
//!
//! For example, A and B are a pair, and both disks record their common era. B is fenced. A rules B out, opens an era
//! alone, and becomes the last node. If both then restart without meeting, A may open an era again, while B waits.
//!
//! # Failed disks
//!
//! In a pair, a member whose disk has failed may *confirm from memory*, so that its peer's disk suffices. A restart
//! loses what it has confirmed in this way.
//!
//! The invariant is that a node that may lack acknowledged entries never restarts as the last one. Three fields of
//! [`Member`] serve it:
//!
//! - `waits_after_restart`: this node confirms from memory only while its own disk is known to make it wait. The flag
//!   is set when that disk reports an era with several members, and cleared before a single member's mark is stored.
//! - `has_failed_disk`: after confirming from memory, this node does not mark itself as the last one, and so keeps
//!   `waits_after_restart`. The next report from its disk ends that.
//! - `waiting_peers`: a peer that has left or was fenced is ruled out only if its reports have shown that it waits.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;
use crm_messaging::invariant;

use super::copy::{Claim, Era, Index, Mark};

/// The facts about a synchronized view that decide whether it may open an era.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Electorate {
    /// The era that the view may open.
    pub era: Era,
    /// The members, all of which have the same copy.
    pub members: BTreeSet<NodeId>,
    /// The view may act for the cluster.
    pub quorate: bool,
    /// The votes of all nodes, even if fewer would suffice for quorum.
    pub expected: u32,
}

impl Electorate {
    /// Whether nodes with so many votes have at least one node in common with every majority.
    fn overlaps_every_majority(&self, votes: u32) -> bool {
        votes + majority_of(self.expected) > self.expected
    }
}

/// The evidence that an absent node is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DownEvidence {
    /// The node has left, or a device has fenced it. It is inactive, and after a restart knows only what is on its
    /// disk.
    LeftOrFenced,
    /// An operator has decided that the cluster continues without the node, whatever entries it has.
    Operator,
}

/// Why no era is open, so that no entry can be added.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Closed {
    /// The members are not synchronized, or the view may not act.
    NoView,
    /// Applies to a minority: the members do not know whether these nodes have continued without them.
    Unsure(BTreeSet<NodeId>),
    /// Applies to a majority: too few of its copies are intact to show what was acknowledged. These nodes are absent.
    Unknown(BTreeSet<NodeId>),
}

/// One member's part in the protocol, without its copy of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    local: NodeId,
    /// The votes of every node in the node list that is in effect.
    votes: BTreeMap<NodeId, u32>,
    /// The votes in a node list that is about to take effect. Until it does, an entry is acknowledged only if
    /// majorities of both lists have it, so that a later era contains the entry whichever list opens it.
    next_votes: Option<BTreeMap<NodeId, u32>>,
    /// Members whose copy is intact.
    intact: BTreeSet<NodeId>,
    /// No member of the view has ever had an entry, and none has a damaged disk: the cluster is new.
    is_new_cluster: bool,
    /// Nodes whose disk records an era together with this node. If they start alone, they wait for their peers.
    waiting_peers: BTreeSet<NodeId>,
    /// Nodes that cannot have newer entries until they meet this node.
    ruled_out: BTreeSet<NodeId>,
    /// Nodes without which an operator has decided to continue.
    confirmed_off: BTreeSet<NodeId>,
    /// The current view, once its members are synchronized.
    view: Option<Electorate>,
    open: Option<Open>,
    /// Why the last attempt to open an era failed.
    last_obstacle: Option<Closed>,
    /// The local disk is known not to mark this node as the last member (see [`Mark::is_last`]). Only then may this
    /// member confirm from memory.
    waits_after_restart: bool,
    /// This member's last report was from memory. It then does not mark itself as the last one, so that it can still
    /// confirm from memory when its peer returns.
    has_failed_disk: bool,
}

/// The state of the open era.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Open {
    /// The newest entry that each member has reported as being on its disk.
    durable: BTreeMap<NodeId, Index>,
    /// The newest entry that a member of a pair has confirmed from memory, because its disk has failed.
    in_memory: BTreeMap<NodeId, Index>,
    /// The ring's order has a gap, so further messages may differ between the members.
    has_gap: bool,
}

impl Member {
    /// The state of a node that has just started, and whose copy has this mark.
    pub fn start(local: NodeId, votes: BTreeMap<NodeId, u32>, mark: &Mark) -> Member {
        let is_listed = invariant!(votes.contains_key(&local), "{local} is not in its node list");
        let ruled_out = if is_listed && mark.is_last() {
            votes.keys().copied().filter(|node| *node != local).collect()
        } else {
            BTreeSet::new()
        };

        Member {
            local,
            intact: BTreeSet::new(),
            is_new_cluster: false,
            waiting_peers: BTreeSet::new(),
            ruled_out,
            confirmed_off: BTreeSet::new(),
            votes,
            next_votes: None,
            view: None,
            open: None,
            last_obstacle: None,
            waits_after_restart: false,
            has_failed_disk: false,
        }
    }

    /// Registers a node list that is about to take effect.
    pub fn add_votes(&mut self, votes: BTreeMap<NodeId, u32>) {
        // A new node has no copy until it meets the cluster.
        self.ruled_out.extend(votes.keys().filter(|node| !self.votes.contains_key(node)));
        self.next_votes = Some(votes);
    }

    /// Like [`Member::add_votes`], for a list that other members had before this view. It rules out none of the new
    /// nodes, because [`Member::compare`] has already adopted what those members know about them.
    pub fn catch_up_on_votes(&mut self, votes: BTreeMap<NodeId, u32>) {
        self.next_votes = Some(votes);
    }

    /// Puts the registered node list into effect, in place of the previous one.
    pub fn settle_votes(&mut self) {
        let Some(votes) = self.next_votes.take() else { return };
        self.votes = votes;

        let total = self.votes();
        if let Some(view) = &mut self.view {
            view.expected = total;
        }
    }

    /// Adopts a node list that took effect while this node was offline. Any other node may therefore have newer
    /// entries.
    pub fn adopt_votes(&mut self, votes: BTreeMap<NodeId, u32>) {
        self.next_votes = Some(votes);
        self.settle_votes();
        self.ruled_out.clear();
    }

    /// Ends the era, because a new view begins. `joined` are the members that were not with this node in the previous
    /// view.
    pub fn enter(&mut self, members: &BTreeSet<NodeId>, joined: &BTreeSet<NodeId>) {
        self.view = None;
        self.open = None;
        self.last_obstacle = None;

        self.ruled_out.retain(|node| !members.contains(node));
        self.confirmed_off.retain(|node| !members.contains(node));
        self.waiting_peers.retain(|node| !joined.contains(node));
    }

    /// Evaluates the members' claims, which describe their copies before these are made equal.
    pub fn compare(&mut self, claims: &BTreeMap<NodeId, Claim>) {
        let intact = claims.iter().filter(|(_, claim)| claim.is_intact());
        self.intact = intact.map(|(&node, _)| node).collect();
        self.is_new_cluster = claims.values().all(|claim| claim.is_blank() && claim.mark.whole);

        // A member that has just joined has missed the operator's decision, and all members must decide alike.
        self.confirmed_off.clear();
        // It has also missed the reports of the disks.
        self.waiting_peers.clear();

        // Nodes that were ruled out only in an earlier era may have continued since.
        let latest_era = claims.values().map(|claim| claim.mark.era).max();
        self.ruled_out = claims
            .values()
            .filter(|claim| Some(claim.mark.era) == latest_era)
            .flat_map(|claim| &claim.excluded)
            .filter(|node| !claims.contains_key(node))
            .copied()
            .collect();
    }

    /// The nodes that cannot have anything newer until they meet this one.
    pub fn ruled_out(&self) -> &BTreeSet<NodeId> {
        &self.ruled_out
    }

    /// The nodes that are not in the view, except those that are confirmed off.
    pub fn absent(&self) -> BTreeSet<NodeId> {
        self.votes
            .keys()
            .copied()
            .filter(|node| !self.is_in_view(*node) && !self.is_confirmed_off(*node))
            .collect()
    }

    fn is_in_view(&self, node: NodeId) -> bool {
        self.view.as_ref().is_some_and(|view| view.members.contains(&node))
    }

    /// The listed nodes that are not in the view, including those that are confirmed off.
    fn nodes_outside(&self, view: &Electorate) -> BTreeSet<NodeId> {
        self.votes.keys().copied().filter(|node| !view.members.contains(node)).collect()
    }

    /// Whether an operator wants to continue without this node.
    pub fn is_confirmed_off(&self, node: NodeId) -> bool {
        self.confirmed_off.contains(&node)
    }

    /// Records that all members of `view` have the same copy. Returns the new mark if an era begins.
    pub fn settle(&mut self, view: Electorate, mark: &Mark) -> Option<Mark> {
        if !invariant!(self.open.is_none(), "the era before {:?} is still open", view.era) {
            self.open = None;
        }

        self.view = Some(view);
        self.begin(mark)
    }

    /// Records that a node outside the view is down. Returns the new mark if an era begins.
    ///
    /// A node that has left or was fenced is ruled out only if it is known to wait for its peers. Otherwise its disk
    /// may still mark it as the last node, and it could open an era alone when it restarts.
    pub fn rule_out(&mut self, node: NodeId, evidence: DownEvidence, mark: &Mark) -> Option<Mark> {
        let is_member = self.is_in_view(node);
        if !invariant!(node != self.local && !is_member, "{node} is a member, and has not ended") {
            return None;
        }

        if evidence == DownEvidence::Operator {
            self.confirmed_off.insert(node);
        } else if self.waiting_peers.contains(&node) {
            self.ruled_out.insert(node);
        }
        self.begin(mark)
    }

    /// Opens an era unless one is open or there is an obstacle, and returns its mark. All members must call it at the
    /// same position in the order of messages.
    pub fn begin(&mut self, mark: &Mark) -> Option<Mark> {
        let view = self.view.clone()?;

        if self.open.is_some() {
            self.last_obstacle = None;
            self.note_unchanged_mark(mark);
            return None;
        }

        self.last_obstacle = self.obstacle(&view);
        if self.last_obstacle.is_some() {
            self.note_unchanged_mark(mark);
            return None;
        }

        Some(self.open_era(&view, mark))
    }

    /// Updates `waits_after_restart` when no new era begins, in which case the caller stores `mark` as it is.
    fn note_unchanged_mark(&mut self, mark: &Mark) {
        // The mark may have been adopted from a member that was alone in its era. On the local disk, it then makes this
        // node the last one, which does not wait after a restart.
        if mark.alone {
            self.waits_after_restart = false;
        }
    }

    /// Opens the era of `view`, and returns the mark that replaces `mark`.
    fn open_era(&mut self, view: &Electorate, mark: &Mark) -> Mark {
        self.open =
            Some(Open { durable: BTreeMap::new(), in_memory: BTreeMap::new(), has_gap: false });
        // All members have adopted the best copy, and the absent nodes have missed this era.
        self.intact = view.members.clone();
        self.ruled_out = self.nodes_outside(view);

        let has_all_nodes = self.ruled_out.is_empty();
        if !has_all_nodes {
            // No disk has the new mark yet. A member counts as waiting again once it reports this era, and the absent
            // nodes are ruled out anyway.
            self.waiting_peers.clear();
        }

        // A member whose disk has failed does not mark itself as the last node; see `has_failed_disk`.
        let alone = view.members.len() == 1 && !self.has_failed_disk;
        if alone {
            self.waits_after_restart = false;
        }

        // A parting records that this side has served apart from other nodes. It ends when all nodes have met again.
        let parting = if has_all_nodes { None } else { mark.parting };
        Mark { era: view.era, alone, whole: true, branch: None, parting, ..*mark }
    }

    /// Why the view may not open an era, if it may not.
    fn obstacle(&self, view: &Electorate) -> Option<Closed> {
        if !view.quorate {
            return Some(Closed::NoView);
        }

        if self.votes_of(&view.members) < majority_of(view.expected) {
            self.obstacle_to_minority(view)
        } else {
            self.obstacle_to_majority(view)
        }
    }

    /// A view without a majority must be sure that no absent node has continued without it.
    fn obstacle_to_minority(&self, view: &Electorate) -> Option<Closed> {
        // Ruling nodes out suffices only if this view has at least half of the votes. Otherwise the absent nodes could
        // later form a majority that includes none of these members.
        let mut unsure = self.absent();
        if view.overlaps_every_majority(self.votes_of(&view.members)) {
            unsure.retain(|node| !self.ruled_out.contains(node));
        }

        if unsure.is_empty() { None } else { Some(Closed::Unsure(unsure)) }
    }

    /// A majority must have enough intact copies, because a lost disk may have had entries that the others lack.
    fn obstacle_to_majority(&self, view: &Electorate) -> Option<Closed> {
        if self.is_new_cluster {
            return None;
        }

        let intact = self.intact.intersection(&view.members).copied().collect();
        let intact_votes = self.votes_of(&intact);
        let absent = self.absent();

        if intact_votes == 0 {
            return Some(Closed::Unknown(absent));
        }
        // Every acknowledged entry was on a majority of disks, so one of these copies has it.
        if view.overlaps_every_majority(intact_votes) {
            return None;
        }
        // Waiting cannot bring a better copy.
        if absent.is_empty() {
            return None;
        }
        Some(Closed::Unknown(absent))
    }

    /// Whether a node is in the node list that is in effect.
    pub fn lists(&self, node: NodeId) -> bool {
        self.votes.contains_key(&node)
    }

    /// The total votes of the node list that is in effect.
    pub fn votes(&self) -> u32 {
        self.votes.values().copied().fold(0, u32::saturating_add)
    }

    fn votes_of(&self, nodes: &BTreeSet<NodeId>) -> u32 {
        nodes.iter().filter_map(|node| self.votes.get(node)).copied().fold(0, u32::saturating_add)
    }

    /// Records a gap in the order of messages, which lasts until the next view. Other members may have received the
    /// missing messages.
    pub fn gap(&mut self) {
        if let Some(open) = &mut self.open {
            open.has_gap = true;
        } else if let Some(view) = &mut self.view {
            // This keeps the view from opening an era later.
            view.quorate = false;
        }
    }

    /// Whether an entry that is delivered now belongs to the log.
    pub fn takes_entries(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.has_gap)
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

        let is_explained = self.view.is_none() || self.last_obstacle.is_some();
        _ = invariant!(is_explained, "a view has neither an era nor an obstacle to one");
        Some(self.last_obstacle.clone().unwrap_or(Closed::NoView))
    }

    /// Records the report of `node` that its disk has the log up to `index`, marked with `era`.
    ///
    /// A report from another era is ignored. One from this era also shows that the disk has the era's mark. In a view
    /// of several members, that mark makes the node wait after a restart.
    pub fn stored(&mut self, node: NodeId, era: Era, index: Index) {
        let (Some(open), Some(view)) = (&mut self.open, &self.view) else { return };
        if view.era != era || !view.members.contains(&node) {
            return;
        }

        let newest = open.durable.entry(node).or_default();
        *newest = index.max(*newest);

        if node == self.local {
            self.has_failed_disk = false;
            if view.members.len() > 1 {
                self.waits_after_restart = true;
            }
        } else {
            self.waiting_peers.insert(node);
        }
    }

    /// Whether the cluster has two nodes with equal votes, and both are in the open era.
    fn is_complete_pair(&self) -> bool {
        let Some(view) = &self.view else { return false };
        let is_pair = self.votes.len() == 2 && self.next_votes.is_none();

        self.open.is_some()
            && is_pair
            && view.members.len() == 2
            && view.members.iter().all(|node| self.has_half_of_votes(*node))
    }

    fn has_half_of_votes(&self, node: NodeId) -> bool {
        let total = u64::from(self.votes());
        self.votes.get(&node).is_some_and(|votes| u64::from(*votes) * 2 == total)
    }

    /// Whether this member may report what it has in memory, instead of what it has on disk.
    pub fn may_confirm_from_memory(&self) -> bool {
        self.waits_after_restart && self.is_complete_pair()
    }

    /// Records the report of `node` that it has the log of `era` up to `index` in memory.
    pub fn confirmed_from_memory(&mut self, node: NodeId, era: Era, index: Index) {
        let is_current_era = self.view.as_ref().is_some_and(|view| view.era == era);
        if !self.is_complete_pair() || !is_current_era {
            return;
        }
        if !invariant!(
            node != self.local || self.waits_after_restart,
            "a node that may start as the last one has confirmed from memory"
        ) {
            return;
        }
        let Some(open) = &mut self.open else { return };

        open.in_memory.insert(node, index);
        if node == self.local {
            self.has_failed_disk = true;
        } else {
            // The peer confirms from memory only if it waits after a restart.
            self.waiting_peers.insert(node);
        }
    }

    /// The confirmations from memory that count, which they do only in a complete pair.
    fn memory_confirmations(&self) -> Option<&BTreeMap<NodeId, Index>> {
        let open = self.open.as_ref()?;
        self.is_complete_pair().then_some(&open.in_memory)
    }

    /// The votes of the disks that must have an entry: a majority, or all members of a view without one.
    fn votes_needed(&self, view: &Electorate) -> u32 {
        majority_of(view.expected).min(self.votes_of(&view.members))
    }

    /// Whether entries can be acknowledged although the members in `failed_disks` cannot write.
    pub fn can_acknowledge_despite(&self, failed_disks: &BTreeSet<NodeId>) -> bool {
        if self.has_disk_majority(failed_disks) {
            return true;
        }

        let Some(confirmations) = self.memory_confirmations() else { return false };
        failed_disks.len() == 1 && confirmations.keys().any(|node| failed_disks.contains(node))
    }

    /// Like [`Member::can_acknowledge_despite`], but without counting confirmations from memory.
    pub fn has_disk_majority(&self, failed_disks: &BTreeSet<NodeId>) -> bool {
        let Some(view) = &self.view else { return true };

        let working_disks = view.members.difference(failed_disks).copied().collect();
        self.votes_of(&working_disks) >= self.votes_needed(view)
    }

    /// The newest entry that is acknowledged in the open era. All earlier entries are acknowledged with it.
    pub fn acknowledged(&self) -> Option<Index> {
        let open = self.open.as_ref()?;
        let view = self.view.as_ref()?;

        let by_current_list = open.newest_on_disks(&self.votes, self.votes_needed(view));
        let Some(next_votes) = &self.next_votes else {
            // Either the disks or a confirmation from memory suffice. `None` is less than any index.
            return by_current_list.max(self.acknowledged_from_memory(open));
        };

        // While the node list changes, both lists must acknowledge an entry.
        let total: u32 = next_votes.values().sum();
        let in_view: u32 = view.members.iter().filter_map(|node| next_votes.get(node)).sum();
        let by_next_list = open.newest_on_disks(next_votes, majority_of(total).min(in_view));
        by_current_list.min(by_next_list)
    }

    /// The newest entry that one member of a pair has in memory, and the other on disk.
    fn acknowledged_from_memory(&self, open: &Open) -> Option<Index> {
        self.memory_confirmations()?
            .iter()
            .filter_map(|(node, in_memory)| {
                let (_, on_peer_disk) = open.durable.iter().find(|(peer, _)| *peer != node)?;
                Some(*in_memory.min(on_peer_disk))
            })
            .max()
    }
}

impl Open {
    /// The newest entry that is on the disks of members with at least `needed` of these `votes`.
    fn newest_on_disks(&self, votes: &BTreeMap<NodeId, u32>, needed: u32) -> Option<Index> {
        let mut disks: Vec<(Index, NodeId)> =
            self.durable.iter().map(|(node, index)| (*index, *node)).collect();
        disks.sort_unstable();

        // From the most advanced disk down: each disk also has the entries of all disks that are further behind.
        let mut counted = 0;
        for (index, node) in disks.into_iter().rev() {
            // A node that is not in this list has no votes.
            counted += votes.get(&node).copied().unwrap_or(0);
            if counted >= needed {
                return Some(index);
            }
        }
        None
    }
}

fn majority_of(votes: u32) -> u32 {
    votes / 2 + 1
}
