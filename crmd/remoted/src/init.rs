//! Process 1 of a container: runs the daemon as a child, forwards signals to it and reaps orphans.
//!
//! The daemon cannot reap them itself without taking exit statuses away from its executor.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{AccessFlags, Pid, access};

/// Runs this command line again, and returns the exit status of that child.
pub(crate) fn supervise() -> std::io::Result<ExitCode> {
    let signals: SigSet = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGCHLD].into_iter().collect();
    signals.thread_block()?;
    let mut words = std::env::args_os();
    let mut command = Command::new(std::env::current_exe()?);
    if std::env::var_os("PCMK_logfile").is_none() && access("/var/log", AccessFlags::W_OK).is_ok() {
        // A bundle keeps this directory on its host.
        command.env("PCMK_logfile", "/var/log/crm-remoted.log");
    }
    let child = command.arg0(words.next().unwrap_or_default()).args(words).spawn()?;
    let daemon = Pid::from_raw(child.id().cast_signed());
    loop {
        match signals.wait()? {
            Signal::SIGCHLD => {}
            signal => kill(daemon, signal)?,
        }
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, code)) if pid == daemon => {
                    return Ok(ExitCode::from(u8::try_from(code).unwrap_or(1)));
                }
                Ok(WaitStatus::Signaled(pid, ..)) if pid == daemon => return Ok(ExitCode::FAILURE),
                Ok(WaitStatus::StillAlive) | Err(nix::Error::ECHILD) => break,
                // Also a process that a real-time signal has killed, which nix reports as an error.
                _ => {}
            }
        }
    }
}
