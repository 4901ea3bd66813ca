//! The free space of the data directory.

use std::path::Path;

use crm_scalar::condition::{Condition, Severity};
use nix::sys::statvfs::statvfs;

use crate::declare::Failure;

/// With fewer free bytes, no table can grow.
const FULL: u64 = 1 << 20;
/// With fewer free bytes, a server may be unable to create its temporary files. It removes them again when it fails.
const SCARCE: u64 = 16 << 20;
/// With this many free bytes, a large volume needs no warning yet.
const AMPLE: u64 = 20 << 30;

/// The bytes that an ordinary user can still write, if the file system reports a size.
pub fn free(directory: &Path) -> Option<u64> {
    let stats = statvfs(directory).ok().filter(|stats| stats.blocks() > 0)?;
    let has_inodes = stats.files() == 0 || stats.files_available() > 0;
    let bytes = u128::from(stats.blocks_available()) * u128::from(stats.fragment_size());
    u64::try_from(if has_inodes { bytes } else { 0 }).ok()
}

/// Describes a disk that has less than `limit` bytes free.
fn shortage(directory: &Path, limit: u64) -> Option<String> {
    let kib = free(directory).filter(|free| *free < limit)? >> 10;
    Some(format!("the disk of {} is full ({kib} KiB free)", directory.display()))
}

/// Whether no file can grow.
pub fn is_full(directory: &Path) -> bool {
    shortage(directory, FULL).is_some()
}

/// Describes a disk that has less than a tenth of its size and less than [`AMPLE`] free.
fn low_space(directory: &Path) -> Option<String> {
    let stats = statvfs(directory).ok()?;
    let is_low = stats.blocks_available() < stats.blocks() / 10;
    let mib = free(directory).filter(|free| is_low && *free < AMPLE)? >> 20;
    Some(format!("the disk of {} is almost full ({mib} MiB free)", directory.display()))
}

/// The condition of a running server on a disk that is full, or almost so. It is only a warning: the server may still
/// have room within its files.
pub fn condition(directory: &Path) -> Option<Condition> {
    let (code, text) = match shortage(directory, FULL) {
        Some(shortage) => ("disk-full", format!("{shortage}, so writes may fail or wait")),
        None => ("disk-low", low_space(directory)?),
    };
    let advice = format!(
        "free space, or grow the volume that 'df -h {}' shows on that node",
        directory.display()
    );
    Some(Condition::new(Severity::Warning, code, text, advice))
}

/// Describes a nearly full disk, which is the likely reason if a server has exited.
pub fn cause(directory: &Path) -> Option<String> {
    shortage(directory, SCARCE)
}

/// Puts the [`cause`], if there is one, before the reason of a failure.
pub fn explain(directory: &Path, failure: Failure) -> Failure {
    match cause(directory) {
        Some(cause) => Failure::new(failure.code, format!("{cause}: {}", failure.reason)),
        None => failure,
    }
}
