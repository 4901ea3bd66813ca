//! Plans a virtual address with LVS directors.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use crm_api::task::Task;
use crm_api::task::host::{HostFacts, HostTask};
use crm_language::wizard::Expanded;

use super::plan::Plan;
use super::request::{Request, require_available};
use super::{address, wait};
use crate::failure::Failure;
use crate::session::Session;
use crate::tasks;

/// It only loads the kernel's table at boot. The others are daemons that keep changing it.
const TABLE_UNIT: &str = "ipvsadm.service";
const UNITS: [&str; 3] = ["keepalived.service", "ldirectord.service", TABLE_UNIT];

pub fn plan(session: &mut Session, mut request: Request) -> Result<(Plan, Expanded), Failure> {
    let nodes = request.nodes("directors")?;
    let service =
        SocketAddr::new(request.parsed("ip")?, request.parsed::<NonZeroU16>("port")?.get());
    require_available(&wait::assess(session)?, &nodes)?;
    let facts: Vec<HostFacts> = tasks::on_all(
        session,
        &nodes,
        Task::Host(HostTask::Inspect(UNITS.map(Into::into).into())),
    )?;
    let hosts = Vec::from_iter(nodes.iter().map(String::as_str).zip(&facts));
    let plan = decide(&mut request, &hosts, service)?;
    address::require_unused(session, &request, hosts[0], service.port())?;
    let mut made = request.expand()?;
    // An IPv6 address needs brackets before its port.
    let plain = format!("virtual={}:{}", request.text("ip"), request.text("port"));
    made.configuration = made.configuration.replace(&plain, &format!("virtual=\"{service}\""));
    for part in ["carriers", "directors", "ip"] {
        made.configuration +=
            &request.confinement(&format!("{}-{part}", request.text("id")), &nodes);
    }
    Ok((plan, made))
}

fn decide(
    request: &mut Request,
    hosts: &[(&str, &HostFacts)],
    service: SocketAddr,
) -> Result<Plan, String> {
    let (mut plan, mut interfaces) = (Plan::default(), BTreeSet::new());
    let (servers, forward) = (real_servers(request)?, request.text("forward").to_owned());
    if service.is_ipv6() && forward != "gate" {
        return Err("for IPv6 the wizard sets up only direct routing (forward=gate)".into());
    }
    for (node, host) in hosts {
        interfaces.insert(address::interface(request, node, host)?.to_owned());
        if !host.has_ipvs {
            return Err(format!(
                "the kernel of {node} has no module ip_vs; install the kernel's extra modules"
            ));
        }
        if let Some(unit) = host.active_units.iter().find(|unit| *unit != TABLE_UNIT) {
            return Err(format!(
                "{unit} runs on {node}; stop it, or take over its configuration with 'crm import'"
            ));
        }
        if let Some(far) = servers
            .iter()
            .find(|ip| forward == "gate" && !host.addresses.iter().any(|it| it.is_near(**ip)))
        {
            return Err(format!(
                "{far} is in no network of {node}, as direct routing requires; correct it, or use forward=ipip"
            ));
        }
        if let Some(sync) = request
            .get("sync")
            .filter(|name| !host.addresses.iter().any(|it| it.interface == *name))
        {
            return Err(format!("{node} has no interface {sync} with an address"));
        }
        if !host.enabled_units.is_empty() {
            plan.add(node, Task::Host(HostTask::DisableUnits(host.enabled_units.clone())));
        }
    }
    hosts
        .iter()
        .filter(|_| forward == "masq")
        .for_each(|(node, _)| plan.add(node, Task::Host(HostTask::EnableForwarding)));
    let [nic] = &Vec::from_iter(interfaces)[..] else {
        return Err(format!(
            "the interfaces for {} have different names on the directors; give them one name",
            service.ip()
        ));
    };
    request.fill("nic", nic);
    request.fill("sync", nic);
    let nodes = Vec::from_iter(hosts.iter().map(|(node, _)| *node)).join(" or ");
    plan.remarks.push(format!(
        "The cluster distributes {service} to {}, on {nodes}, wherever {nic} has a carrier.",
        request.text("real")
    ));
    plan.remarks.push("Each real server needs the following, also after a reboot:".into());
    plan.remarks
        .extend(preparation(service.ip(), &forward).into_iter().map(|line| format!("    {line}")));
    Ok(plan)
}

fn real_servers(request: &Request) -> Result<Vec<IpAddr>, String> {
    let read = |word: &str| {
        let (address, weight) = word.split_once('*').unwrap_or((word, "1"));
        let ip = address.parse().or_else(|_| address.parse().map(|it: SocketAddr| it.ip())).ok();
        ip.filter(|_| weight.parse::<u16>().is_ok()).ok_or_else(|| {
            format!("real: expected ADDRESS[:PORT][*WEIGHT], separated by blanks, not '{word}'")
        })
    };
    request.text("real").split_whitespace().map(read).collect()
}

/// The commands for a real server.
fn preparation(ip: IpAddr, forward: &str) -> Vec<String> {
    let silence =
        "sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2".into();
    match forward {
        _ if ip.is_ipv6() => vec![format!("ip addr add {ip}/128 dev lo")],
        "masq" => vec![
            format!("ip route replace default via {ip}"),
            "# In another network, use a second address that moves with the director.".into(),
        ],
        "ipip" => vec![
            silence,
            format!("modprobe ipip; ip link set tunl0 up; ip addr add {ip}/32 dev tunl0"),
            "sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.tunl0.rp_filter=0".into(),
        ],
        _ => vec![silence, format!("ip addr add {ip}/32 dev lo")],
    }
}
