//! Launches the server, and waits until it accepts connections.
//!
//! A [*foreign* server](super::processes) uses the resource's PID file with another data directory, and fails the
//! start. The exception is a *hidden* one, whose directory lies under the file system that has since been mounted for
//! the resource: it is stopped first. The wait ends when the server answers, exits, [stalls](crate::mysql::stall), or
//! has used up the action's timeout.

use std::process::Child;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Server, WORKSPACE};
use crate::declare::{Code, Failure};
use crate::mysql::settings::{self, Setting};
use crate::mysql::stall::{Stall, Work};
use crate::mysql::{error_log, ping, space};

/// The share of the action's timeout for which a start waits. The rest is left for reporting the failure.
const WAIT_SHARE: f64 = 0.95;
/// The interval of checks that need a search of all processes.
const POLL: Duration = Duration::from_millis(100);
/// The interval of checks of a server that this action has launched, which cost almost nothing.
const POLL_CHILD: Duration = Duration::from_millis(10);
/// The interval at which the progress of a start is measured.
const SAMPLE: Duration = Duration::from_secs(1);
/// How long a start waits for the server's greeting before it checks the progress again.
const GREETING: Duration = Duration::from_secs(10);

/// The state of a server during its start.
enum Startup {
    Pending,
    /// It accepts connections.
    Ready,
    /// It has exited. `detail` is its exit status as a suffix for a message, or empty if the status is unknown.
    Exited {
        detail: String,
    },
}

impl Server<'_> {
    /// Starts the server unless it is running or starting, and waits until it accepts connections.
    pub fn start(&self, options: &[&str]) -> Result<(), Failure> {
        let deadline = Instant::now() + self.context.timeout().mul_f64(WAIT_SHARE);

        if let Some(pid) = self.hidden_server() {
            let data = self.data.display();
            crate::warn(&format!(
                "stopping another server (process {pid}) on the directory hidden under {data}"
            ));
            self.stop_within(self.context.timeout() / 2)?;
        }
        self.require_no_foreign_server()?;

        self.launch_and_wait(options, deadline)
            .map_err(|failure| space::explain(&self.data, failure))
    }

    fn launch_and_wait(&self, options: &[&str], deadline: Instant) -> Result<(), Failure> {
        let begin = Instant::now();
        let log = self.error_log();
        let log_offset = error_log::length(log);
        let with_logged_errors = |reason: String| {
            Failure::new(Code::Error, reason + &error_log::errors_since(log, log_offset))
        };

        let stall_timeout = self.context.time("start_stall_timeout");
        let mut stall = Stall::new(stall_timeout);
        let mut last_sample = begin;
        let mut last_foreign_check = begin;

        let is_launched = !self.processes()?.is_empty();
        let mut child = if is_launched { None } else { Some(self.spawn(options)?) };

        loop {
            let startup = self.poll_startup(child.as_mut())?;

            // A foreign server may have been starting at the same time. A check at every poll would slow this start.
            let has_ended = !matches!(startup, Startup::Pending);
            if has_ended || last_foreign_check.elapsed() >= POLL {
                self.require_no_foreign_server()?;
                last_foreign_check = Instant::now();
            }

            match startup {
                Startup::Exited { detail } => {
                    let reason = format!("the server exited during startup{detail}");
                    return Err(with_logged_errors(reason));
                }
                Startup::Ready => {
                    // Note the process, so that a stop finds it even if its directory has been unmounted.
                    self.adopt();
                    return Ok(());
                }
                Startup::Pending => {}
            }

            if Instant::now() >= deadline {
                let reason = "the server does not answer yet: a recovery may take longer than the start's timeout";
                return Err(Failure::new(Code::Error, reason));
            }

            if !stall_timeout.is_zero() && last_sample.elapsed() >= SAMPLE {
                last_sample = Instant::now();
                let work = Work::of(&self.processes()?, error_log::length(log));
                let is_stalled = stall.observe(work, begin.elapsed());
                if is_stalled {
                    return Err(with_logged_errors(format!(
                        "the start has made no progress for {stall_timeout:?} (start_stall_timeout)"
                    )));
                }
            }

            sleep(if child.is_some() { POLL_CHILD } else { POLL });
        }
    }

    /// Checks a starting server once. `child` is its process, if this action has launched it.
    fn poll_startup(&self, child: Option<&mut Child>) -> Result<Startup, Failure> {
        if let Some(child) = child {
            if let Ok(Some(status)) = child.try_wait() {
                return Ok(Startup::Exited { detail: format!(" ({status})") });
            }
        } else if self.processes()?.is_empty() {
            return Ok(Startup::Exited { detail: String::new() });
        }

        let is_ready = self.socket.exists()
            && self.process().is_some()
            && ping::ping(self.context, self, GREETING.min(self.timeouts().greeting)).is_ok();
        Ok(if is_ready { Startup::Ready } else { Startup::Pending })
    }

    fn spawn(&self, options: &[&str]) -> Result<Child, Failure> {
        self.remove_notes()?;
        self.prepare_files()?;
        let scheduler_option =
            if self.context.is_promotable() { self.prepare_replicated()? } else { None };

        let mut command = self.command(&self.program()?);
        command.args([self.option("pid-file", "pid"), self.option("socket", "socket")]);
        // The directory of a reseed lies within the data directory, and is not a database.
        if self.data.join(WORKSPACE).exists() && self.is_mariadb()? {
            command.arg(format!("--ignore-db-dirs={WORKSPACE}"));
        }
        command.arg(format!("--log-error={}", self.error_log().display())).args(options);
        if self.context.is_promotable() {
            // A server skips its own transactions when it replicates. After a power loss, its binary log must
            // therefore hold everything that replicas have received from it.
            command.args(settings::flushing().map(Setting::safe_option));
        }

        // The last option wins, so the administrator's override all of the agent's except that for the scheduler.
        command.args(self.additional_parameters().split_whitespace());
        if let Some(option) = scheduler_option {
            command.arg(option);
        }
        self.launch.spawn(&mut command)
    }
}
