//! Commits that a node holds and the cluster has lost, for example because a disk was restored from an old copy.
//!
//! If its disk records such a commit as acknowledged, the commit is [merged](super::reunion). If power failed
//! before the mark was written, the node cannot know whether its newest commits were acknowledged. It then drops them,
//! and logs an event that names them.
//!
//! The *mark* is the record on disk that names the newest acknowledged commit. A [`Replica`] remembers its recent
//! commits in two lists, both newest first: the *links* only identify them, and the *revisions* also have the author
//! and the command. The field `made` of a revision is the link of its commit.

use crm_core::cib::Version;
use crm_messaging::proto::peer::Revision;

use super::replica::{Link, Replica, links_from_wire};
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::revisions::{name, version_of};

/// How many dropped commits an event describes.
const MAX_DESCRIBED: usize = 10;

/// This node has replaced `before` by the replica of another member. Logs the commits that are gone.
pub fn log_dropped_commits(cx: &Context, before: &Replica, out: &mut Outbox) {
    let is_dropped = |link: Link| !cx.replica().has(link);
    // Both replicas share the older commits, so the dropped ones are at the front of each list.
    let dropped_links = before.links().iter().copied().take_while(|link| is_dropped(*link)).count();
    let dropped_revisions: Vec<&Revision> = before
        .revisions()
        .iter()
        .take_while(|revision| links_from_wire(revision.made.as_slice()).all(is_dropped))
        .collect();

    // Links and revisions are kept to different depths, so either may show more commits.
    let count = dropped_links.max(dropped_revisions.len());
    // A node that has never had a commit has only the link of the empty document, and loses nothing.
    let was_unconfigured = before.version().configuration() == Version::default();
    if count == 0 || was_unconfigured {
        return;
    }

    let mut described: Vec<String> =
        dropped_revisions.into_iter().take(MAX_DESCRIBED).map(describe).collect();
    if count > described.len() {
        described.push(format!("{} not listed", count - described.len()));
    }

    let node = cx.local_name();
    let text = format!(
        "{node} dropped commits that the cluster does not have: {}. Either they never reached a majority, or \
         a disk was restored from an old copy. Repeat the changes that are still needed",
        described.join("; ")
    );
    out.log_failure("commit", &node, "", text);
}

fn describe(revision: &Revision) -> String {
    let version = name(version_of(revision.made.as_ref()));
    let commit = revision.commit.as_ref();
    let author = commit.map_or("", |commit| &commit.author);
    let command = commit.map_or("", |commit| &commit.command);

    format!("revision {version} by {author} ({command})")
}
