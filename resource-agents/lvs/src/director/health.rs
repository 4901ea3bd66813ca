//! Decides from the results of checks whether a real server is up or down.
//!
//! Each check of a server has a [`Health`], which [`Health::learn`] updates with every result. The server has one more,
//! which [`Health::combine`] derives from those of its checks.

use std::time::Instant;

use crate::probe::Outcome;

/// Whether a server counts as up or down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No check has finished yet.
    Unknown,
    /// The server passes its checks.
    Up,
    /// The server fails a check.
    Down,
}

/// The health of a server, according to one of its checks or to all of them.
#[derive(Clone, Debug)]
pub struct Health {
    /// The current verdict.
    pub verdict: Verdict,
    /// Why the last check failed, if it did.
    pub reason: Option<String>,
    /// When the verdict last changed.
    pub since: Instant,
    /// How many consecutive results have contradicted the verdict.
    contradictions: u32,
}

impl Health {
    /// The initial health. A server that already `serves` connections counts as up until its checks fail.
    pub fn new(serves: bool, now: Instant) -> Self {
        let verdict = if serves { Verdict::Up } else { Verdict::Unknown };
        Self { verdict, reason: None, since: now, contradictions: 0 }
    }

    /// Records the result of a check, and returns whether the verdict has changed.
    ///
    /// It takes `fall` consecutive failures to mark a server down, and `rise` successes to mark it up. An unknown
    /// verdict is decided by the first result, because a director that takes over must not wait.
    pub fn learn(&mut self, outcome: Outcome, fall: u32, rise: u32, now: Instant) -> bool {
        let (observed, threshold) = match outcome {
            Ok(()) => (Verdict::Up, rise),
            Err(_) => (Verdict::Down, fall),
        };
        self.reason = outcome.err();
        if observed == self.verdict {
            self.contradictions = 0;
            return false;
        }

        self.contradictions += 1;
        if self.verdict != Verdict::Unknown && self.contradictions < threshold {
            return false;
        }

        self.verdict = observed;
        self.since = now;
        self.contradictions = 0;
        true
    }

    /// Sets the health of a server to that of its worst check, so that it is up only if all checks pass.
    pub fn combine<'a>(&mut self, checks: impl Iterator<Item = &'a Self>, now: Instant) {
        let Some(worst) = checks.max_by_key(|check| check.severity()) else { return };
        // A server that is down stays down until its other checks have reported.
        if worst.verdict == Verdict::Unknown {
            return;
        }

        self.reason.clone_from(&worst.reason);
        if self.verdict != worst.verdict {
            self.verdict = worst.verdict;
            self.since = now;
        }
    }

    /// A sort key, from best to worst. With equal verdicts, a check whose last run has failed is the worse one.
    fn severity(&self) -> (u8, bool) {
        match self.verdict {
            Verdict::Up => (0, self.reason.is_some()),
            Verdict::Unknown => (1, false),
            Verdict::Down => (2, self.reason.is_some()),
        }
    }

    /// Whether the latest result contradicts the verdict.
    pub fn is_doubtful(&self) -> bool {
        self.contradictions > 0
    }

    /// Whether the verdict is up, and the latest result does not contradict it.
    pub fn is_clearly_up(&self) -> bool {
        self.verdict == Verdict::Up && self.contradictions == 0
    }
}
