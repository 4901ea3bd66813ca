//! Assigns each event to a *thread*: a first cause with everything that has followed from it.
//!
//! A transition answers everything that has made it due, so it may continue several threads. Each of its actions goes to
//! the thread that concerns its service or node most closely.

mod blackout;
mod trace;

use std::collections::{BTreeSet, HashMap};

/// What has begun a thread, from the least to the most important.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Something that the history does not have.
    Unknown,
    /// An attribute, an agent's record, an orderly start or a join.
    Routine,
    /// An administrator or another client.
    Request,
    /// The failure of an operation, a disk or the quorum device.
    Failure,
    /// The silence or the end of a daemon.
    Node,
}

/// See the module.
pub struct Thread<'a> {
    /// Its first event.
    pub root: usize,
    pub kind: Kind,
    /// For a failed operation: the unrelated thread that has ordered it.
    pub ordered_by: Option<usize>,
    /// The earlier thread with which it has turned out to be identical, or else itself.
    same_as: usize,
    /// An earlier thread to whose incident it belongs, like the return of a lost node. Its failures are incidents of their own.
    sequel_of: Option<usize>,
    nodes: BTreeSet<&'a str>,
    services: BTreeSet<usize>,
    circles: BTreeSet<usize>,
}

/// All threads of a log.
#[derive(Default)]
pub struct Threads<'a> {
    all: Vec<Thread<'a>>,
    of_event: Vec<Option<usize>>,
    /// The threads that each transition continues.
    origins: HashMap<usize, Vec<usize>>,
}

impl<'a> Threads<'a> {
    pub fn get(&self, thread: usize) -> &Thread<'a> {
        &self.all[self.resolve(thread)]
    }

    /// The number that all identical threads share.
    pub fn resolve(&self, mut thread: usize) -> usize {
        while self.all[thread].same_as != thread {
            thread = self.all[thread].same_as;
        }
        thread
    }

    pub fn of_event(&self, at: usize) -> Option<usize> {
        self.of_event.get(at).copied().flatten().map(|thread| self.resolve(thread))
    }

    /// The first thread of the incident to which a thread belongs.
    pub fn incident(&self, thread: usize) -> usize {
        let mut thread = self.resolve(thread);
        while let Some(earlier) = self.all[thread].sequel_of {
            thread = self.resolve(earlier);
        }
        thread
    }

    pub fn is_failure(&self, thread: usize) -> bool {
        self.get(thread).kind >= Kind::Failure
    }

    pub fn reassign(&mut self, at: usize, thread: usize) {
        self.of_event[at] = Some(thread);
    }

    /// Notes the request whose stop has preceded a failure.
    pub fn note_order(&mut self, failure: usize, request: usize) {
        let failure = self.resolve(failure);
        if self.is_failure(failure) {
            self.all[failure].ordered_by = Some(request);
        }
    }

    /// Makes a thread part of the incident of an earlier one.
    pub fn append(&mut self, thread: usize, to: usize) {
        let (thread, to) = (self.resolve(thread), self.incident(to));
        if to < thread {
            self.all[thread].sequel_of = Some(to);
        }
    }

    fn unite(&mut self, one: usize, other: usize) -> usize {
        let (one, other) = (self.resolve(one), self.resolve(other));
        let (first, second) = (one.min(other), one.max(other));
        if let [kept, .., gone] = &mut self.all[first..=second] {
            gone.same_as = first;
            kept.nodes.append(&mut gone.nodes);
            kept.services.append(&mut gone.services);
            kept.circles.append(&mut gone.circles);
            // A node can fail right after an orderly start.
            if kept.kind < Kind::Request {
                kept.kind = kept.kind.max(gone.kind);
            }
        }
        first
    }
}
