//! The coordinator's duty: plan when something has changed, and see to it that every change is
//! planned for in a bounded time.
//!
//! Nothing that is slow holds up what does not depend on it. A transition that a change has ended
//! early gets a moment to finish what it has begun; then the next plan is made beside it, and only
//! resources that have to do with an operation still under way are left out of that plan.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_core::transition::{ABORT_ALL, Action, ActionKind, Executor};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Step;
use crm_messaging::proto::peer::envelope::Body;

use super::describe::describe;
use super::effects::{Planned, Series};
use super::fencing::{Jobs, same_purpose};
use super::history;
use super::overdue::Overdue;
use super::plan_input::is_left_alone;
use super::related::Related;
use super::replica::Chain;
use super::status::{self, Standing, property, property_is_on};
use super::transition::{Running, limits, probe_before_leaving, probe_before_promoting};
use super::wire::ring_to_wire;
use super::{Controller, Effect};

/// How long the operations of a transition that has ended early may go on before the next plan is
/// made without their results: most end in this time, and then one plan is enough.
pub(super) const DRAIN: Duration = Duration::from_millis(200);
/// Changes that may come in numbers are planned for at most this often.
const SPACING: Duration = Duration::from_millis(250);
/// Commits are planned for at most this often, if nothing else has changed.
const COMMIT_SPACING: Duration = Duration::from_millis(50);
/// So long a plan that was out of date when it was ready is thrown away and made again. After that
/// the next one is used as far as nothing is known against it: there is always something new in a
/// busy cluster.
const PATIENCE: Duration = Duration::from_secs(1);
/// As many transitions in this time are more than a cluster needs to come to rest (D7).
const FLAP_COUNT: usize = 100;
const FLAP_TIME: Duration = Duration::from_secs(5);
/// The pause that follows.
const FLAP_PAUSE: Duration = Duration::from_secs(2);
/// The longest time that stops wait for the probes of a member that has just joined, and how often that is checked.
const PROBE_WAIT: Duration = Duration::from_secs(10);
const PROBE_RECHECK: Duration = Duration::from_millis(100);
/// `cluster-recheck-interval` unless configured.
const RECHECK_MS: u64 = 900_000;
/// Clients that may wait for idleness; of more, the first are told that it is not idle.
const MAX_IDLERS: usize = 1024;

/// How soon a change has to be planned for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// When the transition under way is over.
    Later,
    /// Soon. Such changes may come one after the other, and what has been planned stays safe.
    Soon,
    /// At once: what has been planned may be wrong by now.
    Now,
}

/// A plan that has to be made.
#[derive(Clone, Debug)]
pub(super) struct Due {
    pub(super) reason: String,
    since: Duration,
    urgency: Urgency,
    /// Nothing has happened but commits.
    commits: bool,
}

/// What has happened since the document was taken from which a plan is being made.
#[derive(Debug, Default)]
pub(super) struct News {
    /// Resources with results, failures, or a history that was forgotten.
    pub(super) resources: BTreeSet<String>,
    /// Nodes that were fenced.
    pub(super) fenced: BTreeSet<String>,
}

