//! Reads the kernel's mount table, and matches its entries with devices.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::sys::stat;

/// One line of `/proc/self/mountinfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// The kernel's ID of the mount.
    pub id: u32,
    /// The major number of the device.
    pub major: u64,
    /// The minor number of the device.
    pub minor: u64,
    /// The directory within the file system that the mount shows.
    pub root: PathBuf,
    /// The mount point.
    pub point: PathBuf,
    /// The name of the device or share.
    pub source: String,
}

/// All mounts of this namespace, oldest first.
pub fn list() -> io::Result<Vec<Mount>> {
    let table = fs::read("/proc/self/mountinfo")?;
    Ok(table.split(|byte| *byte == b'\n').filter_map(parse_line).collect())
}

/// Parses `ID PARENT MAJOR:MINOR ROOT POINT OPTIONS [OPTIONAL...] - TYPE SOURCE ...`.
fn parse_line(line: &[u8]) -> Option<Mount> {
    let mut fields = line.split(|byte| *byte == b' ');

    let id = String::from_utf8_lossy(fields.next()?);
    let _parent_id = fields.next()?;
    let device = String::from_utf8_lossy(fields.next()?);
    let (major, minor) = device.split_once(':')?;
    let root = unescape(fields.next()?);
    let point = unescape(fields.next()?);

    // A dash ends the optional fields.
    fields.find(|field| field == b"-")?;
    let _fstype = fields.next()?;
    let source = unescape(fields.next()?);

    Some(Mount {
        id: id.parse().ok()?,
        major: major.parse().ok()?,
        minor: minor.parse().ok()?,
        root: PathBuf::from(OsString::from_vec(root)),
        point: PathBuf::from(OsString::from_vec(point)),
        source: String::from_utf8_lossy(&source).into_owned(),
    })
}

/// Decodes a field. The kernel writes a blank, tab, newline or backslash as a backslash and three octal digits.
fn unescape(field: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(field.len());
    let mut rest = field;

    while let Some((&byte, after_byte)) = rest.split_first() {
        if byte == b'\\'
            && let Some((digits, after_digits)) = after_byte.split_first_chunk()
            && let Some(escaped) = parse_octal(*digits)
        {
            decoded.push(escaped);
            rest = after_digits;
        } else {
            decoded.push(byte);
            rest = after_byte;
        }
    }
    decoded
}

/// Parses three octal digits, if their value fits a byte.
fn parse_octal(digits: [u8; 3]) -> Option<u8> {
    let mut value = 0;
    for digit in digits {
        value = value * 8 + char::from(digit).to_digit(8)?;
    }
    u8::try_from(value).ok()
}

/// Identifies a file or directory, whichever path leads to it.
#[derive(PartialEq, Eq)]
pub struct FileId {
    device: u64,
    inode: u64,
}

/// Returns the identity of the file at `path`, if it exists.
pub fn file_id(path: &Path) -> Option<FileId> {
    let metadata = fs::metadata(path).ok()?;
    Some(FileId { device: metadata.dev(), inode: metadata.ino() })
}

/// Whether a mount shows this block device or image file, whatever name it was given.
pub fn same_device(device: &Path, mount: &Mount) -> bool {
    let Ok(metadata) = fs::metadata(device) else { return false };
    if metadata.is_file() {
        return is_loop_mount_of(device, mount);
    }
    if !metadata.file_type().is_block_device() {
        return false;
    }

    let number = metadata.rdev();
    let has_same_number = stat::major(number) == mount.major && stat::minor(number) == mount.minor;
    // btrfs reports device numbers of its own, so only the source identifies its device.
    let has_same_source = fs::metadata(&mount.source).is_ok_and(|source| source.rdev() == number);
    has_same_number || has_same_source
}

/// Whether a mount is on a loop device that this image file backs.
fn is_loop_mount_of(image: &Path, mount: &Mount) -> bool {
    let attribute = format!("/sys/dev/block/{}:{}/loop/backing_file", mount.major, mount.minor);
    let Ok(backing_file) = fs::read_to_string(attribute) else { return false };
    file_id(Path::new(backing_file.trim_end())) == file_id(image)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_the_table() {
        let line =
            b"36 35 98:0 /mnt1 /mnt\\040two rw,noatime master:1 shared:2 - ext3 /dev/root rw";
        let mount = parse_line(line).unwrap();
        assert_eq!((mount.id, mount.major, mount.minor), (36, 98, 0));
        assert_eq!(mount.point, Path::new("/mnt two"));
        assert_eq!(mount.source, "/dev/root");
        assert_eq!(parse_line(b""), None);
        assert_eq!(parse_line(b"36 35 98:0 / /mnt rw"), None);
        assert_eq!(unescape(b"a\\134b\\999\\7"), b"a\\b\\999\\7");
    }

    #[test]
    fn the_table_of_this_host_can_be_read() {
        assert!(list().unwrap().iter().any(|mount| mount.point == Path::new("/")));
    }
}
