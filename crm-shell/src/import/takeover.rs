//! Takes over from a running keepalived without removing an address or calling a notify script.
//!
//! keepalived keeps working until the cluster's routers do. It removes its addresses at any signal that it can catch,
//! and its parent process restarts a killed child, so all its processes are first stopped and then killed.

use std::path::{Path, PathBuf};
use std::process::Command;

use crm_api::proto::AttributeUpdate;
use crm_import::Import;
use crm_language::message::Message;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{Request, machine};
use crate::session::{Failure, Outcome, Session};

const DEFAULT_FILE: &str = "/etc/keepalived/keepalived.conf";
/// Where agents keep their run-time files.
const AGENT_FILES: &str = "/run/resource-agents";
/// Above any score of a router. It keeps the addresses in place until the router publishes its own.
const HOLDING_SCORE: &str = "256000";

/// The configuration file of a keepalived process.
fn file_of(pid: i32) -> Option<PathBuf> {
    let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
    let words: Vec<&str> = line.split('\0').collect();
    let separate =
        words.windows(2).find(|pair| matches!(pair[0], "-f" | "--use-file")).map(|pair| pair[1]);
    let attached =
        words.iter().find_map(|word| word.strip_prefix("--use-file=").or(word.strip_prefix("-f")));
    let file = separate.or(attached).unwrap_or(DEFAULT_FILE);
    Path::new(&format!("/proc/{pid}/cwd")).join(file).canonicalize().ok()
}

fn processes(request: &Request) -> Vec<i32> {
    let own = Path::new(&request.inputs[0].name).canonicalize().ok();
    machine::processes(&["keepalived"]).into_iter().filter(|pid| file_of(*pid) == own).collect()
}

/// Whether a keepalived runs with the file. One that runs only with another file is an error.
pub fn is_needed(request: &Request) -> Result<bool, Failure> {
    let is_running = !processes(request).is_empty();
    match machine::processes(&["keepalived"]).into_iter().find_map(file_of) {
        Some(file) if !is_running => {
            let text = format!(
                "keepalived runs here with another file, {}; nothing was changed",
                file.display()
            );
            Err(Message::error(text).help("import that file, or stop keepalived first").into())
        }
        _ => Ok(is_running),
    }
}

/// Before the commit: lets the routers begin silently, and keeps the addresses that are here from being stopped.
pub fn prepare(session: &mut Session, import: &Import, node: &str) -> Outcome {
    let local = machine::addresses();
    for router in &import.routers {
        if router.follows.is_some() {
            session.warn(format!("{} has no address that shows keepalived's state, so its notify scripts are called again", router.id));
            continue;
        }
        let marker = Path::new(AGENT_FILES).join(format!("vrrp-{}.continue", router.id));
        let written =
            std::fs::create_dir_all(AGENT_FILES).and_then(|()| std::fs::write(&marker, ""));
        written.map_err(|error| format!("{}: {error}", marker.display()))?;
        let holds = router.addresses.iter().any(|ip| local.iter().any(|(_, own)| own == ip));
        if let Some(name) = router.attribute.clone().filter(|_| holds) {
            let (node, value) = (node.to_owned(), Some(HOLDING_SCORE.to_owned()));
            session.access.update_attribute(&AttributeUpdate {
                node,
                name,
                value,
                transient: true,
                ..AttributeUpdate::default()
            })?;
        }
    }
    Ok(())
}

/// Once the routers work: ends keepalived.
pub fn finish(session: &mut Session, request: &Request, import: &Import) -> Outcome {
    // Masked, so that systemd does not restart it.
    systemctl(&["mask", "--runtime"]);
    let all = processes(request);
    for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
        for pid in &all {
            match kill(Pid::from_raw(*pid), signal) {
                Ok(()) | Err(nix::errno::Errno::ESRCH) => {}
                Err(error) => {
                    return Err(format!("cannot end keepalived (process {pid}): {error}").into());
                }
            }
        }
    }
    for interface in &import.virtual_interfaces {
        if !Command::new("ip")
            .args(["link", "delete", interface])
            .output()
            .is_ok_and(|it| it.status.success())
        {
            session.warn(format!(
                "keepalived's interface {interface} could not be removed; remove it if it exists"
            ));
        }
    }
    session
        .note("took over from keepalived without removing an address or calling a notify script");
    Ok(())
}

/// Keeps keepalived from starting at the next boot, where it would remove the cluster's addresses.
pub fn disable(session: &mut Session) {
    if systemctl(&["disable"]) {
        session.note("keepalived.service is disabled");
    } else if !machine::has_systemd() {
        session.note("make sure that keepalived does not start at boot any more");
    }
}

fn systemctl(words: &[&str]) -> bool {
    let run = || Command::new("systemctl").args(words).arg("keepalived.service").output();
    machine::has_systemd() && run().is_ok_and(|output| output.status.success())
}
