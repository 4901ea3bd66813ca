//! Commits of this member's clients that are under way, as if they had been made.
//!
//! A commit names the configuration that it was made from, so two from the same one exclude each other. Clients of
//! one member build on each other's instead: while nobody else commits, all of them are made in one go.

use std::collections::VecDeque;

use crm_core::cib::{Element, Patch, Version};
use crm_messaging::proto::peer::Commit;
use crm_messaging::proto::peer::envelope::Body;

use super::clients::{Remake, Waiting};
use super::commits::COMMIT_PATIENCE;
use super::replica::{Chain, Replica};
use super::{Controller, Refusal, RequestId};

/// What will be there when all that is under way has been made.
#[derive(Debug, Default)]
pub(super) struct Ahead {
    newest: Option<Box<Replica>>,
    /// Requests, and the chain after each.
    under_way: VecDeque<(u64, Chain)>,
}

impl Ahead {
    /// Somebody else was faster, or the view is another one: what is under way may not be made.
    pub(super) fn forget(&mut self) {
        *self = Ahead::default();
    }
}

impl Controller {
    /// The copy that a new commit starts from, if its client has named none.
    pub(super) fn newest(&self) -> &Replica {
        self.ahead.newest.as_deref().unwrap_or(&self.replica)
    }

    /// A commit that was made from the newest copy has been sent.
    pub(super) fn look_ahead_of(&mut self, commit: &Commit) {
        let mut next = self.newest().clone();
        // One that will be refused changes nothing.
        if next.commit(commit, &self.name_of(self.settings.local)).is_ok() {
            self.ahead.under_way.push_back((commit.request, next.chain()));
            self.ahead.newest = Some(Box::new(next));
        }
    }

    /// A commit was delivered; the chain after it, if it was made.
    pub(super) fn catch_up(&mut self, own: bool, request: u64, made: Option<Chain>) {
        let next = self.ahead.under_way.pop_front();
        let is_next = own && made.is_some() && next == made.map(|chain| (request, chain));
        if !is_next || self.ahead.under_way.is_empty() {
            self.ahead.forget();
        }
    }

    /// Sends what turns the document into `new`; nothing if it is that already, unless it is to be sent
    /// `always`. The `note` is the commit without its change.
    pub(super) fn propose(
        &mut self,
        id: RequestId,
        new: &Element,
        note: Commit,
        always: bool,
        remake: Remake,
        tries: u32,
    ) {
        let attribute = matches!(remake, Remake::Attribute(_));
        let sets = matches!(&remake, Remake::Attribute(update) if update.delta.is_none());
        let is_named = matches!(remake, Remake::No);
        let until = self.now.mono + COMMIT_PATIENCE;
        let base = if is_named { &self.replica } else { self.newest() };
        let patch = Patch::between(base.cib(), new);
        let (version, chain) = (base.version(), base.chain());
        if patch.is_empty() && !always {
            // Somebody has asked for the same before: it may still be under way, or on too few disks.
            let link = (version.configuration(), chain);
            self.wait(Waiting::Durable { id, link, attribute, until });
            return self.check_durable();
        }
        let mut commit = self.made_from(version, chain, 0, &patch, note);
        if let Err(why) = self.admit_commit(new, &patch, commit.patch.len()) {
            return self.refuse(id, Refusal::Invalid, why);
        }
        commit.request = self.wait(Waiting::Commit { id, remake, tries, until });
        // A value is what its client wants, whatever others commit. Where the patch has several changes, it replaces
        // more than that value.
        commit.merge = self.merges && sets && patch.changes().len() == 1;
        if commit.merge {
            // It need not be known before it is made.
        } else if is_named {
            self.ahead.forget();
        } else {
            self.look_ahead_of(&commit);
        }
        self.send(Body::Commit(commit));
    }

    /// Sends a change of the document that is in force now.
    pub(super) fn send_patch(&mut self, request: u64, patch: &Patch, note: Commit) {
        let (version, chain) = (self.replica.version(), self.replica.chain());
        let commit = self.made_from(version, chain, request, patch, note);
        self.ahead.forget();
        self.send(Body::Commit(commit));
    }

    fn made_from(
        &self,
        version: Version,
        chain: Chain,
        request: u64,
        patch: &Patch,
        note: Commit,
    ) -> Commit {
        Commit {
            request,
            admin_epoch: version.admin_epoch,
            epoch: version.epoch,
            patch: patch.to_xml(version, version.next_epoch()),
            time_ms: self.now.wall_ms,
            chain: chain.0.to_vec().into(),
            ..note
        }
    }
}
