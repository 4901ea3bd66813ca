//! Checks that a file system is mounted and, at a higher `OCF_CHECK_LEVEL`, that it can be read or written.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crm_scalar::condition::{Condition, Severity};
use crm_scalar::step::Step;
use nix::fcntl::OFlag;
use nix::mount::MsFlags;

use super::start::adopt;
use super::target::{Target, io_failure};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::volume::Volume;

/// The largest common sector size. Direct I/O needs a buffer whose size and address are multiples of the device's.
const SECTOR_BYTES: usize = 4096;

#[repr(align(4096))]
struct Sector([u8; SECTOR_BYTES]);

/// The action `monitor`.
pub fn monitor(context: &Context, target: &Target<'_>) -> Outcome {
    target.require_same_mount_point(context)?;

    let Some(mount) = target.mounted()? else { return Ok(Code::NotRunning) };
    if !target.is_ours(&mount) {
        if context.is_probe() {
            return Ok(Code::NotRunning);
        }
        let reason = format!(
            "{} is mounted on {} instead of {}",
            mount.source,
            target.directory.display(),
            target.device
        );
        return Err(Failure::new(Code::Error, reason));
    }

    // A failure to write the records, as with a full /run, does not make the file system unhealthy.
    let _ = adopt(context, target);

    let errors = Volume { major: mount.major, minor: mount.minor }.recorded_errors();
    if let Some(count @ 1..) = errors.filter(|_| !context.is_probe()) {
        require_writable(target)?;
        crate::condition::report(&[damage(context, target, count)]);
    }

    match context.variable("OCF_CHECK_LEVEL").unwrap_or("0") {
        "0" => Ok(Code::Ok),
        "10" => check_readable(target),
        "20" => check_writable(context, target),
        level => {
            let reason = format!("there is no check level {level}; use 0, 10 or 20");
            Err(Failure::new(Code::NotConfigured, reason))
        }
    }
}

/// Fails if an error has made the file system read-only, which a new mount ends. The table of mounts need not show it,
/// so this creates a file without a name.
fn require_writable(target: &Target<'_>) -> Result<(), Failure> {
    if target.options.flags.contains(MsFlags::MS_RDONLY) {
        return Ok(());
    }

    let unnamed =
        File::options().write(true).custom_flags(OFlag::O_TMPFILE.bits()).open(&target.directory);
    if unnamed.is_err_and(|error| error.kind() == io::ErrorKind::ReadOnlyFilesystem) {
        let reason = format!(
            "an error has made the file system on {} read-only; see 'dmesg'",
            target.device
        );
        return Err(Failure::new(Code::Error, reason));
    }
    Ok(())
}

/// The condition of a file system that has recorded errors. A start does not repair them, because a full check could
/// delay a failover by hours.
fn damage(context: &Context, target: &Target<'_>, count: u32) -> Condition {
    let resource = context.resource();

    let text = format!("the file system on {} has recorded errors: {count}", target.device);
    let advice = [
        Step::repair(format!("crm -w resource stop {resource}")).after("wait for a quiet time"),
        Step::manual("then run e2fsck -f on the device, and start the resource again"),
    ];
    Condition::new(Severity::Warning, "fsck-needed", text, advice)
}

/// Level 10: reads the first sector of the device. Without a device, as for a share, it opens the directory.
fn check_readable(target: &Target<'_>) -> Outcome {
    let tagged_device = target.device_by_tag();
    let has_device = !target.is_bind() && (target.is_local() || tagged_device.is_some());

    if has_device {
        let device = tagged_device.as_deref().unwrap_or(target.device_path());
        read_first_sector(device)
            .map_err(|error| io_failure(&format!("reading {}", target.device), &error))?;
    } else {
        fs::read_dir(&target.directory)
            .map_err(|error| io_failure("reading the directory", &error))?;
    }
    Ok(Code::Ok)
}

/// Bypasses the page cache, which holds the first sector of a mounted device even after the device has failed.
fn read_first_sector(device: &Path) -> io::Result<()> {
    let direct = File::options().read(true).custom_flags(OFlag::O_DIRECT.bits()).open(device);
    let mut file = match direct {
        // An image file may be on a file system without direct I/O.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => File::open(device)?,
        opened => opened?,
    };

    file.read_exact(&mut Sector([0; SECTOR_BYTES]).0)
}

/// Level 20: writes a status file, and flushes it to the disk.
fn check_writable(context: &Context, target: &Target<'_>) -> Outcome {
    let prefix = context.text("statusfile_prefix").unwrap_or("").trim_start_matches('/');
    let instance = context.instance().replace('/', "_");
    let path = target.directory.join(format!("{prefix}{instance}"));

    write_and_sync(&path, context.instance())
        .map_err(|error| io_failure(&format!("writing {}", path.display()), &error))?;
    Ok(Code::Ok)
}

fn write_and_sync(path: &Path, content: &str) -> io::Result<()> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    fs::write(path, content)?;
    File::open(path)?.sync_all()
}
