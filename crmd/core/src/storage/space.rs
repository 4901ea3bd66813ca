//! Free space: a reserve that is given up when the file system is full, and a probe that shows whether the disk works.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::sys::statvfs::statvfs;

/// The directory of the reserve and of the probe's file, in that of the CIB.
const DIRECTORY: &str = ".reserve";
const PROBE: &str = "probe";
const PROBE_BYTES: usize = 4096;
/// The reserve is released in parts, because whatever has filled the disk may take the rest of each.
const PARTS: usize = 8;
const PART_BYTES: u64 = 1 << 20;
/// A file system is almost full with less than this, or with less than 5% if that is smaller.
const LOW_BYTES: u64 = 256 << 20;
const LOW_INODES: u64 = 1000;

/// What a probe has found on a disk that works.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Space {
    /// There is enough.
    #[default]
    Enough,
    /// Fewer bytes than this are left.
    FewBytes(u64),
    /// Fewer inodes than this are left.
    FewInodes(u64),
    /// No new file can be written.
    Full,
}

pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

fn parts(cib_directory: &Path) -> impl Iterator<Item = PathBuf> {
    (0..PARTS).map(|number| cib_directory.join(DIRECTORY).join(number.to_string()))
}

/// Frees one part of the reserve, and its inode. Returns whether there was one.
pub(super) fn release(cib_directory: &Path) -> bool {
    parts(cib_directory).any(|part| fs::remove_file(part).is_ok())
}

/// How a probe tests the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It opens its file for writing, and reads it from the device. That finds a file system that is read-only or frozen,
    /// and a device that does not answer, without wearing the disk.
    Read,
    /// It also overwrites the file durably, which costs about 20 KB on ext4.
    Write,
}

/// Tests the disk, and refills the reserve if there is enough space.
///
/// # Errors
/// The disk cannot be used, for another reason than a lack of space.
pub fn probe(cib_directory: &Path, access: Access) -> io::Result<Space> {
    let directory = cib_directory.join(DIRECTORY);
    match access_file(&directory, access) {
        Err(error) if is_full(&error) => return Ok(Space::Full),
        outcome => outcome?,
    }

    let usage = statvfs(&directory)?;
    let [size, free] = [usage.blocks(), usage.blocks_available()]
        .map(|blocks| blocks.saturating_mul(usage.fragment_size()));
    let space = judge((size, free), (usage.files(), usage.files_available()));
    if space == Space::Enough {
        parts(cib_directory).for_each(|part| allocate(&part, PART_BYTES.min(size / 256)));
    }
    Ok(space)
}

fn access_file(directory: &Path, access: Access) -> io::Result<()> {
    if let Err(error) = DirBuilder::new().mode(0o700).create(directory)
        && error.kind() != ErrorKind::AlreadyExists
    {
        return Err(error);
    }

    // A new access time would be a write too.
    let flags = if access == Access::Read { nix::libc::O_NOATIME } else { 0 };
    let file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .custom_flags(flags)
        .open(directory.join(PROBE))?;

    let mut content = [1; PROBE_BYTES];
    if access == Access::Write {
        file.write_all_at(&content, 0)?;
        return file.sync_data();
    }

    // An empty write changes nothing, but waits for a frozen file system.
    file.write_at(&[], 0)?;

    // A file system that ignores this advice answers from its cache, so that only the next write tests the device.
    let _ = posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    file.read_at(&mut content, 0).map(drop)
}

/// When a [`probe`] last wrote, which is the last sign of life of a daemon that has lost power.
pub fn last_probe(cib_directory: &Path) -> Option<std::time::SystemTime> {
    let directory = cib_directory.join(DIRECTORY);
    // Release 0.4 has removed the file after each probe.
    let written = directory.join(PROBE).metadata().or_else(|_| directory.metadata());
    written.ok()?.modified().ok()
}

/// Each argument is the total and what is free. Some file systems report no total.
fn judge(bytes: (u64, u64), inodes: (u64, u64)) -> Space {
    let missed = |(total, free): (u64, u64), most: u64| {
        Some(most.min(total / 20)).filter(|limit| free < *limit)
    };
    match (missed(bytes, LOW_BYTES), missed(inodes, LOW_INODES)) {
        // Root may still have a few blocks, but the services have none.
        (Some(_), _) if bytes.1 == 0 => Space::Full,
        (_, Some(_)) if inodes.1 == 0 => Space::Full,
        (Some(limit), _) => Space::FewBytes(limit),
        (None, Some(limit)) => Space::FewInodes(limit),
        (None, None) => Space::Enough,
    }
}

/// Creates a missing part. After a failure, the next probe tries again.
fn allocate(part: &Path, bytes: u64) {
    if let Ok(file) = File::options().write(true).create_new(true).mode(0o600).open(part)
        && nix::fcntl::posix_fallocate(&file, 0, bytes.try_into().unwrap_or(0)).is_err()
    {
        let _ = fs::remove_file(part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_reported_before_it_is_full() {
        let (gib, inodes) = (1 << 30, (100_000, 50_000));
        assert_eq!(judge((100 * gib, gib), inodes), Space::Enough);
        assert_eq!(judge((100 * gib, gib / 5), inodes), Space::FewBytes(LOW_BYTES));
        assert_eq!(judge((gib, gib / 5), inodes), Space::Enough);
        assert_eq!(judge((gib, 0), inodes), Space::Full);
        assert_eq!(judge((gib, gib / 2), (100_000, 999)), Space::FewInodes(LOW_INODES));
        assert_eq!(judge((gib, gib / 2), (100_000, 0)), Space::Full);
        assert_eq!(judge((0, 0), (0, 0)), Space::Enough);
    }

    #[test]
    fn the_probe_tells_a_full_disk_from_a_broken_one() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join(DIRECTORY).join(PROBE);
        probe(directory.path(), Access::Write).unwrap();

        fs::remove_file(&file).unwrap();
        fs::create_dir(&file).unwrap();
        assert!(probe(directory.path(), Access::Read).is_err());
        assert!(probe(directory.path(), Access::Write).is_err());

        fs::remove_dir(&file).unwrap();
        std::os::unix::fs::symlink("/dev/full", &file).unwrap();
        assert_eq!(probe(directory.path(), Access::Write).unwrap(), Space::Full);
    }

    #[test]
    fn only_a_writing_probe_changes_the_disk() {
        let directory = tempfile::tempdir().unwrap();
        probe(directory.path(), Access::Write).unwrap();
        let file = File::open(directory.path().join(DIRECTORY).join(PROBE)).unwrap();
        let long_ago = std::time::UNIX_EPOCH;
        file.set_modified(long_ago).unwrap();

        probe(directory.path(), Access::Read).unwrap();
        assert_eq!(last_probe(directory.path()), Some(long_ago));

        probe(directory.path(), Access::Write).unwrap();
        assert!(last_probe(directory.path()) > Some(long_ago));
    }
}
