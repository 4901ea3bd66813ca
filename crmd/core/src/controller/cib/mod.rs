//! The replicated CIB: this member's replica, its disk, and which commits are durable.
//!
//! The commit rule is in [`crate::replication`]; this component connects it to the ring and the disk:
//!
//! - `eras.rs` handles changes of the view and of the node list.
//! - `commit.rs` applies the commits that the ring delivers, and acknowledges them.
//! - `disk.rs` tracks the local writes, and reports their results to the members.
//! - [`reunion`] merges the replicas of partitions that meet again.
//!
//! Terms:
//!
//! - The *replica* is this member's copy of the CIB.
//! - An *era* is a period in which one view may commit, like a term in Raft.
//! - A commit is *acknowledged*, or durable, when enough members have it on disk. A *provisional* commit is applied
//!   although it cannot be acknowledged.
//! - The [`Mark`] is stored beside the replica, and names its latest era and its newest acknowledged commit.
//! - An absent node is *ruled out* if it cannot have newer commits than this one.
//! - In a pair, a member whose disk has failed may *confirm from memory*: it reports that it has a commit in memory,
//!   and its peer's disk then suffices.

pub mod calls;
mod commit;
pub mod configuration;
mod disk;
mod dropped;
mod eras;
pub mod replica;
pub mod reunion;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::cib::{Element, Version};
use crm_core::model::status::StatusMut;
use crm_messaging::group::{NodeId, RingId};

use super::membership::Membership;
use super::outbox::Outbox;
use super::roster::Roster;
use super::{Durable, Now};
use crate::replication::{Closed, Mark, Member, Parting};
use disk::Disk;
pub use dropped::log_dropped_commits;
use replica::{CommitError, Replica, version_at};

/// The author of the cluster's own commits, as Pacemaker calls its user.
pub(super) const CLUSTER_USER: &str = "hacluster";

/// The facts of other components that this one reads.
#[derive(Clone, Copy, Debug)]
pub struct Env<'a> {
    pub now: Duration,
    pub roster: &'a Roster,
    pub membership: &'a Membership,
}

/// Why a delivered commit was not applied.
#[derive(Debug)]
pub enum Rejection {
    /// The commit is stale or invalid.
    Refused(CommitError),
    /// The view may not commit.
    ReadOnly,
    /// The view is ending, so members could disagree on whether the commit was applied. It has to be sent again in the
    /// next view.
    TooLate,
}

/// The replica and the state of its replication.
#[derive(Clone, Debug)]
pub struct Cib {
    replica: Replica,
    /// This member's state in the commit rule.
    protocol: Member,
    disk: Disk,
    /// The newest configuration that each member has on disk, for provisional commits.
    stored: BTreeMap<NodeId, Version>,
    /// Members that cannot write to their disks, with the error if they have reported it in this view.
    failed_disks: BTreeMap<NodeId, Option<String>>,
}

impl Cib {
    /// The component with the replica that was on disk, before the first view.
    pub fn new(roster: &Roster, mut replica: Replica) -> Cib {
        // The stored status may show this node as restarting, and that restart has ended.
        replica.forget_state(roster.local());

        let votes =
            roster.settings().nodes.keys().map(|node| (*node, roster.votes([node]))).collect();
        Cib {
            protocol: Member::start(roster.local(), votes, &replica.mark()),
            replica,
            disk: Disk::default(),
            stored: BTreeMap::new(),
            failed_disks: BTreeMap::new(),
        }
    }

    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Why no era is open, or `None` if one is.
    pub fn closed(&self) -> Option<Closed> {
        self.protocol.closed()
    }

    /// The newest version that is acknowledged in the open era.
    pub fn acknowledged(&self) -> Option<Version> {
        self.protocol.acknowledged().map(version_at)
    }

    /// The nodes outside the view, except those that an operator has confirmed as off.
    pub fn absent_nodes(&self) -> BTreeSet<NodeId> {
        self.protocol.absent()
    }

    /// Whether an operator has confirmed a node as off since the members last synchronized.
    pub fn is_confirmed_off(&self, node: NodeId) -> bool {
        self.protocol.is_confirmed_off(node)
    }

    /// The nodes that cannot have newer commits until they meet this one.
    pub fn ruled_out(&self) -> &BTreeSet<NodeId> {
        self.protocol.ruled_out()
    }

    /// Whether a node is in the node list by which commits are acknowledged.
    pub fn is_listed(&self, node: NodeId) -> bool {
        self.protocol.lists(node)
    }

    /// The total votes of the node list by which commits are acknowledged.
    pub fn total_votes(&self) -> u32 {
        self.protocol.votes()
    }

    /// Why the local disk cannot be written.
    pub fn disk_error(&self) -> Option<&str> {
        self.disk.error()
    }

    /// Whether the local disk may lack acknowledged commits, so that the next daemon has to meet a peer first.
    pub fn is_disk_behind(&self) -> bool {
        self.disk.is_behind()
    }

    /// Whether a member has reported this version as stored.
    pub fn has_stored(&self, node: NodeId, version: Version) -> bool {
        self.stored.get(&node).is_some_and(|stored| *stored >= version)
    }

    /// The stamp (an increasing timestamp) of the newest [ticket change](super::tickets) on the local disk. All
    /// revocations up to that stamp are stored.
    ///
    /// The reply to a revocation waits until this has reached the revocation's own stamp, so that a restart cannot undo
    /// it after another site has been granted the ticket. If the local disk has failed, the reply does not wait for it.
    pub fn stored_ticket_stamp(&self) -> u64 {
        self.disk.ticket_stamp()
    }

