//! Executing transitions: orders to the nodes, and what their results mean for the graph.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_core::model::status::history::{self, TransitionKey};
use crm_core::scheduler::digest::recorded;
use crm_core::scheduler::model::Table;
use crm_core::transition::{ABORT_ALL, Action, ActionId, ActionIx, ActionKind, Ending, Executor};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Agent, Forget, Order};
use crm_rules::actions::executor_of;

use super::input::pending;
use super::remote;
use crate::controller::cib::calls::Host;
use crate::controller::cib::configuration::DEFAULT_TIMEOUT_MS;
use crate::controller::context::Context;
use crate::controller::fencing::same_purpose;
use crate::controller::outbox::Outbox;

/// How long the actions of an aborted transition may continue before the next plan is made without their results. Most
/// finish in this time, and then one plan is enough.
pub(super) const DRAIN: Duration = Duration::from_millis(200);
/// How long the remaining probes of an aborted transition may hold up the next plan.
const PROBING: Duration = Duration::from_secs(5);
/// How long an action on a node that is not a member is waited for.
const ABSENT_TIMEOUT: Duration = Duration::from_secs(1);
/// More productive transitions than this within the window count as a loop (D7).
const LOOP_COUNT: usize = 100;
const LOOP_WINDOW: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
struct Transition {
    executor: Executor,
    number: u64,
    /// Some of its actions are left to a later transition.
    is_reduced: bool,
    deadlines: BTreeMap<ActionIx, Duration>,
    /// Until when it may start probes although it is aborted.
    probes_until: Option<Duration>,
    /// Since when it has been aborted and starts nothing more, while it is the current one.
    draining_since: Option<Duration>,
}

impl Transition {
    fn in_flight(&self) -> impl Iterator<Item = (ActionIx, &Action)> {
        self.executor.in_flight().filter_map(|ix| Some((ix, self.executor.graph().get(ix)?)))
    }

    fn finish(&mut self, ix: ActionIx, ending: Ending) {
        self.deadlines.remove(&ix);
        self.executor.finish(ix, ending);
    }

    /// Fencing jobs continue by themselves after an abort, and the next plan finds them running.
    fn abandon_fencing(&mut self) {
        self.executor.abandon(|action| action.operation == "stonith");
        let in_flight: BTreeSet<_> = self.executor.in_flight().collect();
        self.deadlines.retain(|ix, _| in_flight.contains(ix));
    }

    /// Whether it is aborted, and its actions have had their time to finish.
    fn is_drained(&mut self, now: Duration) -> bool {
        if self.probes_until.take_if(|at| now >= *at).is_some() {
            self.executor.abort(ABORT_ALL, "the probes take long");
        }
        self.executor.aborted().is_some()
            && !self.executor.has_spared_probes()
            && now >= *self.draining_since.get_or_insert(now) + DRAIN
    }

    /// Ends the selected actions in flight. Returns whether there were any.
    fn finish_all(&mut self, is_selected: impl Fn(&Action) -> bool, ending: Ending) -> bool {
        let selected: Vec<ActionIx> =
            self.in_flight().filter(|(_, action)| is_selected(action)).map(|(ix, _)| ix).collect();
        selected.iter().for_each(|ix| self.finish(*ix, ending));
        !selected.is_empty()
    }
}

/// Whether an action fences or unfences `target`, as `purpose` does.
fn is_fencing(action: &Action, target: &str, purpose: &str) -> bool {
    action.operation == "stonith"
        && action.node.as_ref().is_some_and(|node| node.name == target)
        && same_purpose(action.meta("stonith_action").unwrap_or("reboot"), purpose)
}

/// How a transition has ended.
#[derive(Clone)]
pub(super) struct Ended {
    pub(super) number: u64,
    pub(super) complete: usize,
    pub(super) all: usize,
    pub(super) is_reduced: bool,
    pub(super) abort_reason: Option<String>,
}

