//! Operations on the machine as a whole.

/// The one-minute load average as a percentage of all cores, and the number of cores.
pub(super) fn load() -> Option<(u32, u32)> {
    let text = std::fs::read_to_string("/proc/loadavg").ok()?;
    let (whole, part) = text.split(' ').next()?.split_once('.')?;
    let percent = whole.parse::<u32>().ok()?.saturating_mul(100).saturating_add(part.parse().ok()?);
    let cores = u32::try_from(std::thread::available_parallelism().ok()?.get()).ok()?;
    Some((percent / cores, cores))
}

/// Reboots immediately, without stopping anything: other nodes already run this node's resources.
pub(super) fn reboot() {
    let commands: [&[&str]; 2] =
        [&["systemctl", "reboot", "--force", "--force"], &["reboot", "-f"]];
    for command in commands {
        let status = std::process::Command::new(command[0]).args(&command[1..]).status();
        if status.is_ok_and(|status| status.success()) {
            return;
        }
    }
    tracing::error!("cannot reboot this machine: both systemctl and reboot failed");
}
