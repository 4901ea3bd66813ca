//! Named network namespaces. One that loses its name lives on, with its addresses, while a process uses it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sched::{CloneFlags, setns};

use super::network::Wanted;
use super::{doing, open, present, restore, stop};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::state::StateFile;
use crate::{process, sys};

const NAMES: &str = "/run/netns";

/// Holds the [`identity`] of the namespace to which the address was added.
fn note(context: &Context, wanted: &Wanted) -> StateFile {
    let namespace = context.text("network_namespace").unwrap_or_default();
    let name = |owner: &str| format!("IPaddr2-{owner}-{}.namespace", wanted.ip);
    StateFile::succeeding(context, &name(&format!("@{namespace}")), &name(context.resource()))
}

fn inode(path: &Path) -> Option<String> {
    Some(fs::metadata(path).ok()?.ino().to_string())
}

/// `INODE COOKIE` of this thread's namespace. Inode numbers are reused; cookies (Linux 5.14) are not.
fn identity() -> String {
    let inode = inode(Path::new("/proc/thread-self/ns/net")).unwrap_or_default();
    format!("{inode} {}", sys::network_cookie().unwrap_or(0))
}

fn join(path: &Path) -> io::Result<()> {
    Ok(setns(File::open(path)?, CloneFlags::CLONE_NEWNET)?)
}

/// Runs `work` in the namespace with this name, after dealing with an address in one that has lost the name.
pub fn run(
    context: &Context,
    wanted: &Wanted,
    name: &str,
    action: &str,
    work: impl FnOnce() -> Outcome,
) -> Outcome {
    let (note, path) = (note(context, wanted), Path::new(NAMES).join(name));
    let recorded = note.read()?;
    let is_named = |recorded: &&str| recorded.split(' ').next() == inode(&path).as_deref();
    if let Some(recorded) = recorded.as_deref().filter(|recorded| !is_named(recorded)) {
        within(recorded, || unnamed(context, wanted, name, action))?;
    }
    let entered = match name.contains('/') {
        true => Err(io::Error::new(io::ErrorKind::InvalidInput, "this is not a valid name")),
        false => join(&path),
    };
    let is_missing = |error: &io::Error| error.kind() != io::ErrorKind::PermissionDenied;
    // A monitor also records an address that was added by hand. Without the record, a stop goes by the name.
    let is_current = || recorded.as_ref() == Some(&identity());
    if entered.is_ok() && matches!(action, "start" | "monitor") && !is_current() {
        let _ = note.write(&identity());
    }
    let code = match (entered, action) {
        (Ok(()), _) => work()?,
        (Err(error), "stop") if is_missing(&error) => {
            restore::release(context, wanted).map(|()| Code::Ok)?
        }
        (Err(error), "monitor") if is_missing(&error) => Code::NotRunning,
        (Err(error), _) => {
            let reason = format!("the network namespace \"{name}\": {error}");
            return Err(Failure::new(Code::Args, reason));
        }
    };
    if action == "stop" {
        note.remove()?;
    }
    Ok(code)
}

/// The part of an action that concerns a namespace that has lost its name.
fn unnamed(context: &Context, wanted: &Wanted, name: &str, action: &str) -> Result<(), Failure> {
    if action == "stop" {
        restore::release(context, wanted)?;
        return stop(context, wanted).map(drop);
    }
    if !matches!(action, "start" | "monitor") || present(&mut open()?, wanted)?.is_empty() {
        return Ok(());
    }
    let reason = format!(
        "{} is still in the network namespace that was named \"{name}\"; a stop removes it",
        wanted.ip
    );
    Err(Failure::new(Code::Error, reason))
}

/// Runs `work` in the namespace with this identity, if a process or another name still refers to it.
fn within(wanted: &str, work: impl FnOnce() -> Result<(), Failure> + Send) -> Result<(), Failure> {
    let names = fs::read_dir(NAMES).into_iter().flatten().flatten().map(|entry| entry.path());
    let processes = process::all().map(|pid| PathBuf::from(format!("/proc/{pid}/ns/net")));
    let is_wanted = |path: &PathBuf| inode(path).as_deref() == wanted.split(' ').next();
    // An open file keeps the namespace, whereas a process may exit at any moment.
    let found = names.chain(processes).filter(is_wanted).find_map(|path| File::open(path).ok());
    let Some(file) = found else { return Ok(()) };
    let visit = || {
        let entered = setns(file, CloneFlags::CLONE_NEWNET).map_err(io::Error::from);
        doing(entered, || "entering the network namespace that has lost its name".to_owned())?;
        if identity() == wanted { work() } else { Ok(()) }
    };
    // Only that thread changes its namespace.
    std::thread::scope(|scope| scope.spawn(visit).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
