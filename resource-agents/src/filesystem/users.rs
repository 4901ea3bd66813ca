//! Which processes use a mount.
//!
//! Open files are told apart by the number of the mount, so that a bind mount never drags down
//! processes that use the same files by another way. Programs, working and root directories and
//! memory maps have no such number; for them the path decides, and only in our mount namespace.
//! The same holds for bound Unix sockets, which keep a mount busy without being open files of it.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::mounts::Mount;

/// How closely processes are looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Open files, programs and directories.
    OpenFiles,
    /// Memory maps as well.
    Everything,
}

/// A process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Its number.
    pub pid: i32,
    /// Its short name.
    pub name: String,
}

/// Every process that uses a mount, but this one and the first.
pub fn of(mount: &Mount, depth: Depth) -> Vec<User> {
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    let own = std::process::id();
    let table = fs::read("/proc/net/unix").unwrap_or_default();
    let sockets = bound_sockets(&String::from_utf8_lossy(&table), &mount.point, depth);
    let mut users = Vec::new();
    for entry in entries.filter_map(Result::ok) {
        let pid = entry.file_name().to_str().and_then(|name| name.parse::<i32>().ok());
        let Some(pid) = pid.filter(|pid| *pid > 1 && u32::try_from(*pid) != Ok(own)) else {
            continue;
        };
        let process = entry.path();
        if uses(&process, mount, depth, &sockets) {
            let name = fs::read_to_string(process.join("comm")).unwrap_or_default();
            users.push(User { pid, name: name.trim().to_owned() });
        }
    }
    users
}

fn uses(process: &Path, mount: &Mount, depth: Depth, sockets: &[PathBuf]) -> bool {
    if has_open_file(process, mount) {
        return true;
    }
    let namespace = |path: &Path| fs::read_link(path.join("ns/mnt")).ok();
    if namespace(process) != namespace(Path::new("/proc/self")) {
        return false;
    }
    let links = ["cwd", "root", "exe"].map(|name| fs::read_link(process.join(name)));
    links.into_iter().flatten().any(|path| path.starts_with(&mount.point))
        || has_socket(process, sockets)
        || (depth == Depth::Everything && has_mapped_file(process, &mount.point))
}

fn has_open_file(process: &Path, mount: &Mount) -> bool {
    let Ok(entries) = fs::read_dir(process.join("fdinfo")) else { return false };
    entries.filter_map(Result::ok).any(|entry| {
        let info = fs::read_to_string(entry.path()).unwrap_or_default();
        let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"));
        id.and_then(|id| id.trim().parse().ok()) == Some(mount.id)
    })
}

/// The sockets in a `/proc/net/unix` table that are bound below a directory, as descriptors link to them.
fn bound_sockets(table: &str, point: &Path, depth: Depth) -> Vec<PathBuf> {
    // Resolving symbolic links can block on an unreachable file server.
    let is_below = |path: &Path| {
        path.starts_with(point)
            || (depth == Depth::Everything
                && fs::canonicalize(path).is_ok_and(|real| real.starts_with(point)))
    };
    let socket = |line: &str| {
        let (head, path) = line.split_at(line.find('/')?);
        // Seven columns, of which the last is the inode; then the path.
        let columns: Vec<&str> = head.split_whitespace().collect();
        let is_match = columns.len() == 7 && is_below(Path::new(path));
        is_match.then(|| PathBuf::from(format!("socket:[{}]", columns[6])))
    };
    table.lines().filter_map(socket).collect()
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

fn has_mapped_file(process: &Path, point: &Path) -> bool {
    let maps = fs::read_to_string(process.join("maps")).unwrap_or_default();
    // Addresses, rights, offset, device, inode; then the path.
    maps.lines()
        .any(|line| line.find('/').is_some_and(|at| PathBuf::from(&line[at..]).starts_with(point)))
}

/// Sends a signal to all of them; those that are gone need none.
pub fn signal(users: &[User], signal: Signal) {
    for user in users {
        let _ = kill(Pid::from_raw(user.pid), signal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
