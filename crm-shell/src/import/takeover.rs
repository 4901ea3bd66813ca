//! Takes over from a running keepalived without removing an address or calling a notify script.
//!
//! keepalived keeps working until the cluster's routers do. It removes its addresses at any signal that it can catch,
//! and its parent process restarts a killed child, so all its processes are first stopped and then killed.

use std::collections::BTreeSet;
use std::net::IpAddr;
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

/// The routers' addresses that are on this host.
pub fn held_addresses(import: &Import) -> Vec<IpAddr> {
    let is_virtual = |ip: &IpAddr| import.routers.iter().any(|it| it.addresses.contains(ip));
    machine::addresses().into_iter().map(|(_, ip)| ip).filter(is_virtual).collect()
}

/// Refuses to end a keepalived that was master of an instance which the cluster would not serve here.
pub fn check_routers(
    session: &mut Session,
    import: &Import,
    node: &str,
    held: &[IpAddr],
) -> Outcome {
    for router in &import.routers {
        let Some(name) = &router.attribute else { continue };
        let reasons = session.access.transient(&format!("{name}-why"))?;
        let states = session.access.transient(&format!("{name}-state"))?;
        if !states.iter().any(|it| it.node == node && it.value.starts_with("FAULT")) {
            continue;
        }
        let why = reasons.iter().find(|it| it.node == node).map_or("FAULT", |it| &*it.value);
        let text = format!("{} cannot serve on this host ({why})", router.id);
        if router.addresses.iter().any(|ip| held.contains(ip)) {
            let text = format!(
                "{text}, although keepalived was master; the configuration is committed, and keepalived is still running"
            );
            return Err(Message::error(text)
                .help(
                    "correct the check, or remove it from the file; then run the same import again",
                )
                .into());
        }
        session.warn(text);
    }
    Ok(())
}

/// A killed keepalived leaves its firewall rules, which would drop packets on this host only.
fn remove_firewall_table(session: &mut Session, import: &Import, is_shared: bool) {
    let Some(table) = &import.firewall_table else { return };
    let remove = |family: &str| {
        let output = Command::new("nft").args(["delete", "table", family, table]).output();
        output.is_ok_and(|it| it.status.success())
    };
    if !is_shared && ["ip", "ip6"].map(remove).contains(&true) {
        session.note(format!("removed keepalived's nftables table \"{table}\""));
    } else if import.drops_packets {
        session.warn(format!(
            "keepalived's firewall rules were not removed, and may still drop packets for the addresses on this host; \
             look for them in the nftables table \"{table}\" and in iptables"
        ));
    }
}

/// keepalived may hold an address that was deleted from the file without a reload. Nothing marks it as keepalived's.
fn warn_of_unknown_addresses(session: &mut Session, import: &Import, held: &[IpAddr]) {
    let local = machine::addresses();
    let managed: Vec<IpAddr> =
        import.config.primitives().filter_map(|it| it.params.get("ip")?.parse().ok()).collect();
    let is_unknown = |ip: &IpAddr| {
        !managed.contains(ip) && !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
    };
    let networks: BTreeSet<_> = local
        .iter()
        .filter(|(_, ip)| held.contains(ip))
        .map(|(name, ip)| (name, ip.is_ipv6()))
        .collect();
    for (interface, is_ipv6) in networks {
        let unknown: Vec<_> = local
            .iter()
            .filter(|(name, ip)| name == interface && ip.is_ipv6() == is_ipv6 && is_unknown(ip))
            .map(|(_, ip)| ip.to_string())
            .collect();
        // One is the host's own.
        if unknown.len() > 1 {
            session.warn(format!(
                "{interface} has several addresses that are not in the file: {}. If keepalived added one of them, it \
                 no longer moves; remove it, or make it a resource",
                unknown.join(", ")
            ));
        }
    }
}

/// Once the routers work: ends keepalived. `held` are the addresses that it had at the beginning.
pub fn finish(
    session: &mut Session,
    request: &Request,
    import: &Import,
    held: &[IpAddr],
) -> Outcome {
    // Masked, so that systemd does not restart it.
    systemctl(&["mask", "--runtime"]);
    let all = processes(request);
    let has_others = machine::processes(&["keepalived"])
        .iter()
        .any(|pid| !all.contains(pid) && file_of(*pid).is_some());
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
    remove_firewall_table(session, import, has_others);
    warn_of_unknown_addresses(session, import, held);
    let remaining = held_addresses(import);
    let gone: Vec<_> =
        held.iter().filter(|ip| !remaining.contains(ip)).map(IpAddr::to_string).collect();
    if gone.is_empty() {
        session.note(
            "took over from keepalived without removing an address or calling a notify script",
        );
    } else {
        session.warn(format!(
            "took over from keepalived, but this host no longer has {}; check 'crm status'",
            gone.join(", ")
        ));
    }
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