/// What only the coordinator keeps. A new one starts with nothing: what is pending is in the
/// status, and what has to be done follows from it (D4).
#[derive(Debug)]
pub(super) struct Duty {
    /// The commit that writes the node list and the facts of the cluster has been sent, with this value
    /// of `have-watchdog`; the configuration that was looked at last.
    pub(super) introduced: Option<(bool, Chain)>,
    /// None: nothing has changed since the last plan.
    pub(super) due: Option<Due>,
    /// The plan that the scheduler is working on.
    planning: Option<u64>,
    /// When the last plan was made for changes that could wait a moment.
    soon_at: Option<Duration>,
    /// The same for commits.
    commits_at: Option<Duration>,
    /// Since when plans have been made in vain.
    in_vain_since: Option<Duration>,
    /// When the plan that is due may be made at the earliest.
    plan_at: Option<Duration>,
    news: News,
    pub(super) running: Option<Running>,
    /// Transitions that ended early and whose last operations go on.
    pub(super) tails: Vec<Running>,
    pub(super) overdue: Overdue,
    /// When the status changes by time alone, in seconds of the epoch.
    recheck_at_s: Option<u64>,
    /// When to look again in any case.
    recheck: Option<Duration>,
    now_s: (Duration, u64),
    /// When the last transitions that got anything done ended, to notice plans that lead nowhere.
    pub(super) worked: VecDeque<Duration>,
    pub(super) leases: BTreeMap<NodeId, Duration>,
    /// Members without a history when this duty began, and until when stops wait for their probes.
    newcomers: (BTreeSet<NodeId>, Duration),
    /// Stops were left out for those probes, and are planned again at this time.
    probes_recheck: Option<Duration>,
    pub(super) jobs: Jobs,
    /// The check for nodes to fence ahead of the plan has been made in this view.
    pub(super) has_fenced_first: bool,
    /// Members' clients that wait for idleness.
    pub(super) idlers: Vec<(NodeId, u64)>,
    /// The scheduler's last complaint.
    pub(super) trouble: Option<String>,
}

impl Duty {
    /// The first plan is made without a delay: whoever takes over may be late already.
    pub(super) fn new(reason: &str) -> Duty {
        let since = Duration::ZERO;
        Duty {
            introduced: None,
            due: Some(Due {
                reason: reason.to_string(),
                since,
                urgency: Urgency::Now,
                commits: false,
            }),
            planning: None,
            soon_at: None,
            commits_at: None,
            in_vain_since: None,
            plan_at: None,
            news: News::default(),
            running: None,
            tails: Vec::new(),
            overdue: Overdue::default(),
            recheck_at_s: None,
            recheck: None,
            now_s: (Duration::ZERO, 0),
            worked: VecDeque::new(),
            leases: BTreeMap::new(),
            newcomers: Default::default(),
            probes_recheck: None,
            jobs: Jobs::default(),
            has_fenced_first: false,
            idlers: Vec::new(),
            trouble: None,
        }
    }

    /// When time alone makes something due.
    pub(super) fn wake_at(&self, hold: Option<Duration>) -> Option<Duration> {
        let deadlines = self.transitions().filter_map(Running::wake_at);
        let (mono, wall) = self.now_s;
        let by_clock =
            self.recheck_at_s.map(|at| mono + Duration::from_secs(at.saturating_sub(wall) + 1));
        deadlines
            .chain(self.leases.values().copied())
            .chain(hold)
            .chain(self.recheck)
            .chain(self.probes_recheck)
            .chain(by_clock)
            .chain(self.plan_at)
            .chain(self.interrupt_at())
            .chain(self.overdue.wake_at())
            .chain(self.jobs.wake_at())
            .min()
    }

    /// The transition under way, and what goes on of those before it.
    pub(super) fn transitions(&self) -> impl Iterator<Item = &Running> {
        self.running.iter().chain(&self.tails)
    }

    pub(super) fn transitions_mut(&mut self) -> impl Iterator<Item = &mut Running> {
        self.running.iter_mut().chain(&mut self.tails)
    }

    /// When the transition under way ends early for a change that could wait a moment.
    fn interrupt_at(&self) -> Option<Duration> {
        let running = self.running.as_ref()?;
        let due = self.due.as_ref().filter(|due| due.urgency > Urgency::Later)?;
        if running.executor.aborted().is_some() {
            return None;
        }
        match due.urgency {
            Urgency::Now => Some(Duration::ZERO),
            _ => Some(self.soon_at.map_or(Duration::ZERO, |at| at + SPACING)),
        }
    }

    /// The state in Pacemaker's words.
    pub(super) fn state(&self, held: bool, pending: bool) -> &'static str {
        if self.running.is_some() || !self.tails.is_empty() {
            "S_TRANSITION_ENGINE"
        } else if held {
            "S_INTEGRATION"
        } else if self.planning.is_some()
            || self.due.is_some()
            || self.probes_recheck.is_some()
            || pending
        {
            "S_POLICY_ENGINE"
        } else {
            "S_IDLE"
        }
    }
}

