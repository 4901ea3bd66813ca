//! When a server counts as well or down.

use std::time::Instant;

use crate::probe::Outcome;

/// What is thought of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No check has ended yet.
    Unknown,
    /// It serves.
    Up,
    /// It does not.
    Down,
}

/// The results of a server's checks.
#[derive(Clone, Debug)]
pub struct Health {
    /// What is thought of it.
    pub verdict: Verdict,
    /// Why the last check failed, if it did.
    pub reason: Option<String>,
    /// Since when it is thought so.
    pub since: Instant,
    /// Results in a row that speak against it.
    against: u32,
}

impl Health {
    /// A server that got connections when it was found is well until checks say otherwise.
    pub fn new(serves: bool, now: Instant) -> Self {
        let verdict = if serves { Verdict::Up } else { Verdict::Unknown };
        Self { verdict, reason: None, since: now, against: 0 }
    }

    /// Takes a result; whether it changed the verdict. The first result of a server of which nothing is
    /// known decides at once: a director that takes over must not wait.
    pub fn learn(&mut self, outcome: Outcome, fall: u32, rise: u32, now: Instant) -> bool {
        let (said, needed) = match outcome {
            Ok(()) => (Verdict::Up, rise),
            Err(_) => (Verdict::Down, fall),
        };
        self.reason = outcome.err();
        if said == self.verdict {
            self.against = 0;
            return false;
        }
        self.against += 1;
        if self.verdict != Verdict::Unknown && self.against < needed {
            return false;
        }
        *self = Self { verdict: said, reason: self.reason.take(), since: now, against: 0 };
        true
    }

    /// Becomes what the checks of a server say together: it is up only if all of them pass.
    pub fn combine<'a>(&mut self, checks: impl Iterator<Item = &'a Self>, now: Instant) {
        let badness = |health: &&Self| match health.verdict {
            Verdict::Up => (0, health.reason.is_some()),
            Verdict::Unknown => (1, false),
            Verdict::Down => (2, health.reason.is_some()),
        };
        let Some(worst) = checks.max_by_key(badness) else { return };
        // A server that is down stays so until its other checks have reported.
        if worst.verdict == Verdict::Unknown {
            return;
        }
        self.reason.clone_from(&worst.reason);
        if self.verdict != worst.verdict {
            (self.verdict, self.since) = (worst.verdict, now);
        }
    }

    /// Whether the last results speak against the verdict.
    pub fn is_doubtful(&self) -> bool {
        self.against > 0
    }

    /// Well, and nothing speaks against it.
    pub fn is_clearly_up(&self) -> bool {
        self.verdict == Verdict::Up && self.against == 0
    }
}
