//! The parameters `lvs_support` and `lvs_ipv6_addrlabel`, for nodes that take part in a Linux Virtual Server.
//!
//! With direct routing, a real server has the service's address on its loopback interface, where it accepts packets
//! without announcing the address. While the resource runs on such a node, the address moves to the real interface.

use std::net::IpAddr;

use super::kernel::{entries_of, with_step};
use super::netlink::{LOOPBACK, LabelChange, Netlink, Plan, host_prefix};
use super::wanted::Wanted;
use crate::declare::{Context, Failure};
use crate::state::StateFile;
use crate::warn;

/// The default of `lvs_ipv6_addrlabel_value`.
const DEFAULT_LABEL: u32 = 99;

/// The file that exists while the address is taken from the loopback interface.
fn state_file(context: &Context, ip: IpAddr) -> StateFile {
    StateFile::in_place(context, &ip.to_string())
}

/// Removes the IPv4 address from the loopback interface if it is there as /32, and records that.
pub fn leave_loopback(context: &Context, netlink: &mut Netlink, ip: IpAddr) -> Result<(), Failure> {
    let entries = entries_of(netlink, ip)?;
    let on_loopback = entries
        .iter()
        .find(|address| address.is_on_loopback() && address.prefix == host_prefix(ip));
    let Some(address) = on_loopback else { return Ok(()) };

    // The line has the address, prefix length, broadcast address and interface. This agent only tests that it exists.
    state_file(context, ip).write(&format!("{ip} 32 255.255.255.255 lo\n"))?;
    with_step(netlink.delete_address(address), || format!("taking {ip} from lo"))
}

/// Reverts [`leave_loopback`], if that has removed the address.
pub fn return_to_loopback(
    context: &Context,
    netlink: &mut Netlink,
    ip: IpAddr,
) -> Result<(), Failure> {
    let taken_from_loopback = state_file(context, ip);
    if taken_from_loopback.read()?.is_none() {
        return Ok(());
    }

    let loopback = with_step(netlink.link_by_index(LOOPBACK), || "looking up lo".to_owned())?;
    if let Some(loopback) = loopback {
        let plan = Plan::on_loopback(ip, loopback);
        let nodad = false;
        let noprefixroute = false;
        with_step(netlink.add_address(&plan, (nodad, noprefixroute)), || {
            format!("putting {ip} back on lo")
        })?;
    }
    taken_from_loopback.remove()
}

/// With `lvs_ipv6_addrlabel`, adds or removes the label that keeps the address from being chosen as a source address.
/// The address works without the label, so a failure is only logged.
pub fn change_label(
    context: &Context,
    netlink: &mut Netlink,
    wanted: &Wanted,
    change: LabelChange,
) {
    let IpAddr::V6(ip) = wanted.ip else { return };
    if !context.is_true("lvs_ipv6_addrlabel") {
        return;
    }

    let label = u32::try_from(context.integer("lvs_ipv6_addrlabel_value")).unwrap_or(DEFAULT_LABEL);
    if let Err(error) = netlink.change_address_label(ip, label, change) {
        warn(&format!("the label {label} of {ip}: {error}"));
    }
}
