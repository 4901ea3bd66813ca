//! Checks that a file system is mounted and, at a higher `OCF_CHECK_LEVEL`, that it can be read or written.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use super::start::adopt;
use super::target::{Target, io_failure};
use crate::declare::{Code, Context, Failure, Outcome};

const SECTOR_BYTES: usize = 512;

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

fn read_first_sector(device: &Path) -> io::Result<()> {
    File::open(device)?.read_exact(&mut [0; SECTOR_BYTES])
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
