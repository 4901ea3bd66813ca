//! Checks the gateway of a stack with NAT, and derives the real servers' routes.
//!
//! With NAT, the real servers' replies must pass the active director. Their router is the VIP, or a *gateway* address
//! in their own network that moves with the VIP.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crm_api::task::Task;
use crm_api::task::host::{HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;

use crate::dispatch;
use crate::request::Request;

fn gateway(request: &Request) -> Result<Option<IpAddr>, String> {
    if request.get("gateway").is_none() {
        return Ok(None);
    }
    request.parsed("gateway").map(Some)
}

/// Checks the gateway, if there is one, and returns its interface.
pub fn gateway_interface(
    request: &Request,
    hosts: &[(&str, &HostFacts)],
    servers: &[IpAddr],
) -> Result<Option<String>, String> {
    let requested_nic = request.get("gateway_nic");
    let Some(gateway) = gateway(request)? else {
        if requested_nic.is_some() {
            return Err("gateway_nic needs gateway=ADDRESS".into());
        }
        return Ok(None);
    };
    if request.text("forward") != "masq" {
        return Err(
            "gateway needs forward=masq: without NAT, replies do not pass the director".into()
        );
    }

    let vip: IpAddr = request.parsed("ip")?;
    let mut addresses = hosts.iter().flat_map(|(_, host)| &host.addresses);
    if gateway == vip || servers.contains(&gateway) || addresses.any(|own| own.ip == gateway) {
        return Err(format!(
            "{gateway} is in use; the gateway needs a free address in the real servers' network"
        ));
    }

    let mut interfaces = BTreeSet::new();
    for (node, host) in hosts {
        let mut near = host.addresses.iter().filter(|own| own.is_near(gateway));
        let Some(own) = near.find(|own| requested_nic.is_none_or(|name| name == own.interface))
        else {
            return Err(format!(
                "{node} has no matching interface in the network of {gateway}; correct the gateway, or give the node an address there"
            ));
        };
        interfaces.insert(own.interface.clone());
    }

    if interfaces.len() > 1 {
        return Err(format!(
            "the interfaces for {gateway} have different names on the directors; give them one name"
        ));
    }
    Ok(interfaces.pop_first())
}

/// Refuses a gateway that another host has, such as the real servers' present router.
pub fn require_unused_gateway(
    dialog: &mut dyn Dialog,
    request: &Request,
    node: &str,
    port: u16,
) -> Outcome {
    let Some(gateway) = gateway(request)? else { return Ok(()) };
    let task = Task::Host(HostTask::IsAnswered((gateway, port).into()));
    if !dialog.is_forced() && dispatch::run_on(dialog, node, task)? {
        let text = format!(
            "another host answers at {gateway}; the gateway needs a free address (-F continues anyway)"
        );
        return Err(text.into());
    }
    Ok(())
}

/// The real servers' router, if any of them can use it. For those in another network, `doubt` is set to the explanation.
pub fn router(
    request: &Request,
    hosts: &[(&str, &HostFacts)],
    servers: &[IpAddr],
    doubt: &mut Option<String>,
) -> Result<Option<IpAddr>, String> {
    let router = gateway(request)?.unwrap_or(request.parsed("ip")?);
    let far: Vec<String> = servers
        .iter()
        .filter(|server| !share_network(hosts, router, **server))
        .map(ToString::to_string)
        .collect();

    let is_usable = far.len() < servers.len();
    if !far.is_empty() {
        let far = far.join(", ");
        *doubt = Some(format!(
            "{far} cannot use {router} as a router, because it is in another network. Clients get no replies unless \
             these pass the active director: set gateway=ADDRESS to a free address in the real servers' network"
        ));
    }
    Ok(is_usable.then_some(router))
}

/// Whether one of the directors' networks contains both addresses.
fn share_network(hosts: &[(&str, &HostFacts)], router: IpAddr, server: IpAddr) -> bool {
    let mut networks = hosts.iter().flat_map(|(_, host)| &host.addresses);
    networks.any(|network| network.is_near(router) && network.is_near(server))
}
