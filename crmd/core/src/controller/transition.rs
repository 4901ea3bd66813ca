//! Carrying a transition out: orders to the nodes, and what their results mean for it.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::scheduler::digest::recorded;
use crm_core::scheduler::model::Table;
use crm_core::transition::{
    ABORT_ALL, Action, ActionId, ActionIx, ActionKind, Ending, Executor, Graph, Limits, Presence,
};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Agent, Forget, Order, Result as OpResult, Step};

use super::coordinator::{DRAIN, Duty, Urgency};
use super::history::{self, TransitionKey};
use super::status::{DEFAULT_TIMEOUT_MS, cluster_delay, property};
use super::wire::ring_to_wire;
use super::{Controller, Effect};

/// Actions in flight at a time unless `batch-limit` says otherwise.
const BATCH_LIMIT: usize = 256;
/// How long an action on a node that is not there is waited for.
const ABSENT_DELAY: Duration = Duration::from_secs(1);

/// A transition under way.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) executor: Executor,
    pub(super) number: u64,
    pub(super) deadlines: BTreeMap<ActionIx, Duration>,
    /// Since when nothing more of it is started, if so.
    pub(super) draining: Option<Duration>,
}

impl Running {
    pub(super) fn new(executor: Executor, number: u64) -> Running {
        Running { executor, number, deadlines: BTreeMap::new(), draining: None }
    }

    /// When time alone changes something.
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.deadlines.values().copied().chain(self.draining.map(|at| at + DRAIN)).min()
    }

    /// The resources that something is being done with, without instance numbers.
    pub(super) fn resources(&self) -> impl Iterator<Item = String> + '_ {
        let actions = self.executor.in_flight().filter_map(|ix| self.executor.graph().get(ix));
        actions.filter_map(|a| Some(history::base(&a.resource.as_ref()?.id).to_string()))
    }

    /// An action in flight has ended; false if it is none.
    fn finish(&mut self, ix: ActionIx, ending: Ending) -> bool {
        self.deadlines.remove(&ix);
        self.executor.finish(ix, ending)
    }

    /// The fencing actions under way that concern `target` and switch it on, as `action` does or
    /// does not.
    pub(super) fn fencing<'a>(
        &'a self,
        target: &'a str,
        action: &'a str,
    ) -> impl Iterator<Item = (ActionIx, &'a Action)> {
        let graph = self.executor.graph();
        self.executor.in_flight().filter_map(|ix| Some((ix, graph.get(ix)?))).filter(
            move |(_, a)| {
                let wanted = a.meta("stonith_action").unwrap_or("reboot");
                a.operation == "stonith"
                    && a.node.as_ref().is_some_and(|n| n.name == target)
                    && (wanted == "on") == (action == "on")
            },
        )
    }
}

impl Duty {
    fn transition_mut(&mut self, number: u64) -> Option<&mut Running> {
        self.transitions_mut().find(|t| t.number == number)
    }

    /// The transition and the place in it that an order's key names.
    fn place(&mut self, key: &TransitionKey) -> Option<(&mut Running, ActionIx)> {
        let transition = self.transition_mut(key.transition)?;
        let ix = transition.executor.graph().find(ActionId(key.action))?;
        Some((transition, ix))
    }
}

impl Controller {
    /// Starts what may start now.
    pub(super) fn start_actions(&mut self) {
        let busy = self.busy_nodes();
        loop {
            let Some(duty) = &mut self.duty else { return };
            let mut started = Vec::new();
            for transition in duty.transitions_mut() {
                transition.executor.set_rooms(busy.clone());
                for ix in transition.executor.start_ready() {
                    let action = transition.executor.graph().get(ix).cloned();
                    started.extend(action.map(|action| (transition.number, ix, action)));
                }
            }
            let mut at_once = false;
            for (number, ix, action) in started {
                at_once |= self.initiate(number, ix, &action);
            }
            if !at_once {
                return;
            }
        }
    }

