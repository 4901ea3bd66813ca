//! The one executable: the name it is called by picks the program.

mod built_in;

use std::io::{Error, ErrorKind, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use built_in::{DEVICE, built_in};
use crm_tools::compat::tools;

/// A program that this executable carries: its name, and what runs it with its arguments.
type Program = (&'static str, fn(&[String]) -> ExitCode);

/// Every program but the tools and the shell, which takes whatever is left.
const PROGRAMS: &[Program] = &[
    ("agent", resource_agents::main),
    ("complete", complete),
    ("completion", crm_shell::completion::script),
    ("condition", resource_agents::condition::main),
    ("corosync-qnetd", crm_witness::qnetd::run),
    ("crm_mon", crm_tools::compat::mon::main),
    ("crm_report", crm_shell::pacemaker_report::main),
    ("crm_simulate", crm_tools::compat::simulate::main),
    ("crmd", crmd),
    ("demo", |arguments| {
        crm_lab_tool::demo::run(arguments, &mut crm_web::Console::new(built_in()))
    }),
    (DEVICE, crm_lrm::carried::main),
    (DLM_STONITH, crm_tools::dlm_stonith::main),
    ("drbd-ban-peer", crm_stacks::mysql_drbd::fence_peer::main),
    ("host-task", crm_stacks::host_task::main),
    ("lab", |arguments| crm_lab_tool::main(arguments, &mut crm_web::Console::new(built_in()))),
    ("lab-stage", crm_lab_tool::demo::stage),
    ("links", links),
    ("lvs", crm_lvs::command::main),
    ("man", crm_shell::help::write_manual),
    ("mkqdisk", crm_witness::disk::run),
    ("observe", |arguments| crm_observer::main(arguments, built_in())),
    ("pacemaker-remoted", remoted),
    ("pacemaker_remoted", remoted),
    ("qnetd", crm_witness::qnetd::run),
    ("remoted", remoted),
    (SBD, crm_sbd::tool::main),
    ("unit-stop", crm_shell::unit::stop),
    ("web", |arguments| crm_web::main(arguments, built_in())),
];

/// The package of `dlm_controld` has a program of this name in /usr/sbin, so ours is linked only for agents.
const DLM_STONITH: &str = "dlm_stonith";
/// The program that looks after the disks of sbd.
const SBD: &str = "sbd";
/// Where others install programs of these names. Where one is, the name is taken: it does the same.
const THEIRS: &[(&str, &[&str])] =
    &[("corosync-qnetd", &["/usr/bin/corosync-qnetd"]), (SBD, &["/usr/sbin/sbd", "/sbin/sbd"])];

/// Names that only make sense after `crm`; `crm links` leaves them out.
const SUBCOMMANDS: &[&str] = &[
    "agent",
    "complete",
    "completion",
    "condition",
    "demo",
    DEVICE,
    "drbd-ban-peer",
    "host-task",
    "lab",
    "lab-stage",
    "links",
    "lvs",
    "man",
    "mkqdisk",
    "observe",
    // Only an administrator or an image links these: the package pacemaker-remote may be installed.
    "pacemaker-remoted",
    "pacemaker_remoted",
    "qnetd",
    "remoted",
    "unit-stop",
    "web",
];

/// Corosync's configuration. Where it is installed and has one, its commands stay its own.
const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";

fn main() -> ExitCode {
    let status = run();
    let Some(error) = crm_client::stdout::failure() else { return status };

    report(&format!("ERROR: the output is incomplete, because it could not be written: {error}"));
    if status == ExitCode::SUCCESS { ExitCode::FAILURE } else { status }
}

fn run() -> ExitCode {
    crm_client::access::on_slow_request(crm_shell::progress::report_slow_request);
    crm_client::access::on_provisional_commit(|notice| report(&format!("WARNING: {notice}")));
    let words: Vec<String> =
        std::env::args_os().map(|w| w.to_string_lossy().into_owned()).collect();
    let (called, arguments) = words.split_first().map_or(("crm", &[][..]), |(c, a)| (&**c, a));
    let called = Path::new(called).file_name().and_then(|n| n.to_str()).unwrap_or("crm");
    restore_process_name(called);
    if called == "corosync" {
        return tools::corosync(arguments);
    }

    let named = run_named(called, arguments);
    // A program and a level of the shell share these names.
    let of_shell = match arguments {
        [sbd, word, ..] if sbd == SBD => crm_shell::levels::sbd::is_command(word),
        // Only the shell can ask the other nodes.
        [lvs, rest @ ..] if lvs == "lvs" => rest.iter().any(|word| word == "--wait"),
        _ => false,
    };
    let program = arguments.split_first().filter(|_| !of_shell);
    let second = || program.and_then(|(first, rest)| run_named(first, rest));
    named.or_else(second).unwrap_or_else(|| crm_shell::run(arguments, &built_in()))
}

/// The kernel names a process `exe` if it was started through `/proc/self/exe`. Monitoring agents, such as
/// Checkmk's, query the cluster only if a process is named `crmd`.
fn restore_process_name(called: &str) {
    const NAME: &str = "/proc/self/comm";
    if std::fs::read(NAME).is_ok_and(|name| name == b"exe\n") {
        // The cluster itself does not depend on the name.
        let _ = std::fs::write(NAME, if called == "crmd" { called } else { "crm" });
    }
}

/// Runs the program of that name, if there is one.
fn run_named(name: &str, arguments: &[String]) -> Option<ExitCode> {
    if crm_shell::programs::print_help_if_asked(name, arguments) {
        return Some(ExitCode::SUCCESS);
    }
    if let Some((_, run)) = PROGRAMS.iter().find(|(n, _)| *n == name) {
        return Some(run(arguments));
    }
    let (_, run) = tools::TOOLS.iter().find(|(n, _)| *n == name)?;
    Some(run(arguments, &built_in()))
}

/// The daemon.
fn crmd(arguments: &[String]) -> ExitCode {
    if arguments.is_empty() {
        crm_shell::setup::founding::make_way_for_daemon();
    }
    crmd::run(arguments, crmd::Carried { agents: built_in(), make_links: links_for_agents })
}

/// Completion for bash and other shells.
fn complete(arguments: &[String]) -> ExitCode {
    crm_shell::completion::complete(arguments, &built_in())
}

/// The daemon of a remote node.
fn remoted(arguments: &[String]) -> ExitCode {
    crm_remoted::run(arguments, built_in(), links_for_agents)
}

fn links_for_agents(directory: &Path) -> Result<(), String> {
    let executable = std::env::current_exe().map_err(|e| e.to_string())?;
    // The kernel appends this to the path of a file that an upgrade has replaced.
    let replacement = executable.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
    let executable = replacement.map_or(executable.clone(), PathBuf::from);
    crm_client::neighbours::provide(&executable);
    // Agents ask about this cluster, whatever else is installed.
    make_links(&executable, directory, |_| true)
        .map_err(|(path, error)| format!("{}: {error}", path.display()))
}

/// `crm links [--to FILE] DIR`: makes a symbolic link for every name that this executable answers to. They
/// lead to this executable, or to where a package will install it.
fn links(arguments: &[String]) -> ExitCode {
    let (target, directory) = match arguments {
        [directory] => (std::env::current_exe(), directory),
        [option, target, directory] if option == "--to" => (Ok(PathBuf::from(target)), directory),
        _ => {
            report("Usage: crm links [--to FILE] DIR");
            return ExitCode::from(64);
        }
    };
    let target = target.map_err(|e| (PathBuf::from("/proc/self/exe"), e));
    // A package takes corosync's place.
    let corosync = arguments.len() == 1 && uses_corosync();
    // cluster-glue, which the package resource-agents needs, has an ha_logger that does as well as ours.
    let glue = Path::new(directory).join("ha_logger").symlink_metadata().is_ok_and(|m| m.is_file());
    let wanted = |name: &str| match name {
        "ha_logger" => !glue,
        DLM_STONITH => false,
        _ => !(corosync && name.starts_with("corosync-")),
    };
    match target.and_then(|target| make_links(&target, Path::new(directory), wanted)) {
        Ok(()) => ExitCode::SUCCESS,
        Err((path, error)) => {
            report(&format!("crm links: {}: {error}", path.display()));
            ExitCode::FAILURE
        }
    }
}

/// Whether corosync itself is set up on this machine, with a configuration that is not ours.
fn uses_corosync() -> bool {
    let own = crm_client::paths::cluster_conf().canonicalize().ok();
    let conf = Path::new(COROSYNC_CONF).canonicalize().ok();
    crm_lrm::neighbors::has_corosync(Path::new("/")) && conf.is_some() && conf != own
}

/// Makes the links to the names that are `wanted`. Replaces links that are there, and nothing else: a name
/// that is taken does not keep the others from being linked, and is what is told of.
fn make_links(
    executable: &Path,
    directory: &Path,
    wanted: impl Fn(&str) -> bool,
) -> Result<(), (PathBuf, Error)> {
    let own = PROGRAMS.iter().map(|(name, _)| *name);
    let names = own
        .chain(tools::TOOLS.iter().map(|(name, _)| *name))
        .filter(|name| !SUBCOMMANDS.contains(name) && wanted(name))
        .filter(|name| !is_taken(name, executable));
    let mut outcome = Ok(());
    for name in names.chain(["crm"]) {
        let link = directory.join(name);
        if link.is_symlink() {
            std::fs::remove_file(&link).map_err(|e| (link.clone(), e))?;
        } else if link.canonicalize().is_ok_and(|there| there == executable) {
            // The executable itself lies in this directory.
            continue;
        }
        if let Err(e) = symlink(executable, &link) {
            if e.kind() != ErrorKind::AlreadyExists {
                return Err((link, e));
            }
            outcome = outcome.and(Err((link, e)));
        }
    }
    outcome
}

/// Whether another program of that name is installed.
fn is_taken(name: &str, executable: &Path) -> bool {
    let places = THEIRS.iter().filter(|(theirs, _)| *theirs == name).flat_map(|(_, at)| at.iter());
    places.map(Path::new).any(|file| is_other(file, executable))
}

/// Whether there is a file that does not lead to this executable.
fn is_other(file: &Path, executable: &Path) -> bool {
    file.canonicalize().is_ok_and(|there| there != executable)
}

fn report(line: &str) {
    // Without standard error there is nobody to tell.
    let _ = writeln!(std::io::stderr(), "{line}");
}
