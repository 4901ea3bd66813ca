//! Examines, creates and mounts the file system on a DRBD device that the cluster does not manage.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crm_api::task::database::{DATA, FileSystem, Storage, StoredDatabase, VolumeCopy};
use nix::mount::{MsFlags, mount, umount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statvfs::statvfs;

use super::data_directory::{self, INCOMPLETE};
use super::drbd::{demote, drbdadm};
use crate::machine::program::{about, run};
use crate::machine::{Result, disk};

/// The supported file systems, with the options that keep a mount from replaying the journal.
const READ_ONLY: [(&str, &str); 2] = [("ext4", "noload"), ("xfs", "norecovery,nouuid")];

/// Reads a backing device without writing to it. DRBD need not be configured or running.
pub(super) fn inspect(path: &str) -> Result<VolumeCopy> {
    let signatures = disk::signatures(path)?;
    let is_consistent = disk::is_consistent_copy(path)?;
    let is_blank = disk::begins_blank(path)?;
    if !is_consistent {
        return Ok(if is_blank { VolumeCopy::New } else { VolumeCopy::Inconsistent });
    }
    if is_blank {
        return Ok(VolumeCopy::Blank);
    }

    let supported = READ_ONLY
        .into_iter()
        .find(|(fstype, _)| signatures.iter().any(|signature| signature == fstype));
    let Some((fstype, options)) = supported else {
        return Ok(VolumeCopy::Unreadable("it has neither ext4 nor XFS".into()));
    };
    match mount_and_describe(path, fstype, options) {
        Ok(file_system) => Ok(VolumeCopy::Formatted(file_system)),
        Err(reason) => Ok(VolumeCopy::Unreadable(reason)),
    }
}

/// Describes the file system on a backing device. It is mounted through a read-only loop device, which rules out
/// writes, and also works while DRBD has claimed the disk.
fn mount_and_describe(path: &str, fstype: &str, options: &str) -> Result<FileSystem> {
    let temporary = tempfile::tempdir().map_err(about(std::env::temp_dir()))?;
    let root = temporary.path();
    let options = format!("loop,ro,nosuid,nodev,noexec,{options}");

    make_mounts_private()?;
    run("mount", &["-n", "-t", fstype, "-o", &options, path, &root.to_string_lossy()])?;
    let description = describe(root, fstype);
    umount(root).map_err(|errno| about(root)(errno.into()))?;
    description
}

/// Describes the file system that is mounted at `root`.
fn describe(root: &Path, fstype: &str) -> Result<FileSystem> {
    let names = data_directory::names(root)?;
    let data = root.join(DATA);

    let mut database = None;
    if names.iter().any(|name| name == DATA) {
        let system_schema =
            fs::metadata(data.join("mysql")).map_err(about(format!("{DATA}/mysql")))?;
        let schemas = data_directory::schemas(&data)?;
        database = Some(StoredDatabase { schemas, owner: system_schema.uid() });
    }

    let space = statvfs(root).map_err(|errno| about(root)(errno.into()))?;
    let is_other = |name: &String| ![DATA, INCOMPLETE, "lost+found"].contains(&name.as_str());
    Ok(FileSystem {
        fstype: fstype.into(),
        free_bytes: space.blocks_available().saturating_mul(space.fragment_size()),
        database,
        other_file: names.into_iter().find(is_other),
    })
}

/// Creates the file system on the DRBD device, provided that the device is blank.
pub(super) fn format(Storage { fstype, resource, .. }: &Storage) -> Result {
    as_primary(resource, |device| {
        let signatures = disk::signatures(device)?;
        if !signatures.is_empty() || !disk::begins_blank(device)? {
            return Err(format!("{device} has data, and was not formatted"));
        }

        // DRBD may turn the discarding of all blocks into writing them.
        // Like XFS, ext4 is not to keep writing to a file system that it has found damaged.
        let options: &[&str] =
            if fstype == "xfs" { &["-K"] } else { &["-Enodiscard", "-e", "remount-ro"] };
        run(&format!("mkfs.{fstype}"), &[options, &["-q", device]].concat()).map(drop)
    })
}

/// Mounts the volume at its directory for the duration of `work`.
pub(super) fn mounted(storage: &Storage, work: fn(&Storage) -> Result) -> Result {
    let directory = Path::new(&storage.directory);
    let mount_error = |errno: nix::Error| about(directory)(errno.into());
    run("install", &["-d", "-m755", "--", &storage.directory])?;

    as_primary(&storage.resource, |device| {
        make_mounts_private()?;
        mount(Some(device), directory, Some(&*storage.fstype), MsFlags::empty(), None::<&str>)
            .map_err(mount_error)?;

        let outcome = work(storage);
        let unmounted = umount(directory).map_err(mount_error);
        outcome.and(unmounted)
    })
}

/// Enters a new mount namespace, so that later mounts disappear when this process exits.
fn make_mounts_private() -> Result {
    let none = None::<&str>;
    unshare(CloneFlags::CLONE_NEWNS)
        .and_then(|()| mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none))
        .map_err(|errno| format!("cannot create a mount namespace: {errno}"))
}

/// Promotes the resource, calls `work` with its DRBD device, and demotes it again even if `work` has failed.
fn as_primary(resource: &str, work: impl FnOnce(&str) -> Result) -> Result {
    let device = drbdadm(&["sh-dev"], resource)?;
    drbdadm(&["primary"], resource)?;

    let outcome = work(&device);
    let demoted = demote(resource);
    outcome.and(demoted)
}
