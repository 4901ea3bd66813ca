//! Decides when the scheduler runs, and whether its result is still usable.
//!
//! A change makes a plan *due*. The planner delays the scheduler briefly, so that one plan serves a burst of changes,
//! and discards a plan that an urgent change has outdated meanwhile. Both are limited, so that every change is planned
//! for within a bounded time.
//!
//! The scheduler runs outside the controller, one plan at a time:
//!
//! 1. [`Planner::request`] makes a plan due. Further requests merge into it.
//! 2. [`Planner::try_start`] starts it under a *generation*, the serial number that its result will carry.
//! 3. While it runs, the `mark_*` methods collect the changes that its input lacks ([`Missed`]).
//! 4. [`Planner::finish`] accepts or discards the result.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::model::status::history;
use crm_core::transition::Graph;

use super::input::{has_lost_node, has_pending_operations};
use super::transitions::DRAIN_TIME;
use crate::controller::Planned;
use crate::controller::context::Context;

/// The minimum interval between plans for changes that come in bursts.
const BURST_SPACING: Duration = Duration::from_millis(250);
/// The minimum interval between plans for commits, if nothing else has changed.
const COMMIT_SPACING: Duration = Duration::from_millis(50);
/// For this long, a plan that is outdated when it is ready is discarded and made again. After that, the next one is
/// used without the actions that depend on [`Missed`] changes, because a busy cluster would otherwise never get a plan.
const RERUN_LIMIT: Duration = Duration::from_secs(1);
/// How soon stops that wait for probes are planned again.
const RETRY_STOPS_AFTER: Duration = Duration::from_millis(100);
/// The value of [`Due::since`] for the first plan of a coordinator.
const SINCE_TAKEOVER: Duration = Duration::ZERO;
/// A time that has always passed.
const AT_ONCE: Duration = Duration::ZERO;

/// How soon a change has to be planned for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// The plan can wait until the current transition has ended.
    Later,
    /// The current plan stays safe, and such changes come in bursts. See [`BURST_SPACING`].
    Soon,
    /// The current plan may be wrong.
    Now,
}

/// What a plan is requested for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trigger {
    Commit,
    Other,
}

/// A plan that has to be made.
#[derive(Clone, Debug)]
struct Due {
    /// The reason of the first request.
    reason: String,
    /// The time of the first request, or [`SINCE_TAKEOVER`].
    since: Duration,
    /// The highest urgency of all requests.
    urgency: Urgency,
    is_for_commits_only: bool,
}

/// When and why a due plan aborts a transition that is still running.
pub(super) struct Interruption<'a> {
    pub(super) at: Duration,
    pub(super) reason: &'a str,
}

/// What becomes of the scheduler's result.
pub(super) enum PlanOutcome {
    Usable(Box<Graph>),
    Failed(String),
    /// An urgent change has arrived meanwhile, and has already made the next plan due.
    Superseded,
    /// The result belongs to a run that this planner did not start, or no longer waits for.
    NotAwaited,
}

/// Both clocks, read at the same moment.
#[derive(Clone, Copy, Debug, Default)]
struct Clocks {
    mono: Duration,
    wall_s: u64,
}

impl Clocks {
    /// The monotonic time by which the wall clock has passed the second `wall_s`.
    fn mono_after(self, wall_s: u64) -> Duration {
        self.mono + Duration::from_secs(wall_s.saturating_sub(self.wall_s) + 1)
    }
}

