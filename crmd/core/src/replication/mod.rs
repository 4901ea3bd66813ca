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
//! **Why an acknowledged entry is in every later era.** Let `e` be acknowledged in era `E1`, and `E2` be the next
//! era that opens. `e` is on the disks of a majority, all of them marked with `E1` or later. The members of `E2`
//! are a majority, too, so one of them has `e`, marked `E1`; no node has a later mark, since `E2` is the next. All
//! copies marked `E1` are prefixes of one log (the ring's order has no gaps while an era accepts entries), so the
//! longest of them has `e`, and `E2` begins with that copy. The same argument applies to the era after `E2`.
//!
//! **Where half of the votes continue alone** (`two_node`, a quorum device, a tie-breaker), a view without a majority
//! opens an era. It acknowledges an entry once all of its members have it on disk. That is safe because every later
//! majority includes one of those members, provided that the other half cannot open an era of its own.
//!
//! For example, A and B are in one era, and both have stored its mark. B fails, and A fences it. A opens an era alone,
//! and acknowledges entries from its own disk. If B boots while A is unreachable, its disk shows an era of two members.
//! B cannot know whether A has continued, and opens no era until they meet. If A restarts, its disk shows an era of one
//! member: A is the *last* node, and may continue alone.
//!
//! In general, each absent node must be *ruled out* ([`Member::rule_out`]), in one of two ways:
//!
//! - Like B, it has the latest era on disk, and has since been fenced or has left. It restarts knowing that it is not
//!   the last node, so it waits for its peers.
//! - It was already absent when the latest era opened. That era could open only because the node was unable to continue
//!   without its members (or an operator had confirmed it as off), and this stays so until it meets one of them.
//!
//! **A failed disk in a pair.** A majority of two nodes needs both disks, so the failure of one would stop all commits.
//! Suppose that B's disk has failed. B then confirms an entry *from memory*, and the entry is acknowledged once it is
//! on A's disk ([`Member::may_confirm_from_memory`]). No later era lacks the entry:
//!
//! - If A continues alone, it has the entry on disk.
//! - If B continues alone without a restart, it has the entry in memory.
//! - If B restarts, it has lost the entry. But its disk still shows an era of two members, so B opens no era until it
//!   has met A and adopted A's copy.
//!
//! **Provisional entries** are accepted although they cannot be acknowledged, so that a partition that runs resources
//! can still be operated. Outside an era they form a *branch*, which does not count as length in rule 2. If another
//! copy wins, they are merged into that copy ([`Claim::must_merge`]).
//!
//! For example, A and B are marked with the same era. A's log ends with the acknowledged entry 11. B has only 10
//! entries, and then adds a branch of three. If those counted, B's copy would win, and entry 11 would be lost.
//!
//! **Serving without the guarantee that no acknowledged entry is missing.** An operator, a witness or a setting can let
//! a partition *serve* (run resources) although absent nodes may have newer entries. The partition records that in its
//! mark as a [`Parting`]. When the two sides meet, the one that has been serving wins ([`winner`]), and the entries of
//! the other are merged.
//!
//! For example, B acknowledges entries alone in era 7, and is powered off. An operator confirms that, so A, which was
//! last in era 4, opens an era and adds other entries. Neither copy contains the other, whichever era is later, so rule
//! 2 cannot choose between them.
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
