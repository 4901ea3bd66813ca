//! Commits that the cluster makes by itself: it takes back what was committed on trial and nobody has
//! confirmed, removes requests to move resources whose time is over, and starts resources that were stopped for
//! a restart.
//!
//! Every member knows what is due from its own replica; whoever coordinates then does it. What is on trial is
//! therefore taken back also if the node on which it was typed is gone.

use std::time::Duration;

use crm_api::proto::{CommitRequest, CommitTrial};
use crm_core::cib::{Element, Patch, Version, impose, requests, restart};
use crm_core::rules::Moment;
use crm_messaging::proto::peer::{Commit, Link, Revision};

use super::Controller;
use super::replica::Chain;
use crate::revisions::{name, shown_trial, version_of};

/// Who makes these commits, as Pacemaker calls its own user.
const CLUSTER: &str = "hacluster";
/// How long a commit of the cluster may be under way before it is made again.
const PATIENCE: Duration = Duration::from_secs(5);
/// The shortest and the longest trial, in seconds.
const TRIAL_S: std::ops::RangeInclusive<u32> = 5..=7 * 86_400;

/// The note of a commit that the cluster makes by itself.
pub(super) fn by_cluster(command: impl Into<String>) -> Commit {
    Commit { author: CLUSTER.into(), command: command.into(), ..Commit::default() }
}

/// What is due, found again whenever the configuration is another one.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    /// The configuration that the rest was found from.
    seen: Option<Chain>,
    /// Commits on trial, and when each is taken back.
    trials: Vec<(Version, Duration)>,
    /// When the next request ends, in seconds of the epoch.
    next_end: Option<i64>,
    /// A resource waits for the second half of its restart.
    restarting: bool,
    /// A commit of ours may be under way until then.
    under_way: Duration,
}

impl Controller {
    /// Whether a client's commit may begin or end a trial.
    pub(super) fn trial_allowed(&self, request: &CommitRequest) -> Result<(), String> {
        let mut trials = self.replica.revisions().trials().map(|t| version_of(t.made.as_ref()));
        if let Some(settled) = request.settles {
            let settled =
                Version { admin_epoch: settled.admin_epoch, epoch: settled.epoch, num_updates: 0 };
            return match trials.any(|t| t == settled) {
                true => Ok(()),
                false => Err(format!(
                    "revision {} is not awaiting confirmation: it was already confirmed or rolled back. 'crm \
                     configure history' shows which",
                    name(settled)
                )),
            };
        }
        if request.trial_s == 0 {
            return Ok(());
        }
        if !TRIAL_S.contains(&request.trial_s) {
            return Err("the confirmation timeout must be between 5 seconds and 7 days".into());
        }
        if !self.eras {
            return Err(
                "a node of an older release is in the cluster, and would not roll the commit back: upgrade it \
                 first, or commit without 'confirmed'"
                    .into(),
            );
        }
        match trials.next() {
            None => Ok(()),
            Some(open) => Err(format!(
                "revision {} still waits for its confirmation: 'crm configure confirm' keeps it, 'crm configure \
                 undo' rolls it back",
                name(open)
            )),
        }
    }

    /// A commit that has just been delivered is on trial from now on, whatever the clocks say.
    pub(super) fn begin_trial(&mut self, version: Version, seconds: u32) {
        if seconds > 0 {
            let end = self.now.mono + Duration::from_secs(seconds.into());
            self.upkeep.trials.push((version, end));
        }
    }

    /// What clients are told of commits on trial.
    pub(super) fn trials(&self) -> Vec<CommitTrial> {
        let left = |revision: &Revision| {
            let version = version_of(revision.made.as_ref());
            let known = self.upkeep.trials.iter().find(|(v, _)| *v == version);
            known.map_or(Duration::ZERO, |(_, end)| end.saturating_sub(self.now.mono))
        };
        self.replica.revisions().trials().map(|t| shown_trial(t, left(t))).collect()
    }

    pub(super) fn upkeep_wakes_at(&self) -> Option<Duration> {
        if !self.is_coordinator() || !self.is_in_step() || !self.may_commit() {
            return None;
        }
        let trial = self.upkeep.trials.iter().map(|(_, end)| *end).min();
        let end = self.upkeep.next_end.map(|end| {
            let wall_s = i64::try_from(self.now.wall_ms / 1000).unwrap_or(i64::MAX);
            let left = u64::try_from(end.saturating_sub(wall_s)).unwrap_or(0);
            // The wall clock may be set meanwhile.
            self.now.mono + Duration::from_secs(left.clamp(1, 60))
        });
        let restart = self.restart_is_due().then_some(self.now.mono);
        [trial, end, restart].into_iter().flatten().min().map(|at| at.max(self.upkeep.under_way))
    }