/// What has changed since the input of the newest plan was taken. The plan rule `related-operation` omits the actions
/// that may depend on it.
#[derive(Clone, Debug, Default)]
pub(super) struct Missed {
    /// Resources with results, failures, or an erased history.
    pub(super) resources: BTreeSet<String>,
    /// Nodes that were fenced.
    pub(super) fenced: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Planner {
    due: Option<Due>,
    /// How often a plan has been requested.
    requests: u64,
    /// When the due plan may be made, if it has to wait.
    not_before: Option<Duration>,
    /// When the last plan was made for changes of [`Urgency::Soon`].
    last_burst_plan: Option<Duration>,
    /// When the last plan was made for commits.
    last_commit_plan: Option<Duration>,

    /// The generation of the plan that the scheduler is working on.
    running_generation: Option<u64>,
    /// When the scheduler first ran for the plan that is needed now. It stays set while results are discarded, so that
    /// [`RERUN_LIMIT`] counts from here.
    first_attempt_at: Option<Duration>,
    /// Why that first attempt began.
    reason: String,
    missed: Missed,
    /// Why the last scheduler run has failed.
    error: Option<String>,

    /// When time alone outdates the last plan, as by a date rule or `failure-timeout`, in seconds since the Unix epoch.
    expires_at_wall_s: Option<u64>,
    /// When `cluster-recheck-interval` expires.
    periodic_recheck_at: Option<Duration>,
    /// Stops were omitted to wait for probes, and are planned again at this time.
    retry_stops_at: Option<Duration>,
    /// When the timers were last checked. This converts `expires_at_wall_s` to monotonic time.
    clocks: Clocks,
}

impl Planner {
    /// The first plan is made without a delay, because a new coordinator may be late already.
    pub(super) fn new(reason: &str) -> Planner {
        let due = Due {
            reason: reason.to_string(),
            since: SINCE_TAKEOVER,
            urgency: Urgency::Now,
            is_for_commits_only: false,
        };
        Planner { due: Some(due), ..Planner::default() }
    }

    /// Whether a plan is being made, is due, or will be due when stops have waited for probes.
    pub(super) fn is_busy(&self) -> bool {
        self.running_generation.is_some() || self.due.is_some() || self.retry_stops_at.is_some()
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

    pub(super) fn missed(&self) -> &Missed {
        &self.missed
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let timers = [
            self.expires_at_wall_s.map(|wall_s| self.clocks.mono_after(wall_s)),
            self.periodic_recheck_at,
            self.retry_stops_at,
            self.not_before,
        ];
        timers.into_iter().flatten().min()
    }

    /// When and why the due plan aborts a transition that is still running; none if it waits for the transition's end.
    pub(super) fn interruption(&self) -> Option<Interruption<'_>> {
        let due = self.due.as_ref()?;
        let at = match due.urgency {
            Urgency::Later => return None,
            Urgency::Soon => self.last_burst_plan.map_or(AT_ONCE, |at| at + BURST_SPACING),
            Urgency::Now => AT_ONCE,
        };
        Some(Interruption { at, reason: &due.reason })
    }

    /// Makes a plan due.
    pub(super) fn request(&mut self, cx: &Context, reason: &str, urgency: Urgency) {
        self.add_due(cx, reason, urgency, Trigger::Other);
    }

    /// Makes a plan due for a commit. One plan serves a burst of them.
    pub(super) fn request_for_commit(&mut self, cx: &Context, reason: &str) {
        self.add_due(cx, reason, Urgency::Now, Trigger::Commit);
    }

    fn add_due(&mut self, cx: &Context, reason: &str, urgency: Urgency, trigger: Trigger) {
        self.requests += 1;
        let is_commit = trigger == Trigger::Commit;

        if let Some(due) = &mut self.due {
            due.urgency = due.urgency.max(urgency);
            due.is_for_commits_only &= is_commit;
        } else {
            self.due = Some(Due {
                reason: reason.to_string(),
                since: cx.now.mono,
                urgency,
                is_for_commits_only: is_commit,
            });
        }
    }

    /// Records that something has just happened to a resource, which a plan that is being made does not know.
    pub(super) fn mark_changed(&mut self, resource: &str) {
        if self.running_generation.is_some() {
            self.missed.resources.insert(history::base(resource).to_string());
        }
    }

    /// Handles the first result of a resource's monitor. A plan that is being made has seen that monitor as pending,
    /// and would order it again, so the resource is left to the following plan.
    pub(super) fn mark_first_run(&mut self, cx: &Context, resource: &str) {
        if self.running_generation.is_some() {
            self.mark_changed(resource);
            self.request(cx, "a monitor of an earlier transition has started", Urgency::Soon);
        }
    }

    /// Records that a node has just been fenced, because a plan that is being made may fence it again.
    pub(super) fn mark_fenced(&mut self, node: &str) {
        if self.running_generation.is_some() {
            self.missed.fenced.insert(node.to_string());
        }
    }

    /// Arranges another plan for stops that were omitted to wait for probes.
    pub(super) fn await_probes(&mut self, cx: &Context) {
        self.retry_stops_at = Some(cx.now.mono + RETRY_STOPS_AFTER);
    }

