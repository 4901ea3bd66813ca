//! Runs an action in the network namespace that the parameter `network_namespace` names.
//!
//! A namespace whose name is deleted lives on, with its addresses, while a process uses it. The agent therefore records
//! the *identity* of the namespace to which it has added the address, so that a stop can find it without the name.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sched::{CloneFlags, setns};

use super::kernel::{self, with_step};
use super::wanted::Wanted;
use super::{restore, stop};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::state::StateFile;
use crate::{process, sys};

/// The directory in which `ip netns` keeps a file for each named namespace.
const NAMES_DIRECTORY: &str = "/run/netns";

/// Runs `work`, which performs `action`, in the namespace with this name. An address in a namespace that has lost the
/// name is dealt with first.
pub fn run(
    context: &Context,
    wanted: &Wanted,
    name: &str,
    action: &str,
    work: impl FnOnce() -> Outcome,
) -> Outcome {
    let record = identity_record(context, wanted, name);
    let recorded_identity = record.read()?;
    let path = Path::new(NAMES_DIRECTORY).join(name);

    // The name is gone, or belongs to another namespace than the one that got the address.
    if let Some(identity) = &recorded_identity
        && !has_inode_of(&path, identity)
    {
        run_in_namespace(identity, || handle_lost_name(context, wanted, name, action))?;
    }

    let code = match enter(name, &path) {
        Ok(()) => {
            // A monitor writes the record too, because the address may have been added by hand.
            if matches!(action, "start" | "monitor")
                && recorded_identity != Some(current_identity())
            {
                // If this fails, a stop can still find the namespace by its name.
                let _ = record.write(&current_identity());
            }
            work()?
        }
        Err(error) => handle_entry_error(context, wanted, name, action, &error)?,
    };

    if action == "stop" {
        record.remove()?;
    }
    Ok(code)
}

/// Moves this thread into the namespace with this name, whose file is `path`.
fn enter(name: &str, path: &Path) -> io::Result<()> {
    if name.contains('/') {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "this is not a valid name"));
    }
    Ok(setns(File::open(path)?, CloneFlags::CLONE_NEWNET)?)
}

/// The result of an action whose namespace cannot be entered. If the namespace is missing, the resource is stopped.
fn handle_entry_error(
    context: &Context,
    wanted: &Wanted,
    name: &str,
    action: &str,
    error: &io::Error,
) -> Outcome {
    let is_missing = means_missing(error);

    match action {
        "stop" if is_missing => {
            restore::release(context, wanted)?;
            Ok(Code::Ok)
        }
        "monitor" if is_missing => Ok(Code::NotRunning),
        _ => Err(Failure::new(Code::Args, format!("the network namespace \"{name}\": {error}"))),
    }
}

/// Whether an error of [`enter`] shows that no namespace has the name. `InvalidInput` is what `setns` returns for a
/// file that is left without its namespace.
fn means_missing(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidFilename, InvalidInput, NotADirectory, NotFound};

    matches!(error.kind(), NotFound | NotADirectory | InvalidFilename | InvalidInput)
}

/// Runs in a namespace that has lost its name. A stop removes the address; a start or monitor fails while it is there.
fn handle_lost_name(
    context: &Context,
    wanted: &Wanted,
    name: &str,
    action: &str,
) -> Result<(), Failure> {
    if action == "stop" {
        restore::release(context, wanted)?;
        stop::stop(context, wanted)?;
        return Ok(());
    }
    if !matches!(action, "start" | "monitor") {
        return Ok(());
    }

    if wanted.present(&mut kernel::open()?)?.is_empty() {
        return Ok(());
    }
    let reason = format!(
        "{} is still in the network namespace that was named \"{name}\"; a stop removes it",
        wanted.ip
    );
    Err(Failure::new(Code::Error, reason))
}

/// Runs `work` in the namespace with this identity, if a process or another name still refers to that namespace.
fn run_in_namespace(
    identity: &str,
    work: impl FnOnce() -> Result<(), Failure> + Send,
) -> Result<(), Failure> {
    let Some(namespace) = open_by_inode(identity) else { return Ok(()) };

    // The work gets a thread of its own, so that the calling thread stays in its namespace.
    let result = std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            let entered = setns(namespace, CloneFlags::CLONE_NEWNET).map_err(io::Error::from);
            with_step(entered, || {
                "entering the network namespace that has lost its name".to_owned()
            })?;

            // The inode number may have been reused for another namespace.
            if current_identity() == identity { work() } else { Ok(()) }
        });
        thread.join()
    });
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Finds the namespace with the inode number of `identity` among those that have a name or a process, and opens it. The
/// open file keeps the namespace alive, whereas a process may exit at any moment.
fn open_by_inode(identity: &str) -> Option<File> {
    let entries = fs::read_dir(NAMES_DIRECTORY).into_iter().flatten();
    let named = entries.filter_map(Result::ok).map(|entry| entry.path());
    let of_processes = process::all().map(|pid| PathBuf::from(format!("/proc/{pid}/ns/net")));

    named
        .chain(of_processes)
        .filter(|path| has_inode_of(path, identity))
        .find_map(|path| File::open(path).ok())
}

/// The file that holds the identity of the namespace to which the address was added.
fn identity_record(context: &Context, wanted: &Wanted, namespace: &str) -> StateFile {
    let name = format!("IPaddr2-@{namespace}-{}.namespace", wanted.ip);
    // Release 0.4 and older named the file after the resource. `succeeding` renames such a file.
    let legacy_name = format!("IPaddr2-{}-{}.namespace", context.resource(), wanted.ip);
    StateFile::succeeding(context, &name, &legacy_name)
}

/// The identity of this thread's namespace: `INODE COOKIE`. Inode numbers are reused; cookies (Linux 5.14) are not.
/// An unknown inode is left empty, and an unknown cookie is 0.
fn current_identity() -> String {
    let inode = inode(Path::new("/proc/thread-self/ns/net")).unwrap_or_default();
    let cookie = sys::network_cookie().unwrap_or(0);
    format!("{inode} {cookie}")
}

/// Whether the namespace file at `path` has the inode number in `identity`.
fn has_inode_of(path: &Path, identity: &str) -> bool {
    let recorded_inode = identity.split(' ').next();
    inode(path).as_deref() == recorded_inode
}

fn inode(path: &Path) -> Option<String> {
    Some(fs::metadata(path).ok()?.ino().to_string())
}

#[cfg(test)]
mod tests {
    use nix::errno::Errno;

    use super::*;

    #[test]
    fn a_lack_of_resources_does_not_show_that_the_namespace_is_gone() {
        for errno in [Errno::ENOENT, Errno::EINVAL] {
            assert!(means_missing(&errno.into()), "{errno}");
        }
        for errno in [Errno::EMFILE, Errno::ENFILE, Errno::ENOMEM, Errno::EPERM] {
            assert!(!means_missing(&errno.into()), "{errno}");
        }
    }
}
