//! The programs that keepalived's scripts have started. They are in its unit, so systemd would kill them with it.

use std::process::Command;
use std::time::Duration;

use super::poll;

const UNIT: &str = "/keepalived.service";
/// A check script that exits meanwhile, or a server that forks, makes another attempt necessary.
const ATTEMPTS: u32 = 5;
/// How long systemd may take to move the processes.
const WAIT: Duration = Duration::from_secs(2);

/// Whether a process runs in keepalived's unit.
pub fn is_in_unit(pid: i32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|groups| groups.contains(UNIT))
}

/// Moves the unit's processes, except keepalived's `own`, into a scope, where they outlive the unit.
///
/// # Errors
/// A program that was running at the beginning is still in the unit.
pub fn release(own: &[i32]) -> Result<(), String> {
    let original = programs(own);
    let are_released = || !original.iter().copied().any(is_in_unit);
    let mut reason = String::new();

    for attempt in 0..ATTEMPTS {
        if are_released() {
            return Ok(());
        }
        match start_scope(attempt, &programs(own)) {
            Ok(()) => _ = poll::until(WAIT, are_released),
            Err(error) => reason = format!(" ({error})"),
        }
    }
    if are_released() {
        return Ok(());
    }

    Err(format!(
        "programs that keepalived's scripts have started would end with it, and cannot be moved out of its unit{reason}; \
         'systemctl status keepalived' lists them: run them as units of their own, and repeat the import"
    ))
}

fn programs(own: &[i32]) -> Vec<i32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| !own.contains(pid) && is_in_unit(*pid)).collect()
}

fn start_scope(attempt: u32, pids: &[i32]) -> Result<(), String> {
    let name = format!("keepalived-programs-{}-{attempt}.scope", std::process::id());

    let mut call = Command::new("busctl");
    call.args(["call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1"]);
    call.args(["org.freedesktop.systemd1.Manager", "StartTransientUnit", "ssa(sv)a(sa(sv))"]);
    // One property, which is an array of process IDs, and no auxiliary units.
    call.args([&name, "fail", "1", "PIDs", "au", &pids.len().to_string()]);
    call.args(pids.iter().map(i32::to_string)).arg("0");

    let output = call.output().map_err(|error| format!("busctl cannot be run: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
}
