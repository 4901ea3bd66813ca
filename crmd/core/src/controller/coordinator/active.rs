//! The state that exists only on the coordinator, and the interplay of its planner and its transitions.
//!
//! Nothing slow holds up what does not depend on it. An aborted transition gets a moment to finish the actions that it
//! has started. The next plan is then made beside it, and omits only the resources that are related to an operation
//! that is still running.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::Patch;
use crm_core::model::status;
use crm_core::scheduler::{Input, schedule};
use crm_core::transition::{Action, Ending, Graph};
use crm_messaging::group::ListId;
use crm_messaging::invariant;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Result as OpResult, Step};
use crm_rules::limits::limits;
use crm_rules::plan::{Busy, Verdict};

use super::describe::{describe, multiply_active};
use super::hold::Hold;
use super::input::{self, has_lost_node, misses_a_member, pending};
use super::overdue::{self, Overdue};
use super::plan_rules::Live;
use super::planner::{Planner, Urgency};
use super::rule_clock::RuleClock;
use super::transitions::Transitions;
use super::{Activity, Lineage};
use crate::controller::cib::calls::{self, Host};
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::events::{Change, Event};
use crate::controller::outbox::Outbox;
use crate::controller::replica::Chain;
use crate::controller::requests::Asker;
use crate::controller::{Effect, Planned, Series, recorder};

/// The pause after transitions have been found to loop.
const LOOP_PAUSE: Duration = Duration::from_secs(2);
/// The longest time that stops wait for the probes of a member that has just joined.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Clients that may wait for the cluster to become idle.
const MAX_IDLE_WAITERS: usize = 1024;

#[derive(Clone, Debug)]
pub(super) struct Coordinator {
    planner: Planner,
    transitions: Transitions,
    overdue: Overdue,
    rule_clock: RuleClock,
    /// The value of `have-watchdog` and the configuration for which the cluster facts were last checked.
    checked_facts: Option<(bool, (Chain, ListId))>,
    /// Members that had no history when this coordinator began and remote nodes that have connected since, and until when
    /// stops wait for their probes.
    newcomers: (BTreeSet<Host>, Duration),
    /// The check for nodes to fence ahead of the plan has been made.
    has_fenced_ahead: bool,
    idle_waiters: Vec<Asker>,
}

impl Coordinator {
    pub(super) fn new(reason: &str) -> Coordinator {
        Coordinator {
            planner: Planner::new(reason),
            transitions: Transitions::default(),
            overdue: Overdue::default(),
            rule_clock: RuleClock::default(),
            checked_facts: None,
            newcomers: Default::default(),
            has_fenced_ahead: false,
            idle_waiters: Vec::new(),
        }
    }

    pub(super) fn with_newcomers(self, cx: &Context) -> Coordinator {
        let unknown = cx
            .members()
            .iter()
            .copied()
            .filter(|node| !status::is_known_to_run(cx.document(), *node));
        Coordinator {
            newcomers: (unknown.map(Host::Member).collect(), cx.now.mono + PROBE_TIMEOUT),
            ..self
        }
    }

    pub(super) fn transitions(&self) -> &Transitions {
        &self.transitions
    }

    pub(super) fn transitions_mut(&mut self) -> &mut Transitions {
        &mut self.transitions
    }

    /// How often a plan has been asked for.
    pub(super) fn plan_requests(&self) -> u64 {
        self.planner.requests()
    }

    pub(super) fn scheduler_error(&self) -> Option<String> {
        self.planner.error().map(|error| format!("no plan could be made: {error}"))
    }

