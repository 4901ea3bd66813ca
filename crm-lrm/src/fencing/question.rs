//! Runs one request to a device: waits for its [turn](super::turns), retries a failure, and gives way to more urgent
//! requests.
//!
//! A request that loses its turn interrupts its agent, and starts over when it gets the turn back. The caller sees only
//! the result of an undisturbed run.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::budget::Budget;
use super::sessions::Ticket;
use super::turns::{Claim, Standing};
use super::{Purpose, Sessions};
use crate::process::{self, Abort, Ending, Finished, Limits, Program};
use crate::stonith::{self, Params};

/// Before a device that has failed is asked again: some need a moment to end the session before.
const PAUSE: Duration = Duration::from_secs(1);

/// A failure that takes this long is a timeout within the agent, such as that of its login.
const SLOW_FAILURE: Duration = Duration::from_secs(4);
/// The longest wait for another agent that may have the device's only session.
const SESSION_WAIT: Duration = Duration::from_secs(10);

/// The end of the last try.
#[derive(Debug)]
pub(crate) struct Answer {
    pub finished: Finished,
    /// A further try was allowed, and is left to the caller because this one has failed slowly.
    pub is_retry_deferred: bool,
}

impl From<Finished> for Answer {
    fn from(finished: Finished) -> Answer {
        Answer { finished, is_retry_deferred: false }
    }
}

/// One question to one device.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Question<'a> {
    /// The resource that configures it.
    pub device: &'a str,
    /// Its parameters.
    pub params: &'a Params,
    /// What it is asked for, as `pcmk_ACTION_...` names it.
    pub action: &'a str,
    /// The host that is switched, if any.
    pub target: Option<&'a str>,
    /// The agent, ready to run.
    pub program: &'a Program,
    /// For all tries together, unless `pcmk_ACTION_timeout` says otherwise.
    pub timeout: Duration,
    pub purpose: Purpose,
}