/// One pass of starting all actions that are ready.
#[derive(Debug)]
pub struct Round {
    load_limits: BTreeMap<String, usize>,
    /// Actions to start, with the numbers of their transitions.
    ready: VecDeque<(u64, ActionIx, Action)>,
    /// An action has completed at once, so others may have become ready.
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
    /// When the latest productive transitions ended.
    productive: VecDeque<Duration>,
}

impl Transitions {
    fn all(&self) -> impl Iterator<Item = &Transition> {
        self.current.iter().chain(&self.tails)
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Transition> {
        self.current.iter_mut().chain(&mut self.tails)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    pub(super) fn has_current(&self) -> bool {
        self.current.is_some()
    }

    /// Whether there is a current transition that has not been aborted.
    pub(super) fn is_progressing(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.executor.aborted().is_none())
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.all()
            .flat_map(|t| {
                let drained = t.draining_since.map(|at| at + DRAIN);
                t.deadlines.values().copied().chain(t.probes_until).chain(drained)
            })
            .min()
    }

    /// Whether a transition key belongs to one of these transitions.
    pub(super) fn owns(&self, cx: &Context, key: &str) -> bool {
        own_key(cx, key).is_some_and(|key| self.all().any(|t| t.number == key.transition))
    }

    /// The resources that the tails are working on, without instance numbers.
    pub(super) fn tail_resources(&self) -> impl Iterator<Item = String> + '_ {
        let actions = self.tails.iter().flat_map(Transition::in_flight);
        actions.filter_map(|(_, action)| {
            Some(history::base(&action.resource.as_ref()?.id).to_string())
        })
    }

    /// The action in flight that unfences a node.
    pub(super) fn unfencing_of(&self, target: &str) -> Option<&Action> {
        self.current
            .as_ref()?
            .in_flight()
            .map(|(_, action)| action)
            .find(|action| is_fencing(action, target, "on"))
    }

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

    /// Starts no further action of the current transition.
    pub(super) fn abort(&mut self, reason: &str) {
        let Some(current) = &mut self.current else { return };
        current.executor.abort(ABORT_ALL, reason);
        current.abandon_fencing();
    }

    /// What is left after a change of the view: the transitions with a pending operation that the instances of a clone
    /// have to be notified of. They continue as tails. Any other action in flight may have been dropped with its ring.
    pub(super) fn after_view(self, cx: &Context) -> Transitions {
        let running: BTreeSet<(u64, ActionId)> = pending(cx)
            .filter_map(|(_, _, op)| own_key(cx, op.transition_key()?))
            .map(|key| (key.transition, ActionId(key.action)))
            .collect();
        let keep = |mut transition: Transition| {
            let number = transition.number;
            let is_awaited = |action: &Action| {
                running.contains(&(number, action.id))
                    && !action.is_probe()
                    && action.meta("notify") == Some("true")
            };
            transition.executor.abort(ABORT_ALL, "the membership has changed");
            transition.finish_all(|action| !is_awaited(action), Ending::Failed);
            transition.executor.withhold(|action| {
                action.kind == ActionKind::RscOp
                    && executor_of(action).is_some_and(|node| !cx.is_member_named(node))
            });
            (transition.probes_until, transition.draining_since) = (None, None);
            let is_running = transition.in_flight().next().is_some();
            is_running.then_some(transition)
        };
        let tails = self.current.into_iter().chain(self.tails).filter_map(keep).collect();
        Transitions { tails, ..Transitions::default() }
    }

    /// The probe with this key has found its resource active. That aborts the current transition, except for its other probes.
    pub(super) fn on_discovery(&mut self, cx: &Context, key: &str, reason: &str) {
        if let Some(current) = &mut self.current {
            current.executor.abort_except_probes(reason);
            current.abandon_fencing();
            if current.executor.has_spared_probes() {
                current.probes_until.get_or_insert(cx.now.mono + PROBING);
            }
        }
        self.finish(cx, key, Ending::Discovery);
    }

