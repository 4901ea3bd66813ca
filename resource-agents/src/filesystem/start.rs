//! Checks a file system with `fsck` where its type needs that, and mounts it.
//!
//! The [`Target`] is the file system as the parameters describe it. A start also writes records for the stop: the
//! [`Origin`] has the real paths, in case a symbolic link changes, and the [`Tree`] is the mounted part of the device,
//! by which bind mounts are found. `fsck` and `mount` run through a [`Launch`], so that a stop can terminate them if
//! the start is killed.

use std::fs;
use std::process::Stdio;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::fstype::{find_program, repairs_itself};
use super::origin::Origin;
use super::target::{Target, io_failure};
use super::tree::Tree;
use super::validate::validate;
use crate::declare::{Code, Context, Failure, Outcome};
use crate::launch::Launch;

/// The lowest exit status of `fsck` which means that errors are left, or that `fsck` itself has failed.
const FSCK_FAILED: i32 = 4;

/// An absent string argument of the system call `mount`.
const NONE: Option<&str> = None;

/// The hint for `EBADR` from GFS2: DLM refuses a lock table that names another cluster.
const OTHER_CLUSTER: &str = "; the file system was made for another cluster name. 'tunegfs2 -l DEVICE' shows its lock \
                             table, and 'tunegfs2 -o locktable=CLUSTER:NAME DEVICE' corrects it";

/// The action `start`.
pub fn start(context: &Context, target: &Target<'_>) -> Outcome {
    target.require_same_mount_point(context)?;

    if let Some(mount) = target.mounted()? {
        if target.is_ours(&mount) {
            let _ = adopt(context, target);
            return Ok(Code::Ok);
        }
        let reason = format!(
            "{} is mounted on {} already; unmount it first",
            mount.source,
            target.directory.display()
        );
        return Err(Failure::new(Code::Error, reason));
    }

    validate(context, target)?;
    fs::create_dir_all(&target.directory)
        .map_err(|error| io_failure(&format!("making {}", target.directory.display()), &error))?;

    // The parameters are read again, because only a directory that exists has a real path.
    let target = &Target::read(context)?;
    if let Err(failure) = Origin::record(context, target) {
        crate::warn(&failure.reason);
    }

    fsck_if_needed(context, target)?;
    if needs_program(target) {
        mount_by_program(context, target)?;
    } else {
        mount_by_call(target).map_err(|errno| mount_failure(target, errno))?;
    }

    Tree::record(context, target)?;
    Ok(Code::Ok)
}

/// Writes the records of a start for a file system that was mounted by hand or by an older release.
pub fn adopt(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
    let is_recorded =
        Origin::read(context)?.is_some_and(|origin| origin.directory == target.directory);
    if is_recorded {
        return Ok(());
    }

    Origin::record(context, target)?;
    Tree::record(context, target)
}

/// Runs `fsck` on a block device or image file, according to the parameter `run_fsck`.
fn fsck_if_needed(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
    let is_wanted = match context.text("run_fsck") {
        Some("no") => return Ok(()),
        Some("force") => true,
        _ => !repairs_itself(target.fstype),
    };

    let device = target.resolved_device();
    let is_device_or_image = device.starts_with("/dev") || device.is_file();
    if target.is_bind() || !is_device_or_image || !is_wanted {
        return Ok(());
    }
    let Some(program) = find_program(&format!("fsck.{}", target.fstype)) else { return Ok(()) };

    let mut command = Launch::command(program);
    command.arg("-a").arg(&device).stdout(Stdio::null());
    let status = target.launch(context).output(&mut command)?.status;
    if matches!(status.code(), Some(0..FSCK_FAILED)) {
        return Ok(());
    }

    let reason = format!("fsck could not repair {}; run it by hand", target.device);
    Err(Failure::new(Code::Error, reason))
}

/// Whether mounting needs the `mount` program, because the system call is not enough.
fn needs_program(target: &Target<'_>) -> bool {
    let is_image = target.is_local() && !target.is_bind() && target.device_path().is_file();
    let tags = ["LABEL=", "UUID=", "PARTLABEL=", "PARTUUID="];
    let is_tag = tags.iter().any(|tag| target.device.starts_with(tag));
    let needs_type_detection = target.fstype == "auto";

    is_image
        || is_tag
        || needs_type_detection
        || target.options.needs_program
        || find_program(&format!("mount.{}", target.fstype)).is_some()
}

fn mount_by_program(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
    let Some(program) = find_program("mount") else {
        let reason = format!("mounting {} needs the mount program", target.fstype);
        return Err(Failure::new(Code::NotInstalled, reason));
    };

    let mut command = Launch::command(program);
    command.args(["-t", target.fstype]);
    if !target.options.text.is_empty() {
        command.args(["-o", &target.options.text]);
    }
    command.arg("--").arg(&*target.device).arg(&target.directory);
    command.stdout(Stdio::null()).stderr(Stdio::piped());

    let output = target.launch(context).output(&mut command)?;
    if output.status.success() {
        return Ok(());
    }

    let stderr = String::from_utf8_lossy(&output.stderr);
    let is_ebadr = stderr.contains("Invalid request descriptor");
    let hint = if target.fstype == "gfs2" && is_ebadr { OTHER_CLUSTER } else { "" };
    let reason = format!("mounting {} failed: {}{hint}", target.describe(), stderr.trim());
    Err(Failure::new(Code::Error, reason))
}

/// Mounts with the system call, and then sets the propagation type if the options have one.
fn mount_by_call(target: &Target<'_>) -> nix::Result<()> {
    let options = &target.options;
    if target.is_bind() {
        bind_mount(target)?;
    } else {
        let data = if options.data.is_empty() { None } else { Some(options.data.as_str()) };
        mount(Some(&*target.device), &target.directory, Some(target.fstype), options.flags, data)?;
    }

    if let Some(propagation) = options.propagation {
        mount(NONE, &target.directory, NONE, propagation, NONE)?;
    }
    Ok(())
}

/// Creates a bind mount. The kernel ignores all other flags in that call, notably `ro`, so a remount applies them.
fn bind_mount(target: &Target<'_>) -> nix::Result<()> {
    let directory = &target.directory;
    let bind_flags = MsFlags::MS_BIND | (target.options.flags & MsFlags::MS_REC);
    mount(Some(&*target.device), directory, NONE, bind_flags, NONE)?;

    let other_flags = target.options.flags - bind_flags;
    if other_flags.is_empty() {
        return Ok(());
    }

    let remount_flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | other_flags;
    let remounted = mount(NONE, directory, NONE, remount_flags, NONE);
    if remounted.is_err() {
        let _ = umount2(directory, MntFlags::empty());
    }
    remounted
}

/// Explains an error of the system call `mount`.
fn mount_failure(target: &Target<'_>, errno: Errno) -> Failure {
    let hint = match errno {
        Errno::ENODEV => format!("; the kernel does not know the type \"{}\"", target.fstype),
        Errno::EINVAL => "; wrong type, bad option or damaged file system".to_owned(),
        Errno::EBADR if target.fstype == "gfs2" => OTHER_CLUSTER.to_owned(),
        Errno::EBUSY => "; the device is mounted elsewhere or in use".to_owned(),
        _ => String::new(),
    };
    let code = if errno == Errno::EPERM { Code::Permission } else { Code::Error };
    Failure::new(code, format!("mounting {} failed: {errno}{hint}", target.describe()))
}
