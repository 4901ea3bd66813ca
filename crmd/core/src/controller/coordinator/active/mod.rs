//! The state that exists only on the coordinator, and how its planner and its transitions work together.
//!
//! The coordinator runs in a cycle: a change makes a plan due (`changes.rs`), the scheduler makes the plan
//! (`plans.rs`), and the plan is executed as a transition, which ends here.
//!
//! - The [`Planner`] decides when the scheduler runs.
//! - [`Transitions`] has the *current* transition, and the *tails*: aborted transitions whose last operations still
//!   run. The next plan does not wait for a tail, so a slow operation delays only the resources that are related to it.
//! - A [`Pause`] is a period in which nothing is planned. It outlives the coordinator, and is therefore passed in.
//! - [`Continuity`] is passed in too. It numbers plans and transitions, and tracks the events that caused them.
//! - The *cluster facts* are the `node` entries and the properties that the cluster writes itself, such as
//!   `have-watchdog`.

mod changes;
mod fence_ahead;
mod loop_detector;
mod plans;

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::Patch;
use crm_core::model::status;
use crm_messaging::group::ListId;
use crm_messaging::proto::peer::Step;
use crm_messaging::proto::peer::envelope::Body;

use super::input::{self, has_pending_operations, is_member_entry_missing};
use super::overdue::{self, Overdue};
use super::pause::Pause;
use super::planner::{Interruption, Planner, Urgency};
use super::rule_clock::RuleClock;
use super::transitions::{Ended, Transitions};
use super::{Activity, Continuity};
use crate::controller::cib::calls::Host;
use crate::controller::cib::replica::Chain;
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::recorder;
use crate::controller::requests::Asker;
use loop_detector::LoopDetector;

/// How long planning pauses after transitions have been found to loop.
const LOOP_PAUSE: Duration = Duration::from_secs(2);
/// The longest time that stops wait for the probes of a node that has just joined.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The most clients that may wait for the cluster to become idle.
const MAX_IDLE_WAITERS: usize = 1024;

/// The coordinator (DC) of one view.
#[derive(Clone, Debug)]
pub(super) struct Coordinator {
    planner: Planner,
    transitions: Transitions,
    loop_detector: LoopDetector,
    /// Times out the pending operations that no transition waits for.
    overdue: Overdue,
    /// Evaluates the date rules of cluster properties.
    rule_clock: RuleClock,
    /// The inputs with which [`Self::commit_cluster_facts`] last ran.
    checked_facts: Option<FactInputs>,
    unprobed: UnprobedNodes,
    /// [`Self::fence_ahead_of_plan`] has run, which it does only once.
    has_tried_fencing_ahead: bool,
    /// The clients that wait for the cluster to become idle, oldest first.
    idle_waiters: Vec<Asker>,
}

/// What the cluster facts depend on.
#[derive(Clone, Copy, Debug)]
struct FactInputs {
    have_watchdog: bool,
    /// The digest of all commits so far, which changes with every commit.
    configuration: Chain,
    /// A new node can be a member before its node list is in effect, and gets its entry only then.
    node_list: ListId,
}

impl FactInputs {
    /// Whether the facts have to be checked again, after a check with the `previous` inputs. A commit or a new node
    /// list matters only if it has left a member without its `node` entry.
    fn require_check_after(&self, previous: &FactInputs, cx: &Context) -> bool {
        if self.have_watchdog != previous.have_watchdog {
            return true;
        }
        let has_changed =
            self.configuration != previous.configuration || self.node_list != previous.node_list;
        has_changed && is_member_entry_missing(cx)
    }
}

/// The nodes for whose probes stops wait: members that had no operation history when this coordinator began, and
/// remote nodes that have connected since.
///
/// Such a node may already run resources, which a plan does not know before the probes. The plan rule
/// `probe-before-stopping` therefore omits stops, for at most [`PROBE_TIMEOUT`].
#[derive(Clone, Debug, Default)]
struct UnprobedNodes {
    nodes: BTreeSet<Host>,
    /// When stops no longer wait for them.
    until: Duration,
}

impl UnprobedNodes {
    /// Adds a node, and restarts the timeout. Nodes whose timeout has expired are not awaited again.
    fn add(&mut self, node: Host, now: Duration) {
        if now >= self.until {
            self.nodes.clear();
        }
        self.nodes.insert(node);
        self.until = now + PROBE_TIMEOUT;
    }

