//! An agent that stays between the runs of a recurring operation.
//!
//! Starting the executable costs several times what one of our monitors does. So an agent that can is started once,
//! with a socket as its standard input. It answers each run with one byte, the exit code, and runs again when it
//! gets one. A run has the same bounds as any other, and whatever ends the process ends only that run.

use std::io;
use std::os::fd::OwnedFd;

use nix::sys::signal::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Abort, Command, Ending, Finished, Limits, Run, Streams, begin, signal_group};

/// The argument, after the action, that asks an agent to stay.
const STAY: &str = "--stay";

/// An agent that has answered and waits for its next run. Dropping it ends the process.
pub struct Resident {
    run: Run,
    socket: UnixStream,
    /// What it was started with.
    command: Command,
    /// No run is under way. The end of one that is, is the business of `run`.
    is_waiting: bool,
}

impl std::fmt::Debug for Resident {
    /// Without the command, which may have secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Resident({})", self.run.child.id())
    }
}

impl Resident {
    /// One run of `command`: by the agent that has stayed from the last one, if it still lives and was started with
    /// the same, and else by a new one. Returns the agent too, if it stays again.
    pub async fn run(
        waiting: Option<Resident>,
        command: Command,
        limits: &Limits,
        abort: watch::Receiver<Abort>,
    ) -> (Finished, Option<Resident>) {
        let started = Instant::now();
        let mut streams = Streams::default();
        let (ending, resident) = match Self::wake_or_start(waiting, command, limits).await {
            Ok(resident) => resident.answer(&mut streams, started, limits, abort).await,
            Err(error) => (Ending::NotStarted(error), None),
        };
        (streams.finish(ending, started), resident)
    }

    async fn wake_or_start(
        waiting: Option<Resident>,
        command: Command,
        limits: &Limits,
    ) -> io::Result<Resident> {
        // The write fails if the process has died since its last run.
        if let Some(mut resident) = waiting.filter(|resident| resident.command == command)
            && resident.socket.write_u8(0).await.is_ok()
        {
            resident.is_waiting = false;
            return Ok(resident);
        }
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let socket = UnixStream::from_std(ours)?;
        let mut staying = command.clone();
        staying.args.push(STAY.into());
        let run = begin(&(&staying).into(), OwnedFd::from(theirs).into(), limits).await?;
        Ok(Resident { run, socket, command, is_waiting: false })
    }

    async fn answer(
        mut self,
        streams: &mut Streams,
        started: Instant,
        limits: &Limits,
        abort: watch::Receiver<Abort>,
    ) -> (Ending, Option<Resident>) {
        tokio::select! {
            biased;
            Ok(code) = self.socket.read_u8() => {
                self.run.drain(streams);
                self.is_waiting = true;
                (Ending::Exited(code.into()), Some(self))
            }
            ending = self.run.until_ended(streams, started, limits.timeout, abort) => {
                (ending, None)
            }
        }
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        if self.is_waiting {
            signal_group(&self.run.child, Signal::SIGKILL);
            // It only waits on its socket, so it is gone at once.
            let _ = self.run.child.wait();
            self.run.reap();
        }
    }
}
