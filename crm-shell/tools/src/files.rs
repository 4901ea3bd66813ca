//! Reading files as people save them, and writing files so that nothing is half done.

use std::io::{ErrorKind, Read, Seek as _, Write};
use std::path::Path;

/// The largest file that is read. A CIB of 64 nodes and 4000 resources, with its status, has 172 MB.
const LARGEST: u64 = 256 << 20;

/// Everything that a file has, if that is not more than [`LARGEST`].
///
/// # Errors
/// It cannot be read, or is too large; then next to nothing was read.
pub fn read_bounded(mut file: impl Read, size: Option<u64>) -> std::io::Result<Vec<u8>> {
    let too_large = || {
        let text = format!("it is larger than {} MiB", LARGEST >> 20);
        std::io::Error::new(ErrorKind::FileTooLarge, text)
    };
    if size.is_some_and(|size| size > LARGEST) {
        return Err(too_large());
    }
    let mut bytes = Vec::with_capacity(usize::try_from(size.unwrap_or(0)).unwrap_or(0));
    file.by_ref().take(LARGEST + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > LARGEST { Err(too_large()) } else { Ok(bytes) }
}

fn open_bounded(path: &Path) -> std::io::Result<Vec<u8>> {
    let file = std::fs::File::open(path)?;
    let size = file.metadata()?.len();
    read_bounded(file, Some(size))
}

/// A document as text, from a file or from standard input.
///
/// # Errors
/// See [`read_bounded`]; or it is neither UTF-8 nor UTF-16.
pub fn read_document(path: Option<&str>) -> std::io::Result<String> {
    let bytes = match path {
        Some(path) => open_bounded(Path::new(path))?,
        None => read_bounded(std::io::stdin().lock(), None)?,
    };
    document(bytes)
}

/// The text of a file that a person may have saved, with any editor.
///
/// # Errors
/// See [`read_document`].
pub fn read_saved(path: impl AsRef<Path>) -> std::io::Result<String> {
    document(open_bounded(path.as_ref())?)
}

fn document(bytes: Vec<u8>) -> std::io::Result<String> {
    decode(bytes).map_err(|line| {
        let text = format!("it is not UTF-8 text from line {line} on; iconv can convert it");
        std::io::Error::new(ErrorKind::InvalidData, text)
    })
}

/// The text of a cluster.conf, as the daemon reads it.
///
/// # Errors
/// It cannot be read, or is not text.
pub fn read_cluster_conf(path: &Path) -> std::io::Result<String> {
    crm_messaging::config::decode(&open_bounded(path)?).map_err(std::io::Error::other)
}

/// The text of a file, or of standard input for `-`. A mark of the byte order at its start says
/// that it is UTF-16, or is left out, as editors of other systems write it.
///
/// # Errors
/// Why it cannot be read, or in which line it is no text.
pub fn read_text(file: &str) -> Result<String, String> {
    let (name, result) = match file {
        "-" => ("standard input", read_bounded(std::io::stdin().lock(), None)),
        file => (file, open_bounded(Path::new(file))),
    };
    let bytes = result.map_err(|e| format!("could not open {name}: {e}"))?;
    decode(bytes).map_err(|line| {
        format!("{name} is not UTF-8 text from line {line} on; iconv can convert it")
    })
}

/// The text, or the line of the first byte that is not text. Carriage returns end lines where nothing else does.
fn decode(bytes: Vec<u8>) -> Result<String, usize> {
    let text = characters(bytes)?;
    Ok(if text.contains('\n') || !text.contains('\r') { text } else { text.replace('\r', "\n") })
}

fn characters(mut bytes: Vec<u8>) -> Result<String, usize> {
    let unit: Option<fn([u8; 2]) -> u16> = match *bytes {
        [0xff, 0xfe, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] => Some(u16::from_be_bytes),
        _ => None,
    };
    if let Some(unit) = unit {
        let units: Vec<u16> = bytes[2..].chunks_exact(2).map(|c| unit([c[0], c[1]])).collect();
        return String::from_utf16(&units).map_err(|_| 1);
    }
    if bytes.starts_with("\u{feff}".as_bytes()) {
        bytes.drain(..3);
    }
    String::from_utf8(bytes).map_err(|e| {
        let good = &e.as_bytes()[..e.utf8_error().valid_up_to()];
        1 + good.iter().filter(|b| **b == b'\n').count()
    })
}

/// Writes beside the target and renames over it, keeping the target's permissions: whoever reads it
/// sees the old content or the new one, also when the disk is full. What is no regular file (a pipe,
/// `/dev/stdout`) is written to. A new file can be read by its owner alone if `private`, for it may
/// have passwords in it; else by whom the umask lets.
///
/// # Errors
/// It cannot be written; the target is as it was.
pub fn replace(path: &Path, content: &[u8], private: bool) -> std::io::Result<()> {
    let target = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
    let old = match std::fs::metadata(&target) {
        Ok(old) if !old.is_file() => return std::fs::write(path, content),
        Ok(old) => Some(old),
        Err(e) if e.kind() == ErrorKind::NotFound => None,
        Err(e) => return Err(e),
    };
    let directory = target.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut builder = tempfile::Builder::new();
    if old.is_none() && !private {
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));
    }
    let mut file = builder.prefix(".crm-").tempfile_in(directory)?;
    file.write_all(content)?;
    if let Some(old) = old {
        file.as_file().set_permissions(old.permissions())?;
    }
    file.as_file().sync_all()?;
    file.persist(&target).map_err(|e| e.error)?;
    Ok(())
}

