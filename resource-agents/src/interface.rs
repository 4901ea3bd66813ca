//! The state of the interface on which `IPaddr2` has an address, or would add it. This is for the checks of the
//! daemon and its observer.

use std::io;
use std::net::{IpAddr, UdpSocket};
use std::os::fd::OwnedFd;

use nix::libc::{IFF_RUNNING, IFF_UP, RTMGRP_LINK};

use crate::ipaddr2::netlink::{Link, Netlink};
use crate::resident;

/// Whether clients could reach an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Carrier {
    /// The interface works.
    Present,
    /// The interface of this name is up, but has no carrier.
    Lost(String),
    /// The interface is set down, so its carrier is not known.
    Disabled,
    /// The interface of this name has the address, and has been set down since.
    SetDown(String),
    /// There is no interface of that name, or none in the network of the address.
    NoInterface,
}

/// `nic` is the agent's parameter, which may have a label.
///
/// # Errors
/// The kernel cannot be asked.
pub fn carrier(ip: IpAddr, nic: Option<&str>) -> io::Result<Carrier> {
    let mut netlink = Netlink::open()?;
    Ok(match link_for(&mut netlink, ip, nic)? {
        None => disabled_holder(&mut netlink, ip)?.map_or(Carrier::NoInterface, Carrier::SetDown),
        Some(link) if netlink.has_flags(&link.name, IFF_UP | IFF_RUNNING)? => Carrier::Present,
        Some(link) if netlink.has_flags(&link.name, IFF_UP)? => Carrier::Lost(link.name),
        Some(_) => disabled_holder(&mut netlink, ip)?.map_or(Carrier::Disabled, Carrier::SetDown),
    })
}

/// Notices when any interface of this host changes.
pub struct LinkChanges(OwnedFd);

impl LinkChanges {
    /// Subscribes. Read the current state afterwards, so that no change is missed.
    ///
    /// # Errors
    /// The kernel cannot be asked.
    pub fn subscribe() -> io::Result<LinkChanges> {
        resident::subscribe(RTMGRP_LINK).map(LinkChanges)
    }

    /// Whether there was a change since the last call. It does not block.
    pub fn take(&self) -> bool {
        resident::drain(&self.0)
    }
}

/// The name of an interface that has the address, but is not up.
fn disabled_holder(netlink: &mut Netlink, ip: IpAddr) -> io::Result<Option<String>> {
    for address in netlink.addresses(ip)?.into_iter().filter(|address| address.ip == ip) {
        if let Some(link) = netlink.link_by_index(address.index)?
            && !netlink.has_flags(&link.name, IFF_UP)?
        {
            return Ok(Some(link.name));
        }
    }
    Ok(None)
}

/// Whether the interface has the address. A real server of LVS has it on another one, which does not count.
///
/// # Errors
/// The kernel cannot be asked.
pub fn has_address(ip: IpAddr, nic: Option<&str>) -> io::Result<bool> {
    let mut netlink = Netlink::open()?;
    let Some(link) = link_for(&mut netlink, ip, nic)? else { return Ok(false) };

    let mut all = netlink.addresses(ip)?.into_iter();
    Ok(all.any(|address| address.ip == ip && address.index == link.index && !address.dad_failed))
}

/// Whether this host does not have an address: the kernel refuses to bind a socket to it.
pub fn is_foreign(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0))
        .is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}

/// Where a host has a default route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultRoute {
    /// In the main routing table.
    Main,
    /// Only in tables that a routing rule must select.
    ByPolicy,
    /// In no table.
    Absent,
}

/// Looks for a default route for the family of the address.
///
/// # Errors
/// The kernel cannot be asked.
pub fn default_route(ip: IpAddr) -> io::Result<DefaultRoute> {
    let tables = Netlink::open()?.default_route_tables(ip)?;
    Ok(match tables[..] {
        [] => DefaultRoute::Absent,
        _ if tables.contains(&nix::libc::RT_TABLE_MAIN) => DefaultRoute::Main,
        _ => DefaultRoute::ByPolicy,
    })
}

fn link_for(netlink: &mut Netlink, ip: IpAddr, nic: Option<&str>) -> io::Result<Option<Link>> {
    if let Some(name) = nic.and_then(|name| name.split(':').next()) {
        return netlink.link(name);
    }
    match netlink.connected(ip)?.iter().max_by_key(|route| route.prefix) {
        Some(route) => netlink.link_by_index(route.index),
        None => Ok(None),
    }
}
