//! Commits that the cluster makes when their time has come: it settles a commit that was not confirmed,
//! removes expired move and ban constraints, starts resources that were stopped for a restart, bans a DRBD copy from
//! promotion while it lacks writes, and lets a copy be promoted again after a conflict.
//!
//! Every member derives what is due from its own replica, and the coordinator does it. An unconfirmed commit is
//! therefore reverted even if the node on which it was made has failed.

mod confirmation;
mod restarts;
mod stale_copies;

use std::time::Duration;

use crm_api::proto::CommitTrial;
use crm_core::cib::{Element, Patch, Version, requests, restart};
use crm_core::model::ownership::conflict::{self, Ban};
use crm_core::model::ownership::{Purpose, drbd_bans};
use crm_messaging::proto::peer::{Commit, Revision};

use super::Observations;
use super::authority::{Acceptance, Edit};
use super::cib::replica::Chain;
use super::cib::reunion::ban_to_lift;
use super::commits::by_cluster;
use super::context::Context;
use super::events::Event;
use super::outbox::Outbox;
use crate::revisions::{shown_trial, version_of};
pub use confirmation::check_confirmation;
pub use restarts::{abandon_if_read_only, forget_abandoned};

/// How long a commit of the cluster may be in flight before it is made again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// What is due when. It is derived again after every commit.
#[derive(Clone, Debug, Default)]
pub struct Housekeeping {
    /// The configuration from which the rest was derived.
    examined: Option<Chain>,
    /// Commits that await confirmation, and when each is reverted.
    unconfirmed: Vec<(Version, Duration)>,
    /// When the next constraint expires, in seconds of the epoch.
    next_expiry: Option<i64>,
    /// A resource waits for the second half of its restart.
    has_restart: bool,
    /// A conflict restricts the promotion of a clone.
    has_ban: bool,
    /// The daemon has banned a DRBD copy that has missed writes.
    has_stale_copy: bool,
    /// A commit of this component may be in flight until then.
    not_before: Duration,
}

impl Housekeeping {
    /// Starts the confirmation timeout of a commit that has just been applied, independently of the wall clocks.
    pub fn on_commit(&mut self, cx: &Context, version: Version, timeout_s: u32) {
        if timeout_s > 0 {
            self.unconfirmed.push((version, cx.now.mono + Duration::from_secs(timeout_s.into())));
        }
    }

    fn deadline_of(&self, revision: &Revision) -> Option<Duration> {
        let version = version_of(revision.made.as_ref());
        self.unconfirmed.iter().find(|(v, _)| *v == version).map(|(_, deadline)| *deadline)
    }

    /// The commits that await confirmation, for clients.
    pub fn unconfirmed_commits(&self, cx: &Context) -> Vec<CommitTrial> {
        let left =
            |revision| self.deadline_of(revision).unwrap_or_default().saturating_sub(cx.now.mono);
        cx.replica()
            .revisions()
            .trials()
            .map(|revision| shown_trial(revision, left(revision)))
            .collect()
    }

    /// Whether something is due once the cluster is idle, and has thus stopped what it can stop.
    pub fn awaits_idle(&self) -> bool {
        self.has_restart
    }

    pub fn wake_at(&self, cx: &Context, is_idle: impl FnOnce() -> bool) -> Option<Duration> {
        if !cx.is_coordinator()
            || !cx.is_in_sync()
            || !(cx.may_commit() || cx.may_commit_provisionally())
        {
            return None;
        }
        let revert = self.unconfirmed.iter().map(|(_, deadline)| *deadline).min();
        let expiry = self.next_expiry.map(|at| {
            let left = u64::try_from(at.saturating_sub(cx.moment().epoch)).unwrap_or(0);
            // The wall clock may be set meanwhile.
            cx.now.mono + Duration::from_secs(left.clamp(1, 60))
        });
        let is_due = self.has_restart && !restarts::due(cx.document(), is_idle()).is_empty();
        let restart = is_due.then_some(cx.now.mono);
        [revert, expiry, restart].into_iter().flatten().min().map(|at| at.max(self.not_before))
    }

