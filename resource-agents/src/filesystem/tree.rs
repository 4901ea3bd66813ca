//! Identifies the part of a block device that a resource has mounted, so that a stop can find its bind mounts.
//!
//! The [`Target`] is the file system as the parameters describe it, and the [`Origin`] has the real paths at the time
//! of the start. A stop takes the [`Tree`] from the mount table or, if the resource's own mount is gone, from the *root
//! record*, a file that the start has written.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use nix::libc;

use super::mounts::{self, Mount};
use super::origin::Origin;
use super::target::{Target, list_mounts};
use crate::declare::{Context, Failure};

/// A directory tree on a block device: the whole file system, or a subvolume.
pub struct Tree {
    device: PathBuf,
    /// The top of the tree, as a path within the file system.
    root: PathBuf,
}

impl Tree {
    /// The tree that a resource has mounted, if it is on a block device.
    pub fn mounted(context: &Context, target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let Some(mount) = target.mounted()? else { return Ok(None) };
        if target.is_bind() {
            return Ok(None);
        }

        // Without udev, only the mount table knows the device of a label.
        let device_name = if target.is_local() { &*target.device } else { &mount.source };
        let current_device = target.device_by_tag().unwrap_or_else(|| PathBuf::from(device_name));
        let recorded_device = Origin::read(context)?.map(|origin| origin.device);

        let mut candidates = std::iter::once(current_device).chain(recorded_device);
        let device = candidates.find(|device| mounts::same_device(device, &mount));
        Ok(device.map(|device| Self { device, root: mount.root }))
    }

    /// Records the tree that is mounted, for [`Tree::recorded`].
    pub fn record(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
        let Some(tree) = Self::mounted(context, target)? else { return Ok(()) };
        target.root_record(context).write(&tree.root.to_string_lossy())
    }

    /// The tree that the last start mounted. It may have been unmounted by hand since, while its bind mounts remain.
    pub fn recorded(context: &Context, target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let root = target.root_record(context).read()?;
        let device = target.resolved_device();
        Ok(root.map(|root| Self { device, root: root.into() }))
    }

    /// Whether `mount` shows this tree or a part of it.
    pub fn is_shown_by(&self, mount: &Mount) -> bool {
        mount.root.starts_with(&self.root) && mounts::same_device(&self.device, mount)
    }

    /// Whether the kernel still holds the device for a mount that this namespace does not show.
    pub fn is_held_elsewhere(&self) -> Result<bool, Failure> {
        if list_mounts()?.iter().any(|mount| mounts::same_device(&self.device, mount)) {
            return Ok(false);
        }

        // A block device cannot be opened exclusively while it is mounted.
        let opened = OpenOptions::new().read(true).custom_flags(libc::O_EXCL).open(&self.device);
        Ok(opened.is_err_and(|error| error.raw_os_error() == Some(libc::EBUSY)))
    }
}
