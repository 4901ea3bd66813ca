//! Records the real paths to which the parameters `directory` and `device` resolved when the file system was mounted.
//!
//! A symbolic link in either may be changed or removed afterwards, and a stop must still find the mount.

use std::path::PathBuf;

use super::target::{Target, required};
use crate::declare::{Code, Context, Failure};
use crate::state::StateFile;

/// The real paths of a mount.
pub struct Origin {
    /// The mount point.
    pub directory: PathBuf,
    /// The device; empty if it is neither a local path nor a tag that udev knows.
    pub device: PathBuf,
}

/// The file that holds the record: both paths, separated by a NUL character.
fn state_file(context: &Context) -> StateFile {
    let directory = required(context, "directory").trim_end_matches('/');
    let device = required(context, "device");

    let name = format!("Filesystem{device}@{directory}.origin");
    let legacy_name = format!("Filesystem{directory}-{}.origin", context.resource());
    StateFile::succeeding(context, &name, &legacy_name)
}

impl Origin {
    /// Returns the record of this resource, if it has one.
    pub fn read(context: &Context) -> Result<Option<Self>, Failure> {
        let Some(text) = state_file(context).read()? else { return Ok(None) };
        let Some((directory, device)) = text.split_once('\0') else { return Ok(None) };
        Ok(Some(Self { directory: directory.into(), device: device.into() }))
    }

    /// Records the current paths. A mount point that is not valid UTF-8 gets no record.
    pub fn record(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
        let device = real_device(target).unwrap_or_default();
        let Some(directory) = target.directory.to_str() else { return Self::forget(context) };
        state_file(context).write(&format!("{directory}\0{}", device.display()))
    }

    /// Deletes the record.
    pub fn forget(context: &Context) -> Result<(), Failure> {
        state_file(context).remove()
    }
}

/// The real path of the device, if it has one on this host.
fn real_device(target: &Target<'_>) -> Option<PathBuf> {
    if let Some(device) = target.device_by_tag() {
        return Some(device);
    }

    let real_path = target.device_path().canonicalize().ok()?;
    target.is_local().then_some(real_path)
}

impl Target<'_> {
    /// If `directory` no longer resolves to the recorded mount point, returns this target at the recorded one.
    pub fn at_former_mount_point(&self, context: &Context) -> Result<Option<Self>, Failure> {
        let Some(origin) = Origin::read(context)? else { return Ok(None) };
        if origin.directory == self.directory {
            return Ok(None);
        }
        Ok(Some(Self { directory: origin.directory, ..self.clone() }))
    }

    /// Fails if the file system is mounted at a path to which `directory` no longer resolves.
    pub fn require_same_mount_point(&self, context: &Context) -> Result<(), Failure> {
        let Some(former) = self.at_former_mount_point(context)? else { return Ok(()) };
        let Some(mount) = former.mounted()? else { return Ok(()) };

        let reason = format!(
            "{} is mounted on {}, but {} no longer leads there: a symbolic link has changed",
            self.device,
            mount.point.display(),
            required(context, "directory")
        );
        Err(Failure::new(Code::Error, reason))
    }
}
