//! A commit in the form in which it is logged to disk: its patch, and a note of who made it and why.
//!
//! `trial_s`, `awaited` and `settles` belong to `commit confirmed`, which the cluster reverts unless it is confirmed in
//! time. Each entry also has the [`Chain`], a digest of all commits so far, and the [`Mark`], which is the state that
//! the [commit rule](crate::replication) keeps on disk.

use std::collections::BTreeMap;

use crm_core::cib::Version;
use crm_messaging::proto::peer;

use super::chain::Chain;
use crate::replication::Mark;
use crate::revisions::version_of;

/// The metadata that is stored with a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Note {
    /// The user who made the commit.
    pub author: String,
    /// The node on which it was made. Empty if it was made by a release that stored no notes.
    pub node: String,
    /// The command that made it.
    pub command: String,
    /// The reason that the author gave.
    pub reason: String,
    /// When it was made, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// It is reverted after this many seconds unless it is confirmed; 0 if it needs no confirmation.
    pub trial_s: u32,
    /// The resources that confirm the commit by being up when `trial_s` expires.
    pub awaited: Vec<String>,
    /// The earlier commit that this one confirms or reverts.
    pub settles: Option<Version>,
    /// The new IDs of the resources that it has renamed, by their old IDs.
    pub renames: BTreeMap<String, String>,
}

impl Note {
    /// The note of a commit that was made on `node`.
    pub(super) fn of(commit: &peer::Commit, node: &str) -> Note {
        Note {
            author: commit.author.clone(),
            node: node.to_string(),
            command: commit.command.clone(),
            reason: commit.reason.clone(),
            time_ms: commit.time_ms,
            trial_s: commit.trial_s,
            awaited: commit.awaited.clone(),
            settles: commit.settles.as_ref().map(|link| version_of(Some(link))),
            renames: commit.renames.clone(),
        }
    }

    /// A commit with this note and the given patch.
    pub(super) fn to_commit(&self, patch: String) -> peer::Commit {
        let settles = self.settles.map(|version| peer::Link {
            admin_epoch: version.admin_epoch,
            epoch: version.epoch,
            ..peer::Link::default()
        });

        peer::Commit {
            author: self.author.clone(),
            command: self.command.clone(),
            reason: self.reason.clone(),
            time_ms: self.time_ms,
            trial_s: self.trial_s,
            awaited: self.awaited.clone(),
            settles,
            renames: self.renames.clone(),
            patch,
            ..peer::Commit::default()
        }
    }
}

/// A commit as it is written to disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The configuration version after the commit.
    pub version: Version,
    /// The chain after the commit.
    pub chain: Chain,
    /// The `<diff format="2">` text.
    pub patch: String,
    /// Who made it, when, how and why.
    pub note: Note,
    /// The era mark at the time of the commit.
    pub mark: Mark,
}
