//! Takes over from a running keepalived without removing an address or calling a notify script, and hands back to it if
//! the cluster does not serve what it served.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crm_api::proto::AttributeUpdate;
use crm_client::sys::interrupted;
use crm_client::{Action, Scope};
use crm_import::{Import, Router};
use crm_language::message::Message;

use super::converge::{self, Committed};
use super::keepalived::{self, Keepalived};
use super::{Request, machine, poll, verify};
use crate::daemon;
use crate::request::attempt;
use crate::session::{Failure, Outcome, Session};

/// Where agents keep their run-time files.
const AGENT_FILES: &str = "/run/resource-agents";
/// Above any score of a router. It keeps the addresses in place until the router publishes its own.
const HOLDING_SCORE: &str = "256000";

/// How long a restarted keepalived may take to win its election.
const ELECTION: Duration = Duration::from_secs(15);

fn local_addresses() -> BTreeSet<IpAddr> {
    machine::addresses().into_iter().map(|(_, ip)| ip).collect()
}

/// Commits this host's file beside the running keepalived, and ends that once the routers work. `own` is the translation
/// of the file alone.
pub fn take_over(
    session: &mut Session,
    request: &Request,
    own: &Import,
    running: &Keepalived,
    node: &str,
) -> Result<Option<Committed>, Failure> {
    let local = local_addresses();
    let all = own.routers.iter().flat_map(|router| &router.addresses);
    let held: BTreeSet<IpAddr> = all.filter(|ip| local.contains(ip)).copied().collect();
    // In the cluster, the routers may have the names that another host gave them.
    let (import, committed) =
        converge::commit_host(session, request, false, |session, it| prepare(session, it, node))?;
    let holds = |router: &&Router| router.addresses.iter().any(|ip| held.contains(ip));
    let served: Vec<&Router> = import.routers.iter().filter(holds).collect();
    let mut replace = || {
        verify::await_routers(session, &import.routers, node, true)?;
        verify::expect_started(session, own, node, None)?;
        let before = session.access.cib()?;
        verify::expect_healthy(session, &before, &import.routers, node, &served)?;
        keepalived::replace_at_boot(session);
        let is_alone = running.kill()?;
        remove_interfaces(session, own);
        remove_firewall_table(session, own, !is_alone);
        verify::watch(session, own, node, &served, verify::Since::Takeover(&before))
    };
    match replace() {
        Ok(()) => {}
        Err(failure) if interrupted() => return Err(failure),
        Err(failure) => {
            if let Failure::Message(message) = failure {
                session.printer.say(&message);
            }
            withdraw(session, committed.as_ref(), &import.routers, node)?;
            return Err(hand_back(running, &held));
        }
    }
    warn_of_unknown_addresses(session, own, &held);
    let gone: Vec<_> = held.difference(&local_addresses()).map(IpAddr::to_string).collect();
    if gone.is_empty() {
        session.note(
            "took over from keepalived without removing an address or calling a notify script",
        );
    } else {
        session.warn(format!(
            "took over from keepalived, and {} moved to another host; check 'crm status'",
            gone.join(", ")
        ));
    }
    Ok(committed)
}

/// Ends the cluster's work on this host: by reverting the import, or else by stopping the daemon.
fn withdraw(
    session: &mut Session,
    committed: Option<&Committed>,
    routers: &[Router],
    node: &str,
) -> Outcome {
    let failed = verify::failed(&session.access.cib()?, node);
    let is_reverted = committed.is_some_and(|it| it.revert(session).is_ok());
    if is_reverted && verify::have_stopped(session, routers, node) {
        // They would fail the next import.
        for resource in failed {
            let scope = Scope { resource: Some(resource), node: Some(node.to_owned()) };
            let _ = attempt(session, &Action::Cleanup(scope));
        }
        return Ok(());
    }
    let state = session.access.state(None)?;
    daemon::stop(session, &state, crm_client::WAIT)?;
    if machine::has_systemd() && daemon::has_unit() {
        daemon::service("disable")?;
    }
    session.warn("the import could not be reverted, so the cluster is stopped and disabled on this host; 'crm cluster enable' undoes the latter");
    Ok(())
}

/// Restarts keepalived, whose addresses the cluster has removed, and says how that went.
fn hand_back(running: &Keepalived, held: &BTreeSet<IpAddr>) -> Failure {
    if let Err(why) = running.restart() {
        let text = format!(
            "the cluster no longer serves on this host, and keepalived does not start: {why}"
        );
        return Message::error(text).help("start keepalived now").into();
    }
    let state = match poll::until(ELECTION, || held.is_subset(&local_addresses())) {
        _ if held.is_empty() => "",
        true => " and has its addresses",
        false => ", but is not master",
    };
    Message::error(format!("handed back to keepalived, which runs again{state}"))
        .help("correct the fault, then run the same import again")
        .into()
}

/// Before the commit: lets the routers begin silently, and keeps the addresses that are here from being stopped.
fn prepare(session: &mut Session, import: &Import, node: &str) -> Outcome {
    let local = local_addresses();
    for router in &import.routers {
        if router.follows.is_some() {
            session.warn(format!("{} has no address that shows keepalived's state, so its notify scripts are called again", router.id));
            continue;
        }
        let marker = Path::new(AGENT_FILES).join(format!("vrrp-{}.continue", router.id));
        let written =
            std::fs::create_dir_all(AGENT_FILES).and_then(|()| std::fs::write(&marker, ""));
        written.map_err(|error| format!("{}: {error}", marker.display()))?;
        let holds = router.addresses.iter().any(|ip| local.contains(ip));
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

fn remove_interfaces(session: &mut Session, import: &Import) {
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
fn warn_of_unknown_addresses(session: &mut Session, import: &Import, held: &BTreeSet<IpAddr>) {
    let local = machine::addresses();
    let managed = import.config.addresses();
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
