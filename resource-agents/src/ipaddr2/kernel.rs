//! Kernel queries and settings that several actions share, with errors converted to the agent's failures.

use std::io;
use std::net::IpAddr;

use super::netlink::{Address, Link, Netlink};
use crate::declare::{Code, Context, Failure};

/// Opens a netlink socket.
pub fn open() -> Result<Netlink, Failure> {
    Netlink::open()
        .map_err(|error| Failure::new(Code::Error, format!("no access to netlink: {error}")))
}

/// Turns an I/O error into a failure that names the step which was being done, such as "listing routes".
pub fn with_step<T>(result: io::Result<T>, step: impl FnOnce() -> String) -> Result<T, Failure> {
    result.map_err(|error| {
        let code = match error.kind() {
            io::ErrorKind::PermissionDenied => Code::Permission,
            _ => Code::Error,
        };
        Failure::new(code, format!("{}: {error}", step()))
    })
}

/// Returns the interface with this name, if it exists.
pub fn link_by_name(netlink: &mut Netlink, name: &str) -> Result<Option<Link>, Failure> {
    with_step(netlink.link(name), || format!("looking up {name}"))
}

/// Returns the interface with this index, if it exists.
pub fn link_by_index(netlink: &mut Netlink, index: u32) -> Result<Option<Link>, Failure> {
    with_step(netlink.link_by_index(index), || "looking up".to_owned())
}

/// Returns the kernel's entries for `ip`, on any interface and with any prefix.
pub fn entries_of(netlink: &mut Netlink, ip: IpAddr) -> Result<Vec<Address>, Failure> {
    let mut addresses = with_step(netlink.addresses(ip), || "listing addresses".to_owned())?;
    addresses.retain(|address| address.ip == ip);
    Ok(addresses)
}

/// With the parameter `monitor_link`, fails if the interface is down or has no carrier.
pub fn require_link(context: &Context, netlink: &mut Netlink, index: u32) -> Result<(), Failure> {
    if !context.is_true("monitor_link") {
        return Ok(());
    }

    let step = || "looking up the interface".to_owned();
    let Some(link) = with_step(netlink.link_by_index(index), step)? else { return Ok(()) };
    if !with_step(netlink.is_up(&link.name), step)? {
        return Err(Failure::new(Code::Error, format!("{} has no link", link.name)));
    }
    Ok(())
}

/// Makes the kernel keep the other IPv4 addresses of a network when the first one is removed. Returns false if the
/// setting is not available, as in some containers.
pub fn promote_secondaries(link: &Link) -> bool {
    let setting = format!("/proc/sys/net/ipv4/conf/{}/promote_secondaries", link.name);
    std::fs::write(setting, "1").is_ok()
}
