//! What a run carries from step to step: what it has to say, why things are so, and what has to be
//! done. Each step takes it over from the one before and adds to it.

use std::collections::BTreeSet;

use super::{
    Demand, Digests, Journal, Message, NodeIx, Note, Operation, RscIx, Severity, Subject, Task,
};

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The one "now" of the run, epoch seconds.
    now: i64,
    /// Remarks, in order.
    pub messages: Vec<Message>,
    /// What a simulation says on the way about parameters that seem to have changed, in order.
    pub notes: Vec<Note>,
    /// Earliest time at which the outcome may change by itself (I-207), epoch seconds.
    pub recheck_at: Option<i64>,
    /// Why actions, resources and nodes are as they are; empty unless recording.
    pub journal: Journal,
    /// What has to be done because of what was read, in the order in which it was found out: the
    /// first actions of the plan.
    pub demands: Vec<Demand>,
    /// What resources are required to do once, where: only to look one up.
    required: BTreeSet<(RscIx, NodeIx, Task)>,
    /// Resources whose failures never expire, since one of them blocks (I-173).
    pub lasting: BTreeSet<RscIx>,
    /// Digests of configured operations that entries were compared with (I-189).
    pub digests: Digests,
}

impl Run {
    /// The beginning of a run; `record` keeps the reasons.
    pub fn new(now: i64, record: bool) -> Run {
        Run { now, journal: Journal::new(record), ..Run::default() }
    }

    /// Adds a remark.
    pub fn say(&mut self, severity: Severity, subject: Subject, text: impl Into<String>) {
        self.messages.push(Message { severity, subject, text: text.into() });
    }

    /// [`Run::say`], unless that has been said.
    pub fn say_once(&mut self, severity: Severity, subject: Subject, text: &str) {
        if !self.messages.iter().any(|said| said.text == text) {
            self.say(severity, subject, text);
        }
    }

    /// Remembers a time at which the outcome may change (I-207); past ones do not count.
    pub fn recheck(&mut self, epoch: i64) {
        if epoch > self.now && self.recheck_at.is_none_or(|at| epoch < at) {
            self.recheck_at = Some(epoch);
        }
    }

    /// Notes an operation that has to be done, or is being done.
    pub fn demand(&mut self, operation: Operation) {
        if operation.needed.is_some() {
            self.required.insert((operation.rsc, operation.node, operation.task.clone()));
        }
        self.demands.push(Demand::Operation(operation));
    }

    /// True if the resource is required to do this on the node.
    pub fn requires(&self, rsc: RscIx, node: NodeIx, task: Task) -> bool {
        !self.required.is_empty() && self.required.contains(&(rsc, node, task))
    }
}
