//! The state of the interface on which `IPaddr2` has an address, or would add it. This is for the readiness checks.

use std::io;
use std::net::IpAddr;

use nix::libc::{IFF_RUNNING, IFF_UP};

use crate::ipaddr2::netlink::Netlink;

/// Whether clients could reach an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Carrier {
    /// The interface works.
    Present,
    /// The interface of this name is up, but has no carrier.
    Lost(String),
    /// The interface is set down, so its carrier is not known.
    Disabled,
    /// There is no interface of that name, or none in the network of the address.
    NoInterface,
}

/// `nic` is the agent's parameter, which may have a label.
///
/// # Errors
/// The kernel cannot be asked.
pub fn carrier(ip: IpAddr, nic: Option<&str>) -> io::Result<Carrier> {
    let mut netlink = Netlink::open()?;
    let link = match nic.and_then(|name| name.split(':').next()) {
        Some(name) => netlink.link(name)?,
        None => match netlink.connected(ip)?.iter().max_by_key(|route| route.prefix) {
            Some(route) => netlink.link_by_index(route.index)?,
            None => None,
        },
    };
    Ok(match link {
        None => Carrier::NoInterface,
        Some(link) if netlink.has_flags(&link.name, IFF_UP | IFF_RUNNING)? => Carrier::Present,
        Some(link) if netlink.has_flags(&link.name, IFF_UP)? => Carrier::Lost(link.name),
        Some(_) => Carrier::Disabled,
    })
}
