//! Unmounts a file system, together with what is mounted below it and its bind mounts.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::mount::{MntFlags, umount2};
use nix::sys::signal::Signal;

use super::mounts::{self, Mount};
use super::origin::Origin;
use super::{Target, by_tag, failure, users};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::process;

/// The pause between two attempts to unmount.
const RETRY: Duration = Duration::from_millis(50);

/// A directory tree on a block device: the whole file system, or a subvolume.
struct Tree {
    device: PathBuf,
    root: PathBuf,
}

impl Tree {
    /// The tree that a resource has mounted, if it is on a block device.
    fn mounted(context: &Context, target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let Some(mount) = target.mounted()?.filter(|_| !target.is_bind()) else { return Ok(None) };
        // Without udev, only the table of mounts knows the device of a label.
        let name = if target.is_local() { &*target.device } else { &mount.source };
        let device = by_tag(&target.device).unwrap_or_else(|| PathBuf::from(name));
        let recorded = Origin::read(context)?.map(|origin| origin.device);
        let device = [device].into_iter().chain(recorded).find(|d| mounts::same_device(d, &mount));
        Ok(device.map(|device| Self { device, root: mount.root }))
    }

    /// The tree that the last start mounted. Somebody may have unmounted it since, but not its bind mounts.
    fn recorded(context: &Context, target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let root = target.note(context).read()?;
        let device = by_tag(&target.device).unwrap_or_else(|| PathBuf::from(&*target.device));
        Ok(root.map(|root| Self { device, root: root.into() }))
    }

    fn is_shown_by(&self, mount: &Mount) -> bool {
        mount.root.starts_with(&self.root) && mounts::same_device(&self.device, mount)
    }

    /// Whether the kernel still holds the device for a mount that this namespace does not show.
    fn is_held_elsewhere(&self) -> Result<bool, Failure> {
        if list()?.iter().any(|mount| mounts::same_device(&self.device, mount)) {
            return Ok(false);
        }
        let opened = OpenOptions::new().read(true).custom_flags(libc::O_EXCL).open(&self.device);
        Ok(opened.is_err_and(|error| error.raw_os_error() == Some(libc::EBUSY)))
    }
}

fn list() -> Result<Vec<Mount>, Failure> {
    mounts::list().map_err(|error| failure("reading the table of mounts", &error))
}

/// Records what a start has mounted.
pub fn record(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
    let Some(tree) = Tree::mounted(context, target)? else { return Ok(()) };
    target.note(context).write(&tree.root.to_string_lossy())
}

/// The action.
pub fn stop(context: &Context, target: &Target<'_>) -> Outcome {
    let deadlines = Deadlines::new(context);
    match target.former(context)? {
        Some(former) => {
            let was_mounted = former.mounted()?.is_some();
            release(context, &former, &deadlines)?;
            // What the link leads to now may belong to somebody else.
            if !was_mounted && target.mounted()?.is_some_and(|mount| target.is_ours(&mount)) {
                release(context, target, &deadlines)?;
            }
        }
        None => release(context, target, &deadlines)?,
    }
    Origin::forget(context)?;
    Ok(Code::Ok)
}

/// Removes the mounts at one directory, and the bind mounts of its device.
fn release(context: &Context, target: &Target<'_>, deadlines: &Deadlines) -> Result<(), Failure> {
    let force = match context.text("force_unmount").unwrap_or("true") {
        "false" | "no" | "0" => None,
        "safe" => Some(users::Depth::OpenFiles),
        _ => Some(users::Depth::Everything),
    };
    // The helper of a start that was killed could still mount the file system.
    let launch = target.launch(context);
    process::terminate("mount or fsck", || launch.processes(), deadlines.kind, deadlines.limit)?;
    launch.forget()?;
    let tree = Tree::mounted(context, target)?.or(Tree::recorded(context, target)?);
    while let Some(mount) = next(target, tree.as_ref())? {
        if deadlines.started.elapsed() >= deadlines.limit {
            let reason = format!("{} is still mounted", mount.point.display());
            return Err(Failure::new(Code::Error, reason));
        }
        unmount(&mount, force, deadlines)?;
    }
    while tree.as_ref().map_or(Ok(false), Tree::is_held_elsewhere)? {
        if deadlines.started.elapsed() >= deadlines.limit {
            let reason = format!(
                "{} is still in use after unmounting: it is mounted in a container or another mount \
                 namespace, or was unmounted lazily",
                target.device
            );
            return Err(Failure::new(Code::Error, reason));
        }
        sleep(RETRY);
    }
    target.note(context).remove()
}

