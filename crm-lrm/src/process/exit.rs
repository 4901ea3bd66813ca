//! Waits for the exit of a process without reaping it, also where `pidfd_open` is missing (before Linux 5.3) or forbidden.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, WaitId, WaitIdOptions, pidfd_open, waitid};
use tokio::io::unix::AsyncFd;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// How often a process is looked for if nothing reports its exit.
const POLL: Duration = Duration::from_millis(100);

/// How the exit of a process is noticed.
pub(crate) enum Exit {
    Descriptor(AsyncFd<OwnedFd>),
    ChildSignal(Pid, Signal),
    Polling(Pid),
}

impl Exit {
    /// For a child of this process.
    pub(crate) fn of_child(pid: Pid) -> io::Result<Self> {
        Self::descriptor(pid).or_else(|_| Ok(Self::ChildSignal(pid, signal(SignalKind::child())?)))
    }

    /// For any process, which may be gone already.
    pub(crate) fn of(pid: Pid) -> Self {
        Self::descriptor(pid).unwrap_or(Self::Polling(pid))
    }

    fn descriptor(pid: Pid) -> io::Result<Self> {
        // It is only polled, so it needs no PIDFD_NONBLOCK, which kernels before 5.10 reject.
        crate::sys::readable(pidfd_open(pid, PidfdFlags::empty())?).map(Self::Descriptor)
    }

    /// Returns once the process has exited. It can be cancelled and repeated.
    pub(crate) async fn wait(&mut self) {
        match self {
            Self::Descriptor(descriptor) => drop(descriptor.readable().await),
            Self::ChildSignal(pid, signal) => {
                let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
                while matches!(waitid(WaitId::Pid(*pid), options), Ok(None)) {
                    // The signal never arrives if it is blocked.
                    let _ = Box::pin(tokio::time::timeout(POLL, signal.recv())).await;
                }
            }
            Self::Polling(pid) => {
                // A zombie has no executable.
                let link = format!("/proc/{pid}/exe");
                while !std::fs::read_link(&link)
                    .is_err_and(|it| it.kind() == io::ErrorKind::NotFound)
                {
                    Box::pin(tokio::time::sleep(POLL)).await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[tokio::test]
    async fn every_way_waits_for_the_exit_and_leaves_the_status() {
        let ways: [fn(Pid) -> Exit; 3] = [
            Exit::of,
            |pid| Exit::ChildSignal(pid, signal(SignalKind::child()).unwrap()),
            Exit::Polling,
        ];
        for way in ways {
            let mut child = Command::new("/bin/sh")
                .args(["-c", "read line; exit 7"])
                .stdin(Stdio::piped())
                .spawn()
                .unwrap();
            let mut exit = way(Pid::from_child(&child));
            assert!(tokio::time::timeout(Duration::ZERO, exit.wait()).await.is_err());
            drop(child.stdin.take());
            exit.wait().await;
            exit.wait().await;
            assert_eq!(child.wait().unwrap().code(), Some(7));
        }
    }
}
