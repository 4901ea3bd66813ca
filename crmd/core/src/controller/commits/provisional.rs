//! Answers the clients whose commits cannot be acknowledged, but are accepted provisionally.

use crm_core::cib::Patch;
use crm_messaging::proto::peer::Commit;
use crm_messaging::proto::peer::envelope::Body;

use super::{Commits, Intent, Stage, build, by_cluster, success};
use crate::controller::Reply;
use crate::controller::authority::Acceptance;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

impl Commits {
    pub(super) fn answer_provisional(&mut self, cx: &Context, out: &mut Outbox) {
        if self.pending.is_empty() || cx.check_writable().is_ok() {
            return;
        }
        self.pending.retain(|&request, pending| {
            let Stage::Applied { link, is_attribute, is_provisional } = pending.stage else {
                return true;
            };
            if !cx.replica().has(link) || cx.accept(&pending.edit) != Ok(Acceptance::Provisional) {
                return true;
            }
            if !is_provisional {
                // It was applied just before a node or a disk failed. A provisional commit after it keeps it too.
                let note = by_cluster("crmd: keep a commit that cannot be acknowledged");
                let empty = build(cx, cx.replica(), &Patch::default(), note);
                out.send(Body::Commit(Commit { request, merge: true, provisional: true, ..empty }));
                pending.stage = Stage::Sent { intent: Intent::Pinned, tries: 0 };
                return true;
            }
            if !cx.is_stored_provisionally(link.0) {
                return true;
            }
            let reply = match cx.provisional_notice(&pending.edit) {
                Some(notice) => Reply::Provisional(link.0, notice),
                // The client has changed nothing.
                None => success(link.0, is_attribute),
            };
            out.reply(pending.client, reply);
            false
        });
    }
}
