//! The drop-in that keeps keepalived.service from starting the real daemon beside the cluster. With it the unit can
//! stay enabled, as most playbooks demand.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crm_client::paths;
use crm_lrm::systemd::BOOT_GUARD;

/// While this exists, the unit runs the placeholder of `ocf:crm:check`.
const PLACEHOLDER: &str = "/run/systemd/system/keepalived.service.d/zz-crm-placeholder.conf";
const DIRECTORY: &str = "/etc/systemd/system/keepalived.service.d";

fn path() -> PathBuf {
    Path::new(DIRECTORY).join(BOOT_GUARD)
}

/// It needs no program of ours, and has no effect once crm is stopped or removed. At boot, crm.service may have only a
/// job so far.
pub fn write() -> io::Result<()> {
    let text = format!(
        r#"# Written by 'crm import'.
[Service]
ExecCondition=/bin/sh -c 'if test ! -e {PLACEHOLDER} && test -e "{conf}" && \
    systemctl show -p Job -p ActiveState crm.service | grep -qE "=([1-9]|activ|deactiv)"; then \
    echo "not started: crm has replaced keepalived. In standby, run crm node online. To run both, remove {own} and run systemctl daemon-reload"; \
    exit 1; fi'
"#,
        conf = paths::cluster_conf().display(),
        own = path().display(),
    );

    fs::create_dir_all(DIRECTORY)?;
    fs::write(path(), text)?;
    fs::File::open(path())?.sync_all()
}

/// Succeeds if there is none.
pub fn remove() -> Result<(), String> {
    match fs::remove_file(path()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}", path().display()))
        }
        _ => Ok(()),
    }
}