    pub(super) fn start_actions(
        &mut self,
        cx: &Context,
        round: &mut Round,
        out: &mut Outbox,
    ) -> Option<Action> {
        loop {
            while let Some((number, ix, action)) = round.ready.pop_front() {
                if action.kind == ActionKind::CrmEvent && action.operation == "stonith" {
                    return Some(action);
                }
                round.may_have_more |= self.start(cx, number, ix, &action, out);
            }
            if !std::mem::take(&mut round.may_have_more) {
                return None;
            }
            for transition in self.all_mut() {
                transition.executor.set_rooms(round.load_limits.clone());
                for ix in transition.executor.start_ready() {
                    let action = transition.executor.graph().get(ix).cloned();
                    round.ready.extend(action.map(|action| (transition.number, ix, action)));
                }
            }
        }
    }

    /// Starts one action. Returns whether it is complete already.
    fn start(
        &mut self,
        cx: &Context,
        number: u64,
        ix: ActionIx,
        action: &Action,
        out: &mut Outbox,
    ) -> bool {
        let is_absent = executor_of(action).is_some_and(|node| !cx.is_member_named(node));
        let outcome = if is_absent && action.kind == ActionKind::RscOp {
            // The status is behind the membership. The timeout leads to a new plan.
            Err(ABSENT_TIMEOUT)
        } else if !self.send(cx, number, action, out) {
            Ok(Ending::Failed)
        } else if action.is_confirmed_at_once() || is_postponed(action) {
            Ok(Ending::Done)
        } else {
            let timeout =
                action.timeout_ms().unwrap_or(DEFAULT_TIMEOUT_MS) + action.start_delay_ms();
            Err(Duration::from_millis(timeout) + cx.properties().cluster_delay())
        };
        let Some(transition) = self.all_mut().find(|t| t.number == number) else { return false };
        match outcome {
            Ok(ending) => transition.finish(ix, ending),
            Err(timeout) => _ = transition.deadlines.insert(ix, cx.now.mono + timeout),
        }
        outcome.is_ok()
    }

    /// Sends the message for an action, if it needs one. Returns false if the action cannot be executed.
    fn send(&self, cx: &Context, number: u64, action: &Action, out: &mut Outbox) -> bool {
        let key = TransitionKey {
            action: action.id.0,
            transition: number,
            target_rc: action.expected_rc(),
            coordinator: cx.settings().incarnation.clone(),
        };
        let message = match (action.kind, action.operation.as_str()) {
            (ActionKind::Pseudo, _) => return true,
            (ActionKind::CrmEvent, remote::ANNOUNCE) => {
                remote::announce(cx, action, out);
                return true;
            }
            (ActionKind::CrmEvent, "clear_failcount") => {
                cleanup(action, &key, true).map(Body::Forget)
            }
            (ActionKind::CibEvent, _) => cleanup(action, &key, false).map(Body::Forget),
            (ActionKind::CrmEvent | ActionKind::RscOp, _) => {
                let order = order(cx, action, &key, self.fail_count(action));
                if order.is_none() {
                    out.warn(format!("{} cannot be executed: no such node", action.key));
                }
                if is_postponed(action) && order.as_ref().is_some_and(|it| is_waiting(cx, it)) {
                    return true;
                }
                order.map(Body::Order)
            }
        };
        message.map(|message| out.send(message)).is_some()
    }

    /// What a failure of an action does to the fail count: `++`, a fixed value, or nothing if empty.
    fn fail_count(&self, action: &Action) -> String {
        let settings = || {
            self.current.as_ref().map(|t| t.executor.graph().settings.clone()).unwrap_or_default()
        };
        let count = match (action.operation.as_str(), action.interval_ms()) {
            ("start", _) => settings().failed_start_offset,
            ("stop", _) => settings().failed_stop_offset,
            ("promote" | "demote", _) => "++".into(),
            ("notify" | "cancel" | "delete", _) | (_, 0) => String::new(),
            _ => "++".into(),
        };
        if count == "1" { "++".into() } else { count }
    }

    /// The transition and the action that a key names.
    fn find(&mut self, cx: &Context, key: &str) -> Option<(&mut Transition, ActionIx)> {
        let key = own_key(cx, key)?;
        let transition = self.all_mut().find(|t| t.number == key.transition)?;
        let ix = transition.executor.graph().find(ActionId(key.action))?;
        Some((transition, ix))
    }

