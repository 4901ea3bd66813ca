//! Answers the node queries that concern this daemon's process, or what the kernel and other programs report.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::Command;

use crate::history_reply::last_lines;

/// The content of a reply, or why there is none.
pub(crate) type Answer = Result<Vec<u8>, String>;

/// The most bytes of a program's output in a reply.
const MAX_OUTPUT: usize = 256 << 10;

pub(crate) fn stop_daemon() -> Answer {
    kill(Pid::this(), Signal::SIGTERM).map(|()| Vec::new()).map_err(|error| error.to_string())
}

/// The command outlives this daemon. `crm` is the path of the executable.
pub(crate) fn restart_daemon(crm: &Path) -> Answer {
    let mut command = Command::new(crm);
    command.args(["-F", "cluster", "restart"]).process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().map(|_| Vec::new()).map_err(|error| format!("{}: {error}", crm.display()))
}

pub(crate) fn addresses() -> Answer {
    let mut all = std::fs::read("/proc/net/fib_trie").map_err(|error| error.to_string())?;
    // A kernel without IPv6 lacks this file.
    all.extend(std::fs::read("/proc/net/if_inet6").unwrap_or_default());
    Ok(all)
}

pub(crate) async fn drbd() -> Answer {
    if !Path::new(crm_drbd::MODULE).exists() {
        return Ok(Vec::new());
    }
    output(Path::new("drbdsetup"), &crm_drbd::QUERY, 5).await
}

/// The end of what a program prints.
pub(crate) async fn output(program: &Path, arguments: &[&str], timeout_s: u64) -> Answer {
    let name = program.display();
    let output =
        Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(Duration::from_secs(timeout_s), output).await;
    let output = output.map_err(|_| format!("{name} has not ended within {timeout_s} s"))?;
    let output = output.map_err(|error| format!("{name}: {error}"))?;
    match output.status.success() {
        true => Ok(last_lines(&output.stdout, MAX_OUTPUT).into_bytes()),
        false => Err(format!("{name} failed: {}", last_lines(&output.stderr, MAX_OUTPUT).trim())),
    }
}
