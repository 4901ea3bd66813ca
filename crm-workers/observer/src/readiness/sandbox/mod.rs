//! A view of this machine in which a server can test its configuration as root, without side effects.
//!
//! The disks are read-only, the usual places for logs and PID files are empty copies in memory, and no port can be bound.
//! The storage that moves with a service is absent on every node, so a test never keeps it busy.

mod sys;

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown, symlink};
use std::path::{Component, Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};

use super::storage::{self, Mount, Storage};

/// Where servers create files, and how many levels of subdirectories are copied.
const SCRATCH: [(&str, usize); 4] =
    [("/run", 1), ("/var/log", 6), ("/var/lib/nginx", 1), ("/var/cache/nginx", 1)];
/// The most entries that are copied of each.
const MAX_ENTRIES: usize = 5000;
/// The beginnings of the types of file systems that are left alone, because a remount could hang.
const REMOTE: [&str; 6] = ["nfs", "cifs", "smb", "fuse.", "ceph", "9p"];
const RESOLVER: &str = "/etc/resolv.conf";
const NONE: Option<&str> = None;

/// Exists only on the thread that has this view.
pub struct Sandbox {
    /// The empty directories that stand for the cluster's volumes.
    volumes: Vec<PathBuf>,
}

/// Runs `work` on a thread that has the view. The programs that it starts inherit it.
///
/// # Errors
/// The view cannot be set up, as in a container without `CAP_SYS_ADMIN`.
pub fn run<T: Send>(storage: &Storage, work: impl FnOnce(&Sandbox) -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .spawn_scoped(scope, || Sandbox::enter(storage).map(|sandbox| work(&sandbox)))?;
        thread.join().map_err(|_| io::Error::other("the test has panicked"))?
    })
}

impl Sandbox {
    fn enter(storage: &Storage) -> io::Result<Sandbox> {
        unshare(CloneFlags::CLONE_NEWNS)?;
        // From here on no mount reaches the host, while the host's unmounts still arrive.
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;

        let mounts = storage::mounts()?;
        let (moving, staying): (Vec<_>, Vec<_>) = mounts
            .iter()
            .filter(|mount| !mount.is_virtual())
            .partition(|mount| storage.may_move(mount));
        for mount in moving.iter().rev() {
            // The host may have unmounted it, and a user namespace cannot remove a mount that it has inherited.
            let _ = umount2(&mount.directory, MntFlags::MNT_DETACH);
        }
        staying.into_iter().try_for_each(make_read_only)?;

        let resolver = fs::canonicalize(RESOLVER).and_then(|path| Ok((fs::read(&path)?, path)));
        for (directory, depth) in SCRATCH {
            replace_with_copy(Path::new(directory), depth)?;
        }
        if let Some((content, path)) = resolver.ok().filter(|(_, path)| path.starts_with("/run")) {
            create_file(&path, &content)?;
        }

        let mut volumes = storage.managed().to_vec();
        volumes.sort();
        volumes.dedup_by(|inner, outer| inner.starts_with(outer));
        volumes.retain(|path| path.symlink_metadata().is_ok_and(|file| file.is_dir()));
        volumes.iter().try_for_each(|directory| mount_memory(directory))?;

        sys::refuse_ports()?;
        Ok(Sandbox { volumes })
    }

    /// Creates an empty file in place of one on a volume. Returns false if it is elsewhere, or has been created already.
    pub fn stand_in(&self, path: &Path) -> bool {
        let is_on_volume = self.volumes.iter().any(|volume| path.starts_with(volume))
            && path.components().all(|part| part != Component::ParentDir);
        is_on_volume && !path.exists() && create_file(path, b"").is_ok()
    }
}

/// Whether this machine has a path, or the directory for it, that the view does not copy. An error of a test about that
/// path says nothing about the machine.
pub fn hides(path: &Path) -> bool {
    SCRATCH.iter().any(|&(top, depth)| is_left_out(Path::new(top), depth, path))
}

/// [`hides`] for one directory that is copied to this depth.
fn is_left_out(top: &Path, depth: usize, path: &Path) -> bool {
    let Ok(inner) = path.strip_prefix(top) else { return false };
    let is_parent_too_deep = inner.components().count() > depth + 1;

    path.exists() || is_parent_too_deep && path.parent().is_some_and(Path::is_dir)
}

fn create_file(path: &Path, content: &[u8]) -> io::Result<()> {
    path.parent().into_iter().try_for_each(fs::create_dir_all)?;
    fs::write(path, content)
}

fn make_read_only(entry: &Mount) -> io::Result<()> {
    let has = |option| entry.options.split(',').any(|own| own == option);
    let is_remote = entry.kind == "fuse" || REMOTE.iter().any(|kind| entry.kind.starts_with(kind));
    if has("ro") || is_remote {
        return Ok(());
    }

    let mut flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    flags.set(MsFlags::MS_NOSUID, has("nosuid"));
    flags.set(MsFlags::MS_NODEV, has("nodev"));
    flags.set(MsFlags::MS_NOEXEC, has("noexec"));

    match mount(NONE, &entry.directory, NONE, flags, NONE) {
        // Another mount covers it, or root may not enter it.
        Err(nix::Error::ENOENT | nix::Error::EINVAL | nix::Error::EACCES) => Ok(()),
        result => Ok(result?),
    }
}

fn mount_memory(directory: &Path) -> io::Result<()> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    Ok(mount(Some("tmpfs"), directory, Some("tmpfs"), flags, Some("size=16m"))?)
}

/// Covers a directory with a copy of its subdirectories and links, so that a server still notices one that is missing.
fn replace_with_copy(top: &Path, depth: usize) -> io::Result<()> {
    if !top.is_dir() {
        return Ok(());
    }
    let mut entries = Vec::new();
    list(top, depth, &mut entries);

    mount_memory(top)?;
    for entry in entries {
        match entry {
            Entry::Link { path, target } => symlink(target, path)?,
            Entry::Directory { path, metadata } => {
                fs::create_dir(&path)?;
                fs::set_permissions(&path, metadata.permissions())?;
                // A user namespace may lack these IDs.
                let _ = chown(&path, Some(metadata.uid()), Some(metadata.gid()));
            }
        }
    }
    Ok(())
}

enum Entry {
    Directory { path: PathBuf, metadata: Metadata },
    Link { path: PathBuf, target: PathBuf },
}

/// Adds what is below a directory, parents first.
fn list(directory: &Path, depth: usize, entries: &mut Vec<Entry>) {
    for child in directory.read_dir().into_iter().flatten().flatten() {
        if entries.len() >= MAX_ENTRIES {
            return;
        }
        if !child.file_type().is_ok_and(|kind| kind.is_dir() || kind.is_symlink()) {
            continue;
        }

        let path = child.path();
        if let Ok(target) = path.read_link() {
            entries.push(Entry::Link { path, target });
        } else if let Ok(metadata) = child.metadata() {
            entries.push(Entry::Directory { path: path.clone(), metadata });
            if depth > 1 {
                list(&path, depth - 1, entries);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_deep_directories_are_left_out_of_a_copy() {
        let top = tempfile::tempdir().unwrap();
        create_file(&top.path().join("ssl/site.pem"), b"").unwrap();
        fs::create_dir_all(top.path().join("proxy/site")).unwrap();
        let is_hidden = |name: &str| is_left_out(top.path(), 1, &top.path().join(name));

        assert!(is_hidden("ssl/site.pem"));
        assert!(is_hidden("proxy/site/static"));
        assert!(!is_hidden("ssl/missing.pem"));
        assert!(!is_hidden("proxy/missing/static"));
    }
}
