//! The file system that a resource mounts, as its parameters describe it.
//!
//! A *tag* names a device by a property instead of a path, as in `LABEL=data` or `UUID=...`.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use nix::mount::MsFlags;

use super::mounts::{self, Mount};
use super::options::Options;
use crate::declare::{Code, Context, Failure};
use crate::launch::Launch;
use crate::state::StateFile;

/// What is to be mounted, where, and how.
#[derive(Clone)]
pub struct Target<'a> {
    /// A path, a tag or a network share.
    pub device: Cow<'a, str>,
    /// The mount point, as a real path if it exists.
    pub directory: PathBuf,
    pub fstype: &'a str,
    pub options: Options,
}

impl<'a> Target<'a> {
    /// Reads the parameters, and resolves the mount point.
    pub fn read(context: &'a Context) -> Result<Self, Failure> {
        let directory = resolve_mount_point(required(context, "directory"))?;
        let device = normalize_tag(required(context, "device"));
        let fstype = required(context, "fstype");

        let mut options = Options::parse(context.text("options").unwrap_or(""));
        if fstype == "bind" {
            options.flags |= MsFlags::MS_BIND;
        }
        Ok(Self { device, directory, fstype, options })
    }

    /// Tracks the `mount` or `fsck` that a start is running.
    pub fn launch(&self, context: &Context) -> Launch {
        Launch::new(context, &self.state_name())
    }

    /// The state file that records which directory of a block device the last start mounted.
    pub fn root_record(&self, context: &Context) -> StateFile {
        StateFile::in_place(context, &format!("{}.root", self.state_name()))
    }

    fn state_name(&self) -> String {
        format!("Filesystem{}", self.directory.display())
    }

    pub fn is_bind(&self) -> bool {
        self.options.flags.contains(MsFlags::MS_BIND)
    }

    /// Whether the device is a path on this host, as opposed to a tag or a network share.
    pub fn is_local(&self) -> bool {
        self.device.starts_with('/') && !self.device.starts_with("//")
    }

    /// The device, taken literally as a path.
    pub fn device_path(&self) -> &Path {
        Path::new(&*self.device)
    }

    /// If the device is a tag that udev knows, returns its real path.
    pub fn device_by_tag(&self) -> Option<PathBuf> {
        let (tag, name) = self.device.split_once('=')?;
        let directory = match tag {
            "LABEL" => "by-label",
            "UUID" => "by-uuid",
            "PARTLABEL" => "by-partlabel",
            "PARTUUID" => "by-partuuid",
            _ => return None,
        };
        Path::new("/dev/disk").join(directory).join(name).canonicalize().ok()
    }

    /// The device that the tag names, or else the device as it is written.
    pub fn resolved_device(&self) -> PathBuf {
        self.device_by_tag().unwrap_or_else(|| self.device_path().to_owned())
    }

    /// `DEVICE on DIRECTORY`, for messages.
    pub fn describe(&self) -> String {
        format!("{} on {}", self.device, self.directory.display())
    }

    /// The topmost mount at the mount point, whatever its device.
    pub fn mounted(&self) -> Result<Option<Mount>, Failure> {
        Ok(list_mounts()?.into_iter().rfind(|mount| mount.point == self.directory))
    }

    /// Whether `mount`, which is at the mount point, shows this resource's device.
    pub fn is_ours(&self, mount: &Mount) -> bool {
        if let Some(device) = self.device_by_tag() {
            return mounts::same_device(&device, mount);
        }
        if self.is_bind() {
            let source = mounts::file_id(self.device_path());
            return source.is_some() && source == mounts::file_id(&self.directory);
        }
        // Labels and shares are written in too many ways to be compared, so any mount counts for them.
        if self.device == mount.source || !self.is_local() {
            return true;
        }
        mounts::same_device(self.device_path(), mount)
    }
}

/// Returns a required parameter. A [`Context`] cannot be created without it.
pub fn required<'a>(context: &'a Context, name: &str) -> &'a str {
    context.text(name).unwrap_or_default()
}

/// Checks the parameter `directory`, and returns its real path if it exists, because the kernel lists mounts by that.
fn resolve_mount_point(directory: &str) -> Result<PathBuf, Failure> {
    if !directory.starts_with('/') {
        let reason = format!("\"directory\" is \"{directory}\", but must begin with /");
        return Err(Failure::new(Code::NotConfigured, reason));
    }

    let trimmed = directory.trim_end_matches('/');
    if trimmed.is_empty() {
        let reason = "\"directory\" is /, which cannot be mounted over";
        return Err(Failure::new(Code::NotConfigured, reason));
    }

    let path = Path::new(trimmed);
    Ok(path.canonicalize().unwrap_or_else(|_| path.to_path_buf()))
}

/// Rewrites an option of the `mount` program (`-L data`, `--uuid=...`) as a tag. Other devices stay as they are.
pub fn normalize_tag(device: &str) -> Cow<'_, str> {
    let spellings = [("--label", "LABEL"), ("--uuid", "UUID"), ("-L", "LABEL"), ("-U", "UUID")];
    for (option, tag) in spellings {
        if let Some(rest) = device.strip_prefix(option) {
            let name = rest.trim_start().trim_start_matches('=').trim();
            return format!("{tag}={}", name.trim_matches('"')).into();
        }
    }
    device.into()
}

/// All mounts of this namespace, oldest first.
pub fn list_mounts() -> Result<Vec<Mount>, Failure> {
    mounts::list().map_err(|error| io_failure("reading the table of mounts", &error))
}

/// Turns an I/O error into a failure that names the step, such as "reading the directory".
pub fn io_failure(step: &str, error: &io::Error) -> Failure {
    let code = match error.kind() {
        io::ErrorKind::PermissionDenied => Code::Permission,
        _ => Code::Error,
    };
    Failure::new(code, format!("{step}: {error}"))
}
