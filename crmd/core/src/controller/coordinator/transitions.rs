//! Executes transitions: starts the actions that are ready, and applies their results to the graph.
//!
//! - At most one transition is *current*. The next plan is made only after it has ended.
//! - An aborted transition starts only actions of the highest priority, such as the notifications of a clone. It
//!   *drains*: its actions in flight get a short time to finish.
//! - If some are still running after that, it ends and continues as a *tail*, beside the next transition.
//! - A transition is *reduced* if the [plan rules](crm_rules::plan) have left some of its actions to a later one.
//!
//! An action is *in flight* from its start until its result. Its order and its result carry a *transition key*
//! ([`TransitionKey`], the `key` parameters here), which names the action, its transition and the daemon that ordered
//! it. The [`Executor`] of a transition only tracks which actions are ready; the messages are sent from here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_core::model::status::history::{self, TransitionKey};
use crm_core::transition::{ABORT_ALL, Action, ActionId, ActionIx, ActionKind, Ending, Executor};
use crm_rules::actions::executor_of;

use super::input::pending;
use super::orders;
use crate::controller::cib::configuration::DEFAULT_TIMEOUT_MS;
use crate::controller::context::Context;
use crate::controller::fencing::same_purpose;
use crate::controller::outbox::Outbox;

/// How long the actions of an aborted transition may continue before the next plan is made without their results. Most
/// finish in this time, and then one plan is enough.
pub(super) const DRAIN_TIME: Duration = Duration::from_millis(200);
/// How long the remaining probes of an aborted transition may hold up the next plan.
const PROBING_TIME: Duration = Duration::from_secs(5);
/// The timeout of an action on a node that is not a member.
const ABSENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A graph that is being executed.
#[derive(Clone, Debug)]
struct Transition {
    executor: Executor,
    number: u64,
    /// Some of its actions are left to a later transition.
    is_reduced: bool,
    /// When each action that awaits a result times out.
    deadlines: BTreeMap<ActionIx, Duration>,
    /// Until when it may start its remaining probes, if it was aborted because a probe has found a resource active.
    probes_until: Option<Duration>,
    /// When it began to drain. Only the current transition drains.
    draining_since: Option<Duration>,
}

impl Transition {
    fn in_flight(&self) -> impl Iterator<Item = (ActionIx, &Action)> {
        let graph = self.executor.graph();
        self.executor.in_flight().filter_map(|index| Some((index, graph.get(index)?)))
    }

    fn wake_at(&self) -> Option<Duration> {
        let drained_at = self.draining_since.map(|since| since + DRAIN_TIME);
        self.deadlines.values().copied().chain(self.probes_until).chain(drained_at).min()
    }

    fn finish(&mut self, index: ActionIx, ending: Ending) {
        self.deadlines.remove(&index);
        self.executor.finish(index, ending);
    }

    /// Ends the selected actions in flight. Returns whether there were any.
    fn finish_matching(&mut self, is_selected: impl Fn(&Action) -> bool, ending: Ending) -> bool {
        let selected: Vec<ActionIx> = self
            .in_flight()
            .filter(|(_, action)| is_selected(action))
            .map(|(index, _)| index)
            .collect();

        for &index in &selected {
            self.finish(index, ending);
        }
        !selected.is_empty()
    }

    /// Stops waiting for fencing actions. The `fencing` component completes them by itself after an abort, and the next
    /// plan finds them running.
    fn abandon_fencing(&mut self) {
        self.executor.abandon(|action| action.operation == "stonith");

        let in_flight: BTreeSet<ActionIx> = self.executor.in_flight().collect();
        self.deadlines.retain(|index, _| in_flight.contains(index));
    }

    /// Starts no more probes once [`PROBING_TIME`] has passed.
    fn expire_probing(&mut self, now: Duration) {
        let has_expired = self.probes_until.take_if(|until| now >= *until).is_some();
        if has_expired {
            // The transition is aborted already, except for its probes. This aborts those too.
            self.executor.abort(ABORT_ALL, "the probes take long");
        }
    }