    pub(super) fn activity(&self, cx: &Context, hold: &Hold) -> Activity {
        if !self.transitions.is_empty() {
            Activity::Executing
        } else if hold.is_active(cx) {
            Activity::WaitingForNodes
        } else if self.planner.is_busy() || pending(cx).next().is_some() {
            Activity::Planning
        } else {
            Activity::Idle
        }
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let interrupt = self.interruption().map(|(at, _)| at);
        [
            self.planner.wake_at(),
            self.transitions.wake_at(),
            interrupt,
            self.rule_clock.wake_at(),
            Some(self.overdue.wake_at()),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// When and why the current transition is aborted for a change that could wait a moment.
    fn interruption(&self) -> Option<(Duration, &str)> {
        self.planner.interruption().filter(|_| self.transitions.is_progressing())
    }

    pub(super) fn add_idle_waiter(&mut self, asker: Asker) -> Option<Asker> {
        if !self.idle_waiters.contains(&asker) {
            self.idle_waiters.push(asker);
        }
        (self.idle_waiters.len() > MAX_IDLE_WAITERS).then(|| self.idle_waiters.remove(0))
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

    pub(super) fn on_change(
        &mut self,
        cx: &Context,
        change: Change,
        hold: &mut Hold,
        out: &mut Outbox,
    ) {
        match change {
            Change::Urgent { reason } => self.replan(cx, &reason),
            Change::Configuration => {
                let reason = "the configuration has changed";
                self.planner.request_for_commit(cx, reason);
                self.transitions.abort(reason);
            }
            Change::Attribute { name } => {
                self.planner.request(
                    cx,
                    &format!("the attribute {name} has changed"),
                    Urgency::Soon,
                );
            }
            // The plan that ordered a monitor has assumed this result, even if it has not waited for it. Another plan
            // would abort unrelated actions, and would loop where the scheduler moves instances back and forth.
            Change::Result { result, failed: false, is_first_run: true } => {
                if self.transitions.owns(cx, &result.key) {
                    self.planner.note_first_run(cx, &result.resource);
                }
                self.transitions.on_result(cx, &result.key, None);
            }
            Change::Result { result, failed, .. } => self.on_result(cx, &result, failed),
            Change::History { resource } => self.planner.note_resource(&resource),
            Change::RecurringEnded { node, resource, reason } => {
                if self.transitions.fail_recurring(&cx.name_of_host(&node), &resource) {
                    self.replan(cx, &reason);
                }
            }
            Change::OrderRefused { key, reason } => {
                self.transitions.finish(cx, &key, Ending::Failed);
                self.replan(cx, reason);
                // Nothing has run that takes time, so the next plan would follow at once.
                self.check_for_loop(cx, hold, out);
            }
            Change::LinkEnded { node } => {
                let reason = format!("the connection to {node} has changed");
                match self.transitions.fail_operations_on(&node) {
                    true => self.replan(cx, &reason),
                    false => self.planner.request(cx, &reason, Urgency::Later),
                }
            }
            Change::Connected { node } => {
                let (newcomers, until) = &mut self.newcomers;
                if cx.now.mono >= *until {
                    newcomers.clear();
                }
                newcomers.insert(Host::Remote(node));
                *until = cx.now.mono + PROBE_TIMEOUT;
            }
            Change::StatusActionDone { key } => {
                self.transitions.finish(cx, &key, Ending::Done);
                // The plan that ordered this was based on the history that is now erased.
                self.planner.request(cx, "the history has changed", Urgency::Later);
            }
            Change::FencingRecorded { target, action, success } => {
                if success && action != "on" {
                    self.planner.note_fenced(&target);
                }
                let ending = if success { Ending::Done } else { Ending::Failed };
                if !self.transitions.finish_fencing(&target, &action, ending) || !success {
                    self.replan(cx, "a node has been fenced, or could not be");
                } else if action != "on" && input::configures_maintenance(cx, &target) {
                    // The plan that ordered the fencing has left the node's resources unmanaged.
                    let reason = "a node in maintenance has been fenced";
                    self.planner.request(cx, reason, Urgency::Later);
                }
            }
            Change::FencingAbandoned { target, action, reason } => {
                self.transitions.finish_fencing(&target, &action, Ending::Failed);
                self.replan(cx, &reason);
            }
        }
    }

    /// A result either completes an action of the current transition as expected, or requires a new plan.
    fn on_result(&mut self, cx: &Context, result: &OpResult, failed: bool) {
        self.planner.note_resource(&result.resource);
        if result.operation == "stop" && calls::is_connection(result.agent.as_ref()) {
            // Without fencing, only this frees the resources of a lost remote node.
            self.planner.request(cx, "a connection has stopped", Urgency::Later);
        }
        if failed && calls::is_discovery(result) {
            let reason = format!("{} was found running", result.resource);
            self.planner.request(cx, &reason, Urgency::Now);
            return self.transitions.on_discovery(cx, &result.key, &reason);
        }
        let outcome = if failed { "failed" } else { "has a new result" };
        let reason = format!("{} {outcome}", result.operation_key);
        if !self.transitions.on_result(cx, &result.key, failed.then_some(&reason)) || failed {
            self.replan(cx, &reason);
        } else if result.operation == "delete" {
            // The resource has another agent, which has to probe it before it is started.
            self.replan(cx, &format!("the history of {} has been erased", result.resource));
        }
    }

    fn check_for_loop(&mut self, cx: &Context, hold: &mut Hold, out: &mut Outbox) {
        if self.transitions.note_productive(cx.now.mono) {
            hold.pause_until(cx.now.mono + LOOP_PAUSE);
            out.warn("transitions keep repeating without the cluster becoming idle: pausing");
        }
    }

    pub(super) fn commit_cluster_facts(
        &mut self,
        cx: &Context,
        have_watchdog: bool,
        is_cold_start: bool,
        out: &mut Outbox,
    ) {
        // A new node can be a member before its node list is in effect, and gets its entry only then.
        let basis = (cx.replica().chain(), cx.roster.agreed());
        let is_current = |(watchdog, seen): (bool, (Chain, ListId))| {
            watchdog == have_watchdog && (seen == basis || !misses_a_member(cx))
        };
        if self.checked_facts.replace((have_watchdog, basis)).is_some_and(is_current) {
            return;
        }
        let mut new = cx.document().clone();
        input::add_cluster_facts(
            &mut new,
            cx.settings(),
            |node| cx.cib.is_listed(node),
            have_watchdog,
        );
        if is_cold_start {
            // The count of status updates starts anew, so only a new epoch keeps the version from decreasing (C2). The
            // commit fills in the time.
            new.set_attr("cib-last-written", "");
        }
        let patch = Patch::between(cx.document(), &new);
        if !patch.is_empty() {
            out.raise(Event::ClusterCommit { patch, note: Box::new(by_cluster("crmd")) });
        }
    }

    pub(super) fn check_timers(&mut self, cx: &Context, out: &mut Outbox) {
        self.rule_clock.advance(cx, out);
        if self.planner.is_recheck_due(cx) {
            self.replan(cx, "time has passed");
        }
        let late = self.transitions.fail_late_actions(cx.now.mono);
        if late.is_empty() {
            return;
        }
        let keys: Vec<&str> = late.iter().map(|action| action.key.as_str()).collect();
        out.warn(format!("timed out waiting for the result of {}", keys.join(", ")));
        self.replan(cx, "an action has timed out");
        for action in late {
            let node = action.node.as_ref().and_then(|node| cx.host_named(&node.name));
            if let (Some(node), Some(resource)) = (node, &action.resource) {
                overdue::give_up(cx, &node, &resource.id, out);
            }
        }
    }

    pub(super) fn check_overdue(&mut self, cx: &Context, out: &mut Outbox) {
        self.overdue.check(cx, |key| self.transitions.owns(cx, key), out);
    }

    /// All resources of a lost node wait for its fencing, and the need for that does not depend on them. So, once per
    /// view, the scheduler runs on the nodes and fence devices alone, which is fast. The full plan finds the job running.
    pub(super) fn fence_ahead_of_plan<'a>(
        &mut self,
        cx: &Context,
        large_cluster: usize,
        ordered: impl Iterator<Item = &'a str>,
        out: &mut Outbox,
    ) {
        if std::mem::replace(&mut self.has_fenced_ahead, true) {
            return;
        }
        let resources =
            cx.document().at(&["configuration", "resources"]).map_or(0, |all| all.nodes().len());
        let is_large = resources * cx.nodes().len() >= large_cluster;
        // That delay depends on what runs where.
        let delay = cx.properties().priority_fencing_delay();
        if !is_large || !delay.is_zero() || !has_lost_node(cx) || misses_a_member(cx) {
            return;
        }
        let whole = Live::new(cx).situation().scheduler_input();
        let Some(document) = input::without_services(whole) else { return };
        let graph = schedule(&Input::new(&document, cx.moment())).graph;
        // A device may have powered off an ordered target already, with the record still on its way.
        let members = cx.members().iter().map(|&member| cx.name_of(member));
        let spared: Vec<String> = members.chain(ordered.map(str::to_string)).collect();
        let fences_lost_node = |action: &Action| {
            action.operation == "stonith"
                && action.meta("stonith_action") != Some("on")
                && action.node.as_ref().is_some_and(|node| !spared.contains(&node.name))
        };
        self.overdue.postpone(cx.now.mono);
        for (ix, action) in graph.included() {
            if fences_lost_node(action) && graph.inputs(ix).is_empty() {
                out.raise(Event::FencingNeeded(Box::new(action.clone())));
            }
        }
    }

    pub(super) fn end_transitions(
        &mut self,
        cx: &Context,
        hold: &mut Hold,
        lineage: &mut Lineage,
        out: &mut Outbox,
    ) {
        let now = cx.now.mono;
        // This comes after the first actions have started, so that every plan makes progress.
        if let Some(reason) =
            self.interruption().filter(|(at, _)| now >= *at).map(|(_, reason)| reason.to_string())
        {
            self.transitions.abort(&reason);
        }
        if self.transitions.drop_finished_tails() {
            self.planner.request(
                cx,
                "the last operation of an earlier transition has finished",
                Urgency::Soon,
            );
        }
        let Some(ended) = self.transitions.end_current(now) else { return };
        let (number, complete, all) = (ended.number, ended.complete, ended.all);
        let failed = ended.abort_reason.is_none() && complete < all && !ended.is_reduced;
        let text = match ended.abort_reason {
            None if failed => {
                format!("transition {number} could not be finished: {complete} of {all} actions")
            }
            None => format!("transition {number} is complete"),
            Some(reason) => {
                self.planner.request(cx, &reason, Urgency::Now);
                format!("transition {number} ended early ({complete} of {all}): {reason}")
            }
        };
        if complete > 0 {
            self.check_for_loop(cx, hold, out);
        }
        let is_continued = ended.is_reduced || failed || self.planner.is_busy();
        lineage.causes.end(is_continued);
        out.send(Body::Step(Step {
            number,
            text,
            failed,
            is_continued,
            causes: vec![recorder::transition_id(&cx.settings().incarnation, number)],
            ring: cx.wire_ring(),
            ..Step::default()
        }));
    }

    pub(super) fn start_planning(
        &mut self,
        cx: &Context,
        hold: &Hold,
        must_stop: bool,
        to_evacuate: &[&str],
        lineage: &mut Lineage,
        out: &mut Outbox,
    ) {
        let coordinates = cx.is_in_sync() && cx.is_coordinator();
        let is_blocked = || {
            !invariant!(coordinates, "D1: a member plans that is not the synchronized coordinator")
                || self.transitions.has_current()
                || hold.is_active(cx)
                || misses_a_member(cx)
        };
        if self.planner.start(cx, is_blocked, must_stop, lineage.plan + 1) {
            lineage.plan += 1;
            lineage.causes.start_plan();
            let cib = Live { to_evacuate, ..Live::new(cx) }.situation().scheduler_input();
            out.push(Effect::Plan { generation: lineage.plan, cib, now_s: cx.now.wall_ms / 1000 });
        }
    }

    pub(super) fn on_planned(
        &mut self,
        cx: &Context,
        planned: Planned,
        lineage: &mut Lineage,
        out: &mut Outbox,
    ) {
        let generation = planned.generation;
        let reason = self.planner.reason().to_string();
        // Numbers the transition, keeps its input on this node, and reports it to all members.
        let announce = |series: Series,
                        summary: String,
                        described: Step,
                        lineage: &mut Lineage,
                        out: &mut Outbox| {
            lineage.transition += 1;
            let number = lineage.transition;
            out.push(Effect::KeepInput { generation, series, number });
            let (text, input) = (format!("transition {number}: {summary}"), series.name(number));
            let id = recorder::transition_id(&cx.settings().incarnation, number);
            out.send(Body::Step(Step {
                id,
                causes: lineage.causes.begin(id),
                reason: reason.clone(),
                number,
                text,
                input,
                failed: series == Series::Error,
                ring: cx.wire_ring(),
                ..described
            }));
            number
        };
        let mut graph = match self.planner.finish(cx, planned) {
            Some(Ok(graph)) => graph,
            Some(Err(error)) => {
                announce(
                    Series::Error,
                    format!("no plan could be made: {error}"),
                    Step::default(),
                    lineage,
                    out,
                );
                return out.warn(error);
            }
            None => return,
        };
        out.raise(Event::FencingPlanned(planned_fencing(&graph)));
        if graph.is_empty() {
            // Operations that are still running will lead to another plan for the same causes.
            if self.transitions.is_empty() && pending(cx).next().is_none() {
                lineage.causes.settle();
            }
            return;
        }
        let (newcomers, until) = &self.newcomers;
        let unprobed = Some(newcomers).filter(|_| cx.now.mono < *until);
        let live = Live { unprobed, ..Live::new(cx) };
        let situation = live.situation().with_busy(self.busy(cx));
        let revised = situation.revise(&mut graph);
        let summary =
            format!("{} action{}", graph.work(), if graph.work() == 1 { "" } else { "s" });
        let (described, duplicates) = (describe(&graph), multiply_active(cx.document(), &graph));
        let (executor, selected) = situation.executor(graph, limits(cx.document()));
        let verdict = revised.max(selected);
        if verdict == Verdict::AwaitsProbes {
            self.planner.await_probes(cx);
        }
        let is_reduced = verdict != Verdict::Complete;
        // If nothing is left, the outstanding results lead to the next plan.
        if !is_reduced || executor.has_work() {
            // Without a number, a step is neither the beginning nor the end of a transition.
            for (resource, text) in duplicates {
                let causes = lineage.causes.of_action(false);
                let step = Step {
                    resource,
                    text,
                    causes,
                    failed: true,
                    ring: cx.wire_ring(),
                    ..Step::default()
                };
                out.send(Body::Step(step));
            }
            let series = if described.fenced.is_empty() { Series::Input } else { Series::Warn };
            let number = announce(series, summary, described, lineage, out);
            self.transitions.begin(executor, number, is_reduced);
        }
    }

    /// What is running, or has changed since the input of the newest plan was taken.
    fn busy(&self, cx: &Context) -> Busy {
        let stale = self.planner.stale();
        let resources = stale.resources.iter().cloned().chain(self.transitions.tail_resources());
        let mut busy = Busy {
            resources: resources.collect(),
            fenced: stale.fenced.clone(),
            ..Busy::default()
        };
        pending(cx).for_each(|(node, resource, _)| busy.add(resource, &cx.name_of_host(&node)));
        busy
    }
}

/// The target and the action of each fencing action in a graph.
fn planned_fencing(graph: &Graph) -> Vec<(String, String)> {
    let actions =
        graph.included().map(|(_, action)| action).filter(|action| action.operation == "stonith");
    actions
        .filter_map(|a| {
            Some((
                a.node.as_ref()?.name.clone(),
                a.meta("stonith_action").unwrap_or_default().to_string(),
            ))
        })
        .collect()
}