    /// The nodes, until the timeout has expired.
    fn awaited(&self, now: Duration) -> Option<&BTreeSet<Host>> {
        (now < self.until).then_some(&self.nodes)
    }
}

impl Coordinator {
    /// A coordinator whose first plan is due for this `reason`.
    pub(super) fn new(reason: &str) -> Coordinator {
        Coordinator {
            planner: Planner::new(reason),
            transitions: Transitions::default(),
            loop_detector: LoopDetector::default(),
            overdue: Overdue::default(),
            rule_clock: RuleClock::default(),
            checked_facts: None,
            unprobed: UnprobedNodes::default(),
            has_tried_fencing_ahead: false,
            idle_waiters: Vec::new(),
        }
    }

    /// Makes stops wait for the probes of the members that have no operation history yet.
    pub(super) fn awaiting_probes(self, cx: &Context) -> Coordinator {
        let members = cx.members().iter().copied();
        let without_history =
            members.filter(|node| !status::has_operation_history(cx.document(), *node));
        let unprobed = UnprobedNodes {
            nodes: without_history.map(Host::Member).collect(),
            until: cx.now.mono + PROBE_TIMEOUT,
        };
        Coordinator { unprobed, ..self }
    }

    pub(super) fn transitions(&self) -> &Transitions {
        &self.transitions
    }

    pub(super) fn transitions_mut(&mut self) -> &mut Transitions {
        &mut self.transitions
    }

    /// How often a plan has been requested.
    pub(super) fn plan_requests(&self) -> u64 {
        self.planner.requests()
    }

    pub(super) fn scheduler_error(&self) -> Option<String> {
        self.planner.error().map(|error| format!("no plan could be made: {error}"))
    }

    pub(super) fn activity(&self, cx: &Context, pause: &Pause) -> Activity {
        if !self.transitions.is_empty() {
            Activity::Executing
        } else if pause.is_active(cx) {
            Activity::WaitingForNodes
        } else if self.planner.is_busy() || has_pending_operations(cx) {
            Activity::Planning
        } else {
            Activity::Idle
        }
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let timers = [
            self.planner.wake_at(),
            self.transitions.wake_at(),
            self.interruption().map(|interruption| interruption.at),
            self.rule_clock.wake_at(),
            Some(self.overdue.wake_at()),
        ];
        timers.into_iter().flatten().min()
    }