    /// Lets an aborted transition drain. Returns whether its actions have had their time to finish.
    fn drain(&mut self, now: Duration) -> bool {
        if self.executor.aborted().is_none() {
            return false;
        }
        // Draining begins only when the probes that were exempt from the abort have started.
        if self.executor.has_spared_probes() {
            return false;
        }

        let draining_since = *self.draining_since.get_or_insert(now);
        now >= draining_since + DRAIN_TIME
    }

    /// Stops the timers that only the current transition has.
    fn become_tail(&mut self) {
        self.probes_until = None;
        self.draining_since = None;
    }

    /// Aborts the transition after a change of the membership, and fails its actions in flight, because their orders
    /// may have been lost in that change.
    ///
    /// `running` has the operations that the status shows as pending, by transition number and action. If one of those
    /// belongs to a clone with `notify=true`, this transition keeps waiting for its result, because the next plan would
    /// not send the notifications that follow it.
    fn abort_after_view(&mut self, cx: &Context, running: &BTreeSet<(u64, ActionId)>) {
        let number = self.number;
        let needs_notification = |action: &Action| {
            running.contains(&(number, action.id))
                && !action.is_probe()
                && action.meta("notify") == Some("true")
        };

        self.executor.abort(ABORT_ALL, "the membership has changed");
        self.finish_matching(|action| !needs_notification(action), Ending::Failed);
        // Notifications start despite the abort, but must not be sent to a member that has gone.
        self.executor.withhold(|action| is_operation_on_absent_member(cx, action));
    }
}

/// How a transition has ended.
#[derive(Clone)]
pub(super) struct Ended {
    pub(super) number: u64,
    pub(super) completed_actions: usize,
    total_actions: usize,
    /// Some of its actions were left to a later transition.
    pub(super) is_reduced: bool,
    pub(super) abort_reason: Option<String>,
}

impl Ended {
    /// Whether actions are left although the transition was neither aborted nor reduced.
    pub(super) fn has_failed(&self) -> bool {
        self.abort_reason.is_none()
            && self.completed_actions < self.total_actions
            && !self.is_reduced
    }

    /// The line for the event history.
    pub(super) fn description(&self) -> String {
        let number = self.number;
        let progress = format!("{} of {}", self.completed_actions, self.total_actions);

        if let Some(reason) = &self.abort_reason {
            format!("transition {number} ended early ({progress}): {reason}")
        } else if self.has_failed() {
            format!("transition {number} could not be finished: {progress} actions")
        } else {
            format!("transition {number} is complete")
        }
    }
}

/// An action whose inputs are complete.
#[derive(Debug)]
struct ReadyAction {
    /// The number of its transition.
    transition: u64,
    index: ActionIx,
    action: Action,
}

/// The state of an action right after its start.
#[derive(Clone, Copy)]
enum Started {
    Finished(Ending),
    AwaitsResult { timeout: Duration },
}

/// One pass of starting all actions that are ready.
#[derive(Debug)]
pub struct Round {
    load_limits: BTreeMap<String, usize>,
    ready: VecDeque<ReadyAction>,
    /// The executors have to be asked for ready actions: at first, and whenever an action has completed at once.
    may_have_more: bool,
}

impl Round {
    /// `load_limits`: how many operations each busy node accepts at a time.
    pub fn new(load_limits: BTreeMap<String, usize>) -> Round {
        Round { load_limits, ready: VecDeque::new(), may_have_more: true }
    }
}

/// The current transition, and what is left of earlier ones.
#[derive(Clone, Debug, Default)]
pub(super) struct Transitions {
    current: Option<Transition>,
    /// Aborted transitions whose last operations are still running.
    tails: Vec<Transition>,
}

impl Transitions {
    fn iter(&self) -> impl Iterator<Item = &Transition> {
        self.current.iter().chain(&self.tails)
    }

    fn iter_mut(&mut self) -> impl Iterator<Item = &mut Transition> {
        self.current.iter_mut().chain(&mut self.tails)
    }

    fn numbered(&mut self, number: u64) -> Option<&mut Transition> {
        self.iter_mut().find(|transition| transition.number == number)
    }

