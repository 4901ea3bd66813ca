//! Has the kernel kill a process group when this process ends, however it ends.
//!
//! This process holds both ends of a pipe that nothing is written to. Each end is set up for signal-driven I/O, with the
//! group as its owner and SIGKILL as its signal. Whichever end is closed first, the other one becomes ready and sends the
//! signal. Unlike a parent-death signal, that reaches the children of an agent too, and works with `posix_spawn`.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::Pid;

use crate::sys;

/// Dropping it kills the group as well.
#[derive(Debug)]
pub(super) struct Lifeline([OwnedFd; 2]);

impl Lifeline {
    pub(super) fn new() -> io::Result<Lifeline> {
        let (reader, writer) = io::pipe()?;
        Ok(Lifeline([reader.into(), writer.into()]))
    }

    /// The kernel refers to the group itself, so a later one with the same ID is not affected.
    pub(super) fn tie(&self, group: Pid) -> io::Result<()> {
        for end in &self.0 {
            sys::kill_group_when_ready(end.as_fd(), group)?;
            fcntl_setfl(end, OFlags::ASYNC)?;
        }
        Ok(())
    }

    /// Lets the group live on.
    pub(super) fn release(self) {
        for end in &self.0 {
            // Clearing the flags of an open pipe cannot fail.
            let _ = fcntl_setfl(end, OFlags::empty());
        }
    }
}
