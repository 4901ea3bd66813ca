//! Examines and erases block devices.

use std::fs::File;
use std::io::{self, ErrorKind, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, OpenOptionsExt as _};

use crm_api::task::host::DiskFacts;
use nix::fcntl::{OFlag, PosixFadviseAdvice, posix_fadvise};

use super::Result;
use super::program::{about, run};

/// The bytes at each end of a disk, where nearly every format has its header.
const EDGE_BYTES: usize = 4 << 20;
/// How many places between the ends are read, and how many bytes at each.
const SAMPLE_COUNT: u64 = 256;
const SAMPLE_BYTES: usize = 64 << 10;
/// DRBD's superblock is the last whole block of this size.
const BLOCK: u64 = 4096;
/// The offsets are those of big-endian 32-bit fields in the superblock.
const FLAGS_OFFSET: u64 = 56;
const FLAG_CONSISTENT: u32 = 1;
const MAGIC_OFFSET: u64 = 60;
/// The magic numbers of DRBD's metadata in versions 8 and 9, clean or not.
const MAGICS: std::ops::RangeInclusive<u32> = 0x8374_026b..=0x8374_026d;

/// Examines a block device. `drbd_resource` is left for the caller to fill in.
pub fn inspect(path: &str) -> Result<DiskFacts> {
    let names = signatures(path)?;
    let mut facts = File::open(path).and_then(examine).map_err(about(path))?;

    facts.is_busy =
        open_exclusively(path, false).is_err_and(|error| error.kind() == ErrorKind::ResourceBusy);
    if !names.is_empty() {
        facts.content = Some(names.join(", "));
    }
    Ok(facts)
}

/// The file systems, partition tables and similar formats on a block device.
pub fn signatures(path: &str) -> Result<Vec<String>> {
    let is_block_device = path.starts_with('/')
        && std::fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_block_device());
    if !is_block_device {
        return Err(format!("there is no block device {path}; 'lsblk' lists the disks"));
    }

    // DRBD's writes bypass the page cache of its backing device, so cached pages may be stale.
    let device = File::open(path).map_err(about(path))?;
    posix_fadvise(&device, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)
        .map_err(|errno| about(path)(errno.into()))?;

    let listing = run("wipefs", &["--noheadings", "--output=TYPE", path])?;
    let mut names: Vec<String> = listing.split_whitespace().map(String::from).collect();
    names.dedup();
    Ok(names)
}

/// Reads a disk's size, and looks for DRBD's metadata and for data. The disk counts as blank if both ends and all
/// samples between them are zero.
fn examine(mut file: File) -> io::Result<DiskFacts> {
    let bytes = file.seek(SeekFrom::End(0))?;
    let tail_offset =
        bytes.checked_sub(EDGE_BYTES as u64).ok_or(io::Error::other("it is too small"))?;

    let mut is_blank = is_zero(&file, 0, EDGE_BYTES)? && is_zero(&file, tail_offset, EDGE_BYTES)?;
    for number in 1..SAMPLE_COUNT {
        is_blank = is_blank && is_zero(&file, tail_offset / SAMPLE_COUNT * number, SAMPLE_BYTES)?;
    }

    let content = (!is_blank).then(|| "an unknown format".into());
    let has_metadata = MAGICS.contains(&superblock_field(&file, MAGIC_OFFSET)?);
    Ok(DiskFacts { bytes, content, has_metadata, ..DiskFacts::default() })
}

/// Reads the field at `offset` in DRBD's superblock.
fn superblock_field(mut file: &File, offset: u64) -> io::Result<u32> {
    let last_block = (file.seek(SeekFrom::End(0))? / BLOCK).saturating_sub(1);
    let mut field = [0; 4];
    file.read_exact_at(&mut field, last_block * BLOCK + offset)?;
    Ok(u32::from_be_bytes(field))
}

/// Whether DRBD's metadata marks the data as complete. It may still be outdated.
pub fn is_consistent_copy(path: &str) -> Result<bool> {
    let file = File::open(path).map_err(about(path))?;
    let field = |offset| superblock_field(&file, offset).map_err(about(path));
    Ok(MAGICS.contains(&field(MAGIC_OFFSET)?) && field(FLAGS_OFFSET)? & FLAG_CONSISTENT != 0)
}

fn is_zero(file: &File, offset: u64, length: usize) -> io::Result<bool> {
    let mut data = vec![0; length];
    file.read_exact_at(&mut data, offset)?;
    Ok(data == vec![0; length])
}

/// Whether the first [`EDGE_BYTES`] are zero, as on a blank or erased disk.
pub fn begins_blank(path: &str) -> Result<bool> {
    File::open(path).and_then(|file| is_zero(&file, 0, EDGE_BYTES)).map_err(about(path))
}

/// Opens a device with `O_EXCL`, which the kernel refuses if the device is in use.
fn open_exclusively(path: &str, write: bool) -> io::Result<File> {
    File::options().read(true).write(write).custom_flags(OFlag::O_EXCL.bits()).open(path)
}

/// Removes the signatures of a disk that is not in use, and overwrites both of its ends with zeros.
pub fn erase(path: &str) -> Result {
    if inspect(path)?.is_busy {
        return Err(format!("{path} is in use, and was not erased; 'lsblk {path}' shows by what"));
    }

    run("wipefs", &["--all", path])?;
    open_exclusively(path, true).and_then(zero_edges).map_err(about(path))
}

fn zero_edges(mut file: File) -> io::Result<()> {
    let tail_offset = file.seek(SeekFrom::End(0))?.saturating_sub(EDGE_BYTES as u64);
    let zeros = vec![0; EDGE_BYTES];

    file.write_all_at(&zeros, 0)?;
    file.write_all_at(&zeros, tail_offset)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_without_a_signature_is_not_taken_for_a_blank_disk() {
        const SIZE: u64 = 32 << 20;
        let with = |data: &[u8], offset| {
            let file = tempfile::tempfile().unwrap();
            file.set_len(SIZE + 512).and_then(|()| file.write_all_at(data, offset)).unwrap();
            let facts = examine(file).unwrap();
            (facts.content.is_some(), facts.has_metadata)
        };
        assert_eq!(with(&[], 0), (false, false));
        assert_eq!(with(&[1], 1 << 20), (true, false));
        assert_eq!(with(&vec![1; 1 << 20], SIZE / 2), (true, false));
        assert_eq!(with(&[0x83, 0x74, 0x02, 0x6c], SIZE - 4036), (true, true));
    }

    #[test]
    fn a_file_is_never_erased() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(erase(file.path().to_str().unwrap()).unwrap_err().contains("no block device"));
    }
}