impl Question<'_> {
    /// Asks until the device has answered, its tries are used up or its time is over. The ending is
    /// [`Ending::Aborted`] if `abort` has killed the agent or prevented its start, for a query whose device is busy, and
    /// for an `on` that a fencing of the same host has superseded.
    ///
    /// `limits` returns the limits of an agent that has the given time left.
    pub async fn put(
        &self,
        sessions: &Sessions,
        limits: impl Fn(Duration) -> Limits,
        mut abort: watch::Receiver<Abort>,
    ) -> Answer {
        let timeout = stonith::timeout(self.params, self.action).unwrap_or(self.timeout);
        let budget = Budget::new(self.purpose, timeout, Instant::now());
        let Some(ticket) = sessions.enter(self.claim()) else { return unasked(Ending::Aborted) };

        loop {
            tokio::select! {
                biased;
                _ = process::ordered(&mut abort) => return unasked(Ending::Aborted),
                () = expiry(budget.deadline) => return unasked(Ending::TimedOut),
                () = ticket.ceases_to_be(Standing::Waiting) => {}
            }
            if ticket.is(Standing::Superseded) {
                return unasked(Ending::Aborted);
            }

            let answer = self.try_repeatedly(&ticket, budget, &limits, &mut abort).await;
            let has_given_way = self.gives_way() && ticket.is(Standing::Beside);
            if !has_given_way || self.is_answered(&answer.finished.ending) {
                return answer;
            }

            tracing::debug!(device = self.device, self.action, "gave way to a more urgent action");
            ticket.requeue();
        }
    }

    fn claim(&self) -> Claim {
        Claim {
            device: self.device.into(),
            purpose: self.purpose,
            target: self.target.map(str::to_ascii_lowercase),
            limit: stonith::action_limit(self.params).unwrap_or(usize::MAX),
        }
    }

    /// The tries of one turn.
    async fn try_repeatedly(
        &self,
        ticket: &Ticket<'_>,
        mut budget: Budget,
        limits: &impl Fn(Duration) -> Limits,
        abort: &mut watch::Receiver<Abort>,
    ) -> Answer {
        let is_query = self.purpose == Purpose::Query;
        let mut tries = if is_query { 1 } else { stonith::tries(self.params, self.action) };
        let mut has_had_free_try = false;
        let mut earlier_stderr = Vec::new();

        loop {
            let limits = limits(budget.left(Instant::now()));
            let mut finished = self.try_once(ticket, &limits, abort).await;
            let words = stonith::last_words(&finished.stdout, &finished.stderr);
            if matches!(finished.ending, Ending::TimedOut) && words.is_empty() {
                // The try before may have known why.
                finished.stderr = earlier_stderr;
            }

            // The device may have refused a second session, so one quick failure beside another agent does not count.
            let is_slow = finished.elapsed >= SLOW_FAILURE;
            let is_free = ticket.was_crowded() && !is_slow && !has_had_free_try;
            has_had_free_try |= is_free;
            finished.elapsed += budget.used;
            if !is_free {
                tries -= 1;
                budget.used = finished.elapsed;
            }

            let may_retry = tries > 0 && budget.allows_retry(Instant::now());
            if !may_retry || !self.is_worth_repeating(&finished.ending) {
                return finished.into();
            }
            if is_slow && self.may_defer_retry() {
                return Answer { finished, is_retry_deferred: true };
            }
            if is_query {
                // It needs the device for itself, which it gets from a check but not from a fencing.
                ticket.requeue();
                if ticket.is(Standing::Waiting) {
                    return unasked(Ending::Aborted);
                }
            }

            let pause = async {
                if is_free {
                    let limit = SESSION_WAIT.min(budget.timeout / 4);
                    let _ = tokio::time::timeout(limit, ticket.uncrowded()).await;
                }
                sleep(PAUSE).await;
            };
            tokio::select! {
                biased;
                _ = process::ordered(abort) => {
                    // A failed try may have switched the host, so it is not reported as if it had not begun.
                    let ending = if self.switches() { finished.ending } else { Ending::Aborted };
                    return Finished { ending, ..finished }.into();
                }
                () = ticket.ceases_to_be(Standing::InTurn) => return unasked(Ending::Aborted),
                () = pause => {}
            }
            if !is_free {
                budget.used += PAUSE;
            }
            earlier_stderr = finished.stderr;
        }
    }

    /// One run of the agent. A gentle abort does not stop an agent that switches a host.
    async fn try_once(
        &self,
        ticket: &Ticket<'_>,
        limits: &Limits,
        abort: &mut watch::Receiver<Abort>,
    ) -> Finished {
        let aborted = async {
            if !self.switches() {
                return process::ordered(abort).await;
            }
            process::at_once(abort).await;
            Abort::AtOnce
        };

        let (kill, killed) = watch::channel(Abort::No);
        let mut run = std::pin::pin!(process::run_tied(self.program, limits, killed));
        let order = tokio::select! {
            finished = &mut run => return finished,
            order = aborted => order,
            () = ticket.ceases_to_be(Standing::InTurn), if self.gives_way() => Abort::Interrupt,
        };

        kill.send_replace(order);
        run.await
    }

    fn switches(&self) -> bool {
        self.target.is_some()
    }

    /// A query is not repeated later, so it finishes beside whatever else runs.
    fn gives_way(&self) -> bool {
        self.purpose != Purpose::Query
    }

    /// Only a fencing has other devices to try first, and a configured number of tries is kept as it is.
    fn may_defer_retry(&self) -> bool {
        self.purpose == Purpose::Fencing && !stonith::has_configured_tries(self.params, self.action)
    }

    fn is_answered(&self, ending: &Ending) -> bool {
        match ending {
            Ending::Exited(0) => true,
            // A status of 2 says that the host is off.
            Ending::Exited(2) => self.action == "status",
            _ => false,
        }
    }

    fn is_worth_repeating(&self, ending: &Ending) -> bool {
        matches!(ending, Ending::Exited(_) | Ending::Signalled(_)) && !self.is_answered(ending)
    }
}

async fn expiry(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn unasked(ending: Ending) -> Answer {
    Finished { ending, stdout: Vec::new(), stderr: Vec::new(), elapsed: Duration::ZERO }.into()
}