impl Controller {
    /// Something has changed: what runs is ended early, and a new plan is due.
    pub(super) fn replan(&mut self, reason: &str) {
        self.note_due(reason, Urgency::Now);
        self.end_early(reason);
    }

    /// Notes that a plan has to be made.
    pub(super) fn note_due(&mut self, reason: &str, urgency: Urgency) {
        let since = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        match &mut duty.due {
            Some(due) => {
                due.urgency = due.urgency.max(urgency);
                due.commits = false;
            }
            None => {
                let reason = reason.to_string();
                duty.due = Some(Due { reason, since, urgency, commits: false });
            }
        }
    }

    /// The configuration has changed. Where one commit follows the other, one plan is for many.
    pub(super) fn replan_for_commit(&mut self) {
        let due = self.duty.as_ref().and_then(|duty| duty.due.as_ref());
        let commits = due.is_none_or(|due| due.commits);
        self.replan("the configuration has changed");
        if let Some(due) = self.duty.as_mut().and_then(|duty| duty.due.as_mut()) {
            due.commits = commits;
        }
    }

    /// A plan that is being made does not know what has happened to this resource.
    pub(super) fn note_news_of(&mut self, resource: &str) {
        if let Some(duty) = self.duty.as_mut().filter(|d| d.planning.is_some()) {
            duty.news.resources.insert(history::base(resource).to_string());
        }
    }

    /// A plan that is being made may want this node fenced, which has been done.
    pub(super) fn note_fenced(&mut self, node: &str) {
        if let Some(duty) = self.duty.as_mut().filter(|d| d.planning.is_some()) {
            duty.news.fenced.insert(node.to_string());
        }
    }

    /// Nothing more of the transition under way is started.
    fn end_early(&mut self, reason: &str) {
        let Some(running) = self.duty.as_mut().and_then(|d| d.running.as_mut()) else { return };
        running.executor.abort(ABORT_ALL, reason);
        // Fencing goes on by itself; the next plan finds it under way.
        running.executor.abandon(|a| a.operation == "stonith");
        let in_flight: Vec<_> = running.executor.in_flight().collect();
        running.deadlines.retain(|ix, _| in_flight.contains(ix));
    }

    /// Whether nothing runs, nothing is due and no result is unread.
    pub(super) fn is_idle(&self) -> bool {
        self.duty.as_ref().is_some_and(|d| {
            d.state(self.is_held(), self.has_pending()) == "S_IDLE"
                && !d.jobs.is_busy()
                && !self.awaits_lease()
        })
    }

    pub(super) fn is_held(&self) -> bool {
        self.hold_until.is_some_and(|until| self.now.mono < until)
    }

    /// Operations that run once and whose end a member has yet to report: the member, the resource
    /// and the entry.
    pub(super) fn pending(&self) -> impl Iterator<Item = (NodeId, &str, &Element)> {
        let members = self.view.iter().flat_map(|view| &view.members);
        members.flat_map(|&member| {
            let pending = history::pending(self.replica.cib(), member);
            let once = pending.filter(|(_, op)| op.attr("interval") == Some("0"));
            once.map(move |(resource, op)| (member, resource, op))
        })
    }

    pub(super) fn has_pending(&self) -> bool {
        self.pending().next().is_some()
    }

    /// Whether a plan waits for nothing: a node has to be fenced, or this side has lost its quorum
    /// and little time to stop what it runs.
    fn is_urgent(&self) -> bool {
        self.lease.is_lost || self.has_lost_node()
    }

    /// Whether a node that should be here is not, and this side may fence it.
    pub(super) fn has_lost_node(&self) -> bool {
        let Some(view) = self.view.as_ref().filter(|_| self.may_act()) else { return false };
        let cib = self.replica.cib();
        let lost = |n: &NodeId| {
            status::standing(cib, *n) == Some(Standing::Lost) && status::is_expected(cib, *n)
        };
        property_is_on(cib, "stonith-enabled", true)
            && self.settings.nodes.keys().filter(|n| !view.members.contains(n)).any(lost)
    }