    /// Whether there is neither a current transition nor a tail.
    pub(super) fn is_empty(&self) -> bool {
        self.current.is_none() && self.tails.is_empty()
    }

    pub(super) fn has_current(&self) -> bool {
        self.current.is_some()
    }

    /// Whether there is a current transition that has not been aborted.
    pub(super) fn is_progressing(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.executor.aborted().is_none())
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.iter().filter_map(Transition::wake_at).min()
    }

    /// Whether a transition key belongs to one of these transitions.
    pub(super) fn owns(&self, cx: &Context, key: &str) -> bool {
        let Some(key) = parse_own_key(cx, key) else { return false };
        self.iter().any(|transition| transition.number == key.transition)
    }

    /// The resources that the tails are working on, without instance numbers.
    pub(super) fn tail_resources(&self) -> impl Iterator<Item = String> + '_ {
        self.tails
            .iter()
            .flat_map(Transition::in_flight)
            .filter_map(|(_, action)| action.resource.as_ref())
            .map(|resource| history::base(&resource.id).to_string())
    }

    /// The action in flight that unfences a node.
    pub(super) fn unfencing_of(&self, target: &str) -> Option<&Action> {
        let current = self.current.as_ref()?;
        let mut actions = current.in_flight().map(|(_, action)| action);
        actions.find(|action| is_fencing(action, target, "on"))
    }

    /// Makes a new transition the current one.
    pub(super) fn begin(&mut self, executor: Executor, number: u64, is_reduced: bool) {
        self.current = Some(Transition {
            executor,
            number,
            is_reduced,
            deadlines: BTreeMap::new(),
            probes_until: None,
            draining_since: None,
        });
    }

    /// Aborts the current transition, if there is one.
    pub(super) fn abort(&mut self, reason: &str) {
        let Some(current) = &mut self.current else { return };
        current.executor.abort(ABORT_ALL, reason);
        current.abandon_fencing();
    }

    /// Aborts all transitions after a change of the membership. Those that still have clone notifications to send after
    /// a running operation continue as tails, and the others are dropped.
    pub(super) fn after_view(self, cx: &Context) -> Transitions {
        // This daemon's pending operations, by transition number and action.
        let running: BTreeSet<(u64, ActionId)> = pending(cx)
            .filter_map(|(_, _, operation)| parse_own_key(cx, operation.transition_key()?))
            .map(|key| (key.transition, ActionId(key.action)))
            .collect();

        let mut tails = Vec::new();
        for mut transition in self.current.into_iter().chain(self.tails) {
            transition.abort_after_view(cx, &running);
            transition.become_tail();

            let is_running = transition.in_flight().next().is_some();
            if is_running {
                tails.push(transition);
            }
        }
        Transitions { current: None, tails }
    }

    /// Handles a probe that has found its resource active. The plan has assumed the opposite, so the current transition
    /// is aborted. Its other probes continue for at most [`PROBING_TIME`], so that the next plan knows their results
    /// too.
    pub(super) fn on_discovery(&mut self, cx: &Context, key: &str, reason: &str) {
        if let Some(current) = &mut self.current {
            current.executor.abort_except_probes(reason);
            current.abandon_fencing();
            if current.executor.has_spared_probes() {
                current.probes_until.get_or_insert(cx.now.mono + PROBING_TIME);
            }
        }

        // The probe itself may belong to a tail.
        self.finish(cx, key, Ending::Discovery);
    }

    /// Starts the actions that are ready, up to the next fencing action, which is returned for the caller to start.
    /// Returns none when the round is complete.
    pub(super) fn start_actions(
        &mut self,
        cx: &Context,
        round: &mut Round,
        out: &mut Outbox,
    ) -> Option<Action> {
        loop {
            while let Some(ready) = round.ready.pop_front() {
                let action = &ready.action;
                if action.kind == ActionKind::CrmEvent && action.operation == "stonith" {
                    return Some(ready.action);
                }

                let is_finished = self.start(cx, &ready, out);
                round.may_have_more |= is_finished;
            }

            if !round.may_have_more {
                return None;
            }
            round.may_have_more = false;
            self.queue_ready_actions(round);
        }
    }

    fn queue_ready_actions(&mut self, round: &mut Round) {
        for transition in self.iter_mut() {
            transition.executor.set_node_limits(round.load_limits.clone());

            for index in transition.executor.start_ready() {
                if let Some(action) = transition.executor.graph().get(index).cloned() {
                    round.ready.push_back(ReadyAction {
                        transition: transition.number,
                        index,
                        action,
                    });
                }
            }
        }
    }

    /// Starts one action. Returns whether it has finished already.
    fn start(&mut self, cx: &Context, ready: &ReadyAction, out: &mut Outbox) -> bool {
        let started = self.dispatch(cx, ready, out);
        let Some(transition) = self.numbered(ready.transition) else { return false };

        match started {
            Started::Finished(ending) => {
                transition.finish(ready.index, ending);
                true
            }
            Started::AwaitsResult { timeout } => {
                transition.deadlines.insert(ready.index, cx.now.mono + timeout);
                false
            }
        }
    }

    /// Sends the message for an action, and decides whether and how long its result is awaited.
    fn dispatch(&self, cx: &Context, ready: &ReadyAction, out: &mut Outbox) -> Started {
        let action = &ready.action;
        if is_operation_on_absent_member(cx, action) {
            // The plan was made from a status that did not show yet that the node has left. No order is sent, and the
            // timeout leads to a new plan.
            return Started::AwaitsResult { timeout: ABSENT_TIMEOUT };
        }

        let current_graph = self.current.as_ref().map(|current| current.executor.graph());
        if !orders::send(cx, ready.transition, action, current_graph, out) {
            return Started::Finished(Ending::Failed);
        }
        // No result is awaited if the graph does not ask for one, or if the first run of a monitor is delayed.
        if action.is_confirmed_at_once() || orders::is_postponed(action) {
            return Started::Finished(Ending::Done);
        }

        let timeout_ms =
            action.timeout_ms().unwrap_or(DEFAULT_TIMEOUT_MS) + action.start_delay_ms();
        let timeout = Duration::from_millis(timeout_ms) + cx.properties().cluster_delay();
        Started::AwaitsResult { timeout }
    }

    /// The transition and the action that a transition key names.
    fn find(&mut self, cx: &Context, key: &str) -> Option<(&mut Transition, ActionIx)> {
        let key = parse_own_key(cx, key)?;
        let transition = self.numbered(key.transition)?;
        let index = transition.executor.graph().find(ActionId(key.action))?;
        Some((transition, index))
    }

    /// Ends the action that a transition key names, if there is one.
    pub(super) fn finish(&mut self, cx: &Context, key: &str, ending: Ending) {
        if let Some((transition, index)) = self.find(cx, key) {
            transition.finish(index, ending);
        }
    }

    /// Ends the action that a result belongs to. Returns whether the current transition was waiting for it.
    ///
    /// If the action has failed, `failure` is the reason with which its transition is aborted.
    pub(super) fn on_result(&mut self, cx: &Context, key: &str, failure: Option<&str>) -> bool {
        let current_number = self.current.as_ref().map(|current| current.number);
        let Some((transition, index)) = self.find(cx, key) else { return false };
        let awaits_result = transition.deadlines.contains_key(&index);
        if !awaits_result {
            return false;
        }

        if let Some(reason) = failure {
            transition.executor.abort(ABORT_ALL, reason);
            transition.finish(index, Ending::Unexpected);
        } else {
            transition.finish(index, Ending::Done);
        }
        current_number == Some(transition.number)
    }

    /// Fails the recurring actions of a resource on a node, whose results will not come. Returns whether there were
    /// any. A `cancel` has the interval of the monitor that it cancels, but does not recur itself.
    pub(super) fn fail_recurring(&mut self, node: &str, resource_id: &str) -> bool {
        self.fail_matching(|action| {
            is_operation_on(action, node)
                && action.operation != "cancel"
                && action.resource.as_ref().is_some_and(|resource| resource.id == resource_id)
                && action.interval_ms() > 0
        })
    }

    /// Fails all operations on a remote node, whose results will not come. Returns whether there were any.
    pub(super) fn fail_operations_on(&mut self, node: &str) -> bool {
        self.fail_matching(|action| is_operation_on(action, node))
    }

    /// Fails the selected actions in flight, in all transitions. Returns whether there were any.
    fn fail_matching(&mut self, is_selected: impl Fn(&Action) -> bool) -> bool {
        let mut has_failed_any = false;
        for transition in self.iter_mut() {
            has_failed_any |= transition.finish_matching(&is_selected, Ending::Failed);
        }
        has_failed_any
    }

    /// Ends the fencing actions of the current transition for a target. Returns whether there were any.
    pub(super) fn finish_fencing(
        &mut self,
        target: &str,
        fence_action: &str,
        ending: Ending,
    ) -> bool {
        let Some(current) = &mut self.current else { return false };
        current.finish_matching(|action| is_fencing(action, target, fence_action), ending)
    }

    /// Fails and returns the actions whose results have not arrived in time.
    pub(super) fn fail_late_actions(&mut self, now: Duration) -> Vec<Action> {
        let mut late_actions = Vec::new();
        for transition in self.iter_mut() {
            let expired: Vec<ActionIx> = transition
                .deadlines
                .iter()
                .filter(|(_, deadline)| now >= **deadline)
                .map(|(&index, _)| index)
                .collect();

            for index in expired {
                if let Some(action) = transition.executor.graph().get(index) {
                    late_actions.push(action.clone());
                }
                transition.finish(index, Ending::Failed);
            }
        }
        late_actions
    }

    /// Removes the tails that have finished. Returns whether there were any.
    pub(super) fn drop_finished_tails(&mut self) -> bool {
        let count_before = self.tails.len();
        self.tails.retain(|tail| !tail.executor.is_finished());
        self.tails.len() < count_before
    }

    /// Ends the current transition if it has finished, or was aborted and has had its time to drain. What is still
    /// running continues as a tail.
    pub(super) fn end_current(&mut self, now: Duration) -> Option<Ended> {
        let current = self.current.as_mut()?;
        current.expire_probing(now);
        let is_drained = current.drain(now);
        let has_ended = is_drained || current.executor.is_finished();
        if !has_ended {
            return None;
        }

        let mut transition = self.current.take()?;
        let (completed_actions, total_actions) = transition.executor.progress();
        let ended = Ended {
            number: transition.number,
            completed_actions,
            total_actions,
            is_reduced: transition.is_reduced,
            abort_reason: transition.executor.aborted().map(|abort| abort.reason.clone()),
        };

        if !transition.executor.is_finished() {
            transition.become_tail();
            self.tails.push(transition);
        }
        Some(ended)
    }
}

/// Whether an action does `fence_action` (`on`, `off` or `reboot`) to `target`. `off` and `reboot` count as the same.
fn is_fencing(action: &Action, target: &str, fence_action: &str) -> bool {
    action.operation == "stonith"
        && action.node.as_ref().is_some_and(|node| node.name == target)
        && same_purpose(action.meta("stonith_action").unwrap_or("reboot"), fence_action)
}

/// Whether an action is a resource operation on the node with this name.
fn is_operation_on(action: &Action, name: &str) -> bool {
    action.kind == ActionKind::RscOp && action.node.as_ref().is_some_and(|node| node.name == name)
}

/// Whether an action is a resource operation, and the node that has to execute it is not a member. For an operation on
/// a remote node, that is the node which runs the connection.
fn is_operation_on_absent_member(cx: &Context, action: &Action) -> bool {
    action.kind == ActionKind::RscOp
        && executor_of(action).is_some_and(|node| !cx.is_member_named(node))
}

/// Parses a transition key, if this daemon has issued it.
fn parse_own_key(cx: &Context, key: &str) -> Option<TransitionKey> {
    TransitionKey::parse(key).filter(|key| key.coordinator == cx.settings().incarnation)
}
