//! Checks the address that clients will use.

use std::net::IpAddr;

use crm_api::task::Task;
use crm_api::task::host::{HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;

use crate::dispatch;
use crate::request::Request;

/// The interface on which a node will have the address.
pub fn interface<'a>(
    request: &'a Request,
    node: &str,
    host: &'a HostFacts,
) -> Result<&'a str, String> {
    let ip: IpAddr = request.parsed("ip")?;
    // A real server has it on the loopback interface.
    let mut own = host.addresses.iter().filter(|it| it.interface != "lo");
    if own.clone().any(|it| it.ip == ip) {
        return Err(format!(
            "{node} has the address {ip} already; the service needs one of its own"
        ));
    }
    let (nic, has_mask) = (request.get("nic"), request.get("netmask").is_some());
    let found = own.find(|it| {
        nic.map_or(it.is_near(ip), |nic| it.interface == nic && (has_mask || it.is_near(ip)))
    });
    found.map(|it| &*it.interface).ok_or_else(|| match nic {
        Some(nic) if has_mask => format!("{node} has no interface {nic} with an address"),
        _ => format!("{node} has no matching interface in the network of {ip}; correct the address, or add nic=INTERFACE and netmask=LENGTH"),
    })
}

/// Refuses an address that another host in the nodes' own network has.
pub fn require_unused(
    dialog: &mut dyn Dialog,
    request: &Request,
    (node, host): (&str, &HostFacts),
    port: u16,
) -> Outcome {
    let ip: IpAddr = request.parsed("ip")?;
    let is_neighbor = host.addresses.iter().any(|it| it.is_near(ip))
        && host.addresses.iter().all(|it| it.ip != ip);
    if is_neighbor
        && !dialog.is_forced()
        && dispatch::on(dialog, node, Task::Host(HostTask::IsAnswered((ip, port).into())))?
    {
        return Err(format!("another host answers at {ip}; 'ip neighbor show {ip}' on {node} shows which (-F continues anyway)").into());
    }
    Ok(())
}
