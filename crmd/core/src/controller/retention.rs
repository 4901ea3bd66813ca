//! Commits that a node holds and the cluster has lost, for example because a disk was restored from an old copy.
//!
//! A node whose disk records such a commit as acknowledged is excluded until an operator decides ([`super::join`]).
//! Each log record carries the mark of its time, which cannot yet cover its own commit, so the mark is written once
//! more when commits pause. If power fails before that, the node cannot know whether its newest commits were
//! acknowledged. It then drops them, and logs an event that names them.

use std::time::Duration;

use crm_messaging::proto::peer::Revision;

use super::replica::{Replica, links_from_wire};
use super::{Controller, Effect};
use crate::revisions::{name, version_of};

/// The pause in commits after which the mark is written on its own.
const PAUSE: Duration = Duration::from_millis(250);
/// How many dropped commits an event describes.
const DESCRIBED: usize = 10;

impl Controller {
    /// A newer commit has become acknowledged.
    pub(super) fn note_acknowledged(&mut self) {
        self.mark_due = Some(self.now.mono + PAUSE);
    }

    /// Writes the mark after a pause in commits, or at once if the daemon is about to exit.
    pub(super) fn record_acknowledged(&mut self) {
        let exits = self.stopping.is_some() || self.restart.within.is_some();
        let is_due = self.mark_due.take_if(|due| exits || *due <= self.now.mono).is_some();
        // Otherwise the members are synchronizing, and the mark is written when they have finished.
        if is_due && self.is_in_step() && self.storage_error.is_none() {
            // No client waits for this write, so it does not start the timeout of the disk.
            let version = self.replica.version().configuration();
            self.out.push(Effect::Mark(self.replica.mark(), version));
        }
    }

    /// This node has replaced `before` by the replica of another member. Reports the commits that are gone.
    pub(super) fn report_dropped(&mut self, before: &Replica) {
        let is_gone = |link| !self.replica.has(link);
        let count = before.links().iter().take_while(|link| is_gone(**link)).count();
        let gone = |r: &&Revision| links_from_wire(r.made.as_slice()).all(is_gone);
        let dropped: Vec<&Revision> = before.revisions().iter().take_while(gone).collect();
        let count = count.max(dropped.len());
        if count == 0 || before.version().configuration() == Default::default() {
            return;
        }
        let mut described: Vec<String> =
            dropped.into_iter().take(DESCRIBED).map(describe).collect();
        if count > described.len() {
            described.push(format!("{} not listed", count - described.len()));
        }
        let node = self.name_of(self.settings.local);
        let text = format!(
            "{node} dropped commits that the cluster does not have: {}. Either they never reached a majority, or \
             a disk was restored from an old copy. Repeat the changes that are still needed",
            described.join("; ")
        );
        self.tell("commit", &node, "", text, true);
    }
}

fn describe(revision: &Revision) -> String {
    let (author, command) = revision.commit.as_ref().map_or(("", ""), |c| (&c.author, &c.command));
    format!("revision {} by {author} ({command})", name(version_of(revision.made.as_ref())))
}
