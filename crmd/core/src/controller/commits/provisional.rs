//! Answers the clients whose commits cannot be acknowledged, but are accepted provisionally.
//!
//! A partition that may run resources, but has too few members or working disks to acknowledge a commit, can accept it
//! as *provisional*. If another replica wins when the nodes meet again, the commit is merged into that replica, or
//! kept as a revision (invariant C7).
//!
//! Whether a change may be provisional depends on its kind, and is decided by [`Context::accept`]. Its client is
//! answered when every working disk of the partition has the commit. The reply warns that it is not acknowledged.

use crm_core::cib::Patch;
use crm_messaging::proto::peer::Commit;
use crm_messaging::proto::peer::envelope::Body;

use super::{Commits, Intent, Pending, Stage, build, by_cluster, success};
use crate::controller::Reply;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

impl Commits {
    /// While commits cannot be acknowledged, answers the clients whose commits are stored provisionally.
    pub(super) fn answer_provisional(&mut self, cx: &Context, out: &mut Outbox) {
        if self.pending.is_empty() {
            return;
        }
        // A partition that can acknowledge commits answers its clients in the regular way.
        if cx.check_writable().is_ok() {
            return;
        }

        self.pending.retain(|&request, pending| {
            let Some(reply) = advance_provisionally(cx, request, pending, out) else { return true };
            out.reply(pending.client, reply);
            false
        });
    }
}

/// Makes an applied commit provisional if it may be, and returns the client's reply once it is stored as such.
///
/// `None` means that the client keeps waiting: for a later call, for a regular acknowledgement, or for its timeout.
fn advance_provisionally(
    cx: &Context,
    request: u64,
    pending: &mut Pending,
    out: &mut Outbox,
) -> Option<Reply> {
    let Stage::Applied { link, is_attribute, is_provisional } = pending.stage else { return None };
    // The replica lacks the commit if it has since been replaced by another member's.
    if !cx.replica().has(link) {
        return None;
    }
    if !pending.is_accepted_provisionally(cx) {
        return None;
    }

    if !is_provisional {
        // The commit was applied as a regular one just before a node or a disk failed. A provisional commit preserves
        // those before it too, so an empty one is sent under the same request number, and the client waits for that.
        send_empty_provisional(cx, request, out);
        // `Pinned` keeps the empty commit from being rebuilt.
        pending.stage = Stage::Sent { intent: Intent::Pinned, tries: 0 };
        return None;
    }

    let (version, _) = link;
    if !cx.is_stored_provisionally(version) {
        return None;
    }

    match cx.provisional_notice(&pending.edit) {
        Some(notice) => Some(Reply::Provisional(version, notice)),
        // The replica has no unacknowledged provisional commit to warn about: the client has changed nothing.
        None => Some(success(version, is_attribute)),
    }
}

/// Broadcasts an empty provisional commit. Its `merge` flag lets it apply even if another commit comes first.
fn send_empty_provisional(cx: &Context, request: u64, out: &mut Outbox) {
    let metadata = by_cluster("crmd: keep a commit that cannot be acknowledged");
    let empty = build(cx, cx.replica(), &Patch::default(), metadata);
    out.send(Body::Commit(Commit { request, merge: true, provisional: true, ..empty }));
}
