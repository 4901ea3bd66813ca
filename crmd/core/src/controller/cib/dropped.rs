//! Commits that a node holds and the cluster has lost, for example because a disk was restored from an old copy.
//!
//! If its disk records such a commit as acknowledged, that is [merged](super::reunion). If power failed
//! before the mark was written, the node cannot know whether its newest commits were acknowledged. It then drops them,
//! and logs an event that names them.

use crm_messaging::proto::peer::Revision;

use super::replica::{Replica, links_from_wire};
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::revisions::{name, version_of};

/// How many dropped commits an event describes.
const DESCRIBED: usize = 10;

/// This node has replaced `before` by the replica of another member. Logs the commits that are gone.
pub fn log_dropped_commits(cx: &Context, before: &Replica, out: &mut Outbox) {
    let is_gone = |link| !cx.replica().has(link);
    let count = before.links().iter().take_while(|link| is_gone(**link)).count();
    let gone = |r: &&Revision| links_from_wire(r.made.as_slice()).all(is_gone);
    let dropped: Vec<&Revision> = before.revisions().iter().take_while(gone).collect();
    let count = count.max(dropped.len());
    if count == 0 || before.version().configuration() == Default::default() {
        return;
    }
    let mut described: Vec<String> = dropped.into_iter().take(DESCRIBED).map(describe).collect();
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
    let (author, command) = revision.commit.as_ref().map_or(("", ""), |c| (&c.author, &c.command));
    format!("revision {} by {author} ({command})", name(version_of(revision.made.as_ref())))
}
