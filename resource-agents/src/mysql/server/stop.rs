//! Shuts the server down, or kills it.

use std::fs;
use std::time::{Duration, Instant};

use super::Server;
use crate::declare::Failure;
use crate::mysql::ping::ping;
use crate::mysql::timeouts::{BRIEF, SILENCE};
use crate::mysql::{handshake, space};
use crate::process;
use crate::volume::Volume;

/// The share of the timeout after which a server that has not shut down is killed.
const SHUTDOWN_SHARE: f64 = 0.8;
/// The share of the timeout after which the stop fails.
const STOP_SHARE: f64 = 0.95;
/// A shutdown waits for disk space without a limit, and nothing reports the full disk meanwhile.
const FULL_DISK_GRACE: Duration = Duration::from_secs(15);

impl Server<'_> {
    /// Shuts the server down, and kills it after 80 % of the timeout, or sooner on a full disk. A [foreign server](super::processes) on another
    /// path keeps running.
    pub fn stop(&self) -> Result<(), Failure> {
        self.stop_within(self.context.timeout())
    }

    /// Kills the server without a shutdown, so that its next start is a crash recovery.
    pub fn kill(&self) -> Result<(), Failure> {
        let limit = self.context.timeout() / 2;
        process::terminate("the server", || self.processes(), Duration::ZERO, limit)
    }

    pub(super) fn stop_within(&self, timeout: Duration) -> Result<(), Failure> {
        let begin = Instant::now();

        // A server in uninterruptible sleep survives SIGKILL, and its disk may stall in the middle of the shutdown.
        let volume = Volume::of(self.data());
        let stoppable_processes = || {
            let processes = self.processes()?;
            if let Some(volume) = volume.filter(|_| !processes.is_empty()) {
                volume.require_stoppable(self.context)?;
            }
            Ok(processes)
        };

        // A server that hangs would not shut down either, and clients wait for its successor meanwhile.
        let has_stalled = volume.is_some_and(|volume| volume.has_stalled_alone(self.context));
        let mut grace = if has_stalled || self.hangs(timeout) {
            Duration::ZERO
        } else {
            timeout.mul_f64(SHUTDOWN_SHARE).saturating_sub(begin.elapsed())
        };
        if !grace.is_zero() && space::is_full(self.data()) {
            grace = grace.min(FULL_DISK_GRACE);
        }

        let limit = timeout.mul_f64(STOP_SHARE).saturating_sub(begin.elapsed());
        process::terminate("the server", stoppable_processes, grace, limit)?;

        // A foreign server, which has another data directory, uses the same PID file and socket, and still needs them.
        if !self.has_foreign_server() {
            for file in [&self.pid_file, &self.socket] {
                let _ = fs::remove_file(file);
            }
        }
        self.launch.forget()?;
        self.remove_notes()
    }

    /// Stops a server that has overtaken the one which this start has launched.
    pub fn stop_adopted(&self) -> Result<(), Failure> {
        let timeout = self.context.timeout() / 4;

        // The launched one only waits for the lock of the data directory, and may hang if it gets SIGTERM meanwhile.
        let launched = || self.launch.processes();
        process::terminate("the second server", launched, Duration::ZERO, timeout)?;
        self.stop_within(timeout)
    }

    /// Whether the server sends no greeting. Unless a monitor has waited for one already, this waits for [`SILENCE`],
    /// or for half of `timeout` if that is less.
    pub fn hangs(&self, timeout: Duration) -> bool {
        let limit = SILENCE.min(timeout / 2).max(Duration::from_secs(1));
        let is_suspected = self.has_hung()
            || (self.process().is_some() && ping(self.context, self, limit).is_err());

        is_suspected && handshake::is_silent(&self.socket, BRIEF)
    }
}