    /// When and why a due plan aborts the current transition; none if there is nothing to abort, or the plan can wait.
    fn interruption(&self) -> Option<Interruption<'_>> {
        if !self.transitions.is_progressing() {
            return None;
        }
        self.planner.interruption()
    }

    /// Adds a client that waits until the cluster is idle. If too many do, removes and returns the oldest.
    pub(super) fn add_idle_waiter(&mut self, asker: Asker) -> Option<Asker> {
        if !self.idle_waiters.contains(&asker) {
            self.idle_waiters.push(asker);
        }
        if self.idle_waiters.len() > MAX_IDLE_WAITERS {
            return Some(self.idle_waiters.remove(0));
        }
        None
    }

    pub(super) fn has_idle_waiters(&self) -> bool {
        !self.idle_waiters.is_empty()
    }

    pub(super) fn take_idle_waiters(&mut self) -> Vec<Asker> {
        std::mem::take(&mut self.idle_waiters)
    }

    /// Aborts the current transition, and makes a plan due.
    fn replan(&mut self, cx: &Context, reason: &str) {
        self.planner.request(cx, reason, Urgency::Now);
        self.transitions.abort(reason);
    }

    /// Counts a transition that has completed an action or had one refused, and pauses planning if they keep repeating.
    fn check_for_loop(&mut self, cx: &Context, pause: &mut Pause, out: &mut Outbox) {
        let is_looping = self.loop_detector.count(cx.now.mono);
        if is_looping {
            pause.pause_until(cx.now.mono + LOOP_PAUSE);
            out.warn("transitions keep repeating without the cluster becoming idle: pausing");
        }
    }

    /// Commits the cluster facts if they are missing or outdated. `is_cold_start`: no member had had quorum before the
    /// current view.
    pub(super) fn commit_cluster_facts(
        &mut self,
        cx: &Context,
        have_watchdog: bool,
        is_cold_start: bool,
        out: &mut Outbox,
    ) {
        let inputs = FactInputs {
            have_watchdog,
            configuration: cx.replica().chain(),
            node_list: cx.roster.agreed(),
        };
        let previous = self.checked_facts.replace(inputs);
        let needs_check = previous.is_none_or(|previous| inputs.require_check_after(&previous, cx));
        if !needs_check {
            return;
        }

        let mut updated = cx.document().clone();
        let is_listed = |node| cx.cib.is_listed(node);
        input::add_cluster_facts(&mut updated, cx.settings(), is_listed, have_watchdog);
        if is_cold_start {
            // The CIB's version must never decrease (invariant C2), but its last part, `num_updates`, starts again
            // after a cold start. A commit raises the epoch, which makes up for that. Blanking this attribute forces a
            // commit even if no fact has changed, and every commit sets the attribute to its own time.
            updated.set_attr("cib-last-written", "");
        }

        let patch = Patch::between(cx.document(), &updated);
        if !patch.is_empty() {
            out.raise(Event::ClusterCommit { patch, note: Box::new(by_cluster("crmd")) });
        }
    }

    /// Triggers time-based commits and plans, and fails the actions that have timed out.
    pub(super) fn check_timers(&mut self, cx: &Context, out: &mut Outbox) {
        self.rule_clock.advance(cx, out);

        let is_plan_outdated = self.planner.check_timers(cx);
        if is_plan_outdated {
            self.replan(cx, "time has passed");
        }

        self.fail_late_actions(cx, out);
    }

    fn fail_late_actions(&mut self, cx: &Context, out: &mut Outbox) {
        let late_actions = self.transitions.fail_late_actions(cx.now.mono);
        if late_actions.is_empty() {
            return;
        }

        let keys: Vec<&str> = late_actions.iter().map(|action| action.key.as_str()).collect();
        out.warn(format!("timed out waiting for the result of {}", keys.join(", ")));
        self.replan(cx, "an action has timed out");

        for action in late_actions {
            if let Some(node) = &action.node
                && let Some(host) = cx.host_named(&node.name)
                && let Some(resource) = &action.resource
            {
                overdue::give_up(cx, &host, &resource.id, out);
            }
        }
    }

    /// Gives up on late operations that no transition of this coordinator waits for.
    pub(super) fn check_overdue(&mut self, cx: &Context, out: &mut Outbox) {
        self.overdue.check(cx, |key| self.transitions.owns(cx, key), out);
    }

    /// Aborts the current transition if a due plan has waited long enough, and ends the transitions that have finished.
    pub(super) fn end_transitions(
        &mut self,
        cx: &Context,
        pause: &mut Pause,
        continuity: &mut Continuity,
        out: &mut Outbox,
    ) {
        let now = cx.now.mono;

        // A due plan aborts the transition here, and not when it is requested. The first actions have started by this
        // point, so every plan makes progress even if changes never stop.
        if let Some(interruption) = self.interruption()
            && now >= interruption.at
        {
            let reason = interruption.reason.to_string();
            self.transitions.abort(&reason);
        }

        if self.transitions.drop_finished_tails() {
            let reason = "the last operation of an earlier transition has finished";
            self.planner.request(cx, reason, Urgency::Soon);
        }

        let Some(ended) = self.transitions.end_current(now) else { return };
        if let Some(reason) = &ended.abort_reason {
            self.planner.request(cx, reason, Urgency::Now);
        }
        if ended.completed_actions > 0 {
            self.check_for_loop(cx, pause, out);
        }
        self.announce_end(cx, &ended, continuity, out);
    }

    /// Reports the end of a transition to all members.
    fn announce_end(
        &self,
        cx: &Context,
        ended: &Ended,
        continuity: &mut Continuity,
        out: &mut Outbox,
    ) {
        // The members link the next transition to this one if it takes up work that is left. A reduced transition is
        // one from which the plan rules have omitted actions.
        let is_continued = ended.is_reduced || ended.has_failed() || self.planner.is_busy();
        continuity.causes.end_transition(is_continued);

        out.send(Body::Step(Step {
            number: ended.number,
            text: ended.description(),
            failed: ended.has_failed(),
            is_continued,
            causes: vec![recorder::transition_id(&cx.settings().incarnation, ended.number)],
            ring: cx.wire_ring(),
            ..Step::default()
        }));
    }
}
