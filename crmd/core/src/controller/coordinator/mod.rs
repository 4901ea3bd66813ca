//! The coordinator (DC): it plans when something has changed, and executes the resulting transitions.
//!
//! A *plan* is one run of the scheduler, and a *transition* is the execution of its graph. A *pause* ([`pause`]) is a
//! period in which nothing is planned. The *causes* of a plan ([`causes`]) are the events that led to it, for the event
//! history. A *view* is one list of members, identified by its *ring*. Whenever it changes, the members *synchronize*
//! their CIBs before one of them coordinates.
//!
//! [`Coordinator`] exists only on the member that coordinates, and starts from scratch after every view change. That is
//! safe because pending operations are in the status, so they are not ordered again (invariant D4). The status does not
//! show which clone notifications have to follow those operations, so transitions that still owe some are carried over.
//!
//! [`Coordination`] is the interface on every member, with the little that has to outlive a coordinator. The controller
//! drives it in a cycle:
//!
//! 1. [`Coordination::on_change`] makes a plan due.
//! 2. [`Coordination::start_planning`] has the scheduler run, outside the controller.
//! 3. [`Coordination::on_planned`] turns the scheduler's graph into a transition.
//! 4. [`Coordination::start_actions`] orders the actions that are ready, whose results come back as changes.
//! 5. [`Coordination::end_transitions`] ends the transition, after which the next plan can start.

mod active;
mod causes;
mod describe;
mod input;
mod load;
mod orders;
mod overdue;
mod pause;
pub(super) mod plan_rules;
mod planner;
mod remote;
mod rule_clock;
mod transitions;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::transition::Action;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AttributeChange, HandOver, Load, Step};

use super::Planned;
use super::context::{Context, StatusWriter};
use super::events::Change;
use super::membership::Exchange;
use super::outbox::Outbox;
use super::requests::Asker;
use active::Coordinator;
pub use transitions::Round;
use transitions::Transitions;

/// The size of a cluster, as nodes times top-level resources, from which a plan takes more than a few milliseconds.
const LARGE_CLUSTER: usize = 1000;

/// What the coordinator is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// A transition is running.
    Executing,
    /// Planning is paused.
    WaitingForNodes,
    /// A plan is due or being made, or results are outstanding that will lead to one.
    Planning,
    Idle,
}

/// The counters and causes that continue from one coordinator to the next.
#[derive(Clone, Debug)]
struct Continuity {
    causes: causes::PlanCauses,
    /// The number of the newest transition that this member knows of.
    last_transition: u64,
    /// The generation of this daemon's newest plan: a serial number that matches the scheduler's result to its run.
    last_plan: u64,
}

/// The coordinator if this member has that role, and the state that outlives it.
#[derive(Clone, Debug)]
pub struct Coordination {
    active: Option<Coordinator>,
    /// The transitions that this member was executing when it stepped down, until the next view is synchronized.
    interrupted: Transitions,
    continuity: Continuity,
    pause: pause::Pause,
    loads: load::Loads,
    /// The last ring in which this member has sent a handover, so that it sends only one.
    handed_over_in: Option<RingId>,
    /// No member had had quorum before the current view.
    is_cold_start: bool,
    /// [`LARGE_CLUSTER`], except in tests.
    large_cluster: usize,
}

impl Coordination {
    pub fn new(last_transition: u64) -> Coordination {
        Coordination {
            active: None,
            interrupted: Transitions::default(),
            continuity: Continuity {
                causes: causes::PlanCauses::default(),
                last_transition,
                last_plan: 0,
            },
            pause: pause::Pause::default(),
            loads: load::Loads::default(),
            handed_over_in: None,
            is_cold_start: false,
            large_cluster: LARGE_CLUSTER,
        }
    }

    #[cfg(test)]
    pub fn treat_cluster_as_large(&mut self) {
        self.large_cluster = 0;
    }

    /// Whether this member is running a coordinator.
    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// What the coordinator is doing; none unless this member coordinates.
    pub fn activity(&self, cx: &Context) -> Option<Activity> {
        self.active.as_ref().map(|coordinator| coordinator.activity(cx, &self.pause))
    }

    pub fn wake_at(&self) -> Option<Duration> {
        let coordinator = self.active.as_ref()?;
        [coordinator.wake_at(), self.pause.wake_at()].into_iter().flatten().min()
    }

