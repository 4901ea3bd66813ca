//! `controld`: runs `dlm_controld`, the control daemon of the kernel's distributed lock manager (DLM).

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::mount::{MsFlags, mount};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::{attribute, process, warn};

const CONFIGFS: &str = "/sys/kernel/config";
const DLM_CONFIG: &str = "/sys/kernel/config/dlm";
const LOCKSPACES: &str = "/sys/kernel/dlm";
const POLL: Duration = Duration::from_millis(200);

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "controld",
    stands_in_for: &["pacemaker"],
    short: "The control daemon of the distributed lock manager (DLM)",
    long: "Runs dlm_controld, which GFS2, OCFS2 and lvmlockd need. Run it as a clone. It requires fencing, and \
           corosync_api: yes or engine: corosync in the system section of cluster.conf. If the daemon dies while a lockspace is in use, \
           the agent has its node fenced, because only a reboot frees the lockspace.",
    parameters: &[
        Parameter {
            name: "args",
            default: Some("-s 0"),
            short: "Options of the daemon",
            long: "The default leaves startup fencing to the cluster.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "daemon",
            default: Some("dlm_controld"),
            short: "The daemon",
            long: "A name in PATH, or a path.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "allow_stonith_disabled",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Start without fencing",
            long: "Without fencing, all lockspaces stay blocked after a node has failed.",
            ..Parameter::OPTIONAL
        },
    ],
    actions: &[Action::once("start", 90), Action::once("stop", 100), Action::monitor(20, 10)],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    match action {
        "start" => start(context),
        "stop" => stop(context),
        "monitor" => monitor(context),
        _ => validate(context),
    }
}

fn daemon(context: &Context) -> &str {
    context.text("daemon").unwrap_or_default()
}