    /// Does what can be done now. Called after every input.
    pub(super) fn coordinate(&mut self) {
        if !self.is_in_step() || self.duty.is_none() {
            return;
        }
        if self.hold_until.is_some_and(|until| self.now.mono >= until) {
            self.hold_until = None;
        }
        self.hand_over();
        self.introduce();
        self.watch_leases();
        self.watch_clock();
        self.expire_actions();
        self.fence_first();
        self.watch_pending();
        self.run_fencing();
        self.start_actions();
        self.interrupt();
        self.end_transitions();
        self.start_planning();
        self.answer_idlers();
    }

    /// Ends the transition under way if a change has waited long enough. That is after its first
    /// actions were started, so that every plan gets something done.
    fn interrupt(&mut self) {
        let now = self.now.mono;
        let Some(duty) = &self.duty else { return };
        if duty.interrupt_at().is_some_and(|at| now >= at)
            && let Some(reason) = duty.due.as_ref().map(|due| due.reason.clone())
        {
            self.end_early(&reason);
        }
    }

    fn watch_clock(&mut self) {
        let now = self.now;
        let Some(duty) = &mut self.duty else { return };
        duty.now_s = (now.mono, now.wall_ms / 1000);
        let has_waited = duty.probes_recheck.take_if(|at| now.mono >= *at).is_some();
        let by_wall = duty.recheck_at_s.is_some_and(|at| now.wall_ms / 1000 >= at);
        let by_interval = duty.recheck.is_some_and(|at| now.mono >= at);
        if by_wall || by_interval {
            duty.recheck_at_s = None;
            duty.recheck = None;
            self.replan("time has passed");
        } else if has_waited {
            self.note_due("stops have waited for probes", Urgency::Later);
        }
    }

    fn start_planning(&mut self) {
        let Some(duty) = &mut self.duty else { return };
        duty.plan_at = None;
        let Some(due) = duty.due.clone().filter(|_| duty.running.is_none()) else { return };
        if duty.planning.is_some() || self.is_held() || self.misses_a_member() {
            return;
        }
        let at = self.earliest_plan(&due);
        let now = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        if now < at {
            duty.plan_at = Some(at);
            return;
        }
        duty.due = None;
        duty.news = News::default();
        if due.urgency == Urgency::Soon {
            duty.soon_at = Some(now);
        }
        if due.commits {
            duty.commits_at = Some(now);
        }
        duty.in_vain_since.get_or_insert(now);
        self.plans += 1;
        duty.planning = Some(self.plans);
        self.out.push(Effect::Plan {
            generation: self.plans,
            cib: self.scheduler_input(),
            now_s: self.now.wall_ms / 1000,
        });
    }

    /// When a plan may be made: in a moment if results are about to come, or many changes.
    fn earliest_plan(&self, due: &Due) -> Duration {
        let delay = property(self.replica.cib(), "transition-delay").and_then(milliseconds);
        // A plan that was out of date has waited already.
        let in_vain = self.duty.as_ref().is_some_and(|duty| duty.in_vain_since.is_some());
        let delay = delay.filter(|_| !in_vain).unwrap_or(0);
        let delayed = due.since + Duration::from_millis(delay);
        if due.since.is_zero() || self.is_urgent() {
            return Duration::ZERO;
        }
        let drained = if self.has_pending() { due.since + DRAIN } else { Duration::ZERO };
        let last = self.duty.as_ref().and_then(|d| d.soon_at);
        let spaced = last.filter(|_| due.urgency == Urgency::Soon).map(|at| at + SPACING);
        let last = self.duty.as_ref().and_then(|d| d.commits_at);
        let commits = last.filter(|_| due.commits).map(|at| at + COMMIT_SPACING);
        delayed.max(drained).max(spaced.unwrap_or_default()).max(commits.unwrap_or_default())
    }

