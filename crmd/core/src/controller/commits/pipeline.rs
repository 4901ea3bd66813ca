//! The commits of local clients that are in flight, applied speculatively.
//!
//! A commit names its base, so two commits from the same base exclude each other. Clients of one member therefore
//! build on each other's commits: as long as no other member commits, all of them succeed in one round.
//!
//! For example, the replica is at version 5, and two clients commit at once. The first commit is based on 5. The
//! pipeline applies it to a copy of the replica, the *tip*, and the second commit is based on that tip, version 6. If
//! another member's commit is delivered first, both are rejected as stale and rebuilt, and the pipeline starts afresh.
//!
//! The *replica* is this member's copy of the CIB, and its [`Chain`] is a digest of all commits so far.

use std::collections::VecDeque;

use crm_messaging::proto::peer::Commit;

use crate::controller::cib::replica::{Chain, Replica};
use crate::controller::context::Context;

#[derive(Clone, Debug, Default)]
pub(super) struct Pipeline {
    /// The replica as it will be when all commits in flight have been applied. `None` if there are none.
    tip: Option<Box<Replica>>,
    /// Those commits, oldest first.
    in_flight: VecDeque<InFlight>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct InFlight {
    request: u64,
    /// The chain that the replica is expected to have after this commit.
    chain: Chain,
}

impl Pipeline {
    /// The base for a commit whose client has named none.
    pub(super) fn tip<'a>(&'a self, cx: &'a Context) -> &'a Replica {
        self.tip.as_deref().unwrap_or(cx.replica())
    }

    /// Adds a commit that is based on the tip.
    pub(super) fn push(&mut self, cx: &Context, commit: &Commit) {
        let mut next = self.tip(cx).clone();

        // A commit that will be refused changes nothing.
        if next.commit(commit, &cx.local_name()).is_ok() {
            self.in_flight.push_back(InFlight { request: commit.request, chain: next.chain() });
            self.tip = Some(Box::new(next));
        }
    }

    /// A local commit has been applied, and has led to `chain`. The speculation continues only if it had predicted
    /// that, and further commits are in flight.
    pub(super) fn on_own_commit_applied(&mut self, request: u64, chain: Chain) {
        let was_expected = self.in_flight.pop_front() == Some(InFlight { request, chain });
        if !was_expected || self.in_flight.is_empty() {
            self.clear();
        }
    }

    /// Ends the speculation, so that the next commit is based on the real replica.
    pub(super) fn clear(&mut self) {
        *self = Pipeline::default();
    }
}
