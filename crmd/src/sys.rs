//! The only unsafe code of this crate.

#![allow(unsafe_code)]

use std::io;
use std::os::fd::OwnedFd;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Returns free pages to the kernel. glibc keeps the peak of each thread's arena, which doubles the daemon's memory
/// over time.
pub fn release_free_memory() {
    // SAFETY: the function takes no pointers, and locks each arena that it changes.
    #[cfg(target_env = "gnu")]
    unsafe {
        nix::libc::malloc_trim(0);
    }
}

/// Registers a descriptor with the current runtime, so that its readability can be awaited.
pub fn readable(descriptor: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    // SAFETY: the result owns the descriptor, so it stays open and unchanged while it is registered.
    unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE) }
        .map_err(|error| error.into_parts().1)
}
