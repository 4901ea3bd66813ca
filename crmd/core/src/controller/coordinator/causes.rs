//! Links transitions to the events that caused them, for the event history.
//!
//! Events are referred to by their IDs. A [`Step`] is the message with which the coordinator reports the beginning or
//! the end of a transition, and every member turns it into an event.
//!
//! An event passes through the fields of [`PlanCauses`]. The failure of a monitor, for example, is `due` until the
//! scheduler starts, is then `planned`, and finally becomes a cause of the resulting transition. That transition is
//! `unfinished` while it runs. If it ends with work left, it becomes a cause of the next one, which forms a chain.

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_messaging::proto::peer::Step;

use crate::controller::recorder::Causes;

/// The events that have led to the current plans and transitions.
///
/// This exists on every member, so that a new coordinator continues the chain of its predecessor.
#[derive(Clone, Debug, Default)]
pub(super) struct PlanCauses {
    /// The events since the input of the newest plan was taken.
    due: Causes,
    /// The events that the newest plan has seen.
    planned: Causes,
    /// The event that began the newest transition, until its work is done. It is a cause of the next transition.
    unfinished: Option<u64>,
}

impl PlanCauses {
    /// Records events that have made a plan due.
    pub(super) fn add(&mut self, events: &[u64]) {
        self.due.add(events.iter().copied());
    }

    /// Attributes all events so far to the plan that starts.
    pub(super) fn start_plan(&mut self) {
        self.planned.add(self.due.take());
    }

    /// Ends the chain of causes, because the newest plan has found nothing to do.
    pub(super) fn end_chain(&mut self) {
        self.planned.take();
        self.unfinished = None;
    }

    /// Records that the newest plan becomes the transition with this event ID. Returns the causes of that transition.
    pub(super) fn begin_transition(&mut self, id: u64) -> Vec<u64> {
        let previous_transition = self.unfinished.replace(id);

        let mut causes = Causes::default();
        causes.add(previous_transition.into_iter().chain(self.planned.take()));
        causes.take()
    }

    /// Records the end of the newest transition. `is_continued` means that another one takes up its work.
    pub(super) fn end_transition(&mut self, is_continued: bool) {
        if !is_continued {
            self.unfinished = None;
        }
    }

    /// Tracks the transitions of another member that coordinates, by a step that it has sent.
    pub(super) fn follow(&mut self, step: &Step) {
        self.forget_plans();
        match code_of(step) {
            // An ID of 0 means that the step has none.
            Code::TransitionBegun => self.unfinished = (step.id != 0).then_some(step.id),
            Code::TransitionEnded => self.end_transition(step.is_continued),
            _ => {}
        }
    }

    /// Drops the causes of plans, because this member does not coordinate.
    pub(super) fn forget_plans(&mut self) {
        self.due = Causes::default();
        self.planned = Causes::default();
    }

    /// The cause of an action that starts within a transition: that transition.
    pub(super) fn of_transition_action(&self) -> Vec<u64> {
        self.unfinished.into_iter().collect()
    }

    /// The events that no transition has answered yet.
    pub(super) fn of_coming_plan(&self) -> Vec<u64> {
        [self.planned.ids(), self.due.ids()].concat()
    }
}

/// The kind of a step: the beginning or the end of a transition, or the report that a resource is active on several
/// nodes. Only the first two have a number, and only a beginning names the file with the scheduler's input.
fn code_of(step: &Step) -> Code {
    if step.number == 0 {
        Code::MultiplyActive
    } else if step.input.is_empty() {
        Code::TransitionEnded
    } else {
        Code::TransitionBegun
    }
}

/// The event for a step that the node named `coordinator` has sent.
pub(super) fn event(coordinator: &str, step: Step) -> Event {
    let code = code_of(&step);
    Event {
        id: step.id,
        causes: step.causes,
        reason: step.reason,
        resource: step.resource,
        transition: step.number,
        input: step.input,
        detail: step.detail,
        failed: step.failed,
        action_count: step.action_count,
        fenced: step.fenced,
        ..Event::new(code, coordinator, step.text)
    }
}
