//! A round of a fencing job: which device is tried next, and from which member.
//!
//! A round has *attempts*, of which one has to succeed. An attempt has *steps*, each of which runs a device on one of
//! that device's *executors*. All steps must succeed.
//!
//! The *first pass* tries each attempt in turn. After a slow failure, further tries of that attempt are postponed to a
//! *second pass*, so that they do not delay the other attempts.
//!
//! For example, a BMC can be run from A and B, and a power switch is the second attempt. If the BMC fails at once on A,
//! it is tried on B and then the switch follows. If it times out on A, the switch comes first, and the BMC on B last.
//!
//! A *job* is the coordinator's work of fencing one target ([`jobs`](super::jobs)). The [`runner`](super::runner)
//! reports each result with [`Round::next_step`] or [`Round::fail`].

use std::collections::VecDeque;

use crm_messaging::group::NodeId;
use crm_rules::fencing::{Step, is_for_other_nodes};

/// Where a round is in its attempts, as indices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cursor {
    attempt: usize,
    step: usize,
    /// Among the members that may run the step's device.
    executor: usize,
}

impl Cursor {
    fn start_of(attempt: usize) -> Cursor {
        Cursor { attempt, step: 0, executor: 0 }
    }
}

/// How a step has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The device has failed on this executor, but may work from another.
    Here,
    /// No member can use the device for this target.
    Everywhere,
    /// The failure took long, as with a BMC that has lost power with its host. Further tries wait for the second pass.
    Slow {
        /// Enough of the timeout is left for another try from the same member.
        may_repeat: bool,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub(super) attempts: Vec<Vec<Step>>,
    cursor: Cursor,
    /// The tries that follow slow failures, once all attempts have had their first.
    postponed: VecDeque<Cursor>,
    is_second_pass: bool,
    /// A device has been ordered, so the job's own delay has been applied.
    pub(super) has_delayed: bool,
    /// A device has tried to act or has timed out, as opposed to being unusable or not knowing the target.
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
        self.attempts.get(self.cursor.attempt).map_or(&[], Vec::as_slice)
    }

    /// The current step; none if no attempt is left.
    pub(super) fn step(&self) -> Option<&Step> {
        self.steps().get(self.cursor.step)
    }

    pub(super) fn executor(&self) -> Option<NodeId> {
        self.step()?.device.executors.get(self.cursor.executor).copied()
    }

    /// Whether no later device of this attempt has to succeed.
    pub(super) fn is_last(&self) -> bool {
        self.cursor.step + 1 >= self.steps().len()
    }

    /// Whether every attempt has had its first try, so that only postponed tries are left.
    pub(super) fn is_second_pass(&self) -> bool {
        self.is_second_pass
    }

    /// Moves to the next step of the attempt. Returns false if there is none.
    pub(super) fn next_step(&mut self) -> bool {
        let has_next = !self.is_last();
        if has_next {
            self.cursor = Cursor { step: self.cursor.step + 1, executor: 0, ..self.cursor };
        }
        has_next
    }

    /// Notes the failure of the current step, and moves to the next executor or attempt.
    pub(super) fn fail(&mut self, target: &str, error: String, failure: Failure) {
        self.note_error(target, error, failure);

        self.cursor = match failure {
            Failure::Slow { may_repeat } if !self.is_second_pass => {
                self.postpone_retry(may_repeat);
                self.next_attempt()
            }
            Failure::Here | Failure::Slow { .. } => match self.next_executor() {
                Some(executor) => Cursor { executor, ..self.cursor },
                None => self.next_attempt(),
            },
            Failure::Everywhere => self.next_attempt(),
        };

        // An attempt begins, or begins again, so none of its devices has succeeded yet.
        if self.cursor.step == 0 {
            self.has_progress = false;
        }
    }

    fn note_error(&mut self, target: &str, error: String, failure: Failure) {
        if matches!(failure, Failure::Slow { .. }) {
            self.slow_error = Some(error.clone());
        }

        // After a slow failure, which is the error that matters, that of a device for other nodes would only distract.
        let is_foreign =
            self.step().is_some_and(|step| is_for_other_nodes(&step.device.params, target));
        if is_foreign && self.slow_error.is_some() {
            return;
        }

        if !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }

    /// The index of the next member that may run the current step's device.
    fn next_executor(&self) -> Option<usize> {
        let next = self.cursor.executor + 1;
        (next < self.step()?.device.executors.len()).then_some(next)
    }

    /// Queues another try for the second pass: from the next member, or else from the same one if it `may_repeat`.
    fn postpone_retry(&mut self, may_repeat: bool) {
        let executor = match self.next_executor() {
            Some(next) => next,
            None if may_repeat => self.cursor.executor,
            None => return,
        };

        // All devices of an attempt must succeed together, so the attempt is repeated from its first device.
        let retry = if self.cursor.step == 0 {
            Cursor { executor, ..self.cursor }
        } else {
            Cursor::start_of(self.cursor.attempt)
        };
        self.postponed.push_back(retry);
    }

    /// The next attempt of the first pass, or else the next postponed try, or else the position after the last attempt.
    fn next_attempt(&mut self) -> Cursor {
        let next = self.cursor.attempt + 1;
        if !self.is_second_pass && next < self.attempts.len() {
            return Cursor::start_of(next);
        }

        self.is_second_pass = true;
        self.postponed.pop_front().unwrap_or(Cursor::start_of(self.attempts.len()))
    }
}
