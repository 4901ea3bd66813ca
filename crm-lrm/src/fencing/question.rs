//! Asking a device: in turn with others that use it, and again where it fails, within one timeout.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::Sessions;
use crate::process::{self, Abort, Ending, Finished, Limits, Program};
use crate::stonith::{self, Params};

/// Before a device that has failed is asked again: some need a moment to end the session before.
const PAUSE: Duration = Duration::from_secs(1);

/// A failure that takes this long is a timeout within the agent, such as that of its login.
const SLOW_FAILURE: Duration = Duration::from_secs(4);
/// The longest wait for a status query that may have taken the device's only session.
const QUERY_WAIT: Duration = Duration::from_secs(10);

/// What a question is for, which decides how it shares its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A monitor or a list. An abort kills the agent.
    Check,
    /// A status query. It has one try, and only if the device is free.
    Query,
    /// Switching a host. A gentle abort only prevents further starts of the agent.
    Fencing,
}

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
    /// The agent, ready to run.
    pub program: &'a Program,
    /// For everything, waiting included, unless `pcmk_ACTION_timeout` says otherwise.
    pub timeout: Duration,
    pub purpose: Purpose,
}

impl Question<'_> {
    /// One try.
    async fn run(&self, limits: &Limits, mut abort: watch::Receiver<Abort>) -> Finished {
        if self.purpose != Purpose::Fencing {
            return process::run(self.program, limits, abort).await;
        }
        let (kill, killed) = watch::channel(Abort::No);
        let mut run = std::pin::pin!(process::run(self.program, limits, killed));
        tokio::select! {
            finished = &mut run => return finished,
            () = process::at_once(&mut abort) => kill.send_replace(Abort::AtOnce),
        };
        run.await
    }

    /// Asks until the device has answered, its tries are used up or its time is over. A device that was busy all the
    /// time has timed out. The ending is [`Ending::Aborted`] if `abort` has killed the agent or prevented its first start,
    /// and for a query whose device is busy.
    ///
    /// `limits` returns the limits of an agent that has the given time left.
    pub async fn put(
        &self,
        sessions: &Sessions,
        limits: impl Fn(Duration) -> Limits,
        mut abort: watch::Receiver<Abort>,
    ) -> Answer {
        let started = Instant::now();
        let timeout = stonith::timeout(self.params, self.action).unwrap_or(self.timeout);
        let limit = stonith::action_limit(self.params);
        if self.purpose == Purpose::Query {
            let is_free =
                limit.is_none_or(|it| sessions.actions.try_take(self.device, it).is_some());
            return match sessions.queries.try_take(self.device, 1).filter(|_| is_free) {
                Some(_turn) => process::run(self.program, &limits(timeout), abort).await.into(),
                None => unasked(Ending::Aborted, started),
            };
        }
        let _turn = match limit {
            None => None,
            Some(limit) => tokio::select! {
                turn = sessions.actions.take(self.device, limit) => turn,
                _ = process::ordered(&mut abort) => return unasked(Ending::Aborted, started),
                () = sleep_until(started + timeout) => return unasked(Ending::TimedOut, started),
            },
        };
        if *abort.borrow() != Abort::No {
            return unasked(Ending::Aborted, started);
        }
        let is_fencing = self.purpose == Purpose::Fencing;
        let mut tries = stonith::tries(self.params, self.action);
        let mut has_yielded = false;
        let mut said = Vec::new();
        loop {
            let is_beside_query =
                !has_yielded && sessions.queries.try_take(self.device, 1).is_none();
            let left = timeout.saturating_sub(started.elapsed());
            let mut finished = self.run(&limits(left), abort.clone()).await;
            let words = stonith::last_words(&finished.stdout, &finished.stderr);
            if matches!(finished.ending, Ending::TimedOut) && words.is_empty() {
                // The try before may have known why.
                finished.stderr = said;
            }
            let is_slow = finished.elapsed >= SLOW_FAILURE;
            finished.elapsed = started.elapsed();
            // The device may have refused a second session, so this try does not count.
            let yields = is_beside_query && !is_slow;
            has_yielded |= yields;
            tries -= u32::from(!yields);
            // With less than a third of the time another try would be cut off.
            let late = finished.elapsed >= timeout.mul_f64(0.7);
            if tries == 0 || late || !self.is_worth_repeating(&finished.ending) {
                return finished.into();
            }
            if is_fencing && is_slow && self.may_defer_retry() {
                return Answer { finished, is_retry_deferred: true };
            }
            let pause = async {
                if yields {
                    let query = sessions.queries.take(self.device, 1);
                    let _ = tokio::time::timeout(QUERY_WAIT.min(timeout / 4), query).await;
                }
                sleep(PAUSE).await;
            };
            tokio::select! {
                biased;
                _ = process::ordered(&mut abort) => {
                    // A failed try may have switched the host, so fencing is not reported as if it had not begun.
                    let ending = if is_fencing { finished.ending } else { Ending::Aborted };
                    return Finished { ending, ..finished }.into();
                }
                () = pause => {}
            }
            said = finished.stderr;
        }
    }

    /// Another device cannot replace this one's `on`, and a configured number of tries is kept as it is.
    fn may_defer_retry(&self) -> bool {
        self.action != "on" && !stonith::has_configured_tries(self.params, self.action)
    }

    fn is_worth_repeating(&self, ending: &Ending) -> bool {
        match ending {
            // A status of 2 says that the host is off.
            Ending::Exited(2) if self.action == "status" => false,
            Ending::Exited(code) => *code != 0,
            Ending::Signalled(_) => true,
            Ending::TimedOut | Ending::Aborted | Ending::NotStarted(_) => false,
        }
    }
}

fn unasked(ending: Ending, started: Instant) -> Answer {
    let (stdout, stderr) = (Vec::new(), Vec::new());
    Finished { ending, stdout, stderr, elapsed: started.elapsed() }.into()
}