    /// The warning while planning waits for absent nodes.
    pub fn pause_warning(&self, cx: &Context) -> Option<Trouble> {
        if !self.is_active() || !self.pause.is_active(cx) {
            return None;
        }

        let absent: Vec<&NodeId> = cx.nodes().keys().filter(|node| !cx.is_member(**node)).collect();
        if absent.is_empty() {
            return None;
        }
        Some(Trouble::WaitingForNodes { nodes: cx.roster.names(absent) })
    }

    /// Why the last scheduler run has failed.
    pub fn scheduler_error(&self) -> Option<String> {
        self.active.as_ref()?.scheduler_error()
    }

    // The following methods run on every member.

    /// Decides how long planning waits in a view that has just been synchronized.
    pub fn pause_after_view(&mut self, cx: &Context, had_quorum: bool, is_cold_start: bool) {
        self.pause.after_view(cx, had_quorum, is_cold_start);
    }

    /// Pauses planning in a partition that has just gained quorum and is stale, which means that an absent node may
    /// have newer commits. That gives the absent nodes time to return, or to reclaim the deciding vote.
    pub fn pause_if_stale(&mut self, cx: &Context, had_quorum: bool) {
        if !had_quorum && cx.is_stale() {
            self.pause.await_newer_configuration(cx);
        }
    }

    /// Whether planning waits for absent nodes.
    pub fn is_paused(&self, cx: &Context) -> bool {
        self.pause.is_active(cx)
    }

    /// Decides whether planning has to wait for silent members: those that are in the ring, but were excluded because
    /// they did not synchronize in time. `exchange` has what the other members reported when they synchronized.
    pub fn pause_for_silent_members(&mut self, cx: &Context, exchange: &Exchange) {
        self.pause.after_exchange(cx, exchange);
    }

    /// Pauses planning for a node whose daemon has restarted, for at most the `remaining` part of its failure timeout.
    /// The next view drops the old daemon as soon as the new one is heard. Without the pause, the node would be fenced
    /// sooner than one that had crashed.
    pub fn pause_for_new_daemon(&mut self, cx: &Context, node: NodeId, remaining: Duration) {
        self.pause.await_new_daemon(cx, node, remaining);
    }

    pub fn end_pause(&mut self) {
        self.pause.end();
    }

    /// Ends this member's coordinator, if it has one, and keeps its transitions for [`Self::take_over_after_view`].
    pub fn step_down(&mut self) {
        if let Some(mut coordinator) = self.active.take() {
            self.interrupted = std::mem::take(coordinator.transitions_mut());
        }
    }

    /// Begins to coordinate if the members have agreed on this one for the new view. `events` are the IDs of the events
    /// that the view change has logged.
    pub fn take_over_after_view(&mut self, cx: &Context, is_cold_start: bool, events: Vec<u64>) {
        self.set_takeover_causes(cx, &events);
        self.is_cold_start = is_cold_start;

        let interrupted = std::mem::take(&mut self.interrupted);
        if !cx.is_coordinator() {
            self.active = None;
            return;
        }

        let mut coordinator = Coordinator::new("the membership has changed").awaiting_probes(cx);
        // The interrupted transitions continue only for their clone notifications. A partition without quorum drops
        // them, because it may have to stop its resources, which must not wait.
        if cx.has_quorum() {
            *coordinator.transitions_mut() = interrupted.after_view(cx);
        }
        self.active = Some(coordinator);
    }

    /// Begins to coordinate if the previous coordinator has named this member.
    pub fn take_over_after_hand_over(&mut self, cx: &Context, events: &[u64]) {
        self.set_takeover_causes(cx, events);
        self.active =
            cx.is_coordinator().then(|| Coordinator::new("the coordinator has handed over"));
    }

    /// Makes `events` the causes of the first plan, if this member is the new coordinator.
    fn set_takeover_causes(&mut self, cx: &Context, events: &[u64]) {
        if cx.is_coordinator() {
            self.continuity.causes.add(events);
        } else {
            self.continuity.causes.forget_plans();
        }
    }

    /// The IDs of the events that have led to an action which starts now. Outside a transition, as when fencing starts
    /// ahead of the plan, those are the events for which a plan is still to come.
    pub fn causes(&self) -> Vec<u64> {
        let is_in_transition =
            self.active.as_ref().is_some_and(|coordinator| coordinator.transitions().has_current());
        if is_in_transition {
            self.continuity.causes.of_transition_action()
        } else {
            self.continuity.causes.of_coming_plan()
        }
    }

