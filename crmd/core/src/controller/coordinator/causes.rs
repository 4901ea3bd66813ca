//! Which events the next transition answers, and the events of transitions.

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_messaging::proto::peer::Step;

use crate::controller::recorder::Causes;

/// Exists on every member, so that a new coordinator continues the chain of its predecessor.
#[derive(Clone, Debug, Default)]
pub(super) struct PlanCauses {
    /// What has happened since the input of the newest plan was taken.
    due: Causes,
    /// What the newest plan has seen.
    planned: Causes,
    /// The newest transition, until its work is done.
    unfinished: Option<u64>,
}

impl PlanCauses {
    /// These events have made a plan due.
    pub(super) fn add(&mut self, events: &[u64]) {
        self.due.add(events.iter().copied());
    }

    pub(super) fn start_plan(&mut self) {
        self.planned.add(self.due.take());
    }

    /// The newest plan has found nothing to do.
    pub(super) fn settle(&mut self) {
        self.planned.take();
        self.unfinished = None;
    }

    /// The newest plan becomes the transition with this ID. Returns its causes.
    pub(super) fn begin(&mut self, id: u64) -> Vec<u64> {
        let mut causes = Causes::default();
        causes.add(self.unfinished.replace(id).into_iter().chain(self.planned.take()));
        causes.take()
    }

    /// The coordinator has ended its transition.
    pub(super) fn end(&mut self, is_continued: bool) {
        self.unfinished = self.unfinished.filter(|_| is_continued);
    }

    /// Another member coordinates, and has sent this step.
    pub(super) fn follow(&mut self, step: &Step) {
        (self.due, self.planned) = Default::default();
        match code_of(step) {
            Code::TransitionBegun => self.unfinished = Some(step.id).filter(|id| *id != 0),
            Code::TransitionEnded => self.end(step.is_continued),
            _ => {}
        }
    }

    /// This member does not coordinate.
    pub(super) fn forget_plans(&mut self) {
        (self.due, self.planned) = Default::default();
    }

    /// The causes of an action that starts now: its transition, or else what the coming plan will answer.
    pub(super) fn of_action(&self, is_in_transition: bool) -> Vec<u64> {
        match is_in_transition {
            true => Vec::from_iter(self.unfinished),
            false => [self.planned.ids(), self.due.ids()].concat(),
        }
    }
}

fn code_of(step: &Step) -> Code {
    match (step.number, step.input.is_empty()) {
        (0, _) => Code::MultiplyActive,
        (_, false) => Code::TransitionBegun,
        (_, true) => Code::TransitionEnded,
    }
}

/// The event for a step of `coordinator`.
pub(super) fn event(coordinator: &str, step: Step) -> Event {
    let code = code_of(&step);
    let Step {
        id,
        causes,
        reason,
        resource,
        number,
        text,
        input,
        detail,
        failed,
        action_count,
        fenced,
        ..
    } = step;
    Event {
        id,
        causes,
        reason,
        resource,
        transition: number,
        input,
        detail,
        failed,
        action_count,
        fenced,
        ..Event::new(code, coordinator, text)
    }
}