    /// Starts one action. True if it is complete already.
    fn initiate(&mut self, number: u64, ix: ActionIx, action: &Action) -> bool {
        let key = TransitionKey {
            action: action.id.0,
            transition: number,
            target_rc: action.expected_rc(),
            coordinator: self.settings.incarnation.clone(),
        };
        let absent = action.node.as_ref().is_some_and(|n| {
            let members = self.view.as_ref().map(|v| &v.members);
            !self.node_named(&n.name).is_some_and(|id| members.is_some_and(|m| m.contains(&id)))
        });
        if absent && action.kind == ActionKind::RscOp {
            // The status is behind the membership; after a moment the plan is made anew.
            let at = self.now.mono + ABSENT_DELAY;
            if let Some(transition) = self.duty.as_mut().and_then(|d| d.transition_mut(number)) {
                transition.deadlines.insert(ix, at);
            }
            return false;
        }
        let sent = match (action.kind, action.operation.as_str()) {
            (ActionKind::CrmEvent, "stonith") => {
                self.request_fencing(action);
                return false;
            }
            (ActionKind::CrmEvent, "clear_failcount") => self.order_forget(action, &key, true),
            (ActionKind::CibEvent, _) => self.order_forget(action, &key, false),
            (ActionKind::Pseudo, _) => true,
            (ActionKind::CrmEvent | ActionKind::RscOp, _) => self.give_order(action, &key),
        };
        let timeout = action.timeout_ms().unwrap_or(DEFAULT_TIMEOUT_MS) + action.start_delay_ms();
        let deadline =
            self.now.mono + Duration::from_millis(timeout) + cluster_delay(self.replica.cib());
        let Some(transition) = self.duty.as_mut().and_then(|d| d.transition_mut(number)) else {
            return false;
        };
        if !sent || action.is_confirmed_at_once() {
            transition.finish(ix, if sent { Ending::Done } else { Ending::Failed });
            return true;
        }
        transition.deadlines.insert(ix, deadline);
        false
    }

    fn order_forget(&mut self, action: &Action, key: &TransitionKey, counts: bool) -> bool {
        let Some(resource) = &action.resource else { return false };
        self.send(Body::Forget(Forget {
            resource: resource.id.clone(),
            node: action.node.as_ref().map(|n| n.name.clone()).unwrap_or_default(),
            counts_only: counts,
            history_only: !counts,
            key: key.to_string(),
            ..Forget::default()
        }));
        true
    }

    /// Sends an order; false if there is nobody to send it to.
    fn give_order(&mut self, action: &Action, key: &TransitionKey) -> bool {
        let Some(node) = action.node.as_ref().and_then(|n| self.node_named(&n.name)) else {
            let text = format!("{} cannot be executed: no such node", action.key);
            self.out.push(Effect::Warn(text));
            return false;
        };
        let settings = self.duty.as_ref().and_then(|d| d.running.as_ref());
        let offsets = settings.map(|r| r.executor.graph().settings.clone()).unwrap_or_default();
        let interval_ms = action.interval_ms();
        let mut sent = Table::default();
        action.attributes.iter().for_each(|(n, v)| sent.set(n.as_str(), v.as_str()));
        let interval = u32::try_from(interval_ms).unwrap_or(u32::MAX);
        let count = match (action.operation.as_str(), interval_ms) {
            ("start", _) => offsets.failed_start_offset,
            ("stop", _) => offsets.failed_stop_offset,
            ("promote" | "demote", _) => "++".into(),
            ("monitor", 0) | ("notify" | "cancel" | "delete", _) => String::new(),
            (_, ms) if ms > 0 => "++".into(),
            _ => String::new(),
        };
        let count = if count == "1" { "++".into() } else { count };
        let resource = action.resource.as_ref();
        let order = Order {
            ring: Some(ring_to_wire(self.ring())),
            node: node.0,
            key: key.to_string(),
            resource: resource.map(|r| r.id.clone()).unwrap_or_default(),
            long_id: resource.and_then(|r| r.long_id.clone()).unwrap_or_default(),
            agent: resource.map(|r| Agent {
                class: r.agent.class.clone(),
                provider: r.agent.provider.clone().unwrap_or_default(),
                kind: r.agent.kind.clone(),
            }),
            operation: action.operation.clone(),
            operation_key: match resource.filter(|_| history::is_recorded(&action.operation)) {
                // The graph's key has the number of an instance, which histories leave out.
                Some(r) => history::operation_key(&r.id, &action.operation, interval_ms),
                None => action.key.clone(),
            },
            interval_ms: if action.operation == "cancel" { 0 } else { interval_ms },
            timeout_ms: action.timeout_ms().unwrap_or(DEFAULT_TIMEOUT_MS),
            start_delay_ms: action.start_delay_ms(),
            params: action.attributes.clone(),
            digest: recorded(&sent, interval, None, &[]).digest,
            count,
            time_ms: self.now.wall_ms,
            shutdown_lock: action.shutdown_lock.unwrap_or(0),
        };
        self.send(Body::Order(order));
        true
    }