    /// Whether the local disk has a member's [lease](super::leases) as the replica shows it. The lease states how soon
    /// that member stops its resources when it loses quorum, and which ones it leaves running.
    ///
    /// The member relies on the others to know this even after they restart, so they confirm it only once it is stored.
    pub fn has_stored_lease(&self, node: NodeId) -> bool {
        let stored = self.disk.leases().iter().find(|lease| lease.member() == Some(node.0));
        stored == crm_core::model::status::holds::lease(self.replica.cib(), node).as_ref()
    }

    pub fn has_failed_disk(&self, node: NodeId) -> bool {
        self.failed_disks.contains_key(&node)
    }

    /// Whether commits can be acknowledged in either way: by a [majority of disks](Cib::has_disk_majority), or in a
    /// pair by one disk and a confirmation from memory.
    pub fn can_acknowledge(&self) -> bool {
        self.protocol.can_acknowledge_despite(&self.members_with_failed_disks())
    }

    /// Whether the working disks alone can acknowledge a commit. A change of the node list needs this stricter test,
    /// because confirmations from memory do not count while it lasts.
    pub fn has_disk_majority(&self) -> bool {
        self.protocol.has_disk_majority(&self.members_with_failed_disks())
    }

    fn members_with_failed_disks(&self) -> BTreeSet<NodeId> {
        self.failed_disks.keys().copied().collect()
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.disk.wake_at()
    }

    /// A warning for each failed disk, the local one first.
    pub fn warnings(&self, roster: &Roster) -> Vec<Trouble> {
        let local = roster.local();
        let mut warnings = Vec::new();

        // The local disk is reported as the other members report it, or the status would show it twice.
        if let Some(error) = self.disk_error() {
            warnings.push(Trouble::Disk { node: roster.name_of(local), error: error.into() });
        }

        for (&member, error) in &self.failed_disks {
            if member == local {
                continue;
            }

            let node = roster.name_of(member);
            warnings.push(match error {
                Some(error) => Trouble::Disk { node, error: error.clone() },
                None => Trouble::SilentDisk { node },
            });
        }
        warnings
    }

    // The status section. Other components reach these through `StatusWriter`.

    /// Changes the status, and returns whether it differs afterwards.
    pub fn update_status(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) -> bool {
        self.replica.update_status(change)
    }

    /// Like [`Cib::update_status`], but without the comparison, for a change that is known to make a difference.
    pub fn change_status(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) {
        self.replica.change_status(change);
    }

    pub fn forget_node_state(&mut self, node: NodeId) {
        self.replica.forget_state(node);
    }

    /// Changes any part of the document, on this member only.
    #[cfg(test)]
    pub fn tamper(&mut self, change: impl FnOnce(&mut Element)) {
        self.replica.update(change);
    }

    /// Writes the mark to disk, and with it the durable parts of the status.
    pub fn write_mark(&mut self, now: Duration, out: &mut Outbox) {
        self.disk.write(now, disk::mark_of(&self.replica), out);
    }

    /// Replaces the mark, and writes it to disk.
    fn store_mark(&mut self, now: Duration, mark: Mark, out: &mut Outbox) {
        self.replica.set_mark(mark);
        self.write_mark(now, out);
    }

    /// Stores in the mark that this partition is serving (running resources) without some node, and the time. That
    /// helps to choose the winning replica when the nodes meet again.
    ///
    /// `parting_ring` is the partition's ring if absent nodes could have newer commits. The mark then also gets a
    /// [`Parting`]: the last commit that this partition may still share with them.
    pub fn record_serving(&mut self, now: Now, parting_ring: Option<RingId>, out: &mut Outbox) {
        let mut mark = self.replica.mark();

        // The first parting is kept until all nodes have met again.
        if let Some(ring) = parting_ring
            && mark.parting.is_none()
        {
            // Provisional commits outside an era are this partition's own, so the parting lies before them.
            let before_own_commits = mark.branch;
            let head = before_own_commits.unwrap_or(self.replica.head());
            mark.parting = Some(Parting { ring, head });
        }
        // The stored time increases even if the wall clock has gone back.
        mark.served_at_ms = now.wall_ms.max(mark.served_at_ms.saturating_add(1));

        self.store_mark(now.mono, mark, out);
    }

    // The local disk.

    /// A write has completed or failed.
    pub fn on_written(&mut self, env: Env<'_>, result: Result<Durable, String>, out: &mut Outbox) {
        self.disk.on_written(env, &self.replica, result, out);
    }

    /// Notifies the members that the local disk has failed, and confirms commits from memory if that is safe.
    ///
    /// A restart loses such commits. Confirming them is therefore safe only if `waits_for_peer`: after a restart, this
    /// node would not continue from its disk until it has met its peer.
    pub fn report_disk_failure(&mut self, env: Env<'_>, waits_for_peer: bool, out: &mut Outbox) {
        if !env.membership.is_in_sync() {
            return;
        }

        let is_safe = waits_for_peer && self.protocol.may_confirm_from_memory();
        let confirmed = is_safe.then_some(&self.replica);
        self.disk.report_failure(confirmed, out);
    }

    /// Runs the disk's timers. `is_exiting`: the daemon is about to exit, so nothing may be postponed.
    pub fn check_disk(&mut self, env: Env<'_>, is_exiting: bool, out: &mut Outbox) {
        self.disk.check(env, &self.replica, is_exiting, out);
    }
}

/// The length of an element as XML, counted without building the text.
pub fn xml_length(element: &Element) -> usize {
    struct Counter(usize);

    impl fmt::Write for Counter {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 += text.len();
            Ok(())
        }
    }

    let mut counter = Counter(0);
    // Counting cannot fail.
    let _ = write!(counter, "{element}");
    counter.0
}

#[cfg(test)]
mod tests;
