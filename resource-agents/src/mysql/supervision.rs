//! Runs the [monitor's check](super::monitor) in a thread, so that a hung server or a stalled disk cannot block the
//! monitor itself.
//!
//! While the check runs, the monitor watches the server's greeting and the counters of its volume, and
//! [`outage`] decides when it stops waiting. The process of a recurring monitor stays between the runs, and the next run
//! continues to wait for the same check. Two checks therefore never overlap.

use std::cell::RefCell;
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crm_drbd::stall::Wait;
use crm_scalar::condition::SUPPORTED;

use super::load::Duty;
use super::outage::{self, Outage, Step, VolumeSigns};
use super::server::Server;
use super::timeouts::{BRIEF, HUNG};
use super::{handshake, monitor, warn_on_failure};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::volume::Volume;

/// How often a check that has not ended is judged.
const TICK: Duration = Duration::from_secs(1);

thread_local! {
    static MEMORY: RefCell<Memory> = RefCell::default();
}

/// What one run of the monitor leaves to the next.
#[derive(Default)]
struct Memory {
    unfinished: Option<Check>,
    /// Looked up only once, because that can block on a network file system.
    volume: Option<Volume>,
    wait: Wait,
}

/// Runs the monitor action.
pub fn run(context: &Context, server: &Server<'_>) -> Outcome {
    MEMORY.with_borrow_mut(|memory| Supervision { context, server, memory }.run())
}

/// Whether this monitor's conditions reach the cluster. Any other monitor waits for its check.
fn reports_outages(context: &Context) -> bool {
    !context.is_probe() && context.variable(SUPPORTED).is_some()
}

/// One run of the monitor.
struct Supervision<'a> {
    context: &'a Context,
    server: &'a Server<'a>,
    memory: &'a mut Memory,
}

impl Supervision<'_> {
    fn run(&mut self) -> Outcome {
        let limit = self.server.timeouts().greeting;
        let unfinished = self.memory.unfinished.take();
        let Ok(check) = unfinished.map_or_else(|| Check::start(self.context, self.server), Ok)
        else {
            // A lack of threads is no failure of the server.
            return monitor::run(self.context, self.server);
        };

        loop {
            let outcome = check.wait();
            let age = check.begin.elapsed();
            if age >= limit {
                self.note_hang();
            }

            let volume = self.observe_volume();
            if let Some(outcome) = outcome {
                return self.conclude(outcome, volume);
            }
            let Some(duty) = self.duty() else { continue };

            // A server that waits for its disk gets the whole tolerance once the disk works again.
            if volume.outage().is_some() {
                check.silence.end();
            }

            let outcome = match outage::step(volume, age, check.silence.length(), limit) {
                Step::Wait => continue,
                Step::Report(outage) => self.report(outage, duty),
                Step::Fail => {
                    let reason = format!("the server does not answer within {} s", limit.as_secs());
                    Err(Failure::new(Code::Error, reason))
                }
            };
            self.memory.unfinished = Some(check);
            return outcome;
        }
    }

    /// The monitor's result for a check that has ended.
    fn conclude(&self, outcome: Outcome, volume: VolumeSigns) -> Outcome {
        if outcome.is_ok() {
            warn_on_failure("monitor", self.server.note(HUNG).remove());
        }

        let Some(outage) = volume.outage() else { return outcome };
        let Some(duty) = self.duty() else { return outcome };
        match outcome {
            Ok(Code::Ok | Code::RunningPromoted) => self.report(outage, duty).and(outcome),
            Err(Failure { code: Code::Error, .. }) if volume.excuses_failure() => {
                self.report(outage, duty)
            }
            _ => outcome,
        }
    }

    /// Reports an outage, and returns the result for a server that keeps its role.
    fn report(&self, outage: Outage, duty: Duty) -> Outcome {
        if outage == Outage::Silence {
            self.note_hang();
        }
        crate::condition::report(&[outage.condition(duty, self.server.data())]);
        Ok(if duty == Duty::Primary { Code::RunningPromoted } else { Code::Ok })
    }

    /// Keeps the demotion and the stop from waiting for the server again.
    fn note_hang(&self) {
        warn_on_failure("monitor", self.server.note(HUNG).write(""));
    }

    /// The role in which an outage is reported. `None` if it is unknown, or if this monitor cannot report one.
    fn duty(&self) -> Option<Duty> {
        if !reports_outages(self.context) {
            return None;
        }
        if !self.context.is_promotable() {
            return Some(Duty::Single);
        }

        let was_primary = self.server.was_primary().ok()??;
        Some(if was_primary { Duty::Primary } else { Duty::Replica })
    }

    fn observe_volume(&mut self) -> VolumeSigns {
        if self.memory.volume.is_none() && reports_outages(self.context) {
            self.memory.volume = Volume::of(self.server.data());
        }
        let Some(volume) = self.memory.volume else { return VolumeSigns::default() };

        VolumeSigns {
            wait: self.memory.wait.observe(volume.requests(), Instant::now()),
            is_drbd: volume.is_drbd(),
            has_stalled_alone: volume.has_stalled_alone(self.context),
        }
    }
}

/// A check that runs in its own thread.
struct Check {
    begin: Instant,
    outcome: Receiver<Outcome>,
    silence: Silence,
}

impl Check {
    fn start(context: &Context, server: &Server<'_>) -> io::Result<Self> {
        let begin = Instant::now();
        let silence = Silence(Arc::new(Mutex::new(begin)));

        // Dropping `is_running` ends the questions.
        let (is_running, has_ended) = mpsc::channel::<()>();
        if reports_outages(context) {
            silence.ask_until(has_ended, server)?;
        }

        let (sender, outcome) = mpsc::channel();
        let context = context.clone();
        thread::Builder::new().spawn(move || {
            // A monitor that has exited needs no result.
            let _ = sender.send(monitor::run(&context, &Server::new(&context)));
            drop(is_running);
        })?;
        Ok(Self { begin, outcome, silence })
    }

    /// Waits for the result, for at most one [`TICK`].
    fn wait(&self) -> Option<Outcome> {
        match self.outcome.recv_timeout(TICK) {
            Ok(outcome) => Some(outcome),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => {
                Some(Err(Failure::new(Code::Error, "the agent's check has crashed")))
            }
        }
    }
}

/// Holds the time of the server's last greeting, or at first the beginning of the check.
#[derive(Clone)]
struct Silence(Arc<Mutex<Instant>>);

impl Silence {
    fn length(&self) -> Duration {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }

    fn end(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// Starts a thread that keeps asking for a greeting while the check is slow. That distinguishes a server that hangs
    /// from one in which the check waits for a lock.
    fn ask_until(&self, has_ended: Receiver<()>, server: &Server<'_>) -> io::Result<()> {
        let silence = self.clone();
        let socket = server.socket().to_owned();
        let limit = server.timeouts().greeting;

        thread::Builder::new().spawn(move || {
            while has_ended.recv_timeout(BRIEF) == Err(RecvTimeoutError::Timeout) {
                if !handshake::is_silent(&socket, limit) {
                    silence.end();
                }
            }
        })?;
        Ok(())
    }
}
