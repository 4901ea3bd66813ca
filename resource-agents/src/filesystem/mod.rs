//! `Filesystem`: mounts a file system where its service needs it.
//!
//! Local file systems and bind mounts are mounted by the system call; types with a helper
//! (`mount.nfs`, `mount.cifs`, ...), labels and loop devices by the `mount` program. A stop ends
//! the processes that keep the file system busy, first kindly, then not.

use std::borrow::Cow;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::launch::Launch;
use crate::state::StateFile;

mod mounts;
mod origin;
mod stop;
mod users;

use mounts::{Mount, Options};
use origin::Origin;

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "Filesystem",
    stands_in_for: &["heartbeat"],
    short: "A mounted file system",
    long: "Mounts a block device, a directory (bind) or a network file system, watches that it is \
           mounted, and unmounts it. A stop terminates processes that still use it, removes the bind \
           mounts of a block device, and fails if the device is still mounted in another namespace.",
    parameters: &[
        Parameter {
            name: "device",
            required: true,
            short: "Device",
            long: "A block device, LABEL= or UUID= (also -L and -U), a network share, or a directory for bind.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "directory",
            required: true,
            unique: true,
            short: "Mount point",
            long: "Created if it does not exist. If a symbolic link in the path changes while the file system is mounted, the monitor fails, and the stop unmounts the original mount point.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "fstype",
            required: true,
            short: "Type of the file system",
            long: "As for mount; \"none\" or \"bind\" for a bind mount.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "options",
            short: "Mount options",
            long: "Separated by commas, as for mount.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "statusfile_prefix",
            default: Some(".Filesystem_status/"),
            short: "Prefix of the status file",
            long: "Relative to the mount point; for monitors with OCF_CHECK_LEVEL 20.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "run_fsck",
            kind: Kind::Select(&["auto", "force", "no"]),
            default: Some("auto"),
            short: "Check before mounting",
            long: "\"auto\": where the type does not repair itself when it is mounted, as ext4 and xfs do.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "fast_stop",
            kind: Kind::Boolean,
            default: Some("no"),
            short: "Kill processes sooner",
            long: "Processes that use the file system get 3 s to exit instead of half of the stop's timeout.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "signal_delay",
            kind: Kind::Time,
            default: Some("1"),
            short: "Time between signals",
            long: "Processes that block a stop get SIGTERM at this interval, and SIGKILL in the second half of the stop's timeout.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "force_clones",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Allow clones of local file systems",
            long: "A local file system that is mounted on two nodes is destroyed; only set this \
                   where the device is not shared.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "force_unmount",
            kind: Kind::Select(&["true", "yes", "1", "safe", "false", "no", "0"]),
            default: Some("true"),
            short: "Terminate processes that use the file system",
            long: "\"safe\" finds them by their open files only, never by reading their memory \
                   maps; \"false\" leaves them alone and lets the stop fail.",
            ..Parameter::OPTIONAL
        },
    ],
    actions: &[Action::once("start", 60), Action::once("stop", 60), Action::monitor(40, 20)],
    run,
};

/// What the parameters say.
#[derive(Clone)]
struct Target<'a> {
    device: Cow<'a, str>,
    directory: PathBuf,
    fstype: &'a str,
    options: Options,
}

fn run(context: &Context, action: &str) -> Outcome {
    let target = Target::read(context)?;
    match action {
        "start" => start(context, &target),
        "stop" => stop::stop(context, &target),
        "monitor" => monitor(context, &target),
        _ => validate(context, &target),
    }
}

