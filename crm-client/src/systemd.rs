//! Running `systemctl`.

use std::path::Path;
use std::process::Command;

use crate::paths;

/// Whether the daemon is this machine's cluster manager. One with a cluster.conf elsewhere leaves the machine alone.
pub fn manages_machine() -> bool {
    paths::cluster_conf() == Path::new("/etc/crm/cluster.conf")
}

/// Whether it is, and the machine runs systemd.
pub fn has_systemd() -> bool {
    manages_machine() && Path::new("/run/systemd/system").is_dir()
}

/// The output of `systemctl`, or its error.
pub fn systemctl(words: &[&str]) -> Result<String, String> {
    if !has_systemd() {
        return Err("this machine does not run systemd".into());
    }
    let output =
        Command::new("systemctl").args(words).output().map_err(|e| format!("systemctl: {e}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

/// A property of a unit; empty if it cannot be read.
pub fn property(unit: &str, name: &str) -> String {
    systemctl(&["show", "--value", "--property", name, "--", unit]).unwrap_or_default()
}
