//! When the scheduler runs, and whether its result is still usable. Every change is planned for within a bounded time.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::model::status::history;
use crm_core::transition::Graph;

use super::input::{has_lost_node, pending};
use super::transitions::DRAIN;
use crate::controller::Planned;
use crate::controller::context::Context;

/// The minimum interval between plans for changes that come in bursts.
const SPACING: Duration = Duration::from_millis(250);
/// The same for commits, if nothing else has changed.
const COMMIT_SPACING: Duration = Duration::from_millis(50);
/// For this long, a plan that is outdated when it is ready is discarded and made again. After that, the next one is
/// used except for what is known to have changed, because something always changes in a busy cluster.
const RERUN_LIMIT: Duration = Duration::from_secs(1);
/// How soon stops that wait for probes are planned again.
const PROBE_RECHECK: Duration = Duration::from_millis(100);

/// How soon a change has to be planned for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// When the current transition has ended.
    Later,
    /// Such changes come in bursts, and the current plan stays safe.
    Soon,
    /// The current plan may be wrong.
    Now,
}

/// A plan that has to be made.
#[derive(Clone, Debug)]
struct Due {
    reason: String,
    since: Duration,
    urgency: Urgency,
    is_for_commits_only: bool,
}

/// What has changed since the input of the newest plan was taken.
#[derive(Clone, Debug, Default)]
pub(super) struct Stale {
    /// Resources with results, failures, or an erased history.
    pub(super) resources: BTreeSet<String>,
    /// Nodes that were fenced.
    pub(super) fenced: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Planner {
    due: Option<Due>,
    /// The generation of the plan that the scheduler is working on.
    running: Option<u64>,
    /// When the due plan may be made, if it has to wait.
    not_before: Option<Duration>,
    /// When the last plan was made for changes of [`Urgency::Soon`].
    last_soon: Option<Duration>,
    /// When the last plan was made for commits.
    last_commits: Option<Duration>,
    /// When the first scheduler run since the last usable plan began.
    trying_since: Option<Duration>,
    stale: Stale,
    /// When the plan changes by time alone, in seconds of the epoch.
    recheck_by_s: Option<u64>,
    /// When `cluster-recheck-interval` expires.
    recheck_at: Option<Duration>,
    /// Stops were omitted to wait for probes, and are planned again at this time.
    probes_recheck_at: Option<Duration>,
    /// The monotonic time and the wall clock in seconds, when the timers were last checked.
    clocks: (Duration, u64),
    error: Option<String>,
    /// How often a plan has been asked for.
    requests: u64,
    /// Why the first scheduler run since the last usable plan began.
    reason: String,
}

impl Planner {
    /// The first plan is made without a delay, because a new coordinator may be late already.
    pub(super) fn new(reason: &str) -> Planner {
        let due = Due {
            reason: reason.to_string(),
            since: Duration::ZERO,
            urgency: Urgency::Now,
            is_for_commits_only: false,
        };
        Planner { due: Some(due), ..Planner::default() }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.running.is_some() || self.due.is_some() || self.probes_recheck_at.is_some()
    }

    pub(super) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub(super) fn requests(&self) -> u64 {
        self.requests
    }

    pub(super) fn reason(&self) -> &str {
        &self.reason
    }

    pub(super) fn stale(&self) -> &Stale {
        &self.stale
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let (mono, wall_s) = self.clocks;
        let by_clock =
            self.recheck_by_s.map(|at| mono + Duration::from_secs(at.saturating_sub(wall_s) + 1));
        [by_clock, self.recheck_at, self.probes_recheck_at, self.not_before]
            .into_iter()
            .flatten()
            .min()
    }

    /// When and why the due plan aborts a transition that is still running.
    pub(super) fn interruption(&self) -> Option<(Duration, &str)> {
        let due = self.due.as_ref()?;
        let at = match due.urgency {
            Urgency::Later => return None,
            Urgency::Soon => self.last_soon.map_or(Duration::ZERO, |at| at + SPACING),
            Urgency::Now => Duration::ZERO,
        };
        Some((at, &due.reason))
    }

    /// Makes a plan due.
    pub(super) fn request(&mut self, cx: &Context, reason: &str, urgency: Urgency) {
        self.add_due(cx, reason, urgency, false);
    }

    /// The same for a commit. One plan serves a burst of them.
    pub(super) fn request_for_commit(&mut self, cx: &Context, reason: &str) {
        self.add_due(cx, reason, Urgency::Now, true);
    }

    fn add_due(&mut self, cx: &Context, reason: &str, urgency: Urgency, is_commit: bool) {
        let new = || Due {
            reason: reason.to_string(),
            since: cx.now.mono,
            urgency,
            is_for_commits_only: is_commit,
        };
        self.requests += 1;
        let due = self.due.get_or_insert_with(new);
        due.urgency = due.urgency.max(urgency);
        due.is_for_commits_only &= is_commit;
    }

