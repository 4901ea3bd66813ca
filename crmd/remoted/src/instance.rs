//! The lock that only one remote daemon holds, and by which the shell finds it.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::unistd::Pid;

const LOCK: &str = "remoted.lock";

fn whole_file() -> libc::flock {
    let (l_type, l_whence) = (libc::F_WRLCK as _, libc::SEEK_SET as _);
    libc::flock { l_type, l_whence, l_start: 0, l_len: 0, l_pid: 0 }
}

/// Takes the lock in the run-time directory. It is held until the file is closed.
pub(crate) fn lock(run: &Path) -> Result<File, String> {
    let path = run.join(LOCK);
    let failed = |error| format!("cannot create {}: {error}", path.display());
    let file = File::options().append(true).create(true).open(&path).map_err(failed)?;
    match fcntl(&file, FcntlArg::F_SETLK(&whole_file())) {
        Ok(_) => file.set_len(0).map(|()| file).map_err(failed),
        Err(_) => Err(format!("another remote daemon is running with {}", run.display())),
    }
}

/// Records in the lock file that the daemon accepts connections.
pub(crate) fn set_listening(mut lock: &File, port: u16) -> std::io::Result<()> {
    writeln!(lock, "{port}")
}

/// Whether a remote daemon is running and accepts connections.
pub fn is_listening(run: &Path) -> bool {
    running(run).is_some() && run.join(LOCK).metadata().is_ok_and(|file| file.len() > 0)
}

/// The remote daemon that uses this run-time directory, if one is running in this PID namespace.
pub fn running(run: &Path) -> Option<Pid> {
    let file = File::open(run.join(LOCK)).ok()?;
    let mut lock = whole_file();
    fcntl(&file, FcntlArg::F_GETLK(&mut lock)).ok()?;
    (i32::from(lock.l_type) != libc::F_UNLCK && lock.l_pid > 0).then(|| Pid::from_raw(lock.l_pid))
}