    /// Gives up actions whose results have not come in time.
    pub(super) fn expire_actions(&mut self) {
        let now = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        let mut late: Vec<Action> = Vec::new();
        for transition in duty.transitions_mut() {
            let over = transition.deadlines.iter().filter(|(_, at)| now >= **at);
            for ix in over.map(|(&ix, _)| ix).collect::<Vec<_>>() {
                late.extend(transition.executor.graph().get(ix).cloned());
                transition.finish(ix, Ending::Failed);
            }
        }
        if late.is_empty() {
            return;
        }
        let keys: Vec<&str> = late.iter().map(|a| a.key.as_str()).collect();
        self.out
            .push(Effect::Warn(format!("timed out waiting for the result of {}", keys.join(", "))));
        self.replan("an action has timed out");
        for action in late {
            let node = action.node.as_ref().and_then(|n| self.node_named(&n.name));
            if let (Some(node), Some(resource)) = (node, &action.resource) {
                self.end_unanswered(node, &resource.id);
            }
        }
    }

    /// Ends the transition under way if it is over, or if it was ended early and what it has begun
    /// takes long: that goes on beside the next one.
    pub(super) fn end_transitions(&mut self) {
        let now = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        if let Some(running) = duty.running.as_mut().filter(|r| r.executor.aborted().is_some()) {
            running.draining.get_or_insert(now);
        }
        let before = duty.tails.len();
        duty.tails.retain(|t| !t.executor.is_over());
        if duty.tails.len() < before {
            self.note_due(
                "the last operation of an earlier transition has finished",
                Urgency::Soon,
            );
        }
        let Some(duty) = &mut self.duty else { return };
        let is_over = |t: &mut Running| {
            t.executor.is_over() || t.draining.is_some_and(|since| now >= since + DRAIN)
        };
        let Some(mut done) = duty.running.take_if(is_over) else { return };
        let (complete, all) = done.executor.progress();
        let number = done.number;
        let (text, failed) = match done.executor.aborted() {
            None => (format!("transition {number} is complete"), complete < all),
            Some(abort) => {
                let reason = abort.reason.clone();
                (format!("transition {number} ended early ({complete} of {all}): {reason}"), false)
            }
        };
        if let Some(abort) = done.executor.aborted() {
            let reason = abort.reason.clone();
            self.note_due(&reason, Urgency::Now);
        }
        if failed {
            self.out.push(Effect::Warn(format!(
                "transition {number} could not be finished: {complete} of {all} actions"
            )));
        }
        if !done.executor.is_over()
            && let Some(duty) = &mut self.duty
        {
            done.draining = None;
            duty.tails.push(done);
        }
        if complete > 0 {
            self.watch_for_loops();
        }
        self.tell_step(Step { number, text, failed, ..Step::default() });
    }

    /// A result has been recorded: it completes an action of the transition under way, or it is
    /// news.
    pub(super) fn on_result(&mut self, result: &OpResult, failed: bool) {
        if self.duty.is_none() {
            return;
        }
        self.note_news_of(&result.resource);
        let reason = match history::is_discovery(result) {
            _ if !failed => format!("{} has a new result", result.operation_key),
            true => format!("{} was found running", result.resource),
            false => format!("{} failed", result.operation_key),
        };
        let key = TransitionKey::parse(&result.key);
        let key = key.filter(|k| k.coordinator == self.settings.incarnation);
        let current = self.duty.as_ref().and_then(|d| d.running.as_ref()).map(|r| r.number);
        let place = key.as_ref().and_then(|k| self.duty.as_mut()?.place(k));
        let expected = match place {
            Some((transition, ix)) if transition.deadlines.contains_key(&ix) => {
                if failed {
                    // Its own words would be that the probe has failed.
                    transition.executor.abort(ABORT_ALL, &reason);
                }
                transition.finish(ix, if failed { Ending::Failed } else { Ending::Done });
                current == Some(transition.number)
            }
            _ => false,
        };
        if failed || !expected {
            self.replan(&reason);
        }
    }

    /// An order was not taken: the plan behind it is out of date.
    pub(super) fn order_refused(&mut self, key: &str) {
        self.finish_at(key, Ending::Failed);
        self.replan("the daemon of a node is restarting");
        // Nothing has been done that could take time: the next plan would follow at once.
        self.watch_for_loops();
    }