    pub(super) fn finish(&mut self, cx: &Context, key: &str, ending: Ending) {
        if let Some((transition, ix)) = self.find(cx, key) {
            transition.finish(ix, ending);
        }
    }

    /// Ends the action that a result belongs to. Returns whether the current transition was waiting for it.
    pub(super) fn on_result(&mut self, cx: &Context, key: &str, failure: Option<&String>) -> bool {
        let current = self.current.as_ref().map(|current| current.number);
        let Some((transition, ix)) =
            self.find(cx, key).filter(|(t, ix)| t.deadlines.contains_key(ix))
        else {
            return false;
        };
        if let Some(reason) = failure {
            transition.executor.abort(ABORT_ALL, reason);
        }
        transition.finish(ix, if failure.is_some() { Ending::Unexpected } else { Ending::Done });
        current == Some(transition.number)
    }

    /// Fails the recurring actions of a resource on a node, whose results will not come. Returns whether there were any.
    pub(super) fn fail_recurring(&mut self, node: &str, resource: &str) -> bool {
        let is_selected = |action: &Action| {
            action.kind == ActionKind::RscOp
                && action.operation != "cancel"
                && action.resource.as_ref().is_some_and(|r| r.id == resource)
                && action.node.as_ref().is_some_and(|n| n.name == node)
                && action.interval_ms() > 0
        };
        let mut any = false;
        self.all_mut()
            .for_each(|transition| any |= transition.finish_all(is_selected, Ending::Failed));
        any
    }

    /// Fails all operations on a remote node, whose results will not come. Returns whether there were any.
    pub(super) fn fail_operations_on(&mut self, node: &str) -> bool {
        let is_selected = |action: &Action| {
            action.kind == ActionKind::RscOp && action.node.as_ref().is_some_and(|n| n.name == node)
        };
        self.all_mut().fold(false, |any, t| t.finish_all(is_selected, Ending::Failed) | any)
    }

    /// Ends the fencing actions of the current transition for a target. Returns whether there were any.
    pub(super) fn finish_fencing(&mut self, target: &str, purpose: &str, ending: Ending) -> bool {
        self.current.as_mut().is_some_and(|current| {
            current.finish_all(|action| is_fencing(action, target, purpose), ending)
        })
    }

    /// Fails and returns the actions whose results have not arrived in time.
    pub(super) fn fail_late_actions(&mut self, now: Duration) -> Vec<Action> {
        let mut late = Vec::new();
        for transition in self.all_mut() {
            let expired = transition.deadlines.iter().filter(|(_, at)| now >= **at);
            for ix in expired.map(|(&ix, _)| ix).collect::<Vec<_>>() {
                late.extend(transition.executor.graph().get(ix).cloned());
                transition.finish(ix, Ending::Failed);
            }
        }
        late
    }

    /// Returns whether any tail has finished.
    pub(super) fn drop_finished_tails(&mut self) -> bool {
        let before = self.tails.len();
        self.tails.retain(|tail| !tail.executor.is_over());
        self.tails.len() < before
    }

    /// Ends the current transition if it has finished, or was aborted and has not drained in time. What is still running
    /// continues as a tail.
    pub(super) fn end_current(&mut self, now: Duration) -> Option<Ended> {
        let mut ended = self.current.take_if(|it| it.is_drained(now) || it.executor.is_over())?;
        let (complete, all) = ended.executor.progress();
        let abort_reason = ended.executor.aborted().map(|abort| abort.reason.clone());
        let summary = Ended {
            number: ended.number,
            complete,
            all,
            is_reduced: ended.is_reduced,
            abort_reason,
        };
        if !ended.executor.is_over() {
            (ended.probes_until, ended.draining_since) = (None, None);
            self.tails.push(ended);
        }
        Some(summary)
    }