    pub(super) fn on_planned(&mut self, planned: Planned) {
        let recheck = property(self.replica.cib(), "cluster-recheck-interval")
            .and_then(milliseconds)
            .unwrap_or(RECHECK_MS);
        let now = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        if duty.planning != Some(planned.generation) {
            return;
        }
        duty.planning = None;
        let graph = match planned.graph {
            Ok(graph) => graph,
            Err(error) => {
                duty.trouble = Some(format!("no plan could be made: {error}"));
                self.transitions += 1;
                let number = self.transitions;
                let text = format!("transition {number}: no plan could be made: {error}");
                self.keep_input(planned.generation, Series::Error, number, text, String::new());
                return self.out.push(Effect::Warn(error));
            }
        };
        duty.trouble = None;
        let outdated = duty.due.as_ref().is_some_and(|due| due.urgency == Urgency::Now);
        let patient = duty.in_vain_since.is_none_or(|since| now < since + PATIENCE);
        if outdated && patient {
            // Plan again rather than act on an old document.
            return;
        }
        duty.in_vain_since = None;
        duty.recheck = (recheck > 0).then(|| now + Duration::from_millis(recheck));
        duty.recheck_at_s = graph.settings.recheck_by.and_then(|t| u64::try_from(t).ok());
        duty.jobs.keep_wanted(|target, action| {
            graph.included().any(|(_, a)| {
                a.operation == "stonith"
                    && a.node.as_ref().is_some_and(|n| n.name == target)
                    && same_purpose(a.meta("stonith_action").unwrap_or_default(), action)
            })
        });
        if graph.is_empty() {
            return;
        }
        let text = format!("{} action{}", graph.work(), if graph.work() == 1 { "" } else { "s" });
        let fences = graph.included().any(|(_, a)| a.operation == "stonith");
        let series = if fences { Series::Warn } else { Series::Input };
        let detail = describe(&graph);
        let graph = probe_before_promoting(probe_before_leaving(graph));
        let mut executor = Executor::new(graph, limits(self.replica.cib()));
        if (self.withhold(&mut executor)
            | self.withhold_absent(&mut executor)
            | self.await_probes(&mut executor))
            && !executor.has_work()
        {
            // The results that are missing lead to the next plan.
            return;
        }
        self.transitions += 1;
        let number = self.transitions;
        if let Some(duty) = &mut self.duty {
            duty.running = Some(Running::new(executor, number));
        }
        let text = format!("transition {number}: {text}");
        self.keep_input(planned.generation, series, number, text, detail);
    }

    /// Leaves out of a plan what has to do with an operation that is under way, or that something
    /// has happened to since the plan began. True if that may be anything.
    fn withhold(&self, executor: &mut Executor) -> bool {
        let Some(duty) = &self.duty else { return false };
        let mut busy: BTreeSet<String> = duty.news.resources.clone();
        let mut busy_nodes = BTreeSet::new();
        for (member, resource, _) in self.pending() {
            busy.insert(history::base(resource).to_string());
            busy_nodes.insert(self.name_of(member));
        }
        busy.extend(duty.tails.iter().flat_map(Running::resources));
        if busy.is_empty() && duty.news.fenced.is_empty() {
            return false;
        }
        let related = Related::new(self.replica.cib(), &busy);
        executor.withhold(|action: &Action| {
            let node = action.node.as_ref().map(|n| &n.name);
            match action.operation.as_str() {
                "stonith" => node.is_some_and(|n| duty.news.fenced.contains(n)),
                // It would take with it what is not known to have ended.
                "do_shutdown" => node.is_some_and(|n| busy_nodes.contains(n)),
                _ => action.resource.as_ref().is_some_and(|r| related.has(history::base(&r.id))),
            }
        });
        true
    }