    /// The recurring operations of a resource on a node have ended without a result: its history was
    /// forgotten, or an operation that changes its state was ordered. What the transition waits for
    /// of them will not come.
    pub(super) fn recurring_ended(&mut self, node: NodeId, resource: &str, reason: &str) {
        let name = self.name_of(node);
        let concerned = |a: &Action| {
            a.kind == ActionKind::RscOp
                && a.operation != "cancel"
                && a.interval_ms() > 0
                && a.resource.as_ref().is_some_and(|r| r.id == resource)
                && a.node.as_ref().is_some_and(|n| n.name == name)
        };
        let Some(duty) = &mut self.duty else { return };
        let mut any = false;
        for transition in duty.transitions_mut() {
            let graph = transition.executor.graph();
            let in_flight = transition.executor.in_flight();
            let ended: Vec<ActionIx> =
                in_flight.filter(|ix| graph.get(*ix).is_some_and(concerned)).collect();
            any |= !ended.is_empty();
            ended.into_iter().for_each(|ix| _ = transition.finish(ix, Ending::Failed));
        }
        if any {
            self.replan(reason);
        }
    }

    /// An action of ours has ended.
    fn finish_at(&mut self, key: &str, ending: Ending) {
        let Some(key) = TransitionKey::parse(key) else { return };
        if key.coordinator == self.settings.incarnation
            && let Some((transition, ix)) = self.duty.as_mut().and_then(|d| d.place(&key))
        {
            transition.finish(ix, ending);
        }
    }

    /// An action that only changes the document has been executed.
    pub(super) fn finish_by_key(&mut self, key: &str) {
        self.finish_at(key, Ending::Done);
        // What was forgotten had a part in the plan that made us forget it.
        self.note_due("the history has changed", Urgency::Later);
    }

    /// How far the transition under way has come.
    pub(super) fn transition_progress(&self) -> Option<(u64, usize, usize)> {
        let running = self.duty.as_ref()?.running.as_ref()?;
        let (done, _) = running.executor.progress();
        Some((running.number, done, running.executor.in_flight().count()))
    }

    /// Ends the fencing actions of the transition under way that concern `target`.
    pub(super) fn finish_fencing(&mut self, target: &str, action: &str, outcome: Ending) {
        let Some(running) = self.duty.as_mut().and_then(|d| d.running.as_mut()) else { return };
        let concerned: Vec<ActionIx> = running.fencing(target, action).map(|(ix, _)| ix).collect();
        for ix in concerned {
            running.executor.finish(ix, outcome);
        }
    }
}

/// What may be in flight at a time, from the cluster's options. Without `node-action-limit` the
/// executors of the nodes keep their own bounds.
pub(super) fn limits(cib: &Element) -> Limits {
    let number = |name: &str, without: usize| {
        let value = property(cib, name).and_then(|v| v.trim().parse().ok());
        value.filter(|n: &usize| *n > 0).unwrap_or(without)
    };
    Limits {
        all: number("batch-limit", BATCH_LIMIT),
        node: number("node-action-limit", usize::MAX),
        migrations: number("migration-limit", usize::MAX),
    }
}

/// A resource is promoted only when all its probes are done. The scheduler orders just starts after probes, as Pacemaker's
/// does, so it would promote a running instance beside a promoted one on a node whose daemon has only restarted.
pub(super) fn probe_before_promoting(mut graph: Graph) -> Graph {
    let mut probes: BTreeMap<&str, Vec<ActionIx>> = BTreeMap::new();
    let mut promotions = Vec::new();
    for (ix, action) in graph.included() {
        let Some(resource) = action.resource.as_ref().map(|r| history::base(&r.id)) else {
            continue;
        };
        match (action.operation.as_str(), action.interval_ms()) {
            ("monitor", 0) => probes.entry(resource).or_default().push(ix),
            ("promote", _) => promotions.push((resource, ix)),
            _ => {}
        }
    }
    let mut edges = Vec::new();
    for (resource, promotion) in promotions {
        edges.extend(probes.get(resource).into_iter().flatten().map(|probe| (*probe, promotion)));
    }
    for (probe, promotion) in edges {
        graph.order(probe, promotion, Presence::Trigger);
    }
    graph
}

/// A node leaves only when its probes are done (D6): a daemon that was restarted and is stopped at
/// once may have services that nobody knows of yet. If a probe finds one, the next plan stops it.
pub(super) fn probe_before_leaving(mut graph: Graph) -> Graph {
    let on = |a: &Action| a.node.as_ref().map(|n| n.name.clone());
    let leaving: Vec<_> = graph
        .included()
        .filter(|(_, a)| a.operation == "do_shutdown")
        .map(|(ix, a)| (ix, on(a)))
        .collect();
    for (shutdown, node) in leaving {
        let probes: Vec<_> = graph
            .included()
            .filter(|(_, a)| a.operation == "monitor" && a.interval_ms() == 0 && on(a) == node)
            .map(|(ix, _)| ix)
            .collect();
        probes.into_iter().for_each(|p| graph.order(p, shutdown, Presence::Trigger));
    }
    graph
}
