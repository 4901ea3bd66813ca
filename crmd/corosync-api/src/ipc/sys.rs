//! Memory that is shared with a client. All access is atomic, since the client may write at any time.

#![allow(unsafe_code)]

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::ptr::NonNull;
use std::sync::atomic::Ordering::{Acquire, Relaxed, SeqCst};
use std::sync::atomic::{AtomicU32, fence};

use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

/// [`Semaphore`] has the layout of one C library, which the clients must use too.
pub(super) fn check_platform() -> io::Result<()> {
    match cfg!(all(target_env = "gnu", target_pointer_width = "64")) {
        true => Ok(()),
        false => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "it requires a 64-bit system with glibc",
        )),
    }
}

/// A mapped memory file that cannot shrink.
pub(super) struct SharedMemory {
    start: NonNull<c_void>,
    size: usize,
}

// SAFETY: the mapping belongs to no thread, and is only accessed through atomics.
unsafe impl Send for SharedMemory {}

impl SharedMemory {
    /// Maps `size` zero bytes, and returns the file too.
    pub(super) fn create(size: usize) -> io::Result<(SharedMemory, File)> {
        let file = File::from(memfd_create(
            c"crm-corosync-api",
            MFdFlags::MFD_CLOEXEC | MFdFlags::MFD_ALLOW_SEALING,
        )?);
        file.set_len(size as u64)?;
        fcntl(&file, FcntlArg::F_ADD_SEALS(SealFlag::F_SEAL_SHRINK | SealFlag::F_SEAL_SEAL))?;
        let length = NonZeroUsize::new(size).ok_or(io::ErrorKind::InvalidInput)?;
        let protection = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so no existing mapping is replaced.
        let start = unsafe { mmap(None, length, protection, MapFlags::MAP_SHARED, &file, 0) }?;
        Ok((SharedMemory { start, size }, file))
    }

    pub(super) fn words(&self) -> &[AtomicU32] {
        // SAFETY: the mapping is page-aligned and lives as long as `self`, and the seal keeps the file behind all of
        // it. Every bit pattern is a valid atomic, and atomics permit concurrent writes.
        unsafe { std::slice::from_raw_parts(self.start.as_ptr().cast(), self.size / 4) }
    }

    /// The word at a byte offset.
    pub(super) fn word(&self, offset: usize) -> &AtomicU32 {
        &self.words()[offset / 4]
    }

    /// The semaphore at a byte offset.
    pub(super) fn semaphore(&self, offset: usize) -> Semaphore<'_> {
        let (low, high) = if cfg!(target_endian = "little") { (0, 4) } else { (4, 0) };
        Semaphore {
            value: self.word(offset + low),
            waiters: self.word(offset + high),
            sharing: self.word(offset + 8),
        }
    }
}

impl Drop for SharedMemory {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `create`, and no reference into it outlives `self`.
        let _ = unsafe { munmap(self.start, self.size) };
    }
}

/// A process-shared `sem_t` of 64-bit glibc: a 64-bit word with the value in its low half and the number of waiters in
/// its high half, followed by a sharing flag.
///
/// glibc's own functions are not used, because they take the futex operation from that flag, and abort the process if
/// a client has overwritten it.
pub(super) struct Semaphore<'a> {
    value: &'a AtomicU32,
    waiters: &'a AtomicU32,
    sharing: &'a AtomicU32,
}

impl Semaphore<'_> {
    pub(super) const SIZE: usize = 32;
    const PROCESS_SHARED: u32 = 128;

    /// Makes zeroed memory a semaphore with the value 0.
    pub(super) fn initialize(&self) {
        self.sharing.store(Self::PROCESS_SHARED, Relaxed);
    }

    pub(super) fn is_positive(&self) -> bool {
        self.value.load(Acquire) > 0
    }

    /// For the only consumer: nobody else decrements the value.
    pub(super) fn try_wait(&self) -> bool {
        let is_positive = self.is_positive();
        if is_positive {
            self.value.fetch_sub(1, SeqCst);
        }
        is_positive
    }

    pub(super) fn post(&self) {
        self.value.fetch_add(1, SeqCst);
        // A waiter registers before it sleeps, and the kernel then checks the value again.
        fence(SeqCst);
        if self.waiters.load(SeqCst) > 0 {
            // SAFETY: the address is a valid, aligned word, and FUTEX_WAKE does not access other memory.
            unsafe { libc::syscall(libc::SYS_futex, self.value.as_ptr(), libc::FUTEX_WAKE, 1) };
        }
    }
}

#[cfg(all(test, target_env = "gnu", target_pointer_width = "64"))]
mod tests {
    use super::*;

    #[test]
    fn the_semaphore_is_compatible_with_the_c_library() {
        let (memory, _) = SharedMemory::create(2 * Semaphore::SIZE).unwrap();
        let [theirs, ours] =
            [0, Semaphore::SIZE].map(|offset| memory.word(offset).as_ptr() as usize);
        let semaphore = memory.semaphore(Semaphore::SIZE);
        semaphore.initialize();
        // SAFETY: both addresses are aligned `sem_t`s in a mapping that outlives all these calls.
        let call = |function: unsafe extern "C" fn(*mut libc::sem_t) -> i32| unsafe {
            function(ours as *mut _)
        };
        // SAFETY: as above.
        assert_eq!(unsafe { libc::sem_init(theirs as *mut _, 1, 0) }, 0);
        let words: Vec<u32> = memory.words().iter().map(|word| word.load(Relaxed)).collect();
        assert_eq!(words[..8], words[8..]);

        assert_eq!(call(libc::sem_post), 0);
        assert!(semaphore.try_wait() && !semaphore.try_wait());
        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| call(libc::sem_wait));
            while semaphore.waiters.load(SeqCst) == 0 {
                std::thread::yield_now();
            }
            semaphore.post();
            assert_eq!(waiter.join().unwrap(), 0);
        });
    }

    #[test]
    fn a_client_cannot_truncate_the_file() {
        let (_memory, file) = SharedMemory::create(8192).unwrap();
        assert!(file.set_len(0).is_err());
        file.set_len(8200).unwrap();
    }
}