/// Writes new content into the file that is there, so that whoever keeps it open reads the new content:
/// `pcs` hands its own open file to the tools. A file beside it proves first that there is room; if the
/// writing fails all the same, the old content is put back. A file that is not there yet is made, for its
/// owner alone.
///
/// # Errors
/// It cannot be written; the content is the old one.
pub fn rewrite(path: &Path, content: &[u8]) -> std::io::Result<()> {
    let target = match path.canonicalize() {
        Ok(target) if target.is_file() => target,
        _ => return replace(path, content, true),
    };
    let mut file = std::fs::OpenOptions::new().read(true).write(true).open(&target)?;
    let directory = target.parent().unwrap_or(Path::new("/"));
    match tempfile::Builder::new().prefix(".crm-").tempfile_in(directory) {
        Ok(mut proof) => {
            proof.write_all(content)?;
            proof.as_file().sync_all()?;
        }
        // Who may write the file only has to do without the proof.
        Err(e) if e.kind() == ErrorKind::PermissionDenied => {}
        Err(e) => return Err(e),
    }
    // Not every file system has locks; without one a reader may see half of it, as with other tools.
    let _ = file.lock();
    let mut old = Vec::new();
    file.read_to_end(&mut old)?;
    overwrite(&file, content).inspect_err(|_| {
        // Its room is still the file's own. If even this fails, the first error says it.
        let _ = overwrite(&file, &old);
    })
}

fn overwrite(mut file: &std::fs::File, content: &[u8]) -> std::io::Result<()> {
    file.rewind()?;
    file.write_all(content)?;
    file.set_len(content.len() as u64)?;
    file.sync_all()
}

/// The text of a file that [`rewrite`] may be writing at this moment.
///
/// # Errors
/// It cannot be read, or is no UTF-8.
pub fn read_whole(path: &Path) -> std::io::Result<String> {
    let file = std::fs::File::open(path)?;
    let about = file.metadata()?;
    if about.is_file() {
        // See `rewrite`.
        let _ = file.lock_shared();
    }
    let bytes = read_bounded(file, Some(about.len()))?;
    document(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn what_is_too_large_is_refused_at_once() {
        let mut endless = std::io::repeat(b'x');
        let error = read_bounded(&mut endless, Some(LARGEST + 1)).unwrap_err();
        assert_eq!(error.to_string(), "it is larger than 256 MiB");
        assert_eq!(read_bounded(&b"abc"[..], None).unwrap(), b"abc");
    }

    #[test]
    fn text_is_read_as_editors_save_it() {
        let utf16 = |order: fn(u16) -> [u8; 2]| {
            let units = "\u{feff}a ü".encode_utf16().flat_map(order).collect();
            decode(units)
        };
        assert_eq!(utf16(u16::to_le_bytes).as_deref(), Ok("a ü"));
        assert_eq!(utf16(u16::to_be_bytes).as_deref(), Ok("a ü"));
        assert_eq!(decode("\u{feff}a ü".into()).as_deref(), Ok("a ü"));
        assert_eq!(decode(b"one\ntwo \xfc\n".to_vec()), Err(2), "Latin-1");
        assert_eq!(document(b"\xff\xfea\0\r\0b\0".to_vec()).unwrap(), "a\nb");
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
    }

    #[test]
    fn who_keeps_a_file_open_reads_what_is_written_into_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cib.xml");
        std::fs::write(&path, "a long old content").unwrap();
        let mut open = std::fs::File::open(&path).unwrap();
        for new in ["short", "and now much longer than before"] {
            rewrite(&path, new.as_bytes()).unwrap();
            let mut text = String::new();
            open.rewind().unwrap();
            open.read_to_string(&mut text).unwrap();
            assert_eq!(text, new);
        }
        assert_eq!(read_whole(&path).unwrap(), "and now much longer than before");
        rewrite(&directory.path().join("new"), b"x").unwrap();
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 2);
    }

    #[test]
    fn what_cannot_be_written_leaves_the_old_and_a_link_stays_a_link() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        std::fs::write(&file, "old").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o640)).unwrap();
        let link = directory.path().join("link");
        std::os::unix::fs::symlink(&file, &link).unwrap();
        replace(&link, b"new", true).unwrap();
        assert!(link.is_symlink());
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "new");
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
        // /dev/full is a disk without room.
        assert!(replace(Path::new("/dev/full"), b"x", true).is_err());
        assert!(replace(&directory.path().join("none/file"), b"x", false).is_err());
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 2);
    }
}