/// A program's standard streams must not be the agent's, which the executor reads to their end.
fn command(context: &Context, program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(context.environment());
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

fn processes(context: &Context) -> Vec<i32> {
    // The kernel keeps 15 bytes of a program's name.
    let name = daemon(context).rsplit('/').next().unwrap_or_default().as_bytes();
    let name = &name[..name.len().min(15)];
    let is_daemon = |pid: &i32| {
        fs::read(format!("/proc/{pid}/comm")).is_ok_and(|comm| comm.trim_ascii_end() == name)
            && process::stat(*pid).is_some_and(|stat| stat.runs)
    };
    process::all().filter(is_daemon).collect()
}

/// The names of the kernel's lockspaces, if there are any.
fn lockspaces() -> Option<String> {
    let entries = fs::read_dir(LOCKSPACES).into_iter().flatten().flatten();
    let names: Vec<String> =
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn validate(context: &Context) -> Outcome {
    if crm_scalar::is_true(context.meta("globally_unique")) {
        return Err(Failure::new(
            Code::NotConfigured,
            "a node can run only one dlm_controld; remove globally-unique",
        ));
    }
    Ok(Code::Ok)
}

fn monitor(context: &Context) -> Outcome {
    if processes(context).is_empty() {
        return match lockspaces() {
            None => Ok(Code::NotRunning),
            Some(names) => Err(fence_self(
                context,
                &format!("{} has exited and left the lockspaces {names}", daemon(context)),
            )),
        };
    }
    let status =
        command(context, "dlm_tool").args(["status", "-v"]).stdout(Stdio::piped()).output();
    if status.is_ok_and(|status| {
        String::from_utf8_lossy(&status.stdout).contains("stateful_merge_wait=1")
    }) {
        let problem = "DLM cannot continue after a partition has healed without fencing";
        return Err(match lockspaces() {
            Some(_) => fence_self(context, problem),
            None => Failure::new(Code::Error, problem),
        });
    }
    Ok(Code::Ok)
}

/// Nothing that uses the lockspaces can be stopped any more, so waiting for a stop to time out would only keep the
/// other nodes blocked.
fn fence_self(context: &Context, problem: &str) -> Failure {
    let mut request = command(context, "stonith_admin");
    let is_accepted = request
        .args(["--reboot", &context.node(), "--tag", "controld"])
        .status()
        .is_ok_and(|s| s.success());
    let remedy = if is_accepted {
        "this node is being fenced"
    } else {
        "fencing has failed; reboot this node"
    };
    Failure::new(Code::Error, format!("{problem}: {remedy}"))
}

fn start(context: &Context) -> Outcome {
    validate(context)?;
    if monitor(context)? == Code::NotRunning {
        check_properties(context)?;
        prepare_kernel(context)?;
        let arguments = context.text("args").unwrap_or_default().split_whitespace();
        let status =
            command(context, daemon(context)).args(arguments).status().map_err(|error| {
                let reason = format!(
                    "cannot run {}: {error}; install the package dlm-controld (or dlm)",
                    daemon(context)
                );
                Failure::new(Code::NotInstalled, reason)
            })?;
        if !status.success() {
            return Err(Failure::new(
                Code::Error,
                format!("{} failed ({status}); check \"args\"", daemon(context)),
            ));
        }
    }
    let deadline = Instant::now() + context.timeout().mul_f32(0.9);
    while !has_addresses() {
        if processes(context).is_empty() || Instant::now() >= deadline {
            let reason = format!(
                "{} has not joined the cluster; check that cluster.conf has \"corosync_api: yes\" in its system \
                 section, and that crmd was restarted since",
                daemon(context)
            );
            return Err(Failure::new(Code::Error, reason));
        }
        sleep(POLL);
    }
    Ok(Code::Ok)
}

fn check_properties(context: &Context) -> Result<(), Failure> {
    let property =
        |name| attribute::property(context, name).map_err(|e| Failure::new(Code::Error, e.reason));
    let has_fencing =
        property("stonith-enabled")?.is_none_or(|value| crm_scalar::is_true(Some(&value)));
    if !has_fencing && !context.is_true("allow_stonith_disabled") {
        let reason = "DLM requires fencing: configure a fence device, and set stonith-enabled=true";
        return Err(Failure::new(Code::NotConfigured, reason));
    }
    if property("no-quorum-policy")?.as_deref() != Some("freeze") {
        warn(
            "set no-quorum-policy=freeze: a cluster file system cannot be unmounted without quorum",
        );
    }
    Ok(())
}

/// Loads the module `dlm`, and mounts configfs, through which the daemon configures it.
fn prepare_kernel(context: &Context) -> Result<(), Failure> {
    let is_ready = || Path::new(DLM_CONFIG).exists();
    // Whether these steps were needed, and have worked, shows in the result.
    if !is_ready() {
        let _ = command(context, "modprobe").arg("dlm").status();
    }
    if !is_ready() {
        let _ = mount(Some("configfs"), CONFIGFS, Some("configfs"), MsFlags::empty(), None::<&str>);
    }
    match is_ready() {
        true => Ok(()),
        false => Err(Failure::new(
            Code::NotInstalled,
            format!("{DLM_CONFIG} is missing: the kernel needs the module dlm"),
        )),
    }
}

/// The daemon gives the kernel the members' addresses once it has connected to the cluster.
fn has_addresses() -> bool {
    let nodes =
        fs::read_dir(Path::new(DLM_CONFIG).join("cluster/comms")).into_iter().flatten().flatten();
    nodes
        .filter_map(|node| fs::read(node.path().join("addr_list")).ok())
        .any(|list| !list.is_empty())
}

/// SIGKILL is never sent, nor SIGTERM while a lockspace exists: the daemon ignores that signal only if it is idle.
/// Otherwise it exits and abandons the lockspace, and this node is fenced. A signal that arrives just before the daemon
/// becomes idle has no effect until the next one, so it is repeated.
fn stop(context: &Context) -> Outcome {
    let deadline = Instant::now() + context.timeout().mul_f32(0.9);
    loop {
        let running = processes(context);
        let failed = |reason: String| Err(Failure::new(Code::Error, reason));
        match (running.is_empty(), lockspaces()) {
            (true, None) => return Ok(Code::Ok),
            (true, Some(names)) => {
                return failed(format!("only a reboot can free the abandoned lockspaces {names}"));
            }
            (false, None) if Instant::now() < deadline => {
                for pid in running {
                    // It may have exited meanwhile.
                    let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
                }
            }
            (false, Some(_)) if Instant::now() < deadline => {}
            (false, Some(names)) => {
                return failed(format!(
                    "the lockspaces {names} are still in use; order their users after this resource"
                ));
            }
            (false, None) => return failed(format!("{} does not exit", daemon(context))),
        }
        sleep(POLL);
    }
}
