//! Starts the runs that the schedule asks for, and reports their results.
//!
//! A run enforces its own timeout, unless the executor's thread or the start of the agent is blocked in a system call, as
//! on a disk that hangs. A second thread, which touches no file, therefore fails overdue runs and keeps the schedule going.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::{Shared, State, is_recurring_monitor, perform_described};
use crate::calls;
use crate::operation::{CallId, ExecutionStatus, ExitCode, Operation, OperationResult};
use crate::process::Abort;
use crate::schedule::{Effect, Moment, RunEnd};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How many checks a run may outlast its timeout: enough to kill an agent and to wait for its metadata. Counting them keeps
/// a pause of the machine from failing a run.
const LATE_CHECKS: u32 = 10;

type Results = mpsc::Sender<OperationResult>;

/// A run that has been started and has no result yet.
#[derive(Debug)]
pub(super) struct Running {
    operation: Arc<Operation>,
    abort: watch::Sender<Abort>,
    started: Instant,
    late_checks: u32,
}

impl Running {
    fn is_watched_by(&self, aborted: &watch::Receiver<Abort>) -> bool {
        self.abort.subscribe().same_channel(aborted)
    }

    fn is_late(&self) -> bool {
        // The timeout of a device's start or monitor does not run while it gives way to a fencing.
        let may_be_giving_way = self.operation.agent.class == "stonith"
            && self.operation.action != "stop"
            && *self.abort.borrow() == Abort::No;

        !may_be_giving_way && self.started.elapsed() > calls::effective_timeout(&self.operation)
    }
}

/// Performs effects until the daemon has gone.
pub(super) async fn drive(shared: Arc<Shared>, results: Results, mut gone: watch::Receiver<()>) {
    // One timer, because setting one costs a system call if it is the next of all.
    let due = sleep_until(shared.started);
    tokio::pin!(due);
    loop {
        loop {
            let Ok(permit) = results.reserve().await else { return };
            if !perform_next(&shared, permit) {
                break;
            }
        }
        shared.ended.notify_waiters();
        let wakeup = shared.state().schedule.next_wakeup();
        if let Some(Moment(at)) = wakeup
            && due.deadline() != shared.started + at
        {
            due.as_mut().reset(shared.started + at);
        }
        tokio::select! {
            () = shared.work.notified() => {}
            () = &mut due, if wakeup.is_some() => {}
            _ = gone.changed() => return,
        }
    }
}

/// The second thread. It ends with the executor's.
pub(super) fn enforce_deadlines(shared: &Arc<Shared>, results: &mpsc::WeakSender<OperationResult>) {
    loop {
        std::thread::sleep(CHECK_INTERVAL);
        let Some(results) = results.upgrade() else { return };
        fail_overdue(&mut shared.state(), shared.now());
        while results.try_reserve().is_ok_and(|permit| perform_next(shared, permit)) {
            shared.work.notify_one();
        }
    }
}

fn fail_overdue(state: &mut State, now: Moment) {
    let is_overdue = |_: &CallId, run: &mut Running| {
        run.late_checks += u32::from(run.is_late());
        run.late_checks > LATE_CHECKS
    };
    for (call, run) in state.runs.extract_if(.., is_overdue) {
        run.abort.send_replace(Abort::AtOnce);
        let reason =
            "the agent could not be run in time; a file system of this node may hang".to_string();
        let end = calls::immediate(ExecutionStatus::Timeout, ExitCode::ERROR, reason);
        state.schedule.finished(call, RunEnd { exec_time: run.started.elapsed(), ..end }, now);
        let earliest = state
            .blocked
            .entry(run.operation.resource.clone())
            .or_insert_with(|| run.abort.clone());
        if earliest.is_closed() {
            *earliest = run.abort;
        }
    }
    state.blocked.retain(|_, abort| !abort.is_closed());
}

/// Performs one effect, if there is any. The lock keeps the results of both threads in order.
fn perform_next(shared: &Arc<Shared>, permit: mpsc::Permit<'_, OperationResult>) -> bool {
    let mut state = shared.state();
    state.schedule.advance(shared.now());
    match state.schedule.next_effect() {
        None => return false,
        Some(Effect::Start { call, operation }) => {
            let (abort, aborted) = watch::channel(Abort::No);
            let blocked = state.blocked.get(&operation.resource).cloned();
            let running = Running {
                operation: Arc::clone(&operation),
                abort,
                started: Instant::now(),
                late_checks: 0,
            };
            state.runs.insert(call, running);
            shared.runtime.spawn(run(Arc::clone(shared), call, operation, aborted, blocked));
        }
        Some(Effect::Abort { call, at_once }) => {
            if let Some(run) = state.runs.get(&call) {
                run.abort.send_replace(if at_once { Abort::AtOnce } else { Abort::Gently });
            }
        }
        Some(Effect::Report(result)) => {
            // That is the last result of a recurring call.
            let ended = (result.status == ExecutionStatus::Cancelled).then_some(result.call_id);
            let resident = ended.and_then(|call| {
                state.programs.remove(&call);
                state.exits.forget(call);
                state.residents.remove(&call)
            });
            if let Some(resident) = resident {
                // Ending its process takes a moment.
                drop(state);
                drop(resident);
            }
            permit.send(*result);
        }
    }
    true
}

/// `blocked` is an overdue run of the same resource. Its agent may still start, and must not overtake this one.
async fn run(
    shared: Arc<Shared>,
    call: CallId,
    operation: Arc<Operation>,
    aborted: watch::Receiver<Abort>,
    blocked: Option<watch::Sender<Abort>>,
) {
    let is_awaited =
        |state: &State| state.runs.get(&call).is_some_and(|run| run.is_watched_by(&aborted));
    while blocked.as_ref().is_some_and(|it| !it.is_closed()) && is_awaited(&shared.state()) {
        Box::pin(tokio::time::sleep(CHECK_INTERVAL)).await;
    }
    if !is_awaited(&shared.state()) {
        return;
    }
    let end = perform_described(&shared, call, &operation, aborted.clone()).await;
    let mut state = shared.state();
    if is_awaited(&state) {
        state.runs.remove(&call);
        if is_recurring_monitor(&operation) {
            let shared = Arc::clone(&shared);
            state.exits.follow(call, &end.stderr, move || {
                shared.change(|schedule, now| {
                    schedule.expedite(|it| std::ptr::eq(it, &*operation), now)
                });
            });
        }
        state.schedule.finished(call, end, shared.now());
        shared.work.notify_one();
    }
}