    /// Derives what is due when, if the configuration has changed.
    pub fn refresh(&mut self, cx: &Context) {
        let examined = Some(cx.replica().chain());
        if self.examined == examined {
            return;
        }
        let with_deadline = |revision: &Revision| {
            // A member that did not see the commit delivered has only the wall clocks.
            let (timeout_s, time_ms) =
                revision.commit.as_ref().map_or((0, 0), |c| (c.trial_s, c.time_ms));
            let left = (u64::from(timeout_s) * 1000)
                .saturating_sub(cx.now.wall_ms.saturating_sub(time_ms));
            let by_clock = cx.now.mono + Duration::from_millis(left);
            (version_of(revision.made.as_ref()), self.deadline_of(revision).unwrap_or(by_clock))
        };
        let expiries =
            requests::requests(cx.document()).filter_map(|r| requests::end_of(r, cx.moment()));
        *self = Housekeeping {
            examined,
            unconfirmed: cx.replica().revisions().trials().map(with_deadline).collect(),
            next_expiry: expiries.min(),
            has_restart: !restart::pending_in(cx.document()).is_empty(),
            has_ban: conflict::bans(cx.document()).next().is_some(),
            has_stale_copy: drbd_bans::all(cx.document())
                .filter_map(Element::id)
                .any(drbd_bans::is_by_daemon),
            not_before: Duration::ZERO,
        };
    }

    /// On the coordinator: makes the first commit that is due.
    pub fn run(
        &mut self,
        cx: &Context,
        observations: &Observations,
        is_idle: bool,
        out: &mut Outbox,
    ) {
        let now = cx.now.mono;
        if now < self.not_before || !cx.is_coordinator() || !cx.is_in_sync() {
            return;
        }

        // This comes first: until it is committed, a failover could lose data.
        if let Some((new, note)) = stale_copies::due(cx, observations, self.has_stale_copy)
            && let Ok(acceptance) = cx.accept(&Edit::with_purpose(Purpose::Record))
        {
            self.not_before = now + RETRY_INTERVAL;
            let provisional = acceptance == Acceptance::Provisional;
            out.raise(Event::ClusterCommit {
                patch: Patch::between(cx.document(), &new),
                note: Box::new(Commit { provisional, ..note }),
            });
            return;
        }

        let overdue = self
            .unconfirmed
            .iter()
            .find(|(_, deadline)| *deadline <= now)
            .map(|(version, _)| *version);
        let has_expired = self.next_expiry.is_some_and(|at| at <= cx.moment().epoch);
        let stopped =
            if self.has_restart { restarts::due(cx.document(), is_idle) } else { Vec::new() };
        if overdue.is_none() && !has_expired && stopped.is_empty() {
            if self.has_ban
                && cx.check_writable().is_ok()
                && let Some(ban) = ban_to_lift(cx, observations)
            {
                self.not_before = now + RETRY_INTERVAL;
                lift_ban(cx, &ban, out);
            }
            return;
        }
        self.not_before = now + RETRY_INTERVAL;
        // Only the end of a restart cannot wait until commits are acknowledged again.
        let provisional = cx.check_writable().is_err();
        let (new, note) = match overdue {
            Some(version) if !provisional => confirmation::settle(cx, version),
            None if has_expired && !provisional => remove_expired(cx),
            _ if stopped.is_empty() || cx.check_accepts_changes().is_err() => return,
            _ => finish_restarts(cx, &stopped),
        };
        out.raise(Event::ClusterCommit {
            patch: Patch::between(cx.document(), &new),
            note: Box::new(Commit { provisional, ..note }),
        });
    }
}

fn finish_restarts(cx: &Context, ids: &[&str]) -> (Element, Commit) {
    let mut new = cx.document().clone();
    ids.iter().for_each(|id| restart::finish(&mut new, id));
    (new, by_cluster(format!("crmd: finish the restart of {}", ids.join(", "))))
}

fn lift_ban(cx: &Context, ban: &Ban<'_>, out: &mut Outbox) {
    let mut new = cx.document().clone();
    if let Some(constraints) = new.at_mut(&["configuration", "constraints"]) {
        constraints.retain(|constraint| constraint.id() != Some(ban.id));
    }

    let note = by_cluster(format!(
        "crmd: the agent of {} decides again which copies are current",
        ban.clone
    ));
    out.raise(Event::ClusterCommit {
        patch: Patch::between(cx.document(), &new),
        note: Box::new(note),
    });
}

fn remove_expired(cx: &Context) -> (Element, Commit) {
    let now = cx.moment();
    let has_expired = |r: &&Element| requests::end_of(r, now).is_some_and(|end| end <= now.epoch);
    let ids: Vec<&str> =
        requests::requests(cx.document()).filter(has_expired).filter_map(Element::id).collect();
    let mut new = cx.document().clone();
    if let Some(constraints) = new.at_mut(&["configuration", "constraints"]) {
        constraints.retain(|constraint| constraint.id().is_none_or(|id| !ids.contains(&id)));
    }
    (new, by_cluster(format!("crmd: the lifetime of {} has expired", ids.join(", "))))
}

#[cfg(test)]
mod tests;
