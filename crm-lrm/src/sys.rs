//! The one place of this crate where the compiler cannot check the contract.
#![allow(unsafe_code)]

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};

use nix::libc;
use rustix::process::Pid;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// A descriptor whose readability can be awaited; it is owned, and closed with the result.
pub fn readable(descriptor: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    // SAFETY: the `AsyncFd` owns the descriptor and nobody else can close it; an `OwnedFd` always
    // answers with the same descriptor.
    unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE) }
        .map_err(|error| error.into_parts().1)
}

/// Makes signal-driven I/O on a descriptor send SIGKILL to a process group.
pub fn kill_group_when_ready(descriptor: BorrowedFd<'_>, group: Pid) -> io::Result<()> {
    /// From Linux's `asm-generic/fcntl.h`; the crate `libc` lacks it.
    const F_SETSIG: libc::c_int = 10;

    // A negative owner is a process group.
    let owner = -group.as_raw_nonzero().get();
    for (command, argument) in [(libc::F_SETOWN, owner), (F_SETSIG, libc::SIGKILL)] {
        // SAFETY: the descriptor is open while it is borrowed, and both commands take an integer and access no memory.
        if unsafe { libc::fcntl(descriptor.as_raw_fd(), command, argument) } == -1 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}
