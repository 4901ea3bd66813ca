//! `Filesystem`: mounts a file system on the node where its service runs.
//!
//! Local file systems and bind mounts are mounted with the system call. Types with a helper (`mount.nfs`,
//! `mount.cifs`, ...), labels and loop devices need the `mount` program. A stop terminates the processes that keep the
//! file system busy, first with SIGTERM and then with SIGKILL.

use crate::declare::{Action, Agent, Context, Kind, Outcome, Parameter};

mod fstype;
mod monitor;
mod mounts;
mod options;
mod origin;
mod start;
mod stop;
mod target;
mod tree;
mod users;
mod validate;

use target::Target;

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
            default: Some("yes"),
            short: "Kill processes soon",
            long: "Processes that still use the file system get 3 s to exit. With \"no\", they get half of the stop's timeout.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "signal_delay",
            kind: Kind::Time,
            default: Some("1"),
            short: "Time between signals",
            long: "Processes that block a stop get SIGTERM at this interval, and SIGKILL after the time that fast_stop gives them. Those on a terminal, such as a shell, also get SIGHUP.",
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

fn run(context: &Context, action: &str) -> Outcome {
    let target = Target::read(context)?;
    match action {
        "start" => start::start(context, &target),
        "stop" => stop::stop(context, &target),
        "monitor" => monitor::monitor(context, &target),
        _ => validate::validate(context, &target),
    }
}

#[cfg(test)]
#[path = "filesystem_test.rs"]
mod tests;
