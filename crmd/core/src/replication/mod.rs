//! The commit rule: when an entry of the replicated log is acknowledged, and why no failure then loses it.
//!
//! This is the view-change rule of Viewstamped Replication (Oki and Liskov 1988) on top of a ring that
//! already agrees on views and on the order of messages. The log's entries are opaque: an entry is known by
//! its [`Index`] and by a digest of the log up to it. Each node has a *copy* of the log.
//!
//! `copy.rs` describes and ranks copies, `member.rs` has one member's state in the protocol, and `sides.rs` chooses
//! between copies whose eras cannot be compared.
//!
//! **The rule**
//!
//! 1. A view that may act for the cluster opens an *era* (a term, in Raft), which is named by its ring. The ring IDs
//!    that a node sees only increase, so eras are ordered. A log grows only while an era is open, by messages of that
//!    ring, in the ring's order.
//! 2. Before an era opens, its members compare their copies and all adopt the [`best`] one: that with the latest
//!    era, and within that era the longest log.
//! 3. Every member makes the copy and the era's [`Mark`] durable in one atomic step, and then the entries.
//! 4. An entry is acknowledged when members with a majority of the expected votes have reported, in the current
//!    era, that they have it on disk ([`Member::acknowledged`]).
//!
//! **Why an acknowledged entry is in every later era.** Let `e` be acknowledged in era `A`, and `B` be the next
//! era that opens. `e` is on the disks of a majority, all of them marked with `A` or later. The members of `B`
//! are a majority, too, so one of them has `e`, marked `A`; no node has a later mark, since `B` is the next. All
//! copies marked `A` are prefixes of one log (the ring's order has no gaps while an era accepts entries), so the
//! longest of them has `e`, and `B` begins with that copy. The same argument applies to the era after `B`.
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
//! **Provisional entries** are accepted although they cannot be acknowledged. Outside an era they form a *branch*,
//! which adds nothing to the length of a copy in rule 2. If another copy wins, they are merged into it
//! ([`Claim::must_merge`]).
//!
//! **Serving without that guarantee.** An operator, a witness or a setting can let a partition serve although absent
//! nodes may have newer entries. Its mark then has a [`Parting`], and its era cannot be compared with theirs. When they
//! meet, the side that has been serving wins ([`winner`]), and the entries of the other side are merged.
//!
//! The model checker in [`check`] runs this code to verify these rules.

#[cfg(test)]
mod check;
mod copy;
mod member;
mod sides;

pub use copy::{Activity, Claim, Digest, Era, Head, Index, Mark, NO_ERA, Parting, best};
pub use member::{Closed, DownEvidence, Electorate, Member};
pub use sides::{has_to_merge, winner};