    /// Records a [`Step`], the coordinator's report of the start or the end of a transition.
    pub fn on_step(&mut self, cx: &Context, from: NodeId, step: Step, out: &mut Outbox) {
        if !cx.is_from_coordinator(from, step.ring.as_ref()) {
            return;
        }

        // A successor continues the count.
        self.continuity.last_transition = self.continuity.last_transition.max(step.number);
        // The coordinator has updated its own causes when it sent the step.
        if from != cx.local() {
            self.continuity.causes.follow(&step);
        }
        out.record(causes::event(&cx.name_of(from), step));
    }

    /// Broadcasts how many operations this node accepts at a load of `percent` of its cores, if that has changed.
    pub fn publish_load(&self, cx: &Context, percent: u32, cores: u32, out: &mut Outbox) {
        self.loads.publish(cx, percent, cores, out);
    }

    pub fn on_load(&mut self, from: NodeId, load: &Load) {
        self.loads.set(from, load.operations);
    }

    pub fn forget_load_of(&mut self, node: NodeId) {
        self.loads.set(node, load::UNLIMITED);
    }

    /// Forgets all limits, so that the members publish theirs again for a node that has joined.
    pub fn forget_loads(&mut self) {
        self.loads = load::Loads::default();
    }

    /// How many operations each busy node accepts at a time. A partition that `must_stop` everything is not throttled.
    pub fn load_limits(&self, cx: &Context, must_stop: bool) -> BTreeMap<String, usize> {
        if must_stop { BTreeMap::new() } else { self.loads.limits(cx) }
    }

    // The following methods act only on the coordinator, and do nothing on other members.

    /// Reacts to a change in the cluster. If that requests a plan, the current events become its causes.
    pub fn on_change(&mut self, cx: &Context, change: Change, out: &mut Outbox) {
        let Some(coordinator) = &mut self.active else { return };

        let requests_before = coordinator.plan_requests();
        coordinator.on_change(cx, change, &mut self.pause, out);
        if coordinator.plan_requests() != requests_before {
            self.continuity.causes.add(out.recorder.current());
        }
    }

    /// Takes the scheduler's result.
    pub fn on_planned(&mut self, cx: &Context, planned: Planned, out: &mut Outbox) {
        if let Some(coordinator) = &mut self.active {
            coordinator.on_planned(cx, planned, &mut self.continuity, out);
        }
    }

    /// Hands over to a healthy member if this one's disk has failed.
    pub fn hand_over(&mut self, cx: &Context, is_device_running: bool, out: &mut Outbox) {
        let needs_successor = self.is_active() && cx.cib.has_failed_disk(cx.local());
        if !needs_successor {
            return;
        }
        // The handover waits for a running fence device, because the successor would run it again.
        if is_device_running {
            return;
        }
        // The handover has been sent, and takes effect when it is delivered.
        if self.handed_over_in == Some(cx.ring()) {
            return;
        }

        let Some(successor) = cx.membership.best_candidate(&cx.cib) else { return };
        self.handed_over_in = Some(cx.ring());
        out.send(Body::HandOver(HandOver { ring: cx.wire_ring(), to: successor.0 }));
    }

    /// Commits the node entries and the properties that the cluster maintains, if they are missing or outdated.
    pub fn commit_cluster_facts(&mut self, cx: &Context, have_watchdog: bool, out: &mut Outbox) {
        if let Some(coordinator) = &mut self.active {
            coordinator.commit_cluster_facts(cx, have_watchdog, self.is_cold_start, out);
        }
    }

    /// Ends an expired pause, triggers time-based plans, and fails actions that have timed out.
    pub fn check_timers(&mut self, cx: &Context, out: &mut Outbox) {
        if let Some(coordinator) = &mut self.active {
            self.pause.expire(cx);
            coordinator.check_timers(cx, out);
        }
    }

