//! Unmounts a file system, together with what is mounted below it and its bind mounts.
//!
//! The [`Target`] is the file system as the parameters describe it at present. A start leaves records, so that a stop
//! does not depend on the parameters alone:
//!
//! - The [`Origin`] has the real paths at the time of the start. If a symbolic link has changed since, the file system
//!   is still mounted at its *former* mount point.
//! - The *root record* has the [`Tree`], the mounted part of the device, by which its bind mounts are recognized.
//! - The *launch* identifies the `mount` or `fsck` process, which may outlive a start that was killed.

use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::mount::{MntFlags, umount2};
use nix::sys::signal::Signal;

use super::mounts::Mount;
use super::origin::Origin;
use super::target::{Target, list_mounts};
use super::tree::Tree;
use super::users::{self, Depth, User};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::process;
use crate::volume::Volume;

/// The pause between two attempts to unmount.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The share of the operation's timeout after which a stop gives up. The rest is left for reporting the reason.
const LIMIT_SHARE_OF_TIMEOUT: f64 = 0.9;
/// How many processes a failure names at most.
const MAX_NAMED_USERS: usize = 5;

/// The action `stop`.
pub fn stop(context: &Context, target: &Target<'_>) -> Outcome {
    let deadlines = Deadlines::new(context);

    if let Some(former) = target.at_former_mount_point(context)? {
        let was_mounted = former.mounted()?.is_some();
        release(context, &former, &deadlines)?;

        // A symbolic link has changed, and the mount at its new destination may not belong to this resource. It is
        // released only if the former mount point was empty, and the mount matches the parameters.
        if !was_mounted && target.mounted()?.is_some_and(|mount| target.is_ours(&mount)) {
            release(context, target, &deadlines)?;
        }
    } else {
        release(context, target, &deadlines)?;
    }

    Origin::forget(context)?;
    Ok(Code::Ok)
}

/// Removes the mounts at one directory, and the bind mounts of its device.
fn release(context: &Context, target: &Target<'_>, deadlines: &Deadlines) -> Result<(), Failure> {
    // The helper of a start that was killed could still mount the file system.
    let launch = target.launch(context);
    process::terminate("mount or fsck", || launch.processes(), deadlines.grace, deadlines.limit)?;
    launch.forget()?;

    let mounted_tree = Tree::mounted(context, target)?;
    let recorded_tree = Tree::recorded(context, target)?;
    let tree = mounted_tree.or(recorded_tree);

    let kill_depth = kill_depth(context);
    while let Some(mount) = next_to_unmount(target, tree.as_ref())? {
        if deadlines.has_expired() {
            let reason = format!("{} is still mounted", mount.point.display());
            return Err(Failure::new(Code::Error, reason));
        }
        unmount(context, &mount, kill_depth, deadlines)?;
    }

    if let Some(tree) = &tree {
        wait_until_device_is_free(target, tree, deadlines)?;
    }
    target.root_record(context).remove()
}

/// Reads `force_unmount`: how to search for the processes to terminate, or `None` if none may be terminated.
fn kill_depth(context: &Context) -> Option<Depth> {
    match context.text("force_unmount") {
        Some("false" | "no" | "0") => None,
        Some("safe") => Some(Depth::OpenFiles),
        _ => Some(Depth::Everything),
    }
}

fn wait_until_device_is_free(
    target: &Target<'_>,
    tree: &Tree,
    deadlines: &Deadlines,
) -> Result<(), Failure> {
    while tree.is_held_elsewhere()? {
        if deadlines.has_expired() {
            let reason = format!(
                "{} is still in use after unmounting: it is mounted in a container or another mount \
                 namespace, or was unmounted lazily",
                target.device
            );
            return Err(Failure::new(Code::Error, reason));
        }
        sleep(RETRY_INTERVAL);
    }
    Ok(())
}

