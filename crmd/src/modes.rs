//! Who may read and write the daemon's files: set at every start, whatever they were made with.

use std::fs::{DirBuilder, Permissions, symlink_metadata};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, chown};
use std::path::Path;

use nix::sys::stat::{Mode, umask};
use nix::unistd::Group;

use crate::gate::GROUP;

/// How deep directories of the administrator are looked at.
const DEPTH: usize = 3;

/// What the daemon and its agents make from now on cannot be written by others, whatever umask it was started with.
pub fn restrict_umask() {
    let others_write = Mode::S_IWGRP | Mode::S_IWOTH;
    umask(umask(others_write) | others_write);
}

/// The state of the node: for the daemon's user alone, with all that is directly in it.
///
/// # Errors
/// The directory cannot be made or closed.
pub fn close(directory: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    std::fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() || kind.is_file() {
            let mode = if kind.is_dir() { 0o700 } else { 0o600 };
            std::fs::set_permissions(entry.path(), Permissions::from_mode(mode))?;
        }
    }
    Ok(())
}

/// The run-time directory: everybody finds the socket and our commands in it, and nothing else.
///
/// # Errors
/// It cannot be made or closed.
pub fn share(directory: &Path) -> std::io::Result<()> {
    const COMMANDS: &str = "bin";
    for open in [directory, &directory.join(COMMANDS)] {
        DirBuilder::new().recursive(true).mode(0o755).create(open)?;
        std::fs::set_permissions(open, Permissions::from_mode(0o755))?;
    }
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if entry.file_name() != COMMANDS && (kind.is_dir() || kind.is_file()) {
            let mode = if kind.is_dir() { 0o700 } else { 0o600 };
            std::fs::set_permissions(entry.path(), Permissions::from_mode(mode))?;
        }
    }
    Ok(())
}

/// The socket: for the group, or for everybody, who then gets no more than the status.
///
/// # Errors
/// The system refuses.
pub fn socket(path: &Path, everybody: bool) -> std::io::Result<()> {
    let shared = match Group::from_name(GROUP).ok().flatten() {
        Some(group) => give_to_group(path, &group)?,
        None => false,
    };
    let mode = match (everybody, shared) {
        (true, _) => 0o666,
        (false, true) => 0o660,
        (false, false) => 0o600,
    };
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Changes the group of a file. Returns false if this process cannot use the group: its user namespace does not map
/// it (`EINVAL`), or the process is neither root nor a member (`EPERM`).
fn give_to_group(path: &Path, group: &Group) -> std::io::Result<bool> {
    match chown(path, None, Some(group.gid.as_raw())) {
        Ok(()) => Ok(true),
        Err(e) if matches!(e.kind(), ErrorKind::InvalidInput | ErrorKind::PermissionDenied) => {
            tracing::warn!(
                "members of {} cannot use {}: its group cannot be changed: {e}",
                group.name,
                path.display()
            );
            Ok(false)
        }
        Err(e) => Err(e),
    }
}

/// What the administrator has written: nobody else may change it. What cannot be mended is named.
pub fn protect(path: &Path) -> Vec<String> {
    let mut troubles = Vec::new();
    protect_within(path, DEPTH, &mut troubles);
    troubles
}

fn protect_within(path: &Path, depth: usize, troubles: &mut Vec<String>) {
    // Where a link leads to is somebody else's.
    let Ok(data) = symlink_metadata(path) else { return };
    if data.is_symlink() {
        return;
    }
    let mode = data.permissions().mode() & 0o7777;
    if mode & 0o022 != 0
        && let Err(error) = std::fs::set_permissions(path, Permissions::from_mode(mode & !0o022))
    {
        troubles.push(format!("others may change {}: {error}", path.display()));
    }
    if data.is_dir() && depth > 0 {
        let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
        entries.for_each(|entry| protect_within(&entry.path(), depth - 1, troubles));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn what_was_open_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let state = directory.path().join("state");
        std::fs::create_dir_all(state.join("shadow")).unwrap();
        std::fs::write(state.join("ringid"), "x").unwrap();
        for path in [&state, &state.join("shadow"), &state.join("ringid")] {
            std::fs::set_permissions(path, Permissions::from_mode(0o777)).unwrap();
        }
        close(&state).unwrap();
        assert_eq!(mode(&state), 0o700);
        assert_eq!((mode(&state.join("shadow")), mode(&state.join("ringid"))), (0o700, 0o600));
    }

    #[test]
    fn only_the_administrator_changes_what_he_has_written() {
        let directory = tempfile::tempdir().unwrap();
        let (own, other) = (directory.path().join("own"), directory.path().join("other"));
        for file in [&own, &other] {
            std::fs::write(file, "x").unwrap();
            std::fs::set_permissions(file, Permissions::from_mode(0o666)).unwrap();
        }
        let config = directory.path().join("config");
        std::fs::create_dir(&config).unwrap();
        std::fs::rename(&own, config.join("own")).unwrap();
        std::os::unix::fs::symlink(&other, config.join("link")).unwrap();
        assert_eq!(protect(&config), [""; 0]);
        assert_eq!(mode(&config.join("own")), 0o644);
        assert_eq!(mode(&other), 0o666, "behind a link");
    }
}
