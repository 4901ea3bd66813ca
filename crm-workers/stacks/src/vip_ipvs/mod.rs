//! Plans the stack VIP + ipvs: a virtual address (VIP) whose connections a *director* distributes to *real servers*.
//!
//! The parameter `forward` selects direct routing (`gate`), a tunnel (`ipip`), or NAT (`masq`).

mod nat;
pub mod real_servers;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use crm_api::task::Task;
use crm_api::task::host::{HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Failure;
use crm_language::wizard::Expanded;
use crm_lvs::config::from_parameters;
use crm_lvs::config::names::Names;

use crate::dispatch;
use crate::plan::Plan;
use crate::request::{Request, require_available};
use crate::{address, wait};

/// This unit only loads the kernel's IPVS table at boot. The other [`UNITS`] are daemons that keep changing the table.
const TABLE_UNIT: &str = "ipvsadm.service";
/// The systemd units that would compete with the cluster for the IPVS table.
const UNITS: [&str; 3] = ["keepalived.service", "ldirectord.service", TABLE_UNIT];

/// Examines the directors, and returns the plan for them and the stack's configuration.
pub fn plan(dialog: &mut dyn Dialog, mut request: Request) -> Result<(Plan, Expanded), Failure> {
    let directors = request.nodes("directors")?;
    let ip: IpAddr = request.parsed("ip")?;
    let port: NonZeroU16 = request.parsed("port")?;
    let service = SocketAddr::new(ip, port.get());
    require_available(&wait::assess(dialog)?, &directors)?;

    let inspection = Task::Host(HostTask::Inspect(UNITS.map(Into::into).into()));
    let facts: Vec<HostFacts> = dispatch::run_on_all(dialog, &directors, inspection)?;
    let hosts = Vec::from_iter(directors.iter().map(String::as_str).zip(&facts));

    let mut warnings = Vec::new();
    let plan = decide(&mut request, &hosts, service, &mut warnings)?;
    address::require_unused(dialog, &request, hosts[0], service.port())?;
    nat::require_unused_gateway(dialog, &request, &directors[0], service.port())?;
    for warning in warnings {
        dialog.warn(warning);
    }

    let expanded = configuration(&request, service, &directors)?;
    Ok((plan, expanded))
}

/// Expands the wizard, and confines the resources to the directors.
fn configuration(
    request: &Request,
    service: SocketAddr,
    directors: &[String],
) -> Result<Expanded, Failure> {
    let mut expanded = request.expand()?;

    // An IPv6 address needs brackets before its port.
    let unbracketed = format!("virtual={}:{}", request.text("ip"), request.text("port"));
    expanded.configuration =
        expanded.configuration.replace(&unbracketed, &format!("virtual=\"{service}\""));

    // The label keeps the checks from using the address as their source, which the real servers have too.
    if service.is_ipv6() {
        expanded.configuration =
            expanded.configuration.replace("lvs_support=true", "lvs_ipv6_addrlabel=true");
    }

    let mut parts = vec!["directors", "ip"];
    if request.get("gateway").is_some() {
        parts.push("gateway");
    }
    for part in parts {
        let resource = format!("{}-{part}", request.text("id"));
        expanded.configuration += &request.confinement(&resource, directors);
    }
    Ok(expanded)
}

/// Checks the directors' facts, and derives the plan. Also fills in the interfaces that `request` leaves open.
fn decide(
    request: &mut Request,
    hosts: &[(&str, &HostFacts)],
    service: SocketAddr,
    warnings: &mut Vec<String>,
) -> Result<Plan, String> {
    let servers = real_servers::resolve(request)?;
    let forward = request.text("forward").to_owned();
    let is_nat = forward == "masq";
    if service.is_ipv6() && forward != "gate" {
        return Err("for IPv6 the wizard sets up only direct routing (forward=gate)".into());
    }

    let mut plan = Plan::default();
    let mut interfaces = BTreeSet::new();
    for (node, host) in hosts {
        interfaces.insert(address::interface(request, node, host)?.to_owned());
        check_director(request, node, host, &servers)?;
        if !host.enabled_units.is_empty() {
            plan.add(node, Task::Host(HostTask::DisableUnits(host.enabled_units.clone())));
        }
    }
    if is_nat {
        for (node, _) in hosts {
            plan.add(node, Task::Host(HostTask::EnableForwarding));
        }
    }

    let interfaces = Vec::from_iter(interfaces);
    let [nic] = interfaces.as_slice() else {
        return Err(format!(
            "the interfaces for {} have different names on the directors; give them one name",
            service.ip()
        ));
    };
    request.set_if_absent("nic", nic);
    request.set_if_absent("sync", nic);
    if let Some(interface) = nat::gateway_interface(request, hosts, &servers)? {
        request.set_if_absent("gateway_nic", interface);
    }

    for name in unused_parameters(request, service)? {
        warnings.push(format!(
            "the health check ignores '{name}'; choose another one with 'service' and 'checktype'"
        ));
    }

    let nodes = Vec::from_iter(hosts.iter().map(|(node, _)| *node)).join(" or ");
    plan.remarks.push(format!(
        "The cluster distributes {service} to {}, on {nodes}, wherever {nic} has a carrier.",
        request.text("real")
    ));

    let id = request.text("id");
    let commands = if is_nat {
        let router = nat::router(request, hosts, &servers, &mut plan.doubt)?;
        router.map_or(Vec::new(), |router| real_servers::routing_commands(id, router))
    } else {
        real_servers::direct_reply_commands(id, service.ip(), &forward)
    };
    if let Some(doubt) = &plan.doubt {
        warnings.push(doubt.clone());
    }
    if !commands.is_empty() {
        plan.remarks
            .push("Run the following on each real server. It lasts through a reboot:".into());
    }
    plan.remarks.extend(commands.into_iter().map(|line| format!("    {line}")));
    Ok(plan)
}

/// Checks that `node` can be a director for these real servers.
fn check_director(
    request: &Request,
    node: &str,
    host: &HostFacts,
    servers: &[IpAddr],
) -> Result<(), String> {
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

    if request.text("forward") == "gate" {
        for server in servers {
            if !host.addresses.iter().any(|address| address.is_near(*server)) {
                return Err(format!(
                    "{server} is in no network of {node}, as direct routing requires; correct it, or use forward=ipip"
                ));
            }
        }
    }

    if let Some(sync) = request.get("sync")
        && !host.addresses.iter().any(|address| address.interface == sync)
    {
        return Err(format!("{node} has no interface {sync} with an address"));
    }
    Ok(())
}

/// Reads the parameters of the health check as the director will, and returns those that it would ignore.
fn unused_parameters(request: &Request, service: SocketAddr) -> Result<Vec<String>, String> {
    let service = service.to_string();
    let value = |name| match name {
        "virtual" => Some(service.as_str()),
        "real" | "forward" | "request" | "service" | "checktype" => request.get(name),
        _ => None,
    };

    let (config, _) =
        from_parameters(value, &Names::of_this_host()).map_err(|note| note.to_string())?;
    Ok(config.unused_parameters)
}

#[cfg(test)]
mod tests {
    use crm_api::task::host::Address;

    use super::*;

    /// The plan, the warnings and the statements, for two directors in 192.0.2.0/24 and 10.1.0.0/24.
    fn planned(values: &str) -> Result<String, String> {
        let wizard =
            crm_language::wizard::read("vip-ipvs", include_str!("vip-ipvs.wizard")).unwrap();
        let values = format!("directors=all ip=192.0.2.100 port=8080 {values}");
        let pairs = values.split(' ').map(|pair| pair.split_once('=').unwrap());
        let values = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        let mut request = Request::new(wizard, values).unwrap();

        let facts = [11, 12].map(|host| HostFacts {
            addresses: vec![
                Address { interface: "eth0".into(), ip: [192, 0, 2, host].into(), prefix: 24 },
                Address { interface: "eth1".into(), ip: [10, 1, 0, host].into(), prefix: 24 },
            ],
            has_ipvs: true,
            ..HostFacts::default()
        });
        let hosts = [("n1", &facts[0]), ("n2", &facts[1])];

        let mut warnings = Vec::new();
        let plan =
            decide(&mut request, &hosts, "192.0.2.100:8080".parse().unwrap(), &mut warnings)?;
        Ok(format!("{plan}warnings: {warnings:?}\n{}", request.expand().unwrap().configuration))
    }

    #[test]
    fn nat_prints_only_routes_that_a_real_server_can_use() {
        let near = planned("forward=masq real=192.0.2.21").unwrap();
        assert!(
            near.contains("default via 192.0.2.100'") && near.contains("warnings: []"),
            "{near}"
        );

        let far = planned("forward=masq real=10.1.0.21").unwrap();
        assert!(!far.contains("default via") && far.contains("gateway=ADDRESS"), "{far}");

        let routed = planned("forward=masq real=10.1.0.21 gateway=10.1.0.1").unwrap();
        assert!(
            routed.contains("default via 10.1.0.1'") && routed.contains("warnings: []"),
            "{routed}"
        );
        assert!(routed.contains("ip=10.1.0.1 nic=eth1 restore=true"), "{routed}");
    }

    #[test]
    fn a_wrong_gateway_or_check_is_refused() {
        for (values, expected) in [
            ("gateway=10.1.0.1", "needs forward=masq"),
            ("forward=masq gateway_nic=eth1", "needs gateway="),
            ("forward=masq gateway=10.1.0.12", "is in use"),
            ("forward=masq gateway=10.1.0.21", "is in use"),
            ("forward=masq gateway=192.0.2.100", "is in use"),
            ("forward=masq gateway=10.2.0.1", "n1 has no matching interface"),
            ("service=htp", "\"htp\" is none of"),
        ] {
            let refusal = planned(&format!("real=10.1.0.21 {values}")).unwrap_err();
            assert!(refusal.contains(expected), "{values}: {refusal}");
        }
    }

    #[test]
    fn a_page_that_the_check_ignores_gets_a_warning() {
        assert!(planned("real=192.0.2.21 request=/health").unwrap().contains("warnings: []"));

        let ignored = planned("real=192.0.2.21 request=/health checktype=connect").unwrap();
        assert!(ignored.contains("ignores 'request'"), "{ignored}");
    }

    #[test]
    fn an_ipv6_address_gets_the_parameter_of_its_family() {
        let wizard =
            crm_language::wizard::read("vip-ipvs", include_str!("vip-ipvs.wizard")).unwrap();
        let values = [("directors", "all"), ("ip", "fd00::9"), ("port", "80"), ("real", "fd00::1")];
        let values = values.map(|(name, value)| (name.into(), value.into()));
        let request = Request::new(wizard, values.into()).unwrap();

        let text =
            configuration(&request, "[fd00::9]:80".parse().unwrap(), &[]).unwrap().configuration;

        assert!(
            text.contains("lvs_ipv6_addrlabel=true") && !text.contains("lvs_support"),
            "{text}"
        );
    }

    #[test]
    fn the_address_is_restored() {
        assert!(planned("real=192.0.2.21").unwrap().contains("lvs_support=true restore=true"));
    }
}