/// The next mount to remove: the newest one at or below the directory or a bind mount of the tree.
fn next(target: &Target<'_>, tree: Option<&Tree>) -> Result<Option<Mount>, Failure> {
    let all = list()?;
    let is_top = |mount: &&Mount| {
        // A mount that contains the directory, such as the root, is not the resource's.
        let is_bind = !target.directory.starts_with(&mount.point)
            && tree.is_some_and(|tree| tree.is_shown_by(mount));
        is_bind || mount.point == target.directory
    };
    let tops: Vec<&Mount> = all.iter().filter(is_top).collect();
    let is_below = |mount: &&Mount| tops.iter().any(|top| mount.point.starts_with(&top.point));
    // A mount that a newer one hides is older than all tops, and is not the resource's either.
    let first = all.iter().position(|mount| is_top(&mount)).unwrap_or(all.len());
    Ok(all[first..].iter().rfind(is_below).cloned())
}

/// How long processes may take to end, from the beginning of the stop.
pub struct Deadlines {
    started: Instant,
    /// Between two signals.
    pub pause: Duration,
    /// From here on by force.
    pub kind: Duration,
    /// The rest of the operation's time is for saying why.
    pub limit: Duration,
}

impl Deadlines {
    pub fn new(context: &Context) -> Self {
        let time = context.timeout();
        let fast = Duration::from_secs(3);
        let kind = if context.is_true("fast_stop") { fast.min(time / 2) } else { time / 2 };
        let pause = context.time("signal_delay").max(RETRY);
        Self { started: Instant::now(), pause, kind, limit: time.mul_f64(0.9) }
    }

    pub fn signal(&self) -> Signal {
        if self.started.elapsed() < self.kind { Signal::SIGTERM } else { Signal::SIGKILL }
    }
}

/// Takes one mount off: asks the kernel, then the processes in the way, then the kernel again.
fn unmount(
    mount: &Mount,
    force: Option<users::Depth>,
    deadlines: &Deadlines,
) -> Result<(), Failure> {
    let mut signalled: Option<(Signal, Instant)> = None;
    loop {
        match umount2(&mount.point, MntFlags::UMOUNT_NOFOLLOW) {
            // EINVAL: it is no mount any longer.
            Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => return Ok(()),
            Err(Errno::EBUSY) => {}
            Err(errno) => {
                let reason = format!("unmounting {} failed: {errno}", mount.point.display());
                return Err(Failure::new(Code::Error, reason));
            }
        }
        let Some(depth) = force else {
            return Err(busy(mount, &users::of(mount, users::Depth::OpenFiles)));
        };
        if deadlines.started.elapsed() >= deadlines.limit {
            return Err(busy(mount, &users::of(mount, depth)));
        }
        let signal = deadlines.signal();
        if signalled.is_none_or(|(last, when)| last != signal || when.elapsed() >= deadlines.pause)
        {
            users::signal(&users::of(mount, depth), signal);
            signalled = Some((signal, Instant::now()));
        }
        sleep(RETRY);
    }
}

fn busy(mount: &Mount, using: &[users::User]) -> Failure {
    let names: Vec<String> =
        using.iter().take(5).map(|user| format!("{} ({})", user.name, user.pid)).collect();
    let by = match names.as_slice() {
        [] => "something that is no process of this host: perhaps an NFS export, a loop device or \
               another namespace"
            .to_owned(),
        names => names.join(", "),
    };
    Failure::new(Code::Error, format!("{} is in use by {by}", mount.point.display()))
}
