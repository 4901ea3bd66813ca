//! Describes a node's copy of the replicated log, and ranks copies by era and length.
//!
//! A [`Mark`] is stored with each copy. When a view forms, each member sends a [`Claim`] about its copy, and all pick
//! the same one.
//!
//! Terms of the [commit rule](super):
//!
//! - An *era* is a period in which one view may add entries, like a term in Raft.
//! - An entry is *acknowledged* when enough members have it on disk in the current era. A *provisional* entry is
//!   accepted although it cannot be acknowledged.
//! - A *branch* consists of the provisional entries that were added outside an era.
//! - A partition *serves* while it may run resources. It *parts* when it begins to serve although absent nodes could
//!   have newer entries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::{NodeId, RingId};

/// Identifies an era by the ring of the view that opened it.
pub type Era = RingId;

/// The era of a copy that has never been in one. It precedes all others.
pub const NO_ERA: Era = RingId { seq: 0, representative: NodeId(0) };

/// The position of an entry in the log. It increases along every log; the empty log ends at the default.
///
/// For the CIB, the two numbers are `admin_epoch` and `epoch`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Index(pub u64, pub u64);

/// A digest of the log up to and including an entry.
pub type Digest = [u8; 32];

/// Identifies an entry, and with it the whole log up to that entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Head {
    /// The position of the entry.
    pub index: Index,
    /// The digest of the log up to the entry.
    pub digest: Digest,
}

/// The metadata of a copy. It is always stored together with the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The latest era whose beginning this copy contains.
    pub era: Era,
    /// That era had a single member, so no other node can have newer entries.
    pub alone: bool,
    /// Nothing that this disk ever had is missing. False after damage, until another member's copy is adopted.
    pub whole: bool,
    /// The newest entry that is known to be acknowledged.
    pub acknowledged: Head,
    /// Where the branch begins, if the copy has one: the last entry before those that were added outside an era.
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
    /// Whether a node that starts with this copy has the newest entries: it was the only member of its era, and the
    /// other nodes wait for it.
    pub fn is_last(&self) -> bool {
        self.alone && self.whole
    }

    /// The mark after the provisional entry `added` has been appended to `before`. Outside an era, the first such entry
    /// begins a branch.
    #[must_use]
    pub fn with_provisional(self, before: Head, added: Head, is_in_era: bool) -> Mark {
        let new_branch = if is_in_era { None } else { Some(before) };
        Mark { branch: self.branch.or(new_branch), provisional: Some(added), ..self }
    }

    /// The mark in which no entry up to `index` is provisional any more. The caller updates `acknowledged`.
    #[must_use]
    pub fn confirmed_up_to(self, index: Index) -> Mark {
        Mark { provisional: self.provisional.filter(|newest| newest.index > index), ..self }
    }
}

/// The point from which a partition has served although absent nodes could have newer entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Parting {
    /// The ring in which it began to serve. It identifies the side.
    pub ring: RingId,
    /// The newest entry at that time.
    pub head: Head,
}

/// What a member's partition is doing for clients. The fields are in order of precedence, and the greater value wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Activity {
    /// The partition may run services, and has one on this member.
    pub runs_services: bool,
    /// The partition is serving with a majority of all votes.
    pub is_majority: bool,
    /// For how long the partition has been serving, if it is.
    pub serving_for: Option<Duration>,
}

/// How a member describes its copy to the others of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Claim {
    /// The copy's mark.
    pub mark: Mark,
    /// The newest entries, newest first; older ones are not remembered.
    pub log: Vec<Head>,
    /// Breaks the tie between equal copies; the higher value wins. The controller prefers the member that had quorum
    /// last.
    pub preference: u64,
    /// The absent nodes that this member has ruled out: they cannot have anything newer than this copy.
    pub excluded: BTreeSet<NodeId>,
    /// What the member's partition is doing for clients.
    pub activity: Activity,
}

impl Claim {
    /// The newest entry that is not part of a branch.
    pub(super) fn head(&self) -> Head {
        self.mark.branch.or(self.log.first().copied()).unwrap_or_default()
    }

    /// Whether `other` has provisional entries that may be missing here.
    pub fn must_merge(&self, other: &Claim) -> bool {
        other.mark.provisional.is_some_and(|newest| !self.log.contains(&newest))
    }

    /// Whether this copy has never had an entry, nor been in an era.
    pub(super) fn is_blank(&self) -> bool {
        self.mark.era == NO_ERA && self.head().index == Index::default()
    }

    /// Whether this copy still has every entry that its node has ever reported as stored. A damaged copy may have lost
    /// some, and a blank one may be on a replaced disk.
    pub(super) fn is_intact(&self) -> bool {
        self.mark.whole && !self.is_blank()
    }

    /// Whether `other` has an acknowledged entry that is missing here. That happens only where the commit rule has been
    /// overruled, for example by an operator or by copying disks.
    pub fn lacks_acknowledged_entry_of(&self, other: &Claim) -> bool {
        let acknowledged = other.mark.acknowledged;
        if acknowledged.index == Index::default() {
            return false;
        }

        // The log is newest first, so this finds the entry at the acknowledged position, or the last one of a shorter
        // log.
        match self.log.iter().find(|entry| entry.index <= acknowledged.index) {
            Some(entry) => *entry != acknowledged,
            None if self.log.is_empty() => true,
            // An entry that is older than all remembered ones is assumed to be here.
            None => false,
        }
    }
}

/// The member with the newest copy, among copies whose eras can be compared.
///
/// The latest era wins, and then the longest log without its branch. Among equals, a copy with a branch wins, so that
/// its provisional entries stay.
pub fn best(claims: &BTreeMap<NodeId, Claim>) -> Option<NodeId> {
    let rank = |claim: &Claim| {
        (claim.mark.era, claim.head().index, claim.mark.branch.is_some(), claim.preference)
    };

    // `max_by_key` returns the last maximum, so the reversal lets the lowest node win a tie.
    claims.iter().rev().max_by_key(|(_, claim)| rank(claim)).map(|(&node, _)| node)
}
