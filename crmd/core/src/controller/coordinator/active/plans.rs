//! Starts the scheduler, and turns its result into a transition.
//!
//! A *plan* is one run of the scheduler, identified by its *generation*. The scheduler runs outside the controller:
//! [`Coordinator::start_planning`] hands it the input, and [`Coordinator::on_planned`] gets its graph. A *transition*
//! is the execution of that graph. A plan with nothing to do leads to no transition, so the two are numbered
//! separately.
//!
//! - The [plan rules](crm_rules::plan) rewrite the input and the graph; [`Live`] gives them this coordinator's state. A
//!   transition from which they omit actions is *reduced*, and a later plan has those actions again.
//! - A *tail* is an aborted [transition](crate::controller::coordinator::transitions) whose last operations still run.
//! - A [`Pause`] is a period in which nothing is planned, usually because absent nodes may be about to join.
//! - [`Continuity`] has both counters, and the *causes*: the events that the event history shows as having led to a
//!   transition.

use crm_core::transition::Graph;
use crm_messaging::invariant;
use crm_messaging::proto::peer::Step;
use crm_messaging::proto::peer::envelope::Body;
use crm_rules::limits::limits;
use crm_rules::plan::{Busy, Verdict};

use super::Coordinator;
use crate::controller::context::Context;
use crate::controller::coordinator::Continuity;
use crate::controller::coordinator::describe::{MultiplyActive, describe, multiply_active};
use crate::controller::coordinator::input::{
    has_pending_operations, is_member_entry_missing, pending,
};
use crate::controller::coordinator::pause::Pause;
use crate::controller::coordinator::plan_rules::Live;
use crate::controller::coordinator::planner::PlanOutcome;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, Planned, Series, recorder};

/// What the members learn about a new transition.
struct Announcement {
    /// The generation of the plan, which identifies the scheduler's input.
    generation: u64,
    /// The series of files in which that input is kept: one for errors, one for plans that fence, and one for the rest.
    series: Series,
    /// Why the plan was made.
    reason: String,
    summary: String,
    /// The fields of the message that describe the actions.
    actions: Step,
}

impl Coordinator {
    /// Runs the scheduler if a plan is due and nothing blocks it.
    ///
    /// - `must_stop`: this partition has lost quorum, and has little time to stop its resources. The plan is then not
    ///   delayed to collect further changes.
    /// - `to_evacuate`: the members that have rejoined while they are being fenced. They are planned as if in standby.
    pub fn start_planning(
        &mut self,
        cx: &Context,
        pause: &Pause,
        must_stop: bool,
        to_evacuate: &[&str],
        continuity: &mut Continuity,
        out: &mut Outbox,
    ) {
        let coordinates = cx.is_in_sync() && cx.is_coordinator();
        // The planner calls this only if a plan is due.
        let is_blocked = || {
            // Invariant D1: only the coordinator that all members agree on may plan. A violation is reported.
            let may_plan = invariant!(
                coordinates,
                "D1: a member plans that is not the synchronized coordinator"
            );
            if !may_plan {
                return true;
            }
            self.transitions.has_current() || pause.is_active(cx) || is_member_entry_missing(cx)
        };

        let generation = continuity.last_plan + 1;
        if !self.planner.try_start(cx, is_blocked, must_stop, generation) {
            return;
        }

        continuity.last_plan = generation;
        continuity.causes.start_plan();
        let cib = Live { to_evacuate, ..Live::new(cx) }.situation().scheduler_input();
        out.push(Effect::Plan { generation, cib, now_s: cx.now.wall_ms / 1000 });
    }

    /// Takes the scheduler's result, and begins a transition if it is usable and has something to do.
    pub fn on_planned(
        &mut self,
        cx: &Context,
        planned: Planned,
        continuity: &mut Continuity,
        out: &mut Outbox,
    ) {
        let generation = planned.generation;
        let graph = match self.planner.finish(cx, planned) {
            PlanOutcome::Usable(graph) => *graph,
            PlanOutcome::Failed(error) => {
                self.report_scheduler_error(cx, generation, error, continuity, out);
                return;
            }
            PlanOutcome::Superseded | PlanOutcome::NotAwaited => return,
        };

        // The fencing component learns of every plan, including one that fences no node.
        out.raise(Event::FencingPlanned(planned_fencing(&graph)));
        if graph.is_empty() {
            // The causes have been dealt with, unless operations still run: those lead to another plan for the same
            // causes.
            let is_idle = self.transitions.is_empty() && !has_pending_operations(cx);
            if is_idle {
                continuity.causes.end_chain();
            }
            return;
        }

        self.begin_transition(cx, generation, graph, continuity, out);
    }