    /// Does what is due.
    pub(super) fn keep_up(&mut self) {
        if self.upkeep.seen != Some(self.replica.chain()) {
            self.look_ahead();
        }
        let now = self.now.mono;
        let nothing = self.upkeep.trials.is_empty()
            && self.upkeep.next_end.is_none()
            && !self.upkeep.restarting;
        if nothing || now < self.upkeep.under_way || !self.is_coordinator() || !self.is_in_step() {
            return;
        }
        let moment = self.moment();
        let over =
            self.upkeep.trials.iter().find(|(_, end)| *end <= now).map(|(version, _)| *version);
        let expired = self.upkeep.next_end.is_some_and(|end| end <= moment.epoch);
        if over.is_none() && !expired && !self.restart_is_due() {
            return;
        }
        self.upkeep.under_way = now + PATIENCE;
        if self.commit_allowed().is_err() {
            return;
        }
        match over {
            Some(version) => self.take_back(version),
            None if expired => self.remove_expired(moment),
            None => self.finish_restarts(),
        }
    }

    /// An idle cluster has stopped what it can stop.
    fn restart_is_due(&self) -> bool {
        self.upkeep.restarting && self.is_idle()
    }

    fn finish_restarts(&mut self) {
        let mut new = self.replica.cib().clone();
        let command =
            format!("crmd: finish the restart of {}", restart::pending_in(&new).join(", "));
        if let Some(resources) = new.at_mut(&["configuration", "resources"]) {
            restart::remove(resources);
        }
        self.commit_by_itself(&new, by_cluster(command));
    }

    /// Finds out what is due when.
    fn look_ahead(&mut self) {
        let (now, moment) = (self.now, self.moment());
        let known = std::mem::take(&mut self.upkeep.trials);
        let end = |revision: &Revision| {
            let version = version_of(revision.made.as_ref());
            let known = known.iter().find(|(v, _)| *v == version).map(|(_, end)| *end);
            let commit = revision.commit.clone().unwrap_or_default();
            // This member was not there when it began: only the clocks are left to tell.
            let whole = u64::from(commit.trial_s) * 1000;
            let gone = now.wall_ms.saturating_sub(commit.time_ms).min(whole);
            (version, known.unwrap_or(now.mono + Duration::from_millis(whole - gone)))
        };
        self.upkeep.trials = self.replica.revisions().trials().map(end).collect();
        let ends = requests::requests(self.replica.cib());
        self.upkeep.next_end = ends.filter_map(|r| requests::end_of(r, moment)).min();
        self.upkeep.restarting = !restart::pending_in(self.replica.cib()).is_empty();
        self.upkeep.seen = Some(self.replica.chain());
        self.upkeep.under_way = Duration::ZERO;
    }

    fn commit_by_itself(&mut self, new: &Element, note: Commit) {
        let patch = Patch::between(self.replica.cib(), new);
        self.send_patch(0, &patch, note);
    }

    /// Takes a commit back and keeps what was committed since. Where that touches the same objects, those of
    /// before the trial hold: they are known to work.
    fn take_back(&mut self, version: Version) {
        let cib = self.replica.cib();
        let mut new = cib.clone();
        let mut command = format!("crmd: revision {} was not confirmed in time", name(version));
        match self.replica.revisions().around(cib, self.replica.chain(), version) {
            Ok((before, after)) => {
                let configuration = |cib: &Element| cib.child("configuration").cloned();
                let nothing = || Element::new("configuration");
                let [old, tried, current] =
                    [&before, &after, cib].map(|cib| configuration(cib).unwrap_or_else(nothing));
                let (merged, conflicts) = impose(&tried, &current, &old);
                *new.child_or_insert("configuration") = merged;
                if let Some(schema) = before.attr("validate-with")
                    && after.attr("validate-with") != Some(schema)
                {
                    new.set_attr("validate-with", schema);
                }
                if !conflicts.is_empty() {
                    command.push_str(&format!(
                        "; later changes of {} are reverted too",
                        conflicts.join(", ")
                    ));
                }
                if !self.replica.would_take(&new) {
                    // What came since does not go without it.
                    *new.child_or_insert("configuration") = old;
                    command.push_str("; everything is as it was before it");
                }
            }
            Err(why) => command.push_str(&format!(", and cannot be rolled back: {why}")),
        }
        let settles =
            Link { admin_epoch: version.admin_epoch, epoch: version.epoch, ..Link::default() };
        self.commit_by_itself(&new, Commit { settles: Some(settles), ..by_cluster(command) });
    }

    fn remove_expired(&mut self, now: Moment) {
        let cib = self.replica.cib();
        let over = |r: &&Element| requests::end_of(r, now).is_some_and(|end| end <= now.epoch);
        let ids: Vec<String> = requests::requests(cib)
            .filter(over)
            .filter_map(Element::id)
            .map(str::to_string)
            .collect();
        let mut new = cib.clone();
        if let Some(constraints) = new.at_mut(&["configuration", "constraints"]) {
            constraints.retain(|c| c.id().is_none_or(|id| !ids.iter().any(|i| i == id)));
        }
        let command = format!("crmd: the lifetime of {} has expired", ids.join(", "));
        self.commit_by_itself(&new, by_cluster(command));
    }
}
