//! Interfaces for the cases, by netlink: no program is needed to make them.

use std::net::IpAddr;

use crm_netlink::route::{self, named};
use crm_netlink::{Connection, NETLINK_ROUTE, Request};
use nix::ifaddrs::getifaddrs;

/// Two interfaces that are connected by a cable, both switched on.
pub fn cable(one: &str, other: &str) {
    change(&route::new_veth(named(one), &named(other)));
    up(one);
    up(other);
}

/// Switches an interface on; a new network has even `lo` switched off.
pub fn up(name: &str) {
    change(&route::switch(0, named(name), true));
}

fn change(request: &Request) {
    Connection::open(NETLINK_ROUTE).expect("netlink").change(request).expect("the kernel takes it");
}

/// Every address as `NIC ADDRESS/PREFIX BROADCAST`, link-local ones left out; sorted.
pub fn addresses() -> Vec<String> {
    let mut lines = Vec::new();
    for entry in getifaddrs().expect("the addresses can be listed") {
        let ip = |address: Option<nix::sys::socket::SockaddrStorage>| {
            let address = address?;
            let v4 = address.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
            v4.or_else(|| address.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
        };
        let Some(address) = ip(entry.address) else { continue };
        if matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local()) {
            continue;
        }
        let prefix = match ip(entry.netmask) {
            Some(IpAddr::V4(mask)) => u32::from(mask).leading_ones(),
            Some(IpAddr::V6(mask)) => u128::from(mask).leading_ones(),
            None => 0,
        };
        let broadcast = match address {
            IpAddr::V4(_) => ip(entry.broadcast).map_or("-".to_owned(), |ip| ip.to_string()),
            IpAddr::V6(_) => "-".to_owned(),
        };
        lines.push(format!("{} {address}/{prefix} {broadcast}", entry.interface_name));
    }
    lines.sort();
    lines
}