/// Returns the newest mount at or below one of the resource's own mounts.
fn next_to_unmount(target: &Target<'_>, tree: Option<&Tree>) -> Result<Option<Mount>, Failure> {
    let mounts = list_mounts()?;
    let own_mounts: Vec<&Mount> =
        mounts.iter().filter(|mount| is_own_mount(target, tree, mount)).collect();

    // A mount that is older than all of those is only hidden by them, and does not belong to the resource.
    let Some(oldest_own) = mounts.iter().position(|mount| is_own_mount(target, tree, mount)) else {
        return Ok(None);
    };

    let newest = mounts[oldest_own..]
        .iter()
        .rfind(|mount| own_mounts.iter().any(|own| mount.point.starts_with(&own.point)));
    Ok(newest.cloned())
}

/// Whether `mount` is at the resource's mount point, or is a bind mount of its tree.
fn is_own_mount(target: &Target<'_>, tree: Option<&Tree>, mount: &Mount) -> bool {
    if mount.point == target.directory {
        return true;
    }

    // A mount that contains the directory, such as the root, does not belong to the resource.
    let contains_directory = target.directory.starts_with(&mount.point);
    !contains_directory && tree.is_some_and(|tree| tree.is_shown_by(mount))
}

/// The schedule of a stop. `grace` and `limit` count from its beginning.
pub struct Deadlines {
    started: Instant,
    /// The time between two signals.
    signal_interval: Duration,
    /// Processes get SIGTERM until then, and SIGKILL afterwards.
    pub grace: Duration,
    /// The stop fails then.
    pub limit: Duration,
}

impl Deadlines {
    pub fn new(context: &Context) -> Self {
        let timeout = context.timeout();
        let grace = if context.is_true("fast_stop") { context.grace() } else { timeout / 2 };

        Self {
            started: Instant::now(),
            signal_interval: context.time("signal_delay").max(RETRY_INTERVAL),
            grace,
            limit: timeout.mul_f64(LIMIT_SHARE_OF_TIMEOUT),
        }
    }

    /// The signal to send at this point of the stop.
    pub fn signal(&self) -> Signal {
        if self.started.elapsed() < self.grace { Signal::SIGTERM } else { Signal::SIGKILL }
    }

    fn has_expired(&self) -> bool {
        self.started.elapsed() >= self.limit
    }
}

/// Removes one mount. While it is busy, signals the processes that use it and retries; without a `kill_depth`, fails.
fn unmount(
    context: &Context,
    mount: &Mount,
    kill_depth: Option<Depth>,
    deadlines: &Deadlines,
) -> Result<(), Failure> {
    let volume = Volume { major: mount.major, minor: mount.minor };
    let mut last_sent: Option<(Signal, Instant)> = None;
    loop {
        volume.require_stoppable(context)?;

        match umount2(&mount.point, MntFlags::UMOUNT_NOFOLLOW) {
            // EINVAL: the directory is no longer a mount point.
            Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => return Ok(()),
            Err(Errno::EBUSY) => {}
            Err(errno) => {
                let reason = format!("unmounting {} failed: {errno}", mount.point.display());
                return Err(Failure::new(Code::Error, reason));
            }
        }

        let Some(depth) = kill_depth else {
            return Err(busy_failure(mount, &users::of(mount, Depth::OpenFiles)));
        };
        if deadlines.has_expired() {
            return Err(busy_failure(mount, &users::of(mount, depth)));
        }

        let signal = deadlines.signal();
        let is_due = last_sent.is_none_or(|(last_signal, sent_at)| {
            last_signal != signal || sent_at.elapsed() >= deadlines.signal_interval
        });
        if is_due {
            users::signal(&users::of(mount, depth), signal);
            last_sent = Some((signal, Instant::now()));
        }
        sleep(RETRY_INTERVAL);
    }
}

/// The failure for a mount that stays busy, with the names of the processes that use it.
fn busy_failure(mount: &Mount, users: &[User]) -> Failure {
    let names: Vec<String> = users
        .iter()
        .take(MAX_NAMED_USERS)
        .map(|user| format!("{} ({})", user.name, user.pid))
        .collect();

    let culprits = if names.is_empty() {
        "something that is no process of this host: perhaps an NFS export, a loop device or \
         another namespace"
            .to_owned()
    } else {
        names.join(", ")
    };
    Failure::new(Code::Error, format!("{} is in use by {culprits}", mount.point.display()))
}