impl<'a> Target<'a> {
    fn read(context: &'a Context) -> Result<Self, Failure> {
        let wrong = |reason: String| Failure::new(Code::NotConfigured, reason);
        let directory = context.text("directory").unwrap_or_default();
        if !directory.starts_with('/') {
            return Err(wrong(format!("\"directory\" is \"{directory}\", but must begin with /")));
        }
        let trimmed = directory.trim_end_matches('/');
        if trimmed.is_empty() {
            return Err(wrong("\"directory\" is /, which cannot be mounted over".to_owned()));
        }
        let directory = Path::new(trimmed);
        // The kernel lists mounts by their real paths.
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_path_buf());
        let fstype = context.text("fstype").unwrap_or_default();
        let mut options = Options::parse(context.text("options").unwrap_or_default());
        if fstype == "bind" {
            options.flags |= MsFlags::MS_BIND;
        }
        let device = tagged(context.text("device").unwrap_or_default());
        Ok(Self { device, directory, fstype, options })
    }

    /// The same at the recorded mount point, if `directory` no longer leads there.
    fn former(&self, context: &Context) -> Result<Option<Self>, Failure> {
        let origin = Origin::read(context)?.filter(|origin| origin.directory != self.directory);
        Ok(origin.map(|origin| Self { directory: origin.directory, ..self.clone() }))
    }

    /// Fails if the file system is mounted where `directory` no longer leads.
    fn require_same_place(&self, context: &Context) -> Result<(), Failure> {
        let Some(former) = self.former(context)? else { return Ok(()) };
        let Some(mount) = former.mounted()? else { return Ok(()) };
        let reason = format!(
            "{} is mounted on {}, but {} no longer leads there: a symbolic link has changed",
            self.device,
            mount.point.display(),
            context.text("directory").unwrap_or_default()
        );
        Err(Failure::new(Code::Error, reason))
    }

    /// The `mount` or `fsck` that a start is running.
    fn launch(&self, context: &Context) -> Launch {
        Launch::new(context, &self.state_name())
    }

    /// Which directory of a block device the last start mounted.
    fn note(&self, context: &Context) -> StateFile {
        StateFile::in_place(context, &format!("{}.root", self.state_name()))
    }

    fn state_name(&self) -> String {
        format!("Filesystem{}", self.directory.display())
    }

    fn is_bind(&self) -> bool {
        self.options.flags.contains(MsFlags::MS_BIND)
    }

    /// Whether the device is on this host.
    fn is_local(&self) -> bool {
        self.device.starts_with('/') && !self.device.starts_with("//")
    }

    fn name(&self) -> String {
        format!("{} on {}", self.device, self.directory.display())
    }

    /// The mount that is there now, the topmost if there are several.
    fn mounted(&self) -> Result<Option<Mount>, Failure> {
        let all = mounts::list().map_err(|error| failure("reading the table of mounts", &error))?;
        Ok(all.into_iter().rfind(|mount| mount.point == self.directory))
    }

    /// Whether a mount shows this device.
    fn is_ours(&self, mount: &Mount) -> bool {
        if let Some(device) = by_tag(&self.device) {
            return mounts::same_device(&device, mount);
        }
        if self.is_bind() {
            let same = mounts::identity(Path::new(&*self.device));
            return same.is_some() && same == mounts::identity(&self.directory);
        }
        if self.device == mount.source || !self.is_local() {
            // Labels and shares are written in too many ways to be compared.
            return true;
        }
        mounts::same_device(Path::new(&*self.device), mount)
    }
}

/// A device by its label or id, written as for the mount program (`-L data`, `--uuid=...`), as a tag.
fn tagged(device: &str) -> Cow<'_, str> {
    for (option, tag) in [("--label", "LABEL"), ("--uuid", "UUID"), ("-L", "LABEL"), ("-U", "UUID")]
    {
        if let Some(rest) = device.strip_prefix(option) {
            let name = rest.trim_start().trim_start_matches('=').trim();
            return format!("{tag}={}", name.trim_matches('"')).into();
        }
    }
    device.into()
}

/// The device with a tag, as udev has it.
fn by_tag(device: &str) -> Option<PathBuf> {
    let (tag, name) = device.split_once('=')?;
    let directory = match tag {
        "LABEL" => "by-label",
        "UUID" => "by-uuid",
        "PARTLABEL" => "by-partlabel",
        "PARTUUID" => "by-partuuid",
        _ => return None,
    };
    Path::new("/dev/disk").join(directory).join(name).canonicalize().ok()
}

fn failure(what: &str, error: &io::Error) -> Failure {
    let code = match error.kind() {
        io::ErrorKind::PermissionDenied => Code::Permission,
        _ => Code::Error,
    };
    Failure::new(code, format!("{what}: {error}"))
}

fn validate(context: &Context, target: &Target<'_>) -> Outcome {
    if context.meta("clone").is_some()
        && target.is_local()
        && !target.is_bind()
        && !context.is_true("force_clones")
        && !is_cluster_type(target.fstype)
    {
        let reason = format!(
            "{} would be destroyed when two nodes mount it; use a cluster file system, or set \
             force_clones=true if the device is not shared",
            target.fstype
        );
        return Err(Failure::new(Code::NotConfigured, reason));
    }
    if target.is_local() && !Path::new(&*target.device).exists() {
        let reason = format!("there is no {} on this node", target.device);
        return Err(Failure::new(Code::NotInstalled, reason));
    }
    if target.directory.exists() && !target.directory.is_dir() {
        let reason = format!("{} is not a directory", target.directory.display());
        return Err(Failure::new(Code::Args, reason));
    }
    // The part behind the dot is for the helper: fuse.sshfs.
    let kind = target.fstype.split('.').next().unwrap_or_default();
    let known = || {
        let read = |path: &str| fs::read_to_string(path);
        let release = read("/proc/sys/kernel/osrelease").unwrap_or_default();
        let aliases = read(&format!("/lib/modules/{}/modules.alias", release.trim()));
        let filesystems = read("/proc/filesystems").unwrap_or_default();
        kernel_may_mount(kind, &filesystems, aliases.ok().as_deref())
    };
    if !target.is_bind() && find_program(&format!("mount.{kind}")).is_none() && !known() {
        let reason = format!("this node has no file system of the type \"{}\"", target.fstype);
        return Err(Failure::new(Code::NotInstalled, reason));
    }
    Ok(Code::Ok)
}