    /// A plan that is being made does not know what has just happened to this resource.
    pub(super) fn note_resource(&mut self, resource: &str) {
        if self.running.is_some() {
            self.stale.resources.insert(history::base(resource).to_string());
        }
    }

    /// A plan that is being made has seen a monitor of this resource as pending, and would order it again. The resource is
    /// left to the plan after that.
    pub(super) fn note_first_run(&mut self, cx: &Context, resource: &str) {
        if self.running.is_some() {
            self.note_resource(resource);
            self.request(cx, "a monitor of an earlier transition has started", Urgency::Soon);
        }
    }

    /// A plan that is being made may fence this node, which has just been done.
    pub(super) fn note_fenced(&mut self, node: &str) {
        if self.running.is_some() {
            self.stale.fenced.insert(node.to_string());
        }
    }

    pub(super) fn await_probes(&mut self, cx: &Context) {
        self.probes_recheck_at = Some(cx.now.mono + PROBE_RECHECK);
    }

    /// Runs the timers. Returns whether time alone has made the last plan outdated.
    pub(super) fn is_recheck_due(&mut self, cx: &Context) -> bool {
        let (now, wall_s) = (cx.now.mono, cx.now.wall_ms / 1000);
        self.clocks = (now, wall_s);
        let has_waited = self.probes_recheck_at.take_if(|at| now >= *at).is_some();
        let is_due = self.recheck_by_s.is_some_and(|at| wall_s >= at)
            || self.recheck_at.is_some_and(|at| now >= at);
        if is_due {
            (self.recheck_by_s, self.recheck_at) = (None, None);
        } else if has_waited {
            self.request(cx, "stops have waited for probes", Urgency::Later);
        }
        is_due
    }

    /// Returns whether the scheduler has to run now, for the plan with this generation.
    pub(super) fn start(
        &mut self,
        cx: &Context,
        is_blocked: impl FnOnce() -> bool,
        must_stop: bool,
        generation: u64,
    ) -> bool {
        let now = cx.now.mono;
        self.not_before = None;
        let Some(due) = self.due.as_ref().filter(|_| self.running.is_none() && !is_blocked())
        else {
            return false;
        };
        let earliest = self.earliest(cx, due, must_stop);
        if now < earliest {
            self.not_before = Some(earliest);
            return false;
        }
        if due.urgency == Urgency::Soon {
            self.last_soon = Some(now);
        }
        if due.is_for_commits_only {
            self.last_commits = Some(now);
        }
        if self.trying_since.is_none() {
            self.reason.clone_from(&due.reason);
        }
        (self.due, self.running, self.stale) = (None, Some(generation), Stale::default());
        self.trying_since.get_or_insert(now);
        true
    }

    /// A plan waits briefly for outstanding results and for further changes, unless a node has to be fenced or the
    /// partition has to stop its resources.
    fn earliest(&self, cx: &Context, due: &Due, must_stop: bool) -> Duration {
        if due.since.is_zero() || must_stop || has_lost_node(cx) {
            return Duration::ZERO;
        }
        // A plan that is being made again has waited already.
        let delay = self.trying_since.is_none().then(|| cx.properties().transition_delay());
        let waits = [
            Some(due.since + delay.unwrap_or_default()),
            pending(cx).next().map(|_| due.since + DRAIN),
            self.last_soon.filter(|_| due.urgency == Urgency::Soon).map(|at| at + SPACING),
            self.last_commits.filter(|_| due.is_for_commits_only).map(|at| at + COMMIT_SPACING),
        ];
        waits.into_iter().flatten().max().unwrap_or_default()
    }

    /// Takes the scheduler's result. Returns none if it was not awaited, or is outdated and will be made again.
    pub(super) fn finish(
        &mut self,
        cx: &Context,
        planned: Planned,
    ) -> Option<Result<Graph, String>> {
        self.running.take_if(|generation| *generation == planned.generation)?;
        self.error = planned.graph.as_ref().err().cloned();
        let Ok(graph) = &planned.graph else { return Some(planned.graph) };
        let now = cx.now.mono;
        let is_outdated = self.due.as_ref().is_some_and(|due| due.urgency == Urgency::Now);
        if is_outdated && self.trying_since.is_none_or(|since| now < since + RERUN_LIMIT) {
            return None;
        }
        self.trying_since = None;
        self.recheck_at = cx.properties().recheck_interval().map(|interval| now + interval);
        self.recheck_by_s = graph.settings.recheck_by.and_then(|at| u64::try_from(at).ok());
        Some(planned.graph)
    }
}
