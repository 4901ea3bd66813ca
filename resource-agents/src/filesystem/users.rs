//! Finds the processes that keep a mount busy.
//!
//! Open files are matched by the ID of their mount, so that stopping a bind mount never kills processes that use the
//! same files through another mount. Executables, working and root directories and memory maps have no such ID. They
//! are matched by path, and only for processes in this mount namespace. The same applies to bound Unix sockets, which
//! keep a mount busy without being open files on it.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::mounts::Mount;
use crate::process;

/// How thoroughly processes are examined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Open files, executables, directories and sockets.
    OpenFiles,
    /// Also memory maps, and sockets that were bound through a symbolic link.
    Everything,
}

/// A process that uses a mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Its process ID.
    pub pid: i32,
    /// Its short name.
    pub name: String,
}

/// Returns every process that uses a mount, except for this process and init.
pub fn of(mount: &Mount, depth: Depth) -> Vec<User> {
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    let own_pid = std::process::id();
    let socket_table = fs::read("/proc/net/unix").unwrap_or_default();
    let sockets = bound_sockets(&String::from_utf8_lossy(&socket_table), &mount.point, depth);

    let mut users = Vec::new();
    for entry in entries.filter_map(Result::ok) {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
        if pid <= 1 || u32::try_from(pid) == Ok(own_pid) {
            continue;
        }

        let process = entry.path();
        if uses(&process, mount, depth, &sockets) {
            // The name is only for messages, and the process may have exited.
            let name = fs::read_to_string(process.join("comm")).unwrap_or_default();
            users.push(User { pid, name: name.trim().to_owned() });
        }
    }
    users
}

/// Whether a process uses a mount. Here and below, `process` is its directory in `/proc`.
fn uses(process: &Path, mount: &Mount, depth: Depth, sockets: &[PathBuf]) -> bool {
    if has_open_file(process, mount) {
        return true;
    }

    // The remaining checks compare paths, which mean something else in another namespace.
    if mount_namespace(process) != mount_namespace(Path::new("/proc/self")) {
        return false;
    }

    let links = ["cwd", "root", "exe"].map(|name| fs::read_link(process.join(name)));
    links.into_iter().flatten().any(|path| path.starts_with(&mount.point))
        || has_socket(process, sockets)
        || (depth == Depth::Everything && has_mapped_file(process, &mount.point))
}

fn mount_namespace(process: &Path) -> Option<PathBuf> {
    fs::read_link(process.join("ns/mnt")).ok()
}

fn has_open_file(process: &Path, mount: &Mount) -> bool {
    let Ok(entries) = fs::read_dir(process.join("fdinfo")) else { return false };
    entries.filter_map(Result::ok).any(|entry| mount_id(&entry.path()) == Some(mount.id))
}

/// The ID of the mount of an open file, from its entry in `/proc/PID/fdinfo`.
fn mount_id(fdinfo: &Path) -> Option<u32> {
    let info = fs::read_to_string(fdinfo).ok()?;
    let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"))?;
    id.trim().parse().ok()
}

/// Returns the sockets in the table `/proc/net/unix` that are bound below a mount point. They have the form
/// `socket:[INODE]`, like the links in `/proc/PID/fd`.
fn bound_sockets(table: &str, mount_point: &Path, depth: Depth) -> Vec<PathBuf> {
    let mut sockets = Vec::new();
    for line in table.lines() {
        // Seven columns, of which the last is the inode, precede the path.
        let Some(path_start) = line.find('/') else { continue };
        let (columns, path) = line.split_at(path_start);
        let columns: Vec<&str> = columns.split_whitespace().collect();
        let [_, _, _, _, _, _, inode] = columns[..] else { continue };

        if is_below(Path::new(path), mount_point, depth) {
            sockets.push(PathBuf::from(format!("socket:[{inode}]")));
        }
    }
    sockets
}

fn is_below(path: &Path, mount_point: &Path, depth: Depth) -> bool {
    if path.starts_with(mount_point) {
        return true;
    }

    // Resolving symbolic links can block on an unreachable file server, so only the thorough search does it.
    depth == Depth::Everything
        && fs::canonicalize(path).is_ok_and(|real_path| real_path.starts_with(mount_point))
}

fn has_socket(process: &Path, sockets: &[PathBuf]) -> bool {
    if sockets.is_empty() {
        return false;
    }

    let Ok(entries) = fs::read_dir(process.join("fd")) else { return false };
    entries
        .filter_map(Result::ok)
        .any(|entry| fs::read_link(entry.path()).is_ok_and(|link| sockets.contains(&link)))
}

fn has_mapped_file(process: &Path, mount_point: &Path) -> bool {
    let Ok(maps) = fs::read(process.join("maps")) else { return false };

    // The path is the last column, after the addresses, permissions, offset, device and inode.
    maps.split(|&byte| byte == b'\n').any(|line| {
        let Some(path_start) = line.iter().position(|&byte| byte == b'/') else { return false };
        Path::new(OsStr::from_bytes(&line[path_start..])).starts_with(mount_point)
    })
}

/// Sends a signal to each process. Errors are ignored, because a process may have exited already.
///
/// An interactive shell ignores SIGTERM, so a process on a terminal is also hung up.
pub fn signal(users: &[User], signal: Signal) {
    for user in users {
        let _ = kill(Pid::from_raw(user.pid), signal);
        if process::stat(user.pid).is_some_and(|stat| stat.has_terminal) {
            let _ = kill(Pid::from_raw(user.pid), Signal::SIGHUP);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_not_utf8_hides_no_mapping() {
        let process = tempfile::tempdir().unwrap();
        let maps = b"0-1 r--p 0 08:01 11 /opt/caf\xe9\n1-2 r--s 0 93:00 12 /srv/db/index\n";
        fs::write(process.path().join("maps"), maps).unwrap();

        assert!(has_mapped_file(process.path(), Path::new("/srv/db")));
        assert!(!has_mapped_file(process.path(), Path::new("/srv/web")));
    }

    #[test]
    fn only_sockets_below_the_mount_point_count() {
        let head = "0000: 00000002 00000000 00010000 0001 01";
        let rests =
            ["  11 /srv/db/my sock", "12 /srv/db2/s", "13 @/srv/db/s", "14", "15 a/srv/db/s"];
        let table = rests.map(|rest| format!("{head} {rest}\n")).concat();
        let found = bound_sockets(&table, Path::new("/srv/db"), Depth::OpenFiles);
        assert_eq!(found, [PathBuf::from("socket:[11]")]);
    }
}
