//! Moving the calling program into namespaces of its own.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::{Pid, getegid, geteuid, pivot_root};

use crate::restriction::Step;
use crate::{Doing, Result};

/// The environment variable that marks the re-executed program.
pub const INSIDE: &str = "CRM_LAB_INSIDE";

/// The environment variable that keeps a lab from changing the machine's kernel, even if root starts it: root gets a
/// user namespace too where the machine allows one, and the hosts see the global kernel settings read-only.
pub const CONFINED: &str = "CRM_LAB_CONFINED";

/// On which side of the border the caller is after [`isolate`].
pub enum Isolation {
    /// Inside: the first process of the lab, root in its own namespaces.
    Inside,
    /// Outside: the inside has ended with this code, and everything it made is gone.
    Ended(ExitCode),
}

/// Runs this program again, with the same arguments, in fresh namespaces.
///
/// Call it first thing in `main`, before any thread exists. Unprivileged callers get a user
/// namespace. The inside dies with the outside, whatever kills that, and everything in the
/// namespaces dies with the inside.
///
/// # Errors
/// [`LabError::Forbidden`](crate::LabError::Forbidden) where the machine does not allow it; nothing was made then.
pub fn isolate() -> Result<Isolation> {
    if std::env::var_os(INSIDE).is_some() {
        return enter();
    }
    let blocked = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGCHLD];
    let signals: SigSet = blocked.into_iter().collect();
    signals.thread_block().doing("blocking signals")?;
    let (uid, gid) = (geteuid(), getegid());
    let as_root = uid.is_root();
    let flags = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWUTS;
    let with_users = flags | CloneFlags::CLONE_NEWUSER;
    let is_confined_root =
        as_root && std::env::var_os(CONFINED).is_some() && unshare(with_users).is_ok();
    if !is_confined_root {
        let flags = if as_root { flags } else { with_users };
        unshare(flags).map_err(|e| Step::Unshare { as_root }.failed("creating namespaces", e))?;
    }
    if is_confined_root || !as_root {
        let map = |file: &str, text: String| {
            std::fs::write(format!("/proc/self/{file}"), text)
                .map_err(|e| Step::MapIds { as_root }.failed(&format!("writing {file}"), e))
        };
        map("setgroups", "deny".into())?;
        map("uid_map", format!("0 {uid} 1"))?;
        map("gid_map", format!("0 {gid} 1"))?;
    }
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| OsStr::new("crm").into());
    let mut child = Command::new("/proc/self/exe")
        .arg0(name)
        .args(arguments)
        .env(INSIDE, "1")
        .spawn()
        .doing("starting the lab")?;
    let first = Pid::from_raw(i32::try_from(child.id()).unwrap_or(0));
    let mut interrupted = false;
    loop {
        if let Some(status) = child.try_wait().doing("waiting for the lab")? {
            // The kernel ends every process of the namespace before its first one is reaped.
            let code = status.code().and_then(|c| u8::try_from(c).ok()).unwrap_or(1);
            return Ok(Isolation::Ended(ExitCode::from(if interrupted { 130 } else { code })));
        }
        match signals.wait() {
            Ok(Signal::SIGCHLD) | Err(_) => {}
            Ok(_) => {
                interrupted = true;
                let _ = kill(first, Signal::SIGKILL);
            }
        }
    }
}

fn enter() -> Result<Isolation> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).doing("binding the lab to its maker")?;
    SigSet::all().thread_unblock().doing("unblocking signals")?;
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .map_err(|e| Step::Mount.failed("making mounts private", e))?;
    mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), None::<&str>)
        .map_err(|e| Step::Mount.failed("mounting /proc", e))?;
    // Every host changes its root, which Docker's seccomp profile denies even with CAP_SYS_ADMIN. Where the call is
    // allowed, the empty paths make it fail with ENOENT.
    match pivot_root("", "") {
        Err(e @ (Errno::EPERM | Errno::EACCES)) => Err(Step::Mount.failed("changing the root", e)),
        _ => Ok(Isolation::Inside),
    }
}
