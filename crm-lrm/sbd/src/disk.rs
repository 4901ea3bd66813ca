//! One disk: sectors in and out, each within a bounded time.
//!
//! A thread of its own does what may block. A disk that does not answer costs its caller the time that
//! it allows and no more.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use rustix::fs::OFlags;

use crate::format::NoHeader;

/// What a plain file is cut into.
const SECTOR_OF_FILES: usize = 512;
/// No disk has larger sectors.
const LARGEST_SECTOR: usize = 65_536;

/// Why something could not be done with a disk.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// It cannot be opened.
    #[error("{} cannot be opened: {source}", path.display())]
    Closed {
        /// The disk.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It cannot be read or written.
    #[error("{} cannot be read or written: {source}", path.display())]
    Broken {
        /// The disk.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It does not answer.
    #[error("{} did not respond within {} s", path.display(), patience.as_secs())]
    Silent {
        /// The disk.
        path: PathBuf,
        /// The time it had.
        patience: Duration,
    },
    /// It is no disk of sbd.
    #[error("{} cannot be used: {source}", path.display())]
    NotSbd {
        /// The disk.
        path: PathBuf,
        /// Why.
        source: NoHeader,
    },
    /// The node has no slot.
    #[error("{node} has no slot on {}; 'crm sbd -d {} allocate {node}' gives it one", path.display(), path.display())]
    NoSlot {
        /// The disk.
        path: PathBuf,
        /// The node.
        node: String,
    },
    /// There is no free slot.
    #[error("all slots on {} are in use; 'crm sbd -d {} create' erases them all", path.display(), path.display())]
    Full {
        /// The disk.
        path: PathBuf,
    },
    /// What was written is not what is there.
    #[error("{} returned different data than was written to it", path.display())]
    Forgetful {
        /// The disk.
        path: PathBuf,
    },
}

/// Something that the thread has to do, with a number by which its answer is known.
struct Job {
    number: u64,
    first: u64,
    what: What,
}

enum What {
    Read { sectors: usize },
    Write(Vec<u8>),
}

/// An open disk.
#[derive(Debug)]
pub struct Disk {
    path: PathBuf,
    sector: usize,
    patience: Duration,
    jobs: SyncSender<Job>,
    answers: Receiver<(u64, io::Result<Vec<u8>>)>,
    asked: u64,
}

impl Disk {
    /// Opens a disk whose every answer may take as long as `patience`.
    pub fn open(path: &Path, patience: Duration) -> Result<Disk, DiskError> {
        Disk::with_flags(path, patience, OFlags::empty())
    }

    /// The same for a disk that will be overwritten: the system refuses one that is in use, mounted for
    /// example.
    pub fn open_unused(path: &Path, patience: Duration) -> Result<Disk, DiskError> {
        Disk::with_flags(path, patience, OFlags::EXCL)
    }

    fn with_flags(path: &Path, patience: Duration, flags: OFlags) -> Result<Disk, DiskError> {
        let (jobs, todo) = sync_channel::<Job>(1);
        let (done, answers) = sync_channel(1);
        let at = path.to_owned();
        let work = move || {
            let opened = open(&at, flags);
            let sector = opened.as_ref().map_or(0, |(_, sector)| *sector);
            let report = opened.as_ref().map(|_| sector.to_ne_bytes().to_vec());
            let failed = |e: &io::Error| io::Error::new(e.kind(), e.to_string());
            if done.send((0, report.map_err(failed))).is_err() {
                return;
            }
            let Ok((file, sector)) = opened else { return };
            for Job { number, first, what } in todo {
                if done.send((number, perform(&file, sector, first, what))).is_err() {
                    return;
                }
            }
        };
        let closed = |source| DiskError::Closed { path: path.to_owned(), source };
        std::thread::Builder::new().name("sbd disk".into()).spawn(work).map_err(closed)?;
        let mut disk = Disk { path: path.to_owned(), sector: 0, patience, jobs, answers, asked: 0 };
        let opened = disk.answer().map_err(|error| match error {
            DiskError::Broken { path, source } => DiskError::Closed { path, source },
            other => other,
        })?;
        disk.sector = usize::from_ne_bytes(opened.try_into().unwrap_or_default());
        Ok(disk)
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The bytes of a sector.
    pub fn sector(&self) -> usize {
        self.sector
    }

    /// Reads sectors that follow each other.
    pub fn read(&mut self, first: u64, sectors: usize) -> Result<Vec<u8>, DiskError> {
        self.ask(first, What::Read { sectors })
    }

    /// Writes whole sectors. They are on the disk when this returns.
    pub fn write(&mut self, first: u64, bytes: Vec<u8>) -> Result<(), DiskError> {
        self.ask(first, What::Write(bytes)).map(drop)
    }

    fn ask(&mut self, first: u64, what: What) -> Result<Vec<u8>, DiskError> {
        self.asked += 1;
        let job = Job { number: self.asked, first, what };
        // The thread takes no more as long as it is busy with what nobody waits for any longer.
        self.jobs.try_send(job).map_err(|_| self.silent())?;
        self.answer()
    }

    fn answer(&mut self) -> Result<Vec<u8>, DiskError> {
        let end = Instant::now() + self.patience;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            return match self.answers.recv_timeout(left) {
                Ok((number, _)) if number != self.asked => continue,
                Ok((_, result)) => {
                    result.map_err(|source| DiskError::Broken { path: self.path.clone(), source })
                }
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                    Err(self.silent())
                }
            };
        }
    }

    fn silent(&self) -> DiskError {
        DiskError::Silent { path: self.path.clone(), patience: self.patience }
    }
}