/// Whether the kernel has a type of file system, or a module for it; without a list of its modules
/// (as in a container) nobody can tell.
fn kernel_may_mount(kind: &str, filesystems: &str, aliases: Option<&str>) -> bool {
    let module = format!("alias fs-{kind} ");
    matches!(kind, "none" | "auto")
        || filesystems.split_whitespace().any(|word| word == kind)
        || aliases.is_none_or(|aliases| aliases.lines().any(|line| line.starts_with(&module)))
}

fn is_cluster_type(fstype: &str) -> bool {
    let types = ["nfs", "nfs4", "smbfs", "cifs", "none", "gfs2", "ocfs2", "ceph", "glusterfs"];
    types.contains(&fstype) || matches!(fstype, "lustre" | "tmpfs" | "overlay" | "cvfs" | "bind")
}

fn start(context: &Context, target: &Target<'_>) -> Outcome {
    target.require_same_place(context)?;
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
    let made = fs::create_dir_all(&target.directory);
    made.map_err(|error| failure(&format!("making {}", target.directory.display()), &error))?;
    // Only a directory that exists has a real path.
    let target = &Target::read(context)?;
    if let Err(failure) = Origin::record(context, target) {
        crate::warn(&failure.reason);
    }
    check_before(context, target)?;
    if needs_program(target) { mount_by_program(context, target) } else { mount_by_call(target) }?;
    stop::record(context, target)?;
    Ok(Code::Ok)
}

/// Records a file system that was mounted by hand or by an older release.
fn adopt(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
    if Origin::read(context)?.is_some_and(|origin| origin.directory == target.directory) {
        return Ok(());
    }
    Origin::record(context, target)?;
    stop::record(context, target)
}

/// Types that are made right when they are mounted, or elsewhere.
fn repairs_itself(fstype: &str) -> bool {
    is_cluster_type(fstype)
        || matches!(
            fstype,
            "ext3"
                | "ext4"
                | "ext4dev"
                | "reiserfs"
                | "reiser4"
                | "nss"
                | "xfs"
                | "jfs"
                | "vfat"
                | "fat"
                | "efs"
                | "overlayfs"
                | "rozofs"
                | "zfs"
        )
}

/// Runs `fsck` where the type wants it.
fn check_before(context: &Context, target: &Target<'_>) -> Result<(), Failure> {
    let forced = match context.text("run_fsck") {
        Some("force") => true,
        Some("no") => return Ok(()),
        _ => false,
    };
    let device = by_tag(&target.device).unwrap_or_else(|| PathBuf::from(&*target.device));
    let is_device = device.starts_with("/dev") || device.is_file();
    if target.is_bind() || !is_device || !forced && repairs_itself(target.fstype) {
        return Ok(());
    }
    let Some(program) = find_program(&format!("fsck.{}", target.fstype)) else { return Ok(()) };
    let mut command = Launch::command(program);
    command.arg("-a").arg(&device).stdout(Stdio::null());
    let status = target.launch(context).output(&mut command)?.status;
    // 4 and above: errors are left, or fsck itself failed.
    match status.code() {
        Some(0..=3) => Ok(()),
        _ => {
            let reason = format!("fsck could not repair {}; run it by hand", target.device);
            Err(Failure::new(Code::Error, reason))
        }
    }
}

fn find_program(name: &str) -> Option<PathBuf> {
    let directories = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"];
    directories.iter().map(|directory| Path::new(directory).join(name)).find(|path| path.exists())
}

/// Whether the system call is not enough.
fn needs_program(target: &Target<'_>) -> bool {
    let image = target.is_local() && !target.is_bind() && Path::new(&*target.device).is_file();
    let tagged = ["LABEL=", "UUID=", "PARTLABEL=", "PARTUUID="];
    let tagged = tagged.iter().any(|tag| target.device.starts_with(tag));
    image
        || tagged
        // Only the program detects the type.
        || target.fstype == "auto"
        || target.options.needs_program
        || find_program(&format!("mount.{}", target.fstype)).is_some()
}

