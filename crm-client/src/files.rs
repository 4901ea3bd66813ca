//! Reading files as people save them, and writing files so that nothing is half done.

use std::io::{ErrorKind, Read, Seek as _, Write};
use std::path::Path;

use crm_text::Text;
pub use crm_text::atomic::replace;

/// The largest file that is read. A CIB of 64 nodes and 4000 resources, with its status, has 172 MB.
const LARGEST: u64 = 256 << 20;

/// Everything that a file has, if that is not more than [`LARGEST`].
///
/// # Errors
/// It cannot be read, or is too large; then next to nothing was read.
pub fn read_bounded(file: impl Read, size: Option<u64>) -> std::io::Result<Vec<u8>> {
    crm_text::read_bounded(file, size, LARGEST)
}

/// The content of a file.
///
/// # Errors
/// See [`read_bounded`].
pub fn open_bounded(path: &Path) -> std::io::Result<Vec<u8>> {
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
    document(&bytes)
}

/// The text of a file that a person may have saved, with any editor.
///
/// # Errors
/// See [`read_document`].
pub fn read_saved(path: impl AsRef<Path>) -> std::io::Result<String> {
    document(&open_bounded(path.as_ref())?)
}

fn document(bytes: &[u8]) -> std::io::Result<String> {
    Ok(Text::decode(bytes)?.strict()?)
}

/// The text of a cluster.conf, as the daemon reads it.
///
/// # Errors
/// It cannot be read, or is not text.
pub fn read_cluster_conf(path: &Path) -> std::io::Result<String> {
    crm_text::read(path).map(Text::lenient)
}

/// The text of a script or a configuration, from a file or from standard input for `-`. Its `#` comments
/// may be in any encoding.
///
/// # Errors
/// Why it cannot be read, or in which line it is not text.
pub fn read_text(file: &str) -> Result<String, String> {
    let (name, result) = match file {
        "-" => ("standard input", read_bounded(std::io::stdin().lock(), None)),
        file => (file, open_bounded(Path::new(file))),
    };
    let bytes = result.map_err(|e| format!("could not open {name}: {e}"))?;
    let text = Text::decode(&bytes).and_then(Text::strict_outside_comments);
    text.map_err(|error| format!("could not read {name}: {error}"))
}

/// The bytes with which to replace a text file after an edit. Unchanged lines that are not UTF-8 keep
/// their bytes.
///
/// # Errors
/// The file exists and cannot be read, so it must not be overwritten.
pub fn encode_edited(path: &Path, edited: &str) -> std::io::Result<Vec<u8>> {
    Ok(crm_text::read_optional(path)?.unwrap_or_default().encode_edited(edited))
}

/// Like [`std::fs::write`], but a new file is readable by its owner only: it may contain passwords.
///
/// # Errors
/// It cannot be written.
pub fn write_private(path: &Path, content: &[u8]) -> std::io::Result<()> {
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600).open(path)?.write_all(content)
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
    document(&bytes)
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
        assert_eq!(document(b"\xff\xfea\0\r\0b\0").unwrap(), "a\nb");
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(file.path(), bytes).unwrap();
            read_text(file.path().to_str().unwrap())
        };
        assert_eq!(read(b"# gr\xfcn\r\nstatus\r\n").unwrap(), "# grün\nstatus\n");
        let error = read(b"one\ntwo \xfc\n").unwrap_err();
        assert!(error.ends_with("not UTF-8 text in line 2; iconv can convert it"), "{error}");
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
