//! libqb's ring buffer: a header file and a data file that both processes map.
//!
//! The data is a circle of 32-bit words. A chunk is its size in bytes, a magic word, and its content padded to a whole
//! word. A semaphore in the header counts the chunks.
//!
//! The client can write to all of this at any time. The server therefore keeps its own position privately, checks the
//! client's position and every size, and copies a chunk before it parses it. The files are sealed memory files, which
//! the client cannot truncate to cause a `SIGBUS` here, and which disappear when both processes have exited. The client
//! opens them through symbolic links to `/proc/PID/fd`.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

use bytes::Bytes;
use nix::unistd::{SysconfVar, sysconf};

use super::sys::{Semaphore, SharedMemory};
use crate::wire::handshake::PATH_SIZE;
use crate::wire::{Packet, count};

/// Offsets in the header, in bytes.
const WRITE_POSITION: usize = 0;
const READ_POSITION: usize = 4;
const WORD_COUNT: usize = 8;
const HEADER_PATH: usize = 12;
const DATA_PATH: usize = HEADER_PATH + PATH_SIZE;
const USERS: usize = DATA_PATH + PATH_SIZE;
const SEMAPHORE: usize = USERS + 4;
/// The client extends the file beyond this, for fields that the server leaves zero.
const HEADER_SIZE: usize = SEMAPHORE + Semaphore::SIZE;

const CHUNK_VALID: u32 = 0xA1A1_A1A1;
const CHUNK_CONSUMED: u32 = 0xD0D0_D0D0;
/// The free space that a chunk needs beyond its content, in bytes.
const CHUNK_MARGIN: usize = 12;
/// libqb rounds the size up to whole pages, and on these architectures to at least 16 KiB, to avoid cache aliasing.
const MIN_ALIGNMENT: usize = if cfg!(any(
    target_arch = "arm",
    target_arch = "mips",
    target_arch = "mips32r6",
    target_arch = "mips64",
    target_arch = "mips64r6",
    target_arch = "powerpc",
    target_arch = "powerpc64",
    target_arch = "sparc",
    target_arch = "sparc64"
)) {
    16 << 10
} else {
    4 << 10
};

/// The client has written a position, size or magic word that cannot be right.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Corrupt;

/// Empties `directory`, and returns a subdirectory for this process. A client whose server has died removes the files
/// that it knew, which must not be those of the next server.
pub(super) fn prepare_directory(directory: &Path) -> io::Result<PathBuf> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let own = std::path::absolute(directory)?.join(std::process::id().to_string());
    if own.as_os_str().len() > PATH_SIZE / 2 {
        return Err(ErrorKind::InvalidFilename.into());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(&own)?;
    Ok(own)
}

/// A name through which the client can open a memory file. Dropping it removes the name.
pub(super) struct Export {
    link: PathBuf,
    _file: File,
}

impl Export {
    fn new(file: File, link: PathBuf) -> io::Result<Export> {
        let process = Path::new("/proc").join(fs::read_link("/proc/self")?);
        symlink(process.join(format!("fd/{}", file.as_raw_fd())), &link)?;
        Ok(Export { link, _file: file })
    }
}

impl Drop for Export {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.link);
    }
}

/// One direction of a connection. The server only reads from it or only writes to it.
pub(super) struct RingBuffer {
    header: SharedMemory,
    data: SharedMemory,
    /// The server's position in `data`, in words.
    position: usize,
    max_message: usize,
}

impl RingBuffer {
    /// Creates `STEM-header` and `STEM-data`, which exist as long as their entries in `exports`.
    pub(super) fn create(
        stem: &Path,
        max_message: usize,
        exports: &mut Vec<Export>,
    ) -> io::Result<RingBuffer> {
        let page = sysconf(SysconfVar::PAGE_SIZE)?
            .and_then(|size| usize::try_from(size).ok())
            .unwrap_or(4096)
            .max(MIN_ALIGNMENT);
        // The client computes the same size.
        let (data, data_file) =
            SharedMemory::create((max_message + CHUNK_MARGIN + 1).next_multiple_of(page))?;
        let (header, header_file) = SharedMemory::create(HEADER_SIZE)?;
        let [header_path, data_path] = ["-header", "-data"].map(|suffix| {
            let mut path = stem.as_os_str().to_owned();
            path.push(suffix);
            path
        });
        header_file.write_all_at(header_path.as_bytes(), HEADER_PATH as u64)?;
        header_file.write_all_at(data_path.as_bytes(), DATA_PATH as u64)?;
        header.word(WORD_COUNT).store(count(data.words().len()), Relaxed);
        header.word(USERS).store(1, Relaxed);
        header.semaphore(SEMAPHORE).initialize();
        exports.push(Export::new(header_file, header_path.into())?);
        exports.push(Export::new(data_file, data_path.into())?);
        Ok(RingBuffer { header, data, position: 0, max_message })
    }

    pub(super) fn has_chunk(&self) -> bool {
        self.header.semaphore(SEMAPHORE).is_positive()
    }

    /// Copies the next chunk out of the buffer.
    pub(super) fn read(&mut self) -> Result<Option<Bytes>, Corrupt> {
        if !self.header.semaphore(SEMAPHORE).try_wait() {
            return Ok(None);
        }
        let words = self.data.words();
        let word = |offset: usize| &words[(self.position + offset) % words.len()];
        let is_valid = word(1).load(Acquire) == CHUNK_VALID;
        let size = word(0).load(Relaxed) as usize;
        if !is_valid || size > self.max_message {
            return Err(Corrupt);
        }
        let mut content = vec![0; size.next_multiple_of(4)];
        for (index, bytes) in content.as_chunks_mut::<4>().0.iter_mut().enumerate() {
            *bytes = word(2 + index).load(Relaxed).to_ne_bytes();
        }
        content.truncate(size);
        word(0).store(0, Relaxed);
        word(1).store(CHUNK_CONSUMED, Relaxed);
        self.position = (self.position + 2 + size.div_ceil(4)) % words.len();
        self.header.word(READ_POSITION).store(count(self.position), Release);
        Ok(Some(content.into()))
    }

    /// Appends a chunk. Returns false if there is no room for it now.
    pub(super) fn write(&mut self, packet: &Packet) -> Result<bool, Corrupt> {
        let words = self.data.words();
        let reader = self.header.word(READ_POSITION).load(Acquire) as usize;
        if reader >= words.len() {
            return Err(Corrupt);
        }
        // One word always stays unused, so that equal positions mean an empty buffer.
        let free = (reader + words.len() - self.position - 1) % words.len();
        let size = packet.size();
        if free * 4 < size + CHUNK_MARGIN {
            return Ok(false);
        }
        let mut content = [&packet.head[..], &packet.payload[..]].concat();
        content.resize(size.next_multiple_of(4), 0);
        let start = self.position;
        let word = |offset: usize| &words[(start + offset) % words.len()];
        for (index, bytes) in content.as_chunks::<4>().0.iter().enumerate() {
            word(2 + index).store(u32::from_ne_bytes(*bytes), Relaxed);
        }
        word(0).store(count(size), Relaxed);
        self.position = (start + 2 + size.div_ceil(4)) % words.len();
        self.header.word(WRITE_POSITION).store(count(self.position), Relaxed);
        word(1).store(CHUNK_VALID, Release);
        self.header.semaphore(SEMAPHORE).post();
        Ok(true)
    }
}

impl Drop for RingBuffer {
    fn drop(&mut self) {
        // The client takes any count other than 2 for the end of the connection.
        self.header.word(USERS).store(1, Release);
    }
}
