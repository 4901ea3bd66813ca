//! Applies the commits that the ring delivers, and decides when they are acknowledged.
//!
//! Every member applies a commit on delivery, writes it to disk, and then broadcasts `Stored`. The commit is
//! *acknowledged*, or durable, when these reports satisfy the [commit rule](crate::replication).
//!
//! Terms:
//!
//! - An *era* is a period in which one view may commit, like a term in Raft. The commit rule calls commits *entries*.
//! - The *mark* is stored with the replica (this member's copy of the CIB), and names its latest era and its newest
//!   acknowledged commit.
//! - The *chain* is a digest of all commits so far. A [`Link`] identifies a commit by its version and its chain, and a
//!   *revision* records its author and what it changed.
//! - A commit with the `provisional` flag is applied although it cannot be acknowledged. Outside an era, such commits
//!   form a *branch*.
//! - A commit with the `merge` flag is applied even if its base is no longer current.

use crm_api::event::Code;
use crm_api::proto::Event as HistoryEvent;
use crm_core::cib::Version;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Commit, Stored};

use super::replica::{CommitError, Link, LogEntry, head, version_at};
use super::{CLUSTER_USER, Cib, Env, Rejection};
use crate::controller::Effect;
use crate::controller::events::Change;
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_from_wire;
use crate::replication::Index;
use crate::revisions::{self, version_of};

impl Cib {
    /// Applies a delivered commit and writes it to disk. Returns the new version.
    pub fn apply_commit(
        &mut self,
        env: Env<'_>,
        from: NodeId,
        commit: &Commit,
        out: &mut Outbox,
    ) -> Result<Version, Rejection> {
        self.check_view(env, commit)?;
        self.check_base(commit)?;

        let origin = env.roster.name_of(from);
        let before = self.replica.head();
        let mut entry = self.replica.commit(commit, &origin).map_err(Rejection::Refused)?;
        // The mark records the commit, so that it is merged instead of dropped if another replica wins later.
        if commit.provisional {
            let is_in_era = self.protocol.takes_entries();
            entry.mark = entry.mark.with_provisional(before, self.replica.head(), is_in_era);
            self.replica.set_mark(entry.mark);
        }

        let version = entry.version;
        let event = history_event(&entry, commit, &origin);
        self.disk.write(env.now, Effect::Store(Box::new(entry)), out);
        out.record(event);
        out.changed(Change::Configuration);
        Ok(version)
    }

    /// Checks that the commit can be added to the open era, or to a branch.
    fn check_view(&self, env: Env<'_>, commit: &Commit) -> Result<(), Rejection> {
        if self.protocol.takes_entries() {
            return Ok(());
        }
        if commit.provisional && self.protocol.takes_branch_entries() {
            return Ok(());
        }

        match self.protocol.closed() {
            // An era is open, yet accepts no entries: this member has missed messages, which happens only at the end of
            // a ring.
            None => Err(Rejection::TooLate),
            // The view is changing, and the next one may open an era.
            Some(_) if !env.membership.is_in_sync() => Err(Rejection::TooLate),
            Some(_) => Err(Rejection::ReadOnly),
        }
    }

    /// Checks that the commit was made from this replica's newest one, if it names a chain and has no `merge` flag.
    ///
    /// The replica itself compares only versions. That is not enough: the base may be a commit that was not kept, whose
    /// version another one has taken.
    fn check_base(&self, commit: &Commit) -> Result<(), Rejection> {
        let has_other_base = !commit.chain.is_empty() && commit.chain[..] != self.replica.chain().0;
        if has_other_base && !commit.merge {
            let base =
                Version { admin_epoch: commit.admin_epoch, epoch: commit.epoch, num_updates: 0 };
            let current = self.replica.version().configuration();
            return Err(Rejection::Refused(CommitError::Stale { base, current }));
        }
        Ok(())
    }

    /// Records a member's report of what its disk has. If `trouble` is set, the disk has failed, and the member of a
    /// pair may report what it has in memory instead.
    pub fn on_stored(&mut self, from: NodeId, stored: &Stored) {
        let era = ring_from_wire(stored.era.as_ref());
        let index = Index(stored.admin_epoch, stored.epoch);

        if stored.trouble.is_empty() {
            self.failed_disks.remove(&from);
            self.stored.insert(from, version_at(index));
            self.protocol.stored(from, era, index);
        } else {
            self.failed_disks.insert(from, Some(stored.trouble.clone()));
            if stored.in_memory {
                self.protocol.confirmed_from_memory(from, era, index);
            }
        }
    }

    /// Returns the newest version that is on enough disks, and records it in the mark.
    pub fn acknowledge(&mut self, env: Env<'_>) -> Option<Version> {
        let durable = self.acknowledged()?;
        let durable_index = Index(durable.admin_epoch, durable.epoch);

        // Commits up to here are no longer provisional.
        let mut mark = self.replica.mark().confirmed_up_to(durable_index);
        if let Some(link) = self.newest_significant_commit(durable) {
            mark.acknowledged = head(link);
        }

        if mark != self.replica.mark() {
            self.disk.note_acknowledged(env.now);
            self.replica.set_mark(mark);
        }
        Some(durable)
    }

    /// The newest commit up to `durable`, apart from the cluster's empty ones.
    ///
    /// This is the commit that the mark names as acknowledged. A replica that lacks it counts as forked from this one,
    /// and the two have to be merged. An empty commit, such as that of a cold start, is not worth a merge.
    fn newest_significant_commit(&self, durable: Version) -> Option<Link> {
        let mut links = self.replica.links().iter().copied();
        links.find(|&(version, _)| version <= durable && !self.is_empty_cluster_commit(version))
    }

    /// Whether the revisions show that the cluster itself made this commit, and changed no object by it.
    fn is_empty_cluster_commit(&self, version: Version) -> bool {
        let mut newest_first = self.replica.revisions().iter();
        let Some(revision) =
            newest_first.find(|revision| version_of(revision.made.as_ref()) <= version)
        else {
            return false;
        };

        version_of(revision.made.as_ref()) == version
            && revision.objects.is_empty()
            && revision.commit.as_ref().is_some_and(|commit| commit.author == CLUSTER_USER)
    }
}

/// The event that the cluster's history shows for an applied commit.
fn history_event(entry: &LogEntry, commit: &Commit, origin: &str) -> HistoryEvent {
    let revision = revisions::name(entry.version);
    let command = &entry.note.command;

    let mut text = format!("configuration revision {revision} by {}: {command}", commit.author);
    if !commit.reason.is_empty() {
        text.push_str(&format!(" ({})", commit.reason));
    }

    let action = if commit.by_agent { HistoryEvent::RECORDED } else { "" };
    HistoryEvent {
        action: action.into(),
        author: commit.author.clone(),
        reason: commit.reason.clone(),
        detail: command.clone(),
        revision,
        ..HistoryEvent::new(Code::Commit, origin, text)
    }
}
