//! One pass of a job through its attempts: which device is tried next, and from which member.

use std::collections::VecDeque;

use crm_messaging::group::NodeId;
use crm_rules::fencing::{Step, is_for_other_nodes};

/// Where a round is in its attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cursor {
    attempt: usize,
    step: usize,
    /// Among the members that may run the step's device.
    executor: usize,
}

/// How a step has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The device may work from another member.
    Here,
    /// No member can use the device for this target.
    Everywhere,
    /// The failure took long, as with a BMC that has lost power with its host. Further tries come after the other attempts.
    Slow {
        /// Enough of the timeout is left for another try from the same member.
        may_repeat: bool,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub(super) attempts: Vec<Vec<Step>>,
    at: Cursor,
    /// The tries that follow slow failures, once all attempts have had their first.
    postponed: VecDeque<Cursor>,
    is_second_pass: bool,
    /// A device has been ordered, so the job's own delay is over.
    pub(super) has_delayed: bool,
    /// A device has been asked to act.
    pub(super) has_acted: bool,
    /// A device of the current attempt has succeeded.
    pub(super) has_progress: bool,
    pub(super) errors: Vec<String>,
    /// The latest [`Failure::Slow`], which the status shows while the round continues.
    pub(super) slow_error: Option<String>,
}

impl Round {
    pub(super) fn new(attempts: Vec<Vec<Step>>) -> Round {
        Round { attempts, ..Round::default() }
    }

    /// The steps of the current attempt.
    pub(super) fn steps(&self) -> &[Step] {
        self.attempts.get(self.at.attempt).map_or(&[], Vec::as_slice)
    }

    /// None if no attempt is left.
    pub(super) fn step(&self) -> Option<&Step> {
        self.steps().get(self.at.step)
    }

    pub(super) fn executor(&self) -> Option<NodeId> {
        self.step()?.device.executors.get(self.at.executor).copied()
    }

    /// Whether no later device of this attempt has to succeed.
    pub(super) fn is_last(&self) -> bool {
        self.steps().iter().skip(self.at.step + 1).all(|step| step.optional)
    }

    /// Whether the target is already off, whatever the outcome of the current step.
    pub(super) fn is_powering_on(&self) -> bool {
        self.step().is_some_and(|step| step.optional)
    }

    /// Whether the current device has been tried before, and has had its delay then.
    pub(super) fn is_second_pass(&self) -> bool {
        self.is_second_pass
    }

    /// Begins the current step again, with those of its executors that are left.
    pub(super) fn retain_executors(&mut self, stays: impl Fn(&NodeId) -> bool) {
        let steps = self.attempts.get_mut(self.at.attempt);
        if let Some(step) = steps.and_then(|steps| steps.get_mut(self.at.step)) {
            step.device.executors.retain(stays);
        }
        self.at.executor = 0;
    }

    /// Moves to the next step of the attempt. Returns false if there is none.
    pub(super) fn next_step(&mut self) -> bool {
        let has_next = self.at.step + 1 < self.steps().len();
        if has_next {
            self.at = Cursor { step: self.at.step + 1, executor: 0, ..self.at };
        }
        has_next
    }

    /// Moves to the next executor or attempt.
    pub(super) fn fail(&mut self, target: &str, error: String, failure: Failure) {
        let at = self.at;
        let executors = self.step().map_or(0, |step| step.device.executors.len());
        let next_executor = Some(at.executor + 1).filter(|next| *next < executors);
        if matches!(failure, Failure::Slow { .. }) {
            self.slow_error = Some(error.clone());
        }
        // That a device is meant for other nodes would only distract from the failure of the right one.
        let is_foreign =
            self.step().is_some_and(|it| is_for_other_nodes(&it.device.params, target));
        if !(self.errors.contains(&error) || is_foreign && self.slow_error.is_some()) {
            self.errors.push(error);
        }
        self.at = match (failure, next_executor) {
            (Failure::Slow { may_repeat }, _) if !self.is_second_pass => {
                let executor = next_executor.or(may_repeat.then_some(at.executor));
                // All devices of a level must succeed together, so it is repeated from its first one.
                let again = |executor| match at.step {
                    0 => Cursor { executor, ..at },
                    _ => Cursor { attempt: at.attempt, ..Cursor::default() },
                };
                self.postponed.extend(executor.map(again));
                self.next_attempt()
            }
            (Failure::Here | Failure::Slow { .. }, Some(executor)) => Cursor { executor, ..at },
            _ => self.next_attempt(),
        };
        self.has_progress &= self.at.step > 0;
    }

    fn next_attempt(&mut self) -> Cursor {
        let first_of = |attempt| Cursor { attempt, ..Cursor::default() };
        if !self.is_second_pass && self.at.attempt + 1 < self.attempts.len() {
            return first_of(self.at.attempt + 1);
        }
        self.is_second_pass = true;
        self.postponed.pop_front().unwrap_or(first_of(self.attempts.len()))
    }
}
