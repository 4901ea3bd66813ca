//! `crm_mon --daemonize`: the same command again, without a terminal, that nobody waits for.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::options::Options;
use crate::compat::console::{Console, Sink};
use crate::exit::Exit;

/// Says to the process in the background that it is the one. It never starts another one, and what
/// it starts itself does not get to see this.
pub const MARK: &str = "CRM_MON_IN_BACKGROUND";

/// Whether this process runs in the background.
pub fn is_this() -> bool {
    std::env::var_os(MARK).is_some()
}

/// Starts it with the same arguments, and writes its number, which is there when this returns:
/// whoever looks for it next (the agent ClusterMon) finds it. If the process of an older file still
/// runs, nothing is done. Nobody would hear it complain of its output: that is tried here.
pub fn start(arguments: &[String], options: &Options, sink: &mut dyn Sink) -> Exit {
    let pid_file = options.pid_file.as_deref();
    if let Some(file) = pid_file
        && runs(file)
    {
        return Exit::OK;
    }
    if let Some(path) = &options.output_to
        && let Err(error) = File::options().append(true).create(true).open(path)
    {
        Console::new(sink).error(&format!("crm_mon: {path}: {error}"));
        return Exit::ERROR;
    }
    let child = Command::new("/proc/self/exe")
        .arg0("crm_mon")
        .args(arguments)
        .env(MARK, "1")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn();
    let started = child.and_then(|child| match pid_file {
        Some(file) => File::create(file).and_then(|mut f| writeln!(f, "{:>10}", child.id())),
        None => Ok(()),
    });
    match started {
        Ok(()) => Exit::OK,
        Err(error) => {
            let file = pid_file.unwrap_or_default();
            Console::new(sink).error(&format!("crm_mon: cannot daemonize: {file}: {error}"));
            Exit::CANNOT_CREATE
        }
    }
}

/// Whether the file has the number of a process that shows the status.
fn runs(file: &str) -> bool {
    let pid = std::fs::read_to_string(file).ok().and_then(|text| text.trim().parse::<u32>().ok());
    pid.filter(|pid| *pid != std::process::id()).is_some_and(|pid| {
        let line = std::fs::read(Path::new("/proc").join(pid.to_string()).join("cmdline"));
        line.is_ok_and(|line| line.starts_with(b"crm_mon\0"))
    })
}