/// What `EBADR` means for GFS2: DLM refuses a lock table that names another cluster.
const OTHER_CLUSTER: &str = "; the file system was made for another cluster name. 'tunegfs2 -l DEVICE' shows its lock \
                             table, and 'tunegfs2 -o locktable=CLUSTER:NAME DEVICE' corrects it";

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
    let output =
        target.launch(context).output(command.stdout(Stdio::null()).stderr(Stdio::piped()))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let is_refused = target.fstype == "gfs2" && said.contains("Invalid request descriptor");
    let hint = if is_refused { OTHER_CLUSTER } else { "" };
    let reason = format!("mounting {} failed: {}{hint}", target.name(), said.trim());
    Err(Failure::new(Code::Error, reason))
}

fn mount_by_call(target: &Target<'_>) -> Result<(), Failure> {
    let Options { flags, propagation, data, .. } = &target.options;
    let directory = &target.directory;
    let mounted = if target.is_bind() {
        let place = MsFlags::MS_BIND | (*flags & MsFlags::MS_REC);
        let none = None::<&str>;
        mount(Some(&*target.device), directory, none, place, none).and_then(|()| {
            let others = *flags - place;
            if others.is_empty() {
                return Ok(());
            }
            // The first call ignores everything else, `ro` above all.
            let again = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | others;
            mount(none, directory, none, again, none).inspect_err(|_| {
                let _ = umount2(directory, MntFlags::empty());
            })
        })
    } else {
        let data = (!data.is_empty()).then_some(data.as_str());
        mount(Some(&*target.device), directory, Some(target.fstype), *flags, data)
    };
    let mounted = mounted.and_then(|()| match propagation {
        Some(kind) => mount(None::<&str>, directory, None::<&str>, *kind, None::<&str>),
        None => Ok(()),
    });
    mounted.map_err(|errno| {
        let hint = match errno {
            Errno::ENODEV => format!("; the kernel does not know the type \"{}\"", target.fstype),
            Errno::EINVAL => "; wrong type, bad option or damaged file system".to_owned(),
            Errno::EBADR if target.fstype == "gfs2" => OTHER_CLUSTER.to_owned(),
            Errno::EBUSY => "; the device is mounted elsewhere or in use".to_owned(),
            _ => String::new(),
        };
        let code = if errno == Errno::EPERM { Code::Permission } else { Code::Error };
        Failure::new(code, format!("mounting {} failed: {errno}{hint}", target.name()))
    })
}

fn monitor(context: &Context, target: &Target<'_>) -> Outcome {
    target.require_same_place(context)?;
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
    // A full /run does not make the file system unhealthy.
    let _ = adopt(context, target);
    match context.variable("OCF_CHECK_LEVEL").unwrap_or("0") {
        "0" => Ok(Code::Ok),
        "10" => read_some(target),
        "20" => write_some(context, target),
        other => {
            let reason = format!("there is no check level {other}; use 0, 10 or 20");
            Err(Failure::new(Code::NotConfigured, reason))
        }
    }
}

/// Level 10: the device can be read.
fn read_some(target: &Target<'_>) -> Outcome {
    use std::io::Read as _;
    let tagged = by_tag(&target.device);
    if target.is_bind() || !(target.is_local() || tagged.is_some()) {
        let entries = fs::read_dir(&target.directory);
        entries.map_err(|error| failure("reading the directory", &error))?;
        return Ok(Code::Ok);
    }
    let mut first = [0; 512];
    let device = tagged.unwrap_or_else(|| PathBuf::from(&*target.device));
    let read = fs::File::open(device).and_then(|mut device| device.read_exact(&mut first));
    read.map_err(|error| failure(&format!("reading {}", target.device), &error))?;
    Ok(Code::Ok)
}

/// Level 20: the file system can be written.
fn write_some(context: &Context, target: &Target<'_>) -> Outcome {
    let prefix = context.text("statusfile_prefix").unwrap_or_default();
    let instance = context.instance().replace('/', "_");
    let path = target.directory.join(format!("{}{instance}", prefix.trim_start_matches('/')));
    let written = path
        .parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(&path, context.instance()))
        .and_then(|()| fs::File::open(&path)?.sync_all());
    written.map_err(|error| failure(&format!("writing {}", path.display()), &error))?;
    Ok(Code::Ok)
}

#[cfg(test)]
#[path = "filesystem_test.rs"]
mod tests;