    /// In a large cluster, requests the fencing of lost nodes before the plan is ready, except those already `ordered`.
    pub fn fence_ahead_of_plan<'a>(
        &mut self,
        cx: &Context,
        ordered: impl Iterator<Item = &'a str>,
        out: &mut Outbox,
    ) {
        if let Some(coordinator) = &mut self.active
            && !self.pause.is_active(cx)
        {
            coordinator.fence_ahead_of_plan(cx, self.large_cluster, ordered, out);
        }
    }

    /// Gives up on operations of earlier coordinators whose results have not arrived.
    pub fn check_overdue(&mut self, cx: &Context, out: &mut Outbox) {
        if let Some(coordinator) = &mut self.active {
            coordinator.check_overdue(cx, out);
        }
    }

    /// Starts the actions that are ready, up to the next fencing action, which it returns. The caller starts that one
    /// and calls again with the same `round`, until the result is none.
    pub fn start_actions(
        &mut self,
        cx: &Context,
        round: &mut Round,
        out: &mut Outbox,
    ) -> Option<Action> {
        self.active.as_mut()?.transitions_mut().start_actions(cx, round, out)
    }

    /// Aborts the current transition if a due plan cannot wait any longer, and ends the transitions that have finished.
    pub fn end_transitions(&mut self, cx: &Context, out: &mut Outbox) {
        if let Some(coordinator) = &mut self.active {
            coordinator.end_transitions(cx, &mut self.pause, &mut self.continuity, out);
        }
    }

    /// Runs the scheduler if a plan is due.
    ///
    /// - `must_stop`: this partition has lost quorum, and has little time to stop its resources. The plan is then not
    ///   delayed to collect further changes.
    /// - `to_evacuate`: the members that have rejoined while they are being fenced. They are planned as if in standby.
    pub fn start_planning(
        &mut self,
        cx: &Context,
        must_stop: bool,
        to_evacuate: &[&str],
        out: &mut Outbox,
    ) {
        if let Some(coordinator) = &mut self.active {
            coordinator.start_planning(
                cx,
                &self.pause,
                must_stop,
                to_evacuate,
                &mut self.continuity,
                out,
            );
        }
    }

    /// The node attributes that record a planned unfencing of `target`: its time, and the digests by which the
    /// scheduler detects that the devices have changed. Empty unless the current transition is unfencing that node.
    pub fn unfencing_attributes(&self, cx: &Context, target: &str) -> Vec<AttributeChange> {
        let Some(coordinator) = &self.active else { return Vec::new() };
        let Some(action) = coordinator.transitions().unfencing_of(target) else {
            return Vec::new();
        };

        let now_s = cx.now.wall_ms / 1000;
        let mut changes = vec![set_attribute(target, "#node-unfenced", &now_s.to_string())];

        let digests = [("#digests-all", "digests_all"), ("#digests-secure", "digests_secure")];
        for (attribute, meta_attribute) in digests {
            if let Some(digest) = action.meta(meta_attribute) {
                changes.push(set_attribute(target, attribute, digest));
            }
        }
        changes
    }

    /// Adds a client that waits until the cluster is idle. If too many do, returns the oldest, which has to be answered
    /// at once.
    pub fn add_idle_waiter(&mut self, asker: Asker) -> Option<Asker> {
        self.active.as_mut()?.add_idle_waiter(asker)
    }

    pub fn has_idle_waiters(&self) -> bool {
        self.active.as_ref().is_some_and(Coordinator::has_idle_waiters)
    }

    pub fn take_idle_waiters(&mut self) -> Vec<Asker> {
        match &mut self.active {
            Some(coordinator) => coordinator.take_idle_waiters(),
            None => Vec::new(),
        }
    }
}

fn set_attribute(node: &str, name: &str, value: &str) -> AttributeChange {
    AttributeChange {
        node: node.to_string(),
        name: name.to_string(),
        value: Some(value.to_string()),
        ..AttributeChange::default()
    }
}

/// Records a delivered handover if it is valid, and returns the new coordinator.
pub fn accept_hand_over(
    cx: &mut StatusWriter<'_>,
    from: NodeId,
    order: &HandOver,
    out: &mut Outbox,
) -> Option<NodeId> {
    let successor = NodeId(order.to);
    if !cx.is_from_coordinator(from, order.ring.as_ref()) || !cx.is_member(successor) {
        return None;
    }
    cx.update(|status| status.set_coordinator(Some(successor)));

    let old_name = cx.name_of(from);
    let new_name = cx.name_of(successor);
    let text =
        format!("{new_name} is now the coordinator (DC): the disk of {old_name} cannot be written");
    out.log("dc", &new_name, "", text);
    Some(successor)
}

#[cfg(test)]
mod tests;
