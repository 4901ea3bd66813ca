//! Replaces files so that a reader, and whoever follows a crash, finds either the old or the new content.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

/// What the new content has to survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survives {
    /// The end of the writing process. Nothing waits for the disk.
    Process,
    /// A power loss.
    PowerLoss,
}

/// Puts a new file in the place of whatever has its name, without following a link. It is created with `mode`, less the
/// umask, and `prepare` may then change its attributes.
///
/// # Errors
/// It cannot be written, and the old file is unchanged; or the rename cannot be made durable.
pub fn write(
    path: &Path,
    content: &[u8],
    mode: u32,
    survives: Survives,
    prepare: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    static WRITES: AtomicU32 = AtomicU32::new(0);
    let directory = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (temporary, mut file) = loop {
        let name = directory.join(format!(
            ".crm-{}-{}.new",
            std::process::id(),
            WRITES.fetch_add(1, Ordering::Relaxed)
        ));
        match File::options().write(true).create_new(true).mode(mode).open(&name) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            opened => break (name, opened?),
        }
    };
    let sync = |file: &File| if survives == Survives::PowerLoss { file.sync_all() } else { Ok(()) };
    let written = file.write_all(content).and_then(|()| prepare(&file)).and_then(|()| sync(&file));
    // An executable cannot run while it is open for writing.
    drop(file);
    written
        .and_then(|()| fs::rename(&temporary, path))
        .inspect_err(|_| _ = fs::remove_file(&temporary))?;
    if survives == Survives::Process {
        return Ok(());
    }
    match File::open(directory).and_then(|it| it.sync_all()) {
        // The directory may be writable only, or on a file system that cannot sync directories.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

/// Writes a file durably, with exactly this mode.
///
/// # Errors
/// See [`write()`].
pub fn put(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    write(path, content, 0o600, Survives::PowerLoss, |file| {
        file.set_permissions(Permissions::from_mode(mode))
    })
}

/// Writes a file that a user has named, durably. It keeps its mode, a link is followed, and a pipe or device is written to.
/// A new file is for its owner alone if `private`, and otherwise as the umask allows.
///
/// # Errors
/// See [`write()`].
pub fn replace(path: &Path, content: &[u8], private: bool) -> io::Result<()> {
    let target = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
    match fs::metadata(&target) {
        Ok(old) if !old.is_file() => fs::write(path, content),
        Ok(old) => put(&target, content, old.permissions().mode()),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Err(_) => write(
            &target,
            content,
            if private { 0o600 } else { 0o666 },
            Survives::PowerLoss,
            |_| Ok(()),
        ),
    }
}

/// Writes the run-time state of an agent. A link or a device is written in place, and so is a file in a directory that
/// cannot be written.
///
/// # Errors
/// It cannot be written.
pub fn replace_state(path: &Path, text: &str) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return fs::write(path, text);
    }
    match write(path, text.as_bytes(), 0o666, Survives::Process, |_| Ok(())) {
        Err(error)
            if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ResourceBusy) =>
        {
            fs::write(path, text)
        }
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_keeps_the_old_text_and_a_link_stays() {
        let directory = tempfile::tempdir().unwrap();
        let (file, link) = (directory.path().join("file"), directory.path().join("link"));
        replace_state(&file, "old").unwrap();
        let reader = File::open(&file).unwrap();
        replace_state(&file, "new").unwrap();
        assert_eq!(io::read_to_string(reader).unwrap(), "old");

        std::os::unix::fs::symlink(&file, &link).unwrap();
        replace_state(&link, "linked").unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "linked");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }
}
