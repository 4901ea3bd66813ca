//! Records what the parameters `directory` and `device` led to when the file system was mounted. A symbolic link in
//! either may be changed or removed afterwards.

use std::path::{Path, PathBuf};

use super::{Target, by_tag};
use crate::declare::{Context, Failure};
use crate::state::StateFile;

/// The real paths of a mount.
pub struct Origin {
    /// The mount point.
    pub directory: PathBuf,
    /// The device; empty if it is not a local path.
    pub device: PathBuf,
}

fn note(context: &Context) -> StateFile {
    let directory = context.text("directory").unwrap_or_default().trim_end_matches('/');
    let device = context.text("device").unwrap_or_default();
    let former = format!("Filesystem{directory}-{}.origin", context.resource());
    StateFile::succeeding(context, &format!("Filesystem{device}@{directory}.origin"), &former)
}

impl Origin {
    /// The record of this resource.
    pub fn read(context: &Context) -> Result<Option<Self>, Failure> {
        let text = note(context).read()?.unwrap_or_default();
        let paths = text.split_once('\0');
        Ok(paths
            .map(|(directory, device)| Self { directory: directory.into(), device: device.into() }))
    }

    /// Records the current paths.
    pub fn record(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
        let local = || Path::new(&*target.device).canonicalize().ok().filter(|_| target.is_local());
        let device = by_tag(&target.device).or_else(local).unwrap_or_default();
        match target.directory.to_str() {
            Some(directory) => note(context).write(&format!("{directory}\0{}", device.display())),
            None => Self::forget(context),
        }
    }

    /// Deletes the record.
    pub fn forget(context: &Context) -> Result<(), Failure> {
        note(context).remove()
    }
}
