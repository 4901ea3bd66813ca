//! Checks the service address, which clients will use, against the nodes' networks.

use std::net::IpAddr;

use crm_api::task::Task;
use crm_api::task::host::{HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;

use crate::dispatch;
use crate::request::Request;

/// The interface on which `node` will have the service address.
pub fn interface<'a>(
    request: &'a Request,
    node: &str,
    host: &'a HostFacts,
) -> Result<&'a str, String> {
    let ip: IpAddr = request.parsed("ip")?;

    // The loopback interface does not count, because a real server has the service address there.
    let mut addresses = host.addresses.iter().filter(|address| address.interface != "lo");
    if addresses.clone().any(|address| address.ip == ip) {
        return Err(format!(
            "{node} has the address {ip} already; the service needs one of its own"
        ));
    }

    let nic = request.get("nic");
    let has_mask = request.get("netmask").is_some();
    let matching = addresses.find(|address| match nic {
        Some(nic) => address.interface == nic && (has_mask || address.is_near(ip)),
        None => address.is_near(ip),
    });
    if let Some(address) = matching {
        return Ok(&address.interface);
    }

    match nic {
        Some(nic) if has_mask => Err(format!("{node} has no interface {nic} with an address")),
        _ => Err(format!(
            "{node} has no matching interface in the network of {ip}; correct the address, or add nic=INTERFACE and netmask=LENGTH"
        )),
    }
}

/// Refuses the service address if another host in the network of `node` answers at it. `-F` skips the check.
pub fn require_unused(
    dialog: &mut dyn Dialog,
    request: &Request,
    (node, host): (&str, &HostFacts),
    port: u16,
) -> Outcome {
    let ip: IpAddr = request.parsed("ip")?;
    let is_neighbor = host.addresses.iter().any(|address| address.is_near(ip))
        && host.addresses.iter().all(|address| address.ip != ip);
    if !is_neighbor || dialog.is_forced() {
        return Ok(());
    }

    let probe = Task::Host(HostTask::IsAnswered((ip, port).into()));
    let is_answered: bool = dispatch::run_on(dialog, node, probe)?;
    if is_answered {
        let text = format!(
            "another host answers at {ip}; 'ip neighbor show {ip}' on {node} shows which (-F continues anyway)"
        );
        return Err(text.into());
    }
    Ok(())
}