    /// Counts a transition that has completed some action. Returns whether transitions are looping.
    pub(super) fn note_productive(&mut self, now: Duration) -> bool {
        self.productive.push_back(now);
        let is_loop = self.productive.len() > LOOP_COUNT
            && self
                .productive
                .pop_front()
                .is_some_and(|first| now.saturating_sub(first) < LOOP_WINDOW);
        if is_loop {
            self.productive.clear();
        }
        is_loop
    }
}

/// Whether the first run of a recurring action is delayed. Nothing waits for it, because that may take a day.
fn is_postponed(action: &Action) -> bool {
    action.is_recurring() && action.start_delay_ms() > 0
}

/// Whether the same operation is already waiting for its first run. Every plan repeats it until then, and a new order
/// would begin the delay anew.
fn is_waiting(cx: &Context, order: &Order) -> bool {
    let host = Host::of(NodeId(order.node), &order.remote);
    history::pending(cx.document(), &host)
        .any(|(_, op)| op.key() == Some(&order.operation_key) && op.digest() == Some(&order.digest))
}

/// Parses a transition key, if this daemon has issued it.
fn own_key(cx: &Context, key: &str) -> Option<TransitionKey> {
    TransitionKey::parse(key).filter(|key| key.coordinator == cx.settings().incarnation)
}

/// The message for an action that erases either fail counts or history.
fn cleanup(action: &Action, key: &TransitionKey, counts_only: bool) -> Option<Forget> {
    Some(Forget {
        resource: action.resource.as_ref()?.id.clone(),
        // An empty name would erase it on all nodes.
        node: action.node.as_ref()?.name.clone(),
        counts_only,
        history_only: !counts_only,
        key: key.to_string(),
        ..Forget::default()
    })
}

/// The name under which the resource of an action runs on a node. An instance of a clone that was globally unique keeps its
/// number until it stops, which the scheduler does not always know: as in Pacemaker, it would stop the wrong name forever.
fn running_name<'a>(cx: &'a Context, host: &Host, action: &'a Action) -> Option<&'a str> {
    let id = action.resource.as_ref()?.id.as_str();
    if action.meta("globally_unique") != Some("false") {
        return Some(id);
    }
    let own = history::resources(cx.document(), host).filter(|it| history::base(it.id()) == id);
    Some(own.filter(|it| it.is_active()).map(|it| it.id()).min().unwrap_or(id))
}

/// The order for an action; none if its node is unknown.
fn order(cx: &Context, action: &Action, key: &TransitionKey, count: String) -> Option<Order> {
    let node = cx.node_named(executor_of(action)?)?;
    let (resource, interval_ms) = (action.resource.as_ref(), action.interval_ms());
    let remote = remote::node_of(cx, action).unwrap_or_default();
    let name = running_name(cx, &Host::of(node, remote), action);
    let mut sent = Table::default();
    action.attributes.iter().for_each(|(n, v)| sent.set(n.as_str(), v.as_str()));
    let interval = u32::try_from(interval_ms).unwrap_or(u32::MAX);
    Some(Order {
        ring: cx.wire_ring(),
        node: node.0,
        remote: remote.into(),
        key: key.to_string(),
        resource: name.unwrap_or_default().into(),
        long_id: resource.and_then(|r| r.long_id.clone()).unwrap_or_default(),
        agent: resource.map(|r| Agent {
            class: r.agent.class.clone(),
            provider: r.agent.provider.clone().unwrap_or_default(),
            kind: r.agent.kind.clone(),
        }),
        operation: action.operation.clone(),
        operation_key: match name.filter(|_| history::is_recorded(&action.operation)) {
            // The graph's key has the number of an instance, which histories leave out.
            Some(name) => history::operation_key(name, &action.operation, interval_ms),
            None => action.key.clone(),
        },
        interval_ms: if action.operation == "cancel" { 0 } else { interval_ms },
        timeout_ms: action.timeout_ms().unwrap_or(DEFAULT_TIMEOUT_MS),
        start_delay_ms: action.start_delay_ms(),
        params: action.attributes.clone(),
        digest: recorded(&sent, interval, None, &[]).digest,
        count,
        time_ms: cx.now.wall_ms,
        shutdown_lock: action.shutdown_lock.unwrap_or(0),
    })
}