    /// Announces a failed scheduler run as a transition without actions, so that its input is kept.
    fn report_scheduler_error(
        &self,
        cx: &Context,
        generation: u64,
        error: String,
        continuity: &mut Continuity,
        out: &mut Outbox,
    ) {
        let announcement = Announcement {
            generation,
            series: Series::Error,
            reason: self.planner.reason().to_string(),
            summary: format!("no plan could be made: {error}"),
            actions: Step::default(),
        };
        announce(cx, announcement, continuity, out);
        out.warn(error);
    }

    /// Applies the plan rules to a graph, and executes what they leave of it.
    fn begin_transition(
        &mut self,
        cx: &Context,
        generation: u64,
        mut graph: Graph,
        continuity: &mut Continuity,
        out: &mut Outbox,
    ) {
        // The rules first revise the graph.
        let live = Live { unprobed: self.unprobed.awaited(cx.now.mono), ..Live::new(cx) };
        let situation = live.situation().with_busy(self.busy(cx));
        let revision_verdict = situation.revise(&mut graph);

        // The announcement describes the whole revised graph, including the actions that are omitted below. The end of
        // the transition reports how many were completed.
        let action_count = graph.work();
        let actions = describe(&graph);
        let multiply_active = multiply_active(cx.document(), &graph);

        // The rules then select the actions that may run in this transition.
        let (executor, selection_verdict) = situation.executor(graph, limits(cx.document()));
        // Verdicts are ordered, from `Complete` to `AwaitsProbes`, and the most restrictive one counts.
        let verdict = revision_verdict.max(selection_verdict);
        if verdict == Verdict::AwaitsProbes {
            self.planner.await_probes(cx);
        }

        let is_reduced = verdict != Verdict::Complete;
        if is_reduced && !executor.has_work() {
            // Every action has to wait. What they wait for, such as an outstanding result, leads to the next plan.
            return;
        }

        for resource in multiply_active {
            report_multiply_active(cx, resource, continuity, out);
        }

        let plural = if action_count == 1 { "" } else { "s" };
        let announcement = Announcement {
            generation,
            series: if actions.fenced.is_empty() { Series::Input } else { Series::Warn },
            reason: self.planner.reason().to_string(),
            summary: format!("{action_count} action{plural}"),
            actions,
        };
        let number = announce(cx, announcement, continuity, out);
        self.transitions.begin(executor, number, is_reduced);
    }

    /// The resources and nodes whose state the newest plan cannot know, so that the rules omit the related actions:
    ///
    /// - those with a result, or a fencing, that arrived while the scheduler was running;
    /// - those with an operation that is still running, in a tail or according to the status.
    fn busy(&self, cx: &Context) -> Busy {
        let missed = self.planner.missed();
        let resources = missed.resources.iter().cloned().chain(self.transitions.tail_resources());
        let mut busy = Busy {
            resources: resources.collect(),
            fenced: missed.fenced.clone(),
            ..Busy::default()
        };

        for (node, resource, _) in pending(cx) {
            busy.add(resource, &cx.name_of_host(&node));
        }
        busy
    }
}

/// Numbers a transition, has the scheduler's input for it saved to a file on this node, and reports it to all members.
/// Returns its number.
fn announce(
    cx: &Context,
    announcement: Announcement,
    continuity: &mut Continuity,
    out: &mut Outbox,
) -> u64 {
    let Announcement { generation, series, reason, summary, actions } = announcement;

    continuity.last_transition += 1;
    let number = continuity.last_transition;
    out.push(Effect::KeepInput { generation, series, number });

    let id = recorder::transition_id(&cx.settings().incarnation, number);
    out.send(Body::Step(Step {
        id,
        causes: continuity.causes.begin_transition(id),
        reason,
        number,
        text: format!("transition {number}: {summary}"),
        input: series.name(number),
        failed: series == Series::Error,
        ring: cx.wire_ring(),
        ..actions
    }));
    number
}

/// Reports to all members that a resource is active on several nodes.
fn report_multiply_active(
    cx: &Context,
    multiply_active: MultiplyActive,
    continuity: &Continuity,
    out: &mut Outbox,
) {
    // Without a number, a step is neither the beginning nor the end of a transition.
    out.send(Body::Step(Step {
        resource: multiply_active.resource,
        text: multiply_active.text,
        causes: continuity.causes.of_coming_plan(),
        failed: true,
        ring: cx.wire_ring(),
        ..Step::default()
    }));
}

/// The target and the action (such as `reboot`) of each fencing action in a graph.
fn planned_fencing(graph: &Graph) -> Vec<(String, String)> {
    let mut planned = Vec::new();
    for (_, action) in graph.included() {
        if action.operation == "stonith"
            && let Some(target) = &action.node
        {
            // The scheduler sets this on every fencing action.
            let fence_action = action.meta("stonith_action").unwrap_or_default();
            planned.push((target.name.clone(), fence_action.to_string()));
        }
    }
    planned
}