    /// Runs the timers. Returns whether time alone has made the last plan outdated.
    pub(super) fn check_timers(&mut self, cx: &Context) -> bool {
        let now = cx.now.mono;
        let wall_s = cx.now.wall_ms / 1000;
        self.clocks = Clocks { mono: now, wall_s };

        let has_waited_for_probes = self.retry_stops_at.take_if(|at| now >= *at).is_some();
        let is_outdated = self.expires_at_wall_s.is_some_and(|at| wall_s >= at)
            || self.periodic_recheck_at.is_some_and(|at| now >= at);

        if is_outdated {
            self.expires_at_wall_s = None;
            self.periodic_recheck_at = None;
        } else if has_waited_for_probes {
            self.request(cx, "stops have waited for probes", Urgency::Later);
        }
        is_outdated
    }

    /// Starts the due plan under this `generation`, unless it has to wait. Returns whether the caller has to run the
    /// scheduler. `must_stop`: this partition has lost quorum, and has little time to stop its resources.
    pub(super) fn try_start(
        &mut self,
        cx: &Context,
        is_blocked: impl FnOnce() -> bool,
        must_stop: bool,
        generation: u64,
    ) -> bool {
        let now = cx.now.mono;
        self.not_before = None;

        let Some(due) = &self.due else { return false };
        if self.running_generation.is_some() || is_blocked() {
            return false;
        }

        let earliest = self.earliest_start(cx, due, must_stop);
        if now < earliest {
            self.not_before = Some(earliest);
            return false;
        }

        if due.urgency == Urgency::Soon {
            self.last_burst_plan = Some(now);
        }
        if due.is_for_commits_only {
            self.last_commit_plan = Some(now);
        }
        if self.first_attempt_at.is_none() {
            self.first_attempt_at = Some(now);
            self.reason.clone_from(&due.reason);
        }

        self.due = None;
        self.running_generation = Some(generation);
        self.missed = Missed::default();
        true
    }

    /// When the due plan may start. It waits briefly for outstanding results and for further changes, unless it is the
    /// coordinator's first, a node has to be fenced, or the partition has to stop its resources.
    fn earliest_start(&self, cx: &Context, due: &Due, must_stop: bool) -> Duration {
        let is_first_plan = due.since == SINCE_TAKEOVER;
        if is_first_plan || must_stop || has_lost_node(cx) {
            return AT_ONCE;
        }

        let mut earliest = due.since;
        // A plan that is being made again has already waited for `transition-delay`.
        if self.first_attempt_at.is_none() {
            earliest += cx.properties().transition_delay();
        }
        // Most running operations finish within this time, and one plan then covers their results too.
        if has_pending_operations(cx) {
            earliest = earliest.max(due.since + DRAIN_TIME);
        }

        if due.urgency == Urgency::Soon
            && let Some(last) = self.last_burst_plan
        {
            earliest = earliest.max(last + BURST_SPACING);
        }
        if due.is_for_commits_only
            && let Some(last) = self.last_commit_plan
        {
            earliest = earliest.max(last + COMMIT_SPACING);
        }
        earliest
    }

    /// Takes the scheduler's result.
    pub(super) fn finish(&mut self, cx: &Context, planned: Planned) -> PlanOutcome {
        if self.running_generation != Some(planned.generation) {
            return PlanOutcome::NotAwaited;
        }
        self.running_generation = None;

        self.error = planned.graph.as_ref().err().cloned();
        let graph = match planned.graph {
            Ok(graph) => graph,
            Err(error) => return PlanOutcome::Failed(error),
        };

        let now = cx.now.mono;
        let has_urgent_change = self.due.as_ref().is_some_and(|due| due.urgency == Urgency::Now);
        let may_rerun = self.first_attempt_at.is_none_or(|at| now < at + RERUN_LIMIT);
        if has_urgent_change && may_rerun {
            return PlanOutcome::Superseded;
        }

        self.first_attempt_at = None;
        self.periodic_recheck_at =
            cx.properties().recheck_interval().map(|interval| now + interval);
        self.expires_at_wall_s = graph.settings.recheck_by.and_then(|at| u64::try_from(at).ok());
        PlanOutcome::Usable(Box::new(graph))
    }
}