    /// Leaves out stops while members that have just joined are probed. Their daemons may only have restarted, and a plan
    /// that takes them for empty would move resources to them. True if there are such probes.
    fn await_probes(&mut self, executor: &mut Executor) -> bool {
        let Some(duty) = &self.duty else { return false };
        let (newcomers, until) = &duty.newcomers;
        let is_planned = executor.graph().included().any(|(_, action)| {
            let node = action.node.as_ref().and_then(|node| self.node_named(&node.name));
            action.key.ends_with("_monitor_0") && node.is_some_and(|node| newcomers.contains(&node))
        });
        let is_running = self.pending().any(|(node, _, op)| {
            newcomers.contains(&node) && op.attr("operation") == Some("monitor")
        });
        if self.now.mono >= *until || !self.quorate || !(is_planned || is_running) {
            return false;
        }
        let is_stop = |action: &Action| {
            matches!(action.operation.as_str(), "stop" | "demote" | "migrate_to")
                && action.kind == ActionKind::RscOp
        };
        if !executor.graph().included().any(|(_, action)| is_stop(action)) {
            return false;
        }
        executor.withhold(is_stop);
        let recheck = self.now.mono + PROBE_RECHECK;
        self.duty.iter_mut().for_each(|duty| duty.probes_recheck = Some(recheck));
        true
    }

    /// Notes the members whose resources are not known yet. Called when the duty begins.
    pub(super) fn note_newcomers(&mut self) {
        let members = self.view.iter().flat_map(|view| &view.members).copied();
        let unknown = members.filter(|node| !status::is_known_to_run(self.replica.cib(), *node));
        let newcomers = (unknown.collect(), self.now.mono + PROBE_WAIT);
        if let Some(duty) = &mut self.duty {
            duty.newcomers = newcomers;
        }
    }

    /// Leaves out operations on nodes that cannot take orders. They are planned again when the node returns or its
    /// lease expires. True if there is such a node.
    fn withhold_absent(&self, executor: &mut Executor) -> bool {
        let nodes = self.settings.nodes.iter();
        let absent = nodes.filter(|(node, _)| is_left_alone(self.replica.cib(), **node));
        let absent: BTreeSet<&String> = absent.map(|(_, name)| name).collect();
        if absent.is_empty() {
            return false;
        }
        executor.withhold(|action| {
            action.kind == ActionKind::RscOp
                && action.node.as_ref().is_some_and(|n| absent.contains(&n.name))
        });
        true
    }

    /// A transition that got something done has ended. Too many of them lead nowhere.
    pub(super) fn watch_for_loops(&mut self) {
        let now = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        duty.worked.push_back(now);
        if duty.worked.len() > FLAP_COUNT {
            let first = duty.worked.pop_front();
            if first.is_some_and(|f| now.saturating_sub(f) < FLAP_TIME) {
                duty.worked.clear();
                self.hold_until = Some(now + FLAP_PAUSE);
                let text = "transitions keep repeating without the cluster becoming idle: pausing";
                self.out.push(Effect::Warn(text.into()));
            }
        }
    }

    /// Has the plan's input kept on this node, and tells every member of the transition.
    fn keep_input(
        &mut self,
        generation: u64,
        series: Series,
        number: u64,
        text: String,
        detail: String,
    ) {
        self.out.push(Effect::KeepInput { generation, series, number });
        let failed = series == Series::Error;
        self.tell_step(Step {
            number,
            text,
            input: series.name(number),
            detail,
            failed,
            ring: None,
        });
    }

    pub(super) fn tell_step(&mut self, step: Step) {
        let ring = Some(ring_to_wire(self.ring()));
        self.send(Body::Step(Step { ring, ..step }));
    }

    /// A member's client wants to know when the cluster is idle.
    pub(super) fn add_idler(&mut self, from: NodeId, request: u64) {
        let Some(duty) = &mut self.duty else { return };
        if !duty.idlers.contains(&(from, request)) {
            duty.idlers.push((from, request));
        }
        if duty.idlers.len() > MAX_IDLERS {
            let (to, request) = duty.idlers.remove(0);
            self.answer_state(to, request);
        }
    }
}