/// Opens a block device or a plain file, past the kernel's memory of it: other machines write to it.
fn open(path: &Path, flags: OFlags) -> io::Result<(File, usize)> {
    let kind = std::fs::metadata(path)?.file_type();
    let is_disk = kind.is_block_device();
    if !is_disk && !kind.is_file() {
        let text = "it is neither a block device nor a file";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    let open = |flags: OFlags| {
        let flags = i32::try_from(flags.bits()).unwrap_or_default();
        OpenOptions::new().read(true).write(true).custom_flags(flags).open(path)
    };
    // To a file that it does not make, the flag means nothing that is defined.
    let flags = OFlags::SYNC | if is_disk { flags } else { OFlags::empty() };
    match open(flags | OFlags::DIRECT) {
        // Some file systems cannot do that, and their files have one machine only.
        Err(e) if e.kind() == io::ErrorKind::InvalidInput && !is_disk => {
            Ok((open(flags)?, SECTOR_OF_FILES))
        }
        Ok(file) if is_disk => {
            let sector = rustix::fs::ioctl_blksszget(&file)? as usize;
            match sector {
                SECTOR_OF_FILES..=LARGEST_SECTOR => Ok((file, sector)),
                _ => Err(io::Error::other(format!("its sectors have {sector} bytes"))),
            }
        }
        opened => Ok((opened?, SECTOR_OF_FILES)),
    }
}

fn perform(file: &File, sector: usize, first: u64, what: What) -> io::Result<Vec<u8>> {
    let offset = first * sector as u64;
    let mut room = Aligned::new(match &what {
        What::Read { sectors } => sectors * sector,
        What::Write(bytes) => bytes.len(),
    });
    match what {
        What::Read { .. } => {
            file.read_exact_at(room.bytes(), offset)?;
            Ok(room.bytes().to_vec())
        }
        What::Write(bytes) => {
            room.bytes().copy_from_slice(&bytes);
            file.write_all_at(room.bytes(), offset)?;
            Ok(Vec::new())
        }
    }
}

/// Memory from which a disk can take and into which it can put directly.
struct Aligned {
    memory: Vec<u8>,
    start: usize,
    length: usize,
}

impl Aligned {
    const TO: usize = 4096;

    fn new(length: usize) -> Aligned {
        let memory = vec![0; length + Aligned::TO];
        let start = memory.as_ptr().addr().next_multiple_of(Aligned::TO) - memory.as_ptr().addr();
        Aligned { memory, start, length }
    }

    fn bytes(&mut self) -> &mut [u8] {
        &mut self.memory[self.start..self.start + self.length]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_and_other_sectors_stay() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(4 * 512).unwrap();
        let mut disk = Disk::open(file.path(), Duration::from_secs(60)).unwrap();
        assert_eq!(disk.sector(), 512);
        disk.write(2, vec![7; 512]).unwrap();
        let bytes = disk.read(1, 3).unwrap();
        assert_eq!([&bytes[..512], &bytes[512..1024], &bytes[1024..]].map(|s| s[0]), [0, 7, 0]);
        assert!(matches!(disk.read(3, 2), Err(DiskError::Broken { .. })));
    }

    #[test]
    fn what_is_no_disk_is_refused() {
        let missing = Disk::open(Path::new("/nonexistent/disk"), Duration::from_secs(60));
        assert!(matches!(missing, Err(DiskError::Closed { .. })));
        let null = Disk::open(Path::new("/dev/null"), Duration::from_secs(60)).unwrap_err();
        assert!(null.to_string().contains("neither a block device nor a file"), "{null}");
    }

    #[test]
    fn a_disk_that_does_not_answer_is_not_waited_for() {
        let (jobs, _never_read) = sync_channel(1);
        let (_never_sent, answers) = sync_channel(1);
        let patience = Duration::ZERO;
        let mut disk = Disk { path: "d".into(), sector: 512, patience, jobs, answers, asked: 0 };
        // The second question does not even reach the thread.
        for _ in 0..2 {
            assert!(matches!(disk.read(0, 1), Err(DiskError::Silent { .. })));
        }
    }

    #[test]
    fn a_late_answer_is_not_taken_for_that_to_the_next_question() {
        let (jobs, _todo) = sync_channel(2);
        let (done, answers) = sync_channel(2);
        done.send((1, Ok(vec![1]))).unwrap();
        done.send((2, Ok(vec![2]))).unwrap();
        let patience = Duration::from_secs(60);
        let mut disk = Disk { path: "d".into(), sector: 512, patience, jobs, answers, asked: 1 };
        assert_eq!(disk.read(0, 1).unwrap(), [2]);
    }
}
